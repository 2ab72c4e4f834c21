//! Asks the system how much of a socket's output the other end has not taken yet.
//!
//! Linux lets a full socket take more only after a third of its content has left, which may be over 1 MB. A client
//! that read 1 MB a second therefore seemed not to read at all.

use tokio::net::TcpStream;

/// Returns the number of bytes that the other end has not acknowledged; `None` if the system does not tell.
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
#[expect(
    unsafe_code,
    reason = "nothing safe asks for this; see above for what it saves"
)]
pub fn unsent(socket: &TcpStream) -> Option<u32> {
    use rustix::ioctl::{Getter, Opcode, ioctl};
    /// From `sockios.h`.
    const SIOCOUTQ: Opcode = 0x5411;
    // SAFETY: for a TCP socket, this request writes one `int` and changes nothing else.
    let bytes = unsafe { ioctl(socket, Getter::<SIOCOUTQ, std::ffi::c_int>::new()) };
    u32::try_from(bytes.ok()?).ok()
}

/// Returns `None`: only what the socket takes shows that a client reads.
#[cfg(not(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
)))]
pub fn unsent(_: &TcpStream) -> Option<u32> {
    None
}

#[cfg(all(
    test,
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn unsent_bytes_are_counted_until_the_other_end_reads() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        assert_eq!(unsent(&server), Some(0));
        server.writable().await.unwrap();
        let written = std::iter::from_fn(|| server.try_write(&[0; 1 << 16]).ok()).sum();
        let before = unsent(&server).unwrap();
        assert!((1..=written).contains(&(before as usize)));
        client.read_exact(&mut vec![0; written]).await.unwrap();
        assert!(unsent(&server).unwrap() < before);
    }
}
