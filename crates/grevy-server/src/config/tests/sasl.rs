//! Settings for SASL, with the JAAS file that they name.

use super::*;

const PROVIDER: &str =
    "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider\n";

const JAAS: &str = r#"
Server { org.apache.zookeeper.server.auth.DigestLoginModule required
    user_super="adminsecret" user_bob="${bob.password}"; };
Other { org.apache.zookeeper.server.auth.DigestLoginModule required user_eve="evesecret"; };
Empty { org.apache.zookeeper.server.auth.DigestLoginModule required; };
"#;

fn accounts_of(access: &Access) -> grevy_sasl::digest_md5::Accounts {
    match &access.logins.as_ref().expect("logins").mechanism {
        Mechanism::DigestMd5(accounts) => accounts.clone(),
        Mechanism::Kerberos(kerberos) => panic!("{kerberos:?}"),
    }
}

fn load_jaas(text: &str, jaas: &str, arguments: &[&str]) -> Result<Loaded, ConfigError> {
    let text = format!("{STANDALONE}{text}");
    let login = "-Djava.security.auth.login.config=/etc/zk/jaas.conf";
    let arguments = [&[login, "-Dbob.password=bobsecret"], arguments].concat();
    load_with(&text, &[("/etc/zk/jaas.conf", jaas)], &arguments)
}

#[test]
fn accounts_come_from_the_section_of_the_jaas_file() {
    use grevy_sasl::digest_md5::{Accounts, Service};
    let accounts = |list: &[(&str, &str)]| Accounts::new(Service::CLIENTS, list.iter().copied());
    let standard = accounts(&[("super", "adminsecret"), ("bob", "bobsecret")]);
    for (text, expected) in [
        ("", standard),
        (
            "sasl.serverconfig=Other\n",
            accounts(&[("eve", "evesecret")]),
        ),
        (
            "SASLAuthenticationProvider.superPassword=better\n",
            accounts(&[("super", "better"), ("bob", "bobsecret")]),
        ),
    ] {
        let config = load_jaas(&format!("{PROVIDER}{text}"), JAAS, &[])
            .expect(text)
            .config;
        let access = &config.access;
        assert!(access.sasl);
        assert_eq!(accounts_of(access), expected, "{text}");
        for secret in ["adminsecret", "better"] {
            assert!(!format!("{config:?}").contains(secret), "{secret}");
        }
    }
}

#[test]
fn jaas_files_may_use_the_properties_that_every_jvm_has() {
    use grevy_sasl::digest_md5::{Accounts, Service};
    let jaas = r#"Server { M required user_bob="${java.io.tmpdir}${user.dir}"; };"#;
    let directory = std::env::current_dir().expect("a working directory");
    let both = format!("{}{}", std::env::temp_dir().display(), directory.display());
    let config = load_jaas(PROVIDER, jaas, &[]).expect("good").config;
    let expected = Accounts::new(Service::CLIENTS, [("bob", &*both)]);
    assert_eq!(accounts_of(&config.access), expected);
    let given = ["-Djava.io.tmpdir=a", "-Duser.dir=b"];
    let config = load_jaas(PROVIDER, jaas, &given).expect("good").config;
    let expected = Accounts::new(Service::CLIENTS, [("bob", "ab")]);
    assert_eq!(accounts_of(&config.access), expected);
}

#[test]
fn rules_for_users_arrive() {
    let text = format!(
        "{PROVIDER}superUser=bob\nsuperUser.2=eve\nallowSaslFailedClients=true\n\
         letAnySaslUserDoX=anybody\nsessionRequireClientSASLAuth=true\n\
         enforce.auth.enabled=true\nenforce.auth.schemes=digest\n"
    );
    let access = load_jaas(&text, JAAS, &[]).expect("good").config.access;
    assert_eq!(access.enforced_schemes, Some(["sasl".to_owned()].into()));
    assert_eq!(access.any_sasl_user.as_deref(), Some("anybody"));
    let logins = access.logins.expect("accounts");
    assert_eq!(logins.super_users, ["bob", "eve"]);
    assert!(logins.failed_clients_stay);
}

#[test]
fn file_may_be_named_as_the_jvm_takes_it() {
    for name in ["=/jaas", "file:/jaas", "file:///jaas", "=file:/jaas"] {
        let argument = format!("-Djava.security.auth.login.config={name}");
        let text = format!("{STANDALONE}{PROVIDER}");
        let files = [("/jaas", "Server { M required user_a=b; };")];
        let loaded = load_with(&text, &files, &[&argument]).expect(name);
        assert!(loaded.config.access.logins.is_some(), "{name}");
        assert_eq!(lines(&loaded.warnings), [] as [&str; 0], "{name}");
    }
}

#[test]
fn unusable_jaas_files_are_refused() {
    const ORIGIN: &str = "-Djava.security.auth.login.config: /etc/zk/jaas.conf";
    for (text, jaas, expected) in [
        (
            "",
            "Server {",
            ": line 1: expected the class of a login module, or }, but found the end of the file",
        ),
        (
            PROVIDER,
            "Client { M required; };",
            " has no section \"Server\", only Client; add the section with the accounts, or name another in sasl.serverconfig",
        ),
        (
            "sasl.serverconfig=Missing\n",
            "Server { M required user_a=b; };",
            " has no section \"Missing\", only Server; add the section with the accounts, or name another in sasl.serverconfig",
        ),
    ] {
        let error = load_jaas(text, jaas, &[]).expect_err(expected);
        assert_eq!(lines(&error.errors), [format!("{ORIGIN}{expected}")]);
    }
    let missing = "-Djava.security.auth.login.config=/nowhere";
    let expected = "-Djava.security.auth.login.config: /nowhere: the file is missing";
    for wanted in [PROVIDER, "sasl.serverconfig=Server\n"] {
        let text = format!("{STANDALONE}{wanted}");
        let error = load_with(&text, &[], &[missing]).expect_err(wanted);
        assert_eq!(lines(&error.errors), [expected], "{wanted}");
    }
}

/// Playbooks name the file for all Java programs of a machine, and never write one.
#[test]
fn a_missing_jaas_file_that_no_setting_needs_is_a_warning() {
    let missing = "-Djava.security.auth.login.config=/nowhere";
    let loaded = load_with(STANDALONE, &[], &[missing]).expect("good");
    assert!(loaded.config.access.logins.is_none());
    let warnings = lines(&loaded.warnings).join("\n");
    assert!(
        warnings.contains("/nowhere: the file is missing"),
        "{warnings}"
    );
}

#[test]
fn settings_that_let_nobody_in_cause_a_warning() {
    const ORIGIN: &str = "-Djava.security.auth.login.config: ";
    for (text, expected) in [
        (
            format!("{PROVIDER}sasl.serverconfig=Empty"),
            format!(
                "{ORIGIN}/etc/zk/jaas.conf: section \"Empty\" has no accounts; add them as \
                 user_NAME=\"password\""
            ),
        ),
        (
            format!(
                "{PROVIDER}sasl.serverconfig=Other\nSASLAuthenticationProvider.superPassword=x"
            ),
            "zoo.cfg:5: SASLAuthenticationProvider.superPassword: has no effect, because \
             /etc/zk/jaas.conf has no option user_super"
                .to_owned(),
        ),
        (
            String::new(),
            format!(
                "{ORIGIN}clients can authenticate, but access control lists cannot name them; add \
                 authProvider.sasl=org.apache.zookeeper.server.auth.SASLAuthenticationProvider"
            ),
        ),
    ] {
        let loaded = load_jaas(&text, JAAS, &[]).expect(&text);
        let warnings = lines(&loaded.warnings);
        let warnings: Vec<_> = warnings
            .iter()
            .filter(|line| !line.contains("options for a Java program"))
            .collect();
        assert_eq!(warnings, [&expected], "{text}");
    }
}

/// kazoo's test harness writes such a file.
#[test]
fn an_empty_jaas_file_means_no_sasl() {
    let loaded = load_jaas(PROVIDER, "", &[]).expect("good");
    assert!(loaded.config.access.sasl && loaded.config.access.logins.is_none());
    let expected = "-Djava.security.auth.login.config: /etc/zk/jaas.conf is empty, so no client can \
                    authenticate with SASL";
    assert!(lines(&loaded.warnings).contains(&expected.to_owned()));
}

/// Templates leave such lines when a variable has no value.
#[test]
fn empty_values_give_nobody_more_rights() {
    use grevy_sasl::digest_md5::{Accounts, Service};
    let text = format!(
        "{PROVIDER}SASLAuthenticationProvider.superPassword=\nsuperUser=\nsuperUser.2=\n\
         letAnySaslUserDoX=\nsecureClientPort=2281\nssl.keyStore.location=/key\n\
         ssl.trustStore.location=/trust\nX509AuthenticationProvider.superUser=\n"
    );
    let config = load_jaas(&text, JAAS, &[]).expect("good").config;
    let expected = [("super", "adminsecret"), ("bob", "bobsecret")];
    assert_eq!(
        accounts_of(&config.access),
        Accounts::new(Service::CLIENTS, expected)
    );
    let super_users = config.access.logins.as_ref().map(|it| it.super_users.len());
    assert_eq!(super_users, Some(0));
    assert_eq!(config.access.any_sasl_user, None);
    assert_eq!(config.clients.secure.expect("TLS").super_user, None);
}

#[test]
fn accounts_without_a_name_or_password_are_left_out() {
    let jaas = r#"Server { M required user_super="" user_bob="bobsecret" user_="x"; };"#;
    let loaded = load_jaas(PROVIDER, jaas, &[]).expect("good");
    let accounts = accounts_of(&loaded.config.access);
    assert!(accounts.names().eq(["bob"]));
    let warnings = lines(&loaded.warnings).join("\n");
    for expected in ["user_super has no password", "user_ has no name"] {
        assert!(warnings.contains(expected), "{warnings}");
    }
    // The other setting has the password.
    let text = format!("{PROVIDER}SASLAuthenticationProvider.superPassword=better\n");
    let accounts = load_jaas(&text, jaas, &[]).expect("good").config.access;
    let accounts = accounts_of(&accounts);
    assert!(accounts.names().eq(["bob", "super"]));
}

/// A keytab with one key of `zookeeper/zk1@EX`. `kind`: its encryption type, 17 for AES.
fn keytab(kind: char) -> String {
    let owner = "\0\x02\0\x02EX\0\x09zookeeper\0\x03zk1";
    let rest = format!("\0\0\0\x01\0\0\0\0\x01\0{kind}\0\x10{}", "k".repeat(16));
    let len = char::from((owner.len() + rest.len()) as u8);
    format!("\x05\x02\0\0\0{len}{owner}{rest}")
}

fn load_kerberos(text: &str, options: &str, files: &[(&str, &str)]) -> Result<Loaded, ConfigError> {
    let jaas =
        format!("Server {{ com.sun.security.auth.module.Krb5LoginModule required {options}; }};");
    let keys = keytab('\x11');
    let files = [&[("/jaas", &*jaas), ("/zk.keytab", &*keys)], files].concat();
    let arguments = ["-Djava.security.auth.login.config=/jaas"];
    load_with(&format!("{STANDALONE}{PROVIDER}{text}"), &files, &arguments)
}

const KEYTAB: &str = "useKeyTab=true keyTab=\"/zk.keytab\" storeKey=true useTicketCache=false";

#[test]
fn kerberos_uses_the_keytab_in_the_jaas_file() {
    let conf = (
        "/krb5.conf",
        "[libdefaults]\ndefault_realm = EX\nclockskew = 60\n",
    );
    let text = "kerberos.removeHostFromPrincipal=true\njava.security.krb5.conf=/krb5.conf\n";
    let options = format!("{KEYTAB} principal=\"zookeeper/zk1\"");
    let loaded = load_kerberos(text, &options, &[conf]).expect("good");
    let Mechanism::Kerberos(kerberos) = loaded.config.access.logins.expect("logins").mechanism
    else {
        panic!("no Kerberos");
    };
    let principal = kerberos.service.principal.expect("a principal");
    assert_eq!(principal.to_string(), "zookeeper/zk1@EX");
    assert_eq!(kerberos.service.skew.as_secs(), 60);
    assert!(!kerberos.rules.keeps_host && kerberos.rules.keeps_realm);
}

#[test]
fn realm_and_kdc_as_arguments_replace_a_missing_file_and_fill_the_jaas_file() {
    let jaas = "Server { com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true \
                keyTab=\"${zookeeper.keytab}\" principal=\"zookeeper/zk1@${java.security.krb5.realm}\"; };";
    let keys = keytab('\x11');
    let arguments = [
        "-Djava.security.auth.login.config=/jaas",
        "-Djava.security.krb5.conf=/missing",
        "-Djava.security.krb5.realm=EX",
        "-Djava.security.krb5.kdc=kdc",
        "-Dzookeeper.keytab=/zk.keytab",
    ];
    let files = [("/jaas", jaas), ("/zk.keytab", &*keys)];
    let loaded = load_with(&format!("{STANDALONE}{PROVIDER}"), &files, &arguments);
    assert!(loaded.expect("good").config.access.logins.is_some());
}

#[test]
fn a_realm_without_a_kdc_does_not_matter_without_kerberos() {
    assert!(load_with(STANDALONE, &[], &["-Djava.security.krb5.realm=EX"]).is_ok());
}

#[test]
fn unusable_kerberos_settings_are_refused() {
    let rc4 = keytab('\x17');
    let rc4 = [("/zk.keytab", &*rc4)];
    let bad_conf = [("/krb5.conf", "[libdefaults")];
    let own = |name: &str| format!("{KEYTAB} principal=\"{name}\"");
    for (text, options, files, expected) in [
        (
            "",
            "useTicketCache=true".to_owned(),
            &[][..],
            "add useKeyTab=true and keyTab=\"FILE\"",
        ),
        (
            "",
            "useKeyTab=true keyTab=\"/nowhere\"".to_owned(),
            &[],
            "section \"Server\": /nowhere: the keytab is missing",
        ),
        (
            "",
            KEYTAB.to_owned(),
            &[("/zk.keytab", "text")],
            "/zk.keytab: the file is no keytab",
        ),
        (
            "",
            KEYTAB.to_owned(),
            &rc4,
            "has only keys with encryption types that are not permitted",
        ),
        (
            "",
            own("zookeeper/zk2@EX"),
            &[],
            "/zk.keytab has only keys of zookeeper/zk1@EX; export the key of zookeeper/zk2@EX",
        ),
        ("", own("zookeeper/zk1"), &[], "has no realm; add @REALM"),
        (
            "java.security.krb5.conf=/krb5.conf",
            KEYTAB.to_owned(),
            &[],
            "/krb5.conf: the file is missing",
        ),
        (
            "java.security.krb5.conf=/krb5.conf",
            KEYTAB.to_owned(),
            &bad_conf,
            "/krb5.conf: line 1: a section needs ]",
        ),
        (
            "java.security.krb5.kdc=kdc",
            KEYTAB.to_owned(),
            &[],
            "needs java.security.krb5.realm, too",
        ),
        (
            "security.auth_to_local=x",
            KEYTAB.to_owned(),
            &[],
            "\"x\" is no rule; write DEFAULT",
        ),
    ] {
        let errors = lines(
            &load_kerberos(text, &options, files)
                .expect_err(expected)
                .errors,
        );
        assert!(
            errors.iter().any(|line| line.contains(expected)),
            "{expected}: {errors:?}"
        );
    }
}
