//! Settings for TLS and SASL between servers.

use super::*;

const JAAS: &str = r#"
QuorumServer { M required user_zk="secret"; };
QuorumLearner { M required username="zk" password="secret"; };
Kerberos { com.sun.security.auth.module.Krb5LoginModule required; };
Empty { M required; };
"#;
const STORES: &str =
    "ssl.quorum.keyStore.location=/zk.p12\nssl.quorum.trustStore.location=/ca.pem\n";

fn load_member(text: &str) -> Result<Loaded, ConfigError> {
    let files = [("/data/myid", "1"), ("/jaas", JAAS)];
    let jaas = "-Djava.security.auth.login.config=/jaas";
    load_with(&format!("{THREE}{text}"), &files, &[jaas])
}

#[test]
fn rounds_of_a_change_arrive() {
    for (text, expected) in [
        ("", None),
        ("portUnification=true\n", Some((false, true))),
        ("portUnification=true\nsslQuorum=true\n", Some((true, true))),
        ("sslQuorum=true\n", Some((true, false))),
    ] {
        let config = load_member(&format!("{STORES}{text}")).expect(text).config;
        let tls = config.peer_security.tls;
        assert_eq!(tls.map(|tls| (tls.dials, tls.accepts_plain)), expected);
    }
    let mut text = String::new();
    for (name, expected) in [
        ("enableSasl", (false, false)),
        ("learnerRequireSasl", (true, false)),
        ("serverRequireSasl", (true, true)),
    ] {
        text += &format!("quorum.auth.{name}=true\n");
        let config = load_member(&text).expect(&text).config;
        assert!(!format!("{config:?}").contains("secret"));
        let logins = config.peer_security.logins.expect(&text);
        assert_eq!((logins.login.is_some(), logins.is_required), expected);
    }
}

#[test]
fn port_unification_without_a_certificate_leaves_plain_connections() {
    let loaded = load_member("portUnification=true").expect("ZooKeeper starts, too");
    assert!(loaded.config.peer_security.tls.is_none());
}

#[test]
fn settings_without_stores_or_accounts_are_refused() {
    const ALL: &str = "quorum.auth.enableSasl=true\nquorum.auth.learnerRequireSasl=true\n";
    for (text, key, expected) in [
        (
            "sslQuorum=true".to_owned(),
            "sslQuorum",
            "ssl.quorum.keyStore.location",
        ),
        (
            "portUnification=true\nssl.quorum.keyStore.location=/zk.p12".to_owned(),
            "portUnification",
            "ssl.quorum.trustStore.location",
        ),
        (
            "quorum.auth.serverRequireSasl=true".to_owned(),
            "quorum.auth.serverRequireSasl",
            "needs quorum.auth.learnerRequireSasl=true",
        ),
        (
            format!("{ALL}quorum.auth.server.saslLoginContext=Missing"),
            "quorum.auth.server.saslLoginContext",
            "/jaas has no section \"Missing\"",
        ),
        (
            format!("{ALL}quorum.auth.server.saslLoginContext=Empty"),
            "quorum.auth.server.saslLoginContext",
            "has no accounts",
        ),
        (
            format!("{ALL}quorum.auth.learner.saslLoginContext=Empty"),
            "quorum.auth.learner.saslLoginContext",
            "has no username and password",
        ),
        (
            format!("{ALL}quorum.auth.learner.saslLoginContext=Kerberos"),
            "java.security.auth.login.config",
            "section \"Kerberos\": needs useKeyTab=true",
        ),
    ] {
        let errors = lines(&load_member(&text).expect_err(&text).errors);
        let is_expected = |line: &String| line.contains(key) && line.contains(expected);
        assert!(errors.iter().any(is_expected), "{text}: {errors:?}");
    }
    // A server that runs alone does not need them.
    let alone = load_with(&format!("{STANDALONE}sslQuorum=true\n"), &[], &[]);
    assert_eq!(alone.expect("good").config.peer_security.tls, None);
}
