//! Asks the system how much of a socket's output the other end has not taken yet, and why.
//!
//! Linux lets a full socket take more only after a third of its content has left, which may be over 1 MB. A client
//! that read 1 MB a second therefore seemed not to read at all. The same held for half of 1,000 clients that read 1 MB
//! through one full link. Only the window that a client's system offers tells them from clients that do not read.

use std::os::fd::AsFd;
use std::time::Duration;
use tokio::net::TcpStream;

/// Places of `tcpi_snd_mss`, `tcpi_last_data_sent`, `tcpi_last_data_recv`, `tcpi_last_ack_recv`, `tcpi_min_rtt` and `tcpi_snd_wnd` in `tcp_info`, in numbers of 32 bits.
const PACKET: usize = 4;
const LAST_SENT: usize = 11;
const LAST_RECEIVED: usize = 13;
const LAST_ACKNOWLEDGED: usize = 14;
const ROUND_TRIP: usize = 37;
const WINDOW: usize = 57;

/// Returns the number of bytes that the other end has not acknowledged; `None` if the system does not tell.
#[cfg(all(
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
#[expect(
    unsafe_code,
    reason = "nothing safe asks for this; see above for what it saves"
)]
pub fn unsent(socket: &impl AsFd) -> Option<u32> {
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
pub fn unsent(_: &impl AsFd) -> Option<u32> {
    None
}

/// Whether the other end has room for another packet. `false` if the system does not tell, as Linux before 5.4.
pub fn has_window(socket: &TcpStream) -> bool {
    tcp_info(socket).is_some_and(|info| info[WINDOW] >= info[PACKET].max(1))
}

/// Returns for how long no data has moved: none was sent, or none was acknowledged. `None` if the system does not tell.
pub(super) fn since_delivery(socket: &TcpStream) -> Option<Duration> {
    let info = tcp_info(socket)?;
    let millis = info[LAST_SENT].max(info[LAST_ACKNOWLEDGED]);
    Some(Duration::from_millis(millis.into()))
}

/// Returns for how long no data has arrived. `None` if the system does not tell.
pub(super) fn since_arrival(socket: &TcpStream) -> Option<Duration> {
    tcp_info(socket).map(|info| Duration::from_millis(info[LAST_RECEIVED].into()))
}

/// Returns the shortest round trip to the other end. `None` if the system does not tell.
pub(super) fn round_trip(socket: &TcpStream) -> Option<Duration> {
    tcp_info(socket).map(|info| Duration::from_micros(info[ROUND_TRIP].into()))
}

/// Returns the beginning of the socket's `tcp_info`. Fields that an older system lacks are zero.
#[cfg(target_os = "linux")]
#[expect(
    unsafe_code,
    reason = "nothing safe asks for this; see above for what it saves"
)]
fn tcp_info(socket: &TcpStream) -> Option<[u32; WINDOW + 1]> {
    use std::ffi::{c_int, c_void};
    use std::os::fd::AsRawFd as _;

    /// From `tcp.h`.
    const SOL_TCP: c_int = 6;
    const TCP_INFO: c_int = 11;
    unsafe extern "C" {
        fn getsockopt(
            socket: c_int,
            level: c_int,
            name: c_int,
            value: *mut c_void,
            len: *mut u32,
        ) -> c_int;
    }
    let mut info = [0_u32; WINDOW + 1];
    let mut len = size_of_val(&info) as u32;
    let value = info.as_mut_ptr().cast();
    // SAFETY: the system writes `len` bytes at most, and any bytes are numbers.
    let result = unsafe { getsockopt(socket.as_raw_fd(), SOL_TCP, TCP_INFO, value, &raw mut len) };
    (result == 0).then_some(info)
}

/// Returns `None`: only progress shows that a client reads.
#[cfg(not(target_os = "linux"))]
fn tcp_info(_: &TcpStream) -> Option<[u32; WINDOW + 1]> {
    None
}

#[cfg(all(
    test,
    target_os = "linux",
    any(target_arch = "x86_64", target_arch = "aarch64")
))]
pub(super) mod tests {
    use super::*;
    use tokio::io::AsyncReadExt as _;
    use tokio::net::TcpListener;

    pub async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let client = TcpStream::connect(address).await.unwrap();
        (client, listener.accept().await.unwrap().0)
    }

    #[tokio::test]
    async fn the_window_closes_if_the_other_end_does_not_read() {
        let (_client, server) = pair().await;
        assert!(has_window(&server));
        let fill = async {
            while has_window(&server) {
                let _ = server.try_write(&[0; 1 << 16]);
                tokio::task::yield_now().await;
            }
        };
        let patience = std::time::Duration::from_secs(60);
        assert!(tokio::time::timeout(patience, fill).await.is_ok());
    }

    #[tokio::test]
    async fn unsent_bytes_are_counted_until_the_other_end_reads() {
        let (mut client, server) = pair().await;
        assert_eq!(unsent(&server), Some(0));
        server.writable().await.unwrap();
        let written = std::iter::from_fn(|| server.try_write(&[0; 1 << 16]).ok()).sum();
        let before = unsent(&server).unwrap();
        assert!((1..=written).contains(&(before as usize)));
        client.read_exact(&mut vec![0; written]).await.unwrap();
        assert!(unsent(&server).unwrap() < before);
    }
}
