//! Tickets from KDCs that are silent, or away for a while.

use super::*;
use crate::principal::Principal;
use crate::testing::network::serve_tcp;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::sync::Mutex;

/// A KDC that takes only TCP, and hangs up when it has no answers left.
struct Mock {
    address: SocketAddr,
    kdc: Mutex<Kdc>,
    answers: AtomicUsize,
}

impl Mock {
    fn start(answers: usize) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mock = Arc::new(Self {
            address: listener.local_addr().unwrap(),
            kdc: Mutex::new(Kdc::new("EX", now())),
            answers: answers.into(),
        });
        let serving = mock.clone();
        std::thread::spawn(move || serve_tcp(&listener, |request| serving.answer(request)));
        mock
    }

    fn answer(&self, request: &[u8]) -> Option<Vec<u8>> {
        self.allow(self.answers.load(SeqCst).checked_sub(1)?);
        Some(self.kdc.lock().unwrap().answer(request))
    }

    fn allow(&self, answers: usize) {
        self.answers.store(answers, SeqCst);
    }

    fn keeper(&self) -> Arc<Keeper> {
        let mut conf = conf(&self.address.to_string());
        conf.udp_limit = 0;
        keeper(conf)
    }
}

fn keeper(conf: Conf) -> Arc<Keeper> {
    Keeper::new(password(&Kdc::new("EX", now()), "bob"), conf)
}

fn service(name: &str) -> Principal {
    Principal::new([name, "zk1"], "EX")
}

fn count_datagrams(socket: &UdpSocket) -> usize {
    socket.set_nonblocking(true).unwrap();
    core::iter::from_fn(|| socket.recv(&mut [0; 2048]).ok()).count()
}

#[test]
fn a_silent_kdc_is_asked_once_for_several_tickets() {
    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    let live = listen(Kdc::new("EX", now())).unwrap();
    let keeper = keeper(conf(&format!("{} {live}", silent.local_addr().unwrap())));
    keeper.ticket(&service("zk")).unwrap();
    keeper.ticket(&service("other")).unwrap();
    assert_eq!(count_datagrams(&silent), 1);
}

/// Starts a KDC that cannot reach its database, and says so by TCP.
fn unavailable() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let answer = |_: &[u8]| Some(Kdc::new("EX", now()).failure(29, &[]));
    std::thread::spawn(move || serve_tcp(&listener, answer));
    address
}

#[test]
fn the_next_kdc_is_asked_if_one_says_that_it_is_unavailable() {
    let live = Mock::start(usize::MAX);
    let mut conf = conf(&format!("{} {}", unavailable(), live.address));
    conf.udp_limit = 0;
    keeper(conf).ticket(&service("zk")).unwrap();
}

#[test]
fn an_unavailable_kdc_does_not_count_as_refusing_the_client() {
    let mut conf = conf(&unavailable().to_string());
    conf.udp_limit = 0;
    let error = keeper(conf).ticket(&service("zk")).unwrap_err();
    assert!(!error.refuses_client());
    assert!(error.to_string().contains("unavailable"), "{error}");
}

#[test]
fn a_kdc_that_drops_datagrams_gets_one_for_a_ticket() {
    // Another program may have the same port for UDP.
    let mut mocks = (0..20).map(|_| Mock::start(usize::MAX));
    let (silent, mock) = mocks
        .find_map(|it| Some((UdpSocket::bind(it.address).ok()?, it)))
        .unwrap();
    let keeper = keeper(conf(&mock.address.to_string()));
    keeper.ticket(&service("zk")).unwrap();
    assert_eq!(count_datagrams(&silent), 1);
}

#[test]
fn an_unanswered_request_keeps_the_first_ticket() {
    // The login takes two answers.
    let mock = Mock::start(2);
    let keeper = mock.keeper();
    keeper.ticket(&service("zk")).unwrap_err();
    mock.allow(1);
    keeper.ticket(&service("zk")).unwrap();
}

#[test]
fn a_refused_first_ticket_is_replaced() {
    let mock = Mock::start(usize::MAX);
    let keeper = mock.keeper();
    keeper.ticket(&service("nobody")).unwrap_err();
    mock.allow(3);
    keeper.ticket(&service("zk")).unwrap();
    assert_eq!(mock.answers.load(SeqCst), 0);
}

#[test]
fn a_ticket_that_expired_in_an_outage_is_fetched_afterwards() {
    let mock = Mock::start(3);
    mock.kdc.lock().unwrap().lifetime = Duration::ZERO;
    let keeper = mock.keeper();
    keeper.ticket(&service("zk")).unwrap();
    let in_outage = keeper.refresh();
    assert_eq!(keeper.known(&service("zk")), None);
    *mock.kdc.lock().unwrap() = Kdc::new("EX", now());
    mock.allow(3);
    keeper.refresh().unwrap();
    assert!(keeper.known(&service("zk")).is_some());
    assert!(in_outage.is_err());
}

#[test]
fn a_ticket_is_renewed_after_half_of_its_time() {
    for (seconds, expected) in [(10, false), (55, true)] {
        let mock = Mock::start(usize::MAX);
        let mut kdc = mock.kdc.lock().unwrap();
        kdc.now = Time(kdc.now.0 - seconds * 1_000_000);
        kdc.lifetime = Duration::from_secs(100);
        drop(kdc);
        let (keeper, service) = (mock.keeper(), service("zk"));
        let first = keeper.ticket(&service).unwrap();
        keeper.refresh().unwrap();
        let is_renewed = !Arc::ptr_eq(&first, &keeper.known(&service).unwrap());
        assert_eq!(is_renewed, expected);
    }
}

#[test]
fn a_refused_ticket_stays_in_an_outage_and_is_replaced_afterwards() {
    let mock = Mock::start(3);
    let (keeper, service) = (mock.keeper(), service("zk"));
    let refused = keeper.ticket(&service).unwrap();
    let is_kept = || Arc::ptr_eq(&keeper.known(&service).unwrap(), &refused);
    keeper.replace(&service);
    assert!(keeper.refresh().is_err() && is_kept());
    mock.allow(usize::MAX);
    keeper.refresh().unwrap();
    assert!(!is_kept());
}

#[test]
fn a_ticket_whose_first_request_failed_is_fetched_later() {
    let mock = Mock::start(0);
    let keeper = mock.keeper();
    keeper.ticket(&service("zk")).unwrap_err();
    mock.allow(3);
    keeper.refresh().unwrap();
    assert!(keeper.known(&service("zk")).is_some());
}

#[test]
fn too_many_missing_tickets_push_out_the_oldest() {
    let mock = Mock::start(0);
    let keeper = mock.keeper();
    let numbered = |number| service(&format!("zk{number}"));
    for number in 0..=keeper::MAX_WANTED {
        keeper.ticket(&numbered(number)).unwrap_err();
    }
    mock.allow(usize::MAX);
    keeper.refresh().unwrap();
    assert_eq!(keeper.known(&numbered(0)), None);
    assert!(keeper.known(&numbered(1)).is_some());
}

#[test]
fn an_unknown_service_is_reported_once_and_blocks_no_other() {
    let mock = Mock::start(0);
    let keeper = mock.keeper();
    keeper.ticket(&service("nobody")).unwrap_err();
    keeper.ticket(&service("zk")).unwrap_err();
    mock.allow(usize::MAX);
    let error = keeper.refresh().unwrap_err().to_string();
    assert!(error.contains("does not know the service"), "{error}");
    assert!(keeper.known(&service("zk")).is_some());
    mock.allow(0);
    keeper.refresh().unwrap();
}

#[test]
fn a_failed_login_is_tried_once_for_all_missing_tickets() {
    let mock = Mock::start(100);
    let mut conf = conf(&mock.address.to_string());
    conf.udp_limit = 0;
    let login = Login::Password {
        principal: "bob".into(),
        password: "wrong".into(),
    };
    let keeper = Keeper::new(login, conf);
    for name in ["first", "second"] {
        keeper.ticket(&service(name)).unwrap_err();
    }
    let for_each = (100 - mock.answers.swap(100, SeqCst)) / 2;
    keeper.refresh().unwrap_err();
    assert!(for_each > 0 && mock.answers.load(SeqCst) == 100 - for_each);
}
