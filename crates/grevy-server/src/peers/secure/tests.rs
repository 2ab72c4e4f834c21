//! Tests of connections between two servers with security settings.

use super::*;
use crate::config::{Arguments, Files, PeerTls, load};
use grevy_tls::testing::{Authority, Folder, Kind, Pair};
use grevy_tls::{Role, Settings};
use grevy_zab::EnsembleMembers;
use std::path::Path;
use std::time::Duration;

const LONG: Duration = Duration::from_secs(20);

/// Makes a connection, and returns the end of the caller and that of the called.
async fn sockets() -> (TcpStream, TcpStream) {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await;
    let (accepted, _) = listener.accept().await.unwrap();
    (stream.unwrap(), accepted)
}

/// Makes a connection from one server to another, with a login. Returns both ends.
async fn connect(caller: &Security, called: &Security) -> (io::Result<Wire>, io::Result<Wire>) {
    let (stream, accepted) = sockets().await;
    let call = async {
        let mut wire = caller.dialled(stream).await?;
        caller.log_in(&mut wire, "a").await?;
        wire.writer.write_all(b"after it").await?;
        Ok(wire)
    };
    let answer = async {
        let mut wire = called.accepted(accepted).await?;
        called.accept_login(&mut wire).await?;
        Ok(wire)
    };
    let both = async { tokio::join!(call, answer) };
    tokio::time::timeout(LONG, both).await.unwrap()
}

fn refusal(result: io::Result<Wire>) -> String {
    let error = result.expect_err("the other end must not be trusted");
    assert!(is_insecure(&error), "{error:?}");
    error.to_string()
}

fn load_tls(settings: &Settings, dials: bool, accepts_plain: bool, checks_hosts: bool) -> Security {
    let tls = PeerTls {
        dials,
        accepts_plain,
        checks_servers: checks_hosts,
        checks_callers: checks_hosts,
        settings: settings.clone(),
    };
    let config = PeerSecurity {
        tls: Some(tls),
        logins: None,
    };
    Security::load(&config).unwrap()
}

/// Security with TLS alone, for servers at any host.
pub fn encrypted_for_anybody() -> Security {
    let (folder, authority) = (Folder::new(), Authority::new("authority"));
    let own = authority.issue("one", Kind::Usual);
    load_tls(&settings(&folder, &own, &authority), true, false, false)
}

fn encrypted(settings: &Settings, dials: bool, accepts_plain: bool) -> Security {
    let security = load_tls(settings, dials, accepts_plain, true);
    let lines = "server.1=one.example:1:2\nserver.2=two.example:1:2\n";
    security.configure(&Roster::of(&EnsembleMembers::parse(lines).unwrap(), None));
    security
}

fn settings(folder: &Folder, own: &Pair, authority: &Authority) -> Settings {
    Settings {
        checks_hosts: false,
        ..folder.settings(Role::Peer, own, &[&authority.certificate()])
    }
}

/// Replaces a running server's key store. Returns whether the server takes it up, and its warnings.
async fn renew(former: &Pair, new: &Pair, authority: &Authority, hosts: &[&str]) -> (bool, String) {
    let folder = Folder::new();
    let security = encrypted(&settings(&folder, former, authority), true, false);
    *security.hosts.write() = hosts.iter().copied().map(Box::from).collect();
    let tls = security.tls().unwrap();
    // The length shows the change, even if the clock of the files is coarse.
    folder.write("Peer-key.pem", new.pem() + &"\n".repeat(500));
    tokio::time::timeout(LONG, Arc::new(security).keep_fresh())
        .await
        .unwrap_err();
    (
        tls.own().unwrap().certificate == new.certificate,
        tls.warnings().concat(),
    )
}

#[tokio::test(start_paused = true)]
async fn a_certificate_that_servers_refuse_replaces_no_good_one() {
    let (authority, hosts) = (Authority::new("authority"), &["one.example"]);
    let good = authority.issue("one", Kind::Usual);
    for (name, kind) in [
        ("one", Kind::ServerOnly),
        ("one", Kind::Expired),
        ("other", Kind::Usual),
    ] {
        let bad = authority.issue(name, kind);
        assert!(!renew(&good, &bad, &authority, hosts).await.0, "{kind:?}");
        assert_eq!(
            renew(&bad, &good, &authority, hosts).await,
            (true, String::new())
        );
        let next = authority.issue(name, kind);
        let (is_used, warning) = renew(&bad, &next, &authority, hosts).await;
        assert!(is_used && warning.contains("may refuse"), "{kind:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_certificate_of_an_unknown_authority_is_used_with_a_warning() {
    let authority = Authority::new("authority");
    let good = authority.issue("one", Kind::Usual);
    for name in ["authority", "other"] {
        let new = Authority::new(name).issue("one", Kind::Usual);
        let (is_used, warning) = renew(&good, &new, &authority, &["one.example"]).await;
        assert!(is_used && warning.contains("trust store"), "{warning}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_server_without_a_host_in_its_line_takes_a_certificate_for_any() {
    let authority = Authority::new("authority");
    let [former, new] = ["two", "one"].map(|name| authority.issue(name, Kind::Usual));
    let renewed = renew(&former, &new, &authority, &["0.0.0.0", "two.example"]).await;
    assert_eq!(renewed, (true, String::new()));
}

#[tokio::test]
async fn servers_change_over_to_tls_in_three_rounds() {
    let (folder, authority) = (Folder::new(), Authority::new("authority"));
    let settings = settings(&folder, &authority.issue("one", Kind::Usual), &authority);
    let rounds = [
        Security::default(),
        encrypted(&settings, false, true),
        encrypted(&settings, true, true),
        encrypted(&settings, true, false),
    ];
    for (number, before) in rounds.iter().enumerate() {
        for after in &rounds[number..(number + 2).min(4)] {
            for (caller, called) in [(before, after), (after, before)] {
                let (call, answer) = connect(caller, called).await;
                let (_call, mut answer) = (call.unwrap(), answer.unwrap());
                assert_eq!(answer.peek(8).await.unwrap(), b"after it", "{number}");
            }
        }
    }
    let (_, answer) = connect(&rounds[0], &rounds[3]).await;
    let text = refusal(answer);
    assert!(text.contains("set sslQuorum=true at that server"), "{text}");
}

#[tokio::test]
async fn servers_with_tls_1_2_choose_keys_that_do_not_wear_out() {
    let (folder, authority) = (Folder::new(), Authority::new("authority"));
    let settings = Settings {
        protocol: Some("TLSv1.2".to_owned()),
        ..settings(&folder, &authority.issue("one", Kind::Usual), &authority)
    };
    let security = encrypted(&settings, true, false);
    let call = connect(&security, &security).await.0.unwrap();
    let suite = call.with_session(|it| format!("{:?}", it.negotiated_cipher_suite()));
    assert!(suite.as_ref().unwrap().contains("CHACHA20"), "{suite:?}");
}

#[tokio::test]
async fn certificates_must_be_for_servers_of_the_ensemble() {
    let (folder, authority) = (Folder::new(), Authority::new("authority"));
    let member = authority.issue("one", Kind::Usual);
    let member = encrypted(&settings(&folder, &member, &authority), true, false);
    let folder = Folder::new();
    let client = authority.issue("client", Kind::Usual);
    let client = encrypted(&settings(&folder, &client, &authority), true, false);
    let (_, answer) = connect(&client, &member).await;
    let (call, _) = connect(&member, &client).await;
    for refused in [answer, call] {
        let text = refusal(refused);
        let expected =
            "is for client.example, but the server.N lines have one.example, two.example";
        assert!(text.contains(expected), "{text}");
    }
    let folder = Folder::new();
    let stranger = Authority::new("stranger");
    let own = stranger.issue("one", Kind::Usual);
    let stranger = encrypted(&settings(&folder, &own, &stranger), true, false);
    let text = refusal(connect(&member, &stranger).await.0);
    assert!(text.contains("UnknownIssuer"), "{text}");
    assert!(
        text.contains("ssl.quorum.trustStore.location here"),
        "{text}"
    );
}

#[tokio::test]
async fn large_amounts_arrive_whole_in_both_directions() {
    let (folder, authority) = (Folder::new(), Authority::new("authority"));
    let own = authority.issue("one", Kind::Usual);
    let security = encrypted(&settings(&folder, &own, &authority), true, false);
    let (call, answer) = connect(&security, &security).await;
    let data: Vec<u8> = (0..5_000_000u32).map(|i| (i * 7 / 3) as u8).collect();
    let exchange = |mut wire: Wire, before: &'static [u8]| {
        let data = data.clone();
        async move {
            let mut received = Vec::new();
            let receive = async {
                while received.len() < before.len() + data.len() {
                    assert_ne!(wire.reader.read_buf(&mut received).await.unwrap(), 0);
                }
            };
            let (sent, ()) = tokio::join!(wire.writer.write_all(&data), receive);
            sent.unwrap();
            assert!(received[..before.len()] == *before && received[before.len()..] == data);
            wire.writer.end().unwrap();
            wire
        }
    };
    let both = async {
        tokio::join!(
            exchange(call.unwrap(), b""),
            exchange(answer.unwrap(), b"after it")
        )
    };
    let (mut call, _answer) = tokio::time::timeout(LONG, both).await.unwrap();
    assert_eq!(call.reader.read_buf(&mut Vec::new()).await.unwrap(), 0);
}

/// A `zoo.cfg` and a JAAS file.
struct InMemory(String, String);

impl Files for InMemory {
    fn is_no_directory(&self, _: &Path) -> bool {
        false
    }

    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        Ok(match path.to_str() {
            Some("/zoo.cfg") => Some(self.0.clone().into_bytes()),
            Some("/jaas") => Some(self.1.clone().into_bytes()),
            Some("/data/myid") => Some(b"1".to_vec()),
            _ => None,
        })
    }
}

/// Security with the first `round` of the three settings of SASL, and the passwords of this server
/// and of the others.
fn authenticated(round: usize, passwords: [&str; 2]) -> Security {
    authenticated_as("zk", round, passwords)
}

/// Security of a server with another user name.
fn authenticated_as(user: &str, round: usize, [own, others]: [&str; 2]) -> Security {
    let mut text = "dataDir=/data\nclientPort=2181\ninitLimit=5\nsyncLimit=5\nserver.1=a:1:2\n\
                    server.2=b:1:2\nserver.3=c:1:2\n"
        .to_owned();
    for name in &["enableSasl", "learnerRequireSasl", "serverRequireSasl"][..round] {
        text += &format!("quorum.auth.{name}=true\n");
    }
    let jaas = format!(
        "QuorumLearner {{ M required username=\"{user}\" password=\"{own}\"; }};
         QuorumServer {{ M required user_zk=\"{others}\"; }};"
    );
    let files = InMemory(text, jaas);
    let arguments = ["/zoo.cfg", "-Djava.security.auth.login.config=/jaas"];
    let loaded = load(&Arguments::parse(arguments), &files).unwrap();
    Security::load(&loaded.config.peer_security).unwrap()
}

#[tokio::test]
async fn servers_change_over_to_sasl_in_three_rounds() {
    let rounds = [0, 1, 2, 3].map(|round| authenticated(round, ["secret", "secret"]));
    for (number, before) in rounds.iter().enumerate() {
        for after in &rounds[number..(number + 2).min(4)] {
            for (caller, called) in [(before, after), (after, before)] {
                let (call, answer) = connect(caller, called).await;
                let (_call, mut answer) = (call.unwrap(), answer.unwrap());
                assert_eq!(answer.peek(8).await.unwrap(), b"after it", "{number}");
            }
        }
    }
    let text = refusal(connect(&rounds[1], &rounds[3]).await.1);
    assert!(
        text.contains("quorum.auth.learnerRequireSasl=true"),
        "{text}"
    );
}

#[tokio::test]
async fn both_servers_say_where_a_wrong_password_is() {
    let member = authenticated(3, ["secret", "secret"]);
    let wrong = authenticated(3, ["other", "secret"]);
    let (call, answer) = connect(&wrong, &member).await;
    for (refused, expected) in [
        (
            call,
            "username and password in section QuorumLearner of /jaas here",
        ),
        (
            answer,
            "make user_zk in section QuorumServer of /jaas here equal",
        ),
    ] {
        let text = refusal(refused);
        assert!(text.contains(expected), "{text}");
        assert!(
            !text.contains("secret") && !text.contains("other"),
            "{text}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_server_may_log_in_where_it_has_to() {
    let security = authenticated(3, ["secret", "secret"]);
    let (stream, accepted) = sockets().await;
    let call = async {
        let mut wire = security.dialled(stream).await?;
        tokio::time::sleep(Duration::from_secs(3)).await;
        security.log_in(&mut wire, "a").await
    };
    let answer = async {
        let mut wire = security.accepted(accepted).await?;
        security.accept_login(&mut wire).await
    };
    let (call, answer) = tokio::join!(call, answer);
    answer.unwrap();
    call.unwrap();
}

#[tokio::test]
async fn names_of_strangers_add_no_lines_to_the_log() {
    let member = authenticated(3, ["secret", "secret"]);
    let stranger = authenticated_as("eve\\nERROR disk full", 3, ["secret", "secret"]);
    let text = refusal(connect(&stranger, &member).await.1);
    assert!(text.contains("eve") && !text.contains('\n'), "{text}");

    let (folder, authority) = (Folder::new(), Authority::new("authority"));
    let member = authority.issue("one", Kind::Usual);
    let member = encrypted(&settings(&folder, &member, &authority), true, false);
    let folder = Folder::new();
    let stranger = authority.issue("eve\nERROR disk full", Kind::Usual);
    let stranger = encrypted(&settings(&folder, &stranger, &authority), true, false);
    let text = refusal(connect(&stranger, &member).await.1);
    assert!(text.contains("eve") && !text.contains('\n'), "{text}");
}

/// Servers with a KDC on loopback. All have the service key of host `a`.
struct Realm {
    folder: Folder,
    kdc: std::net::SocketAddr,
}

impl Files for Realm {
    fn is_no_directory(&self, _: &Path) -> bool {
        true
    }

    fn read(&self, path: &Path) -> io::Result<Option<Vec<u8>>> {
        let conf = format!(
            "[libdefaults]\ndefault_realm = EX\n[realms]\nEX = {{\nkdc = {}\n}}\n",
            self.kdc
        );
        Ok(match path.to_str() {
            Some("/krb5.conf") => Some(conf.into_bytes()),
            Some("/data/myid") => Some(b"1".to_vec()),
            _ => std::fs::read(path).ok(),
        })
    }
}

impl Realm {
    fn new() -> Self {
        use grevy_kerberos::testing::{Kdc, listen};
        let kdc = Kdc::new("EX", grevy_kerberos::system::now());
        let names = ["zkquorum/a", "learner/b", "learner/stranger"];
        let folder = Folder::new();
        folder.write("keytab", kdc.keytab(&names).write());
        Self {
            folder,
            kdc: listen(kdc).unwrap(),
        }
    }

    /// Security of a server whose own principal is `client`.
    fn server(&self, client: &str) -> Security {
        let keytab = self.folder.path("keytab");
        let section = |name: &str, principal: &str| {
            format!(
                "{name} {{ com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
                 keyTab=\"{}\" principal=\"{principal}\"; }};\n",
                keytab.display()
            )
        };
        let jaas = section("QuorumServer", "zkquorum/a") + &section("QuorumLearner", client);
        self.folder.write("jaas", jaas.as_bytes());
        let text = "dataDir=/data\nclientPort=2181\ninitLimit=5\nsyncLimit=5\nserver.1=a:1:2\n\
                    server.2=b:1:2\nserver.3=c:1:2\nquorum.auth.enableSasl=true\n\
                    quorum.auth.learnerRequireSasl=true\nquorum.auth.serverRequireSasl=true\n\
                    quorum.auth.kerberos.servicePrincipal=zkquorum/_HOST\n";
        self.folder.write("zoo.cfg", text.as_bytes());
        let arguments = [
            self.folder.path("zoo.cfg").display().to_string(),
            format!(
                "-Djava.security.auth.login.config={}",
                self.folder.path("jaas").display()
            ),
            "-Djava.security.krb5.conf=/krb5.conf".to_owned(),
        ];
        let loaded = load(&Arguments::parse(&arguments), self).unwrap();
        let security = Security::load(&loaded.config.peer_security).unwrap();
        *security.hosts.write() = ["a", "b", "c"].map(Box::from).into();
        security
    }
}

/// Security of a server that asks this KDC, and the folder with its keytab.
pub fn with_kdc(kdc: std::net::SocketAddr) -> (Security, Folder) {
    let realm = Realm {
        kdc,
        ..Realm::new()
    };
    (realm.server("learner/b"), realm.folder)
}

#[tokio::test]
async fn a_timeout_with_a_ticket_at_hand_does_not_blame_the_kdc() {
    let realm = Realm::new();
    let member = realm.server("learner/b");
    member.prepare("a").await.unwrap();
    assert_eq!(member.timed_out("a").kind(), io::ErrorKind::TimedOut);
}

#[test]
fn a_ticket_is_fetched_for_a_voter_that_was_never_called() {
    let realm = Realm::new();
    let member = realm.server("learner/b");
    let lines = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2:observer";
    let members = grevy_zab::EnsembleMembers::parse(lines).unwrap();
    member.prepare_to_follow(&Roster::of(&members, None), ServerId(2));
    // The KDC would refuse tickets for the other two.
    let tickets = member.logins.as_ref().unwrap().tickets.as_ref().unwrap();
    tickets.refresh().unwrap();
    assert_eq!(member.timed_out("a").kind(), io::ErrorKind::TimedOut);
}

#[tokio::test]
async fn a_refused_ticket_stays_at_hand_in_case_the_kdc_is_away() {
    let realm = Realm::new();
    let (newcomer, member) = (realm.server("learner/stranger"), realm.server("learner/b"));
    refusal(connect(&newcomer, &member).await.0);
    assert_eq!(newcomer.timed_out("a").kind(), io::ErrorKind::TimedOut);
}

#[tokio::test]
async fn only_servers_of_the_ensemble_are_accepted_with_tickets() {
    let realm = Realm::new();
    let member = realm.server("learner/b");
    let (call, answer) = connect(&member, &member).await;
    let (_call, mut answer) = (call.unwrap(), answer.unwrap());
    assert_eq!(answer.peek(8).await.unwrap(), b"after it");
    // Everybody in the realm can get a ticket.
    let (call, answer) = connect(&realm.server("learner/stranger"), &member).await;
    let text = refusal(answer);
    assert!(
        text.contains("learner/stranger@EX is no server of this ensemble"),
        "{text}"
    );
    let text = refusal(call);
    assert!(
        text.contains("refuses the Kerberos ticket of learner/stranger@EX"),
        "{text}"
    );
    // Both mechanisms do not mix.
    let (call, answer) = connect(&authenticated(3, ["secret", "secret"]), &member).await;
    assert!(refusal(answer).contains("does not speak Kerberos"));
    refusal(call);
}
