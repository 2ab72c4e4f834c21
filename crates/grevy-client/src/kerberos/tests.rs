//! Tickets in the background, with a KDC on loopback.

use super::*;
use crate::Connector;
use crate::transport::{Opening, Stream, Transport};
use grevy_kerberos::testing::{Kdc, TestHost, listen};
use grevy_kerberos::{Acceptor, Step};
use grevy_proto::connect::ConnectResponse;
use grevy_proto::jute::frame;
use grevy_proto::reply::ReplyHeader;
use grevy_proto::request::RequestHeader;
use grevy_proto::{Decode, Encode, Reader, SessionId, Zxid};
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

const LONG: Duration = Duration::from_secs(20);

/// Servers that accept a login, and are silent afterwards.
#[derive(Debug)]
struct Servers(Kdc);

impl Transport for Servers {
    fn open(&self, server: &HostPort) -> Opening {
        let (near, far) = tokio::io::duplex(1 << 16);
        let host = TestHost::new(&self.0, &[&format!("zookeeper/{}", server.host)]);
        tokio::spawn(serve(far, host));
        let stream: Box<dyn Stream> = Box::new(near);
        Box::pin(async { Ok(stream) })
    }
}

async fn receive(stream: &mut DuplexStream) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn serve(mut stream: DuplexStream, host: TestHost) -> io::Result<()> {
    receive(&mut stream).await?;
    let mut answer = Vec::new();
    frame(&mut answer, |out| {
        ConnectResponse::accept(SessionId(1), 600_000).encode(out)
    });
    stream.write_all(&answer).await?;
    let mut acceptor = Acceptor::new(b"server");
    loop {
        let request = receive(&mut stream).await?;
        let mut reader = Reader::new(&request);
        let xid = RequestHeader::decode(&mut reader).unwrap().xid;
        let Ok(Some(token)) = reader.buffer() else {
            continue;
        };
        let token = match acceptor.step(token, &host).unwrap() {
            Step::Continue(token) => Some(token),
            Step::Done { .. } => None,
        };
        answer.clear();
        frame(&mut answer, |out| {
            ReplyHeader {
                xid,
                zxid: Zxid::ZERO,
                err: 0,
            }
            .encode(out);
            token.as_deref().encode(out);
        });
        stream.write_all(&answer).await?;
    }
}

fn login(kdc: &Kdc, password: String) -> Kerberos {
    // Another program may have the same port for UDP.
    let address = (0..20).find_map(|_| listen(kdc.clone()).ok()).unwrap();
    login_at(address, password)
}

fn login_at(address: SocketAddr, password: String) -> Kerberos {
    let conf =
        format!("[libdefaults]\ndefault_realm = EX\n[realms]\nEX = {{\nkdc = {address}\n}}\n");
    let conf = Conf::parse(&conf).unwrap();
    let principal = "bob".to_owned();
    Kerberos {
        keeper: Keeper::new(
            Login::Password {
                principal,
                password,
            },
            conf,
        ),
        asking: Arc::default(),
        refreshing: Arc::default(),
        service: SERVICE.to_owned(),
    }
}

#[tokio::test]
async fn a_connected_session_gets_tickets_for_all_servers() {
    let kdc = Kdc::new("EX", system::now());
    let login = login(&kdc, kdc.password(&kdc.principal("bob")));
    let connector = Connector::new("a:1,b:1,c:1")
        .unwrap()
        .transport(Servers(kdc));
    let _client = connector.kerberos(login.clone()).connect().await.unwrap();
    let fetched = async {
        while ["a", "b", "c"].iter().any(|it| login.begin(it).is_none()) {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(LONG, fetched)
        .await
        .expect("all tickets");
}

#[tokio::test]
async fn a_wrong_password_is_not_repeated_in_the_background() {
    let login = login(&Kdc::new("EX", system::now()), "wrong".to_owned());
    let task = login.keep_fresh(vec!["a:1".parse().unwrap()]);
    tokio::time::timeout(LONG, task).await.expect("an end");
}

#[tokio::test]
async fn a_wrong_password_is_not_repeated_for_each_attempt_to_connect() {
    static REQUESTS: AtomicUsize = AtomicUsize::new(0);
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let login = login_at(socket.local_addr().unwrap(), "wrong".to_owned());
    std::thread::spawn(move || -> io::Result<()> {
        let (kdc, mut request) = (Kdc::new("EX", system::now()), [0; 2048]);
        loop {
            let (len, client) = socket.recv_from(&mut request)?;
            REQUESTS.fetch_add(1, SeqCst);
            socket.send_to(&kdc.answer(&request[..len]), client)?;
        }
    });
    // A slow machine may not have the answer in time.
    while login
        .prepare("a")
        .await
        .unwrap_err()
        .to_string()
        .contains("not answered yet")
    {}
    let requests = REQUESTS.load(SeqCst);
    let error = login.prepare("b").await.unwrap_err().to_string();
    assert!(error.contains("password"), "{error}");
    assert_eq!(REQUESTS.load(SeqCst), requests);
}
