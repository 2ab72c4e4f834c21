//! Tests configurations of ensembles.

use super::*;

#[test]
fn an_ensemble() {
    let Loaded {
        config, warnings, ..
    } = load_with(THREE, &[("/data/myid", "2\n")], &[]).expect("good");
    assert_eq!(lines(&warnings), [] as [&str; 0]);
    assert_eq!(config.my_id, Some(2));
    assert_eq!(
        config.clients.listen.map(|l| l.to_string()),
        Some("0.0.0.0:2181".into())
    );
    let member = config.member.expect("three servers are an ensemble");
    assert_eq!(
        (member.my_id, member.role),
        (ServerId(2), Role::Participant)
    );
    assert_eq!(member.membership.members.len(), 3);
    assert_eq!(member.init_limit, Duration::from_secs(20));
    assert_eq!(member.connect_limit, Duration::from_secs(20));
    assert_eq!(member.sync_limit, Duration::from_secs(10));
    assert_eq!((member.last_seen, member.dynamic_file), (None, None));
}

#[test]
fn an_ensemble_of_one() {
    let text = "dataDir=/data\nclientPort=3\ninitLimit=1\nsyncLimit=1\nserver.1=a:1:2\nstandaloneEnabled=false\n";
    let loaded = load_with(text, &[("/data/myid", "1")], &[]).expect("good");
    assert!(loaded.config.member.is_some());
    let standalone = load_with(&text.replace("false", "true"), &[("/data/myid", "1")], &[]);
    assert_eq!(standalone.expect("good").config.member, None);
}

#[test]
fn errors_of_an_ensemble() {
    const ID: &[(&str, &str)] = &[("/data/myid", "1")];
    type Beside = &'static [(&'static str, &'static str)];
    type Expected = &'static [&'static str];
    let cases: &[(String, Beside, Expected)] = &[
        (
            THREE.replace("initLimit=10", "initLimit=0"),
            ID,
            &[
                "zoo.cfg:2: initLimit: must be at least 1; an ensemble needs it, for example initLimit=10",
            ],
        ),
        (
            THREE.replace("syncLimit=5", ""),
            ID,
            &["zoo.cfg: syncLimit: is not set; an ensemble needs it, for example syncLimit=5"],
        ),
        (
            THREE.to_owned(),
            &[],
            &[
                "/data/myid: myid file is missing; write this server's number into it, the N of its server.N",
            ],
        ),
        (
            THREE.to_owned(),
            &[("/data/myid", "abc")],
            &[
                "/data/myid: serverid \"abc\" is not a number; write the N of this server's server.N line",
            ],
        ),
        (
            THREE.to_owned(),
            &[("/data/myid", "-1")],
            &["/data/myid: serverid -1 is not valid; write the N of this server's server.N line"],
        ),
        (
            THREE.to_owned(),
            &[("/data/myid", "4")],
            &[
                "zoo.cfg: server.4: is not in the list of servers, but /data/myid says that this is server 4; put the right number into that file, or add the line here and at all other servers",
            ],
        ),
        (
            THREE.to_owned(),
            &[("/data", "")],
            &["zoo.cfg:1: dataDir: /data is a file, but must be a directory"],
        ),
        (
            THREE.replace("a:2888", "a:0"),
            ID,
            &["zoo.cfg:5: server.1: \"0\" is not a port; write a number from 1 to 65535"],
        ),
        (
            THREE.replace(";2181", ""),
            &[("/data/myid", "4")],
            &[
                "zoo.cfg: server.4: is not in the list of servers, but /data/myid says that this is server 4; put the right number into that file, or add the line here and at all other servers",
            ],
        ),
        (
            "dataDir=/data\ninitLimit=1\nsyncLimit=1\ndynamicConfigFile=/dyn.1f".to_owned(),
            &[
                ("/data/myid", "3"),
                (
                    "/dyn.1f",
                    "server.1=a:1:2;1\nserver.2=b:1:2;1\nserver.4=d:1:2;1",
                ),
            ],
            &[
                "/dyn.1f: server.3: is not in the list of servers, but /data/myid says that this is server 3. If a reconfiguration removed this server, leave it stopped. To add it again: write the current list of servers into this file (zkCli.sh config prints it at any other server), add this server's line, start the server, and add it with a reconfiguration",
            ],
        ),
        (
            THREE.replace("a:2888:3888;2181", "a : 2888 : 3888"),
            ID,
            &["zoo.cfg:5: server.1: \"a \" is not a host; remove the blanks around the colons"],
        ),
        (
            THREE.replace("a:2888:3888;2181", "a:2888"),
            ID,
            &["zoo.cfg:5: server.1: \"a:2888\" is not host:quorumPort:electionPort[:role]"],
        ),
        (
            "dataDir=/data\nserver.1=a:1:2\nserver.2=b".to_owned(),
            ID,
            &["zoo.cfg:3: server.2: \"b\" is not host:quorumPort:electionPort[:role]"],
        ),
        (
            "dataDir=/data\nclientPort=1\nserver.1=a:1:2\nserver.2=b:1:2:observer".to_owned(),
            ID,
            &[
                "zoo.cfg: server.N: observers need a quorum of participants; add participants, or set standaloneEnabled=false",
            ],
        ),
        (
            THREE.replace("a:2888:3888;2181", "a:2888:3888;2888"),
            ID,
            &[
                "zoo.cfg: clientPort: port 2888 is also the quorum port of server.1, which is this server; set another clientPort",
            ],
        ),
        (
            format!(
                "{}clientPort=3888\nclientPortAddress=a\n",
                THREE.replace(";2181", "")
            ),
            ID,
            &[
                "zoo.cfg:8: clientPort: port 3888 is also the election port of server.1, which is this server; set another clientPort",
            ],
        ),
        (
            format!("{THREE}observerMasterPort=2181"),
            ID,
            &[
                "zoo.cfg: clientPort: port 2181 is also the observerMasterPort of server.1, which is this server; set another clientPort",
            ],
        ),
        (
            format!("{THREE}clientPort=2182"),
            ID,
            &[
                "zoo.cfg:8: clientPort: the clients' address 0.0.0.0:2182 differs from 0.0.0.0:2181 in the line server.1; make them the same, or remove clientPort",
            ],
        ),
        (
            format!("{THREE}server.255=d:1:2\nserver.256=e:1:2\nextendedTypesEnabled=true"),
            ID,
            &[
                "zoo.cfg: server.255: the number must be 254 or less with extendedTypesEnabled=true",
                "zoo.cfg: server.256: the number must be 254 or less with extendedTypesEnabled=true",
            ],
        ),
        (
            format!("{THREE}server.4=d:1:2|e:1:2"),
            ID,
            &[
                "zoo.cfg:8: server.4: has several addresses, but multiAddress.enabled is not true; set it, or name one address",
            ],
        ),
        (
            format!("{THREE}dynamicConfigFile=/dyn"),
            &[
                ("/data/myid", "1"),
                ("/dyn", "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2"),
            ],
            &[
                "zoo.cfg:5: server.1: must be in the dynamic configuration file /dyn, not here",
                "zoo.cfg:6: server.2: must be in the dynamic configuration file /dyn, not here",
                "zoo.cfg:7: server.3: must be in the dynamic configuration file /dyn, not here",
            ],
        ),
    ];
    for (text, files, expected) in cases {
        let error = load_with(text, files, &[]).expect_err(text);
        assert_eq!(lines(&error.errors), *expected, "{text}");
        // An error must not cause warnings about other things.
        if !text.contains("server.255") {
            assert_eq!(lines(&error.warnings), [""; 0], "{text}");
        }
    }
}

#[test]
fn ports_that_are_not_taken() {
    let without = THREE.replace(";2181", "");
    for more in [
        "clientPort=0",
        "clientPort=2888\nclientPortAddress=elsewhere",
        "clientPort=2890\npeerType=observer\nserver.1=a:2888:3888:observer\nserver.4=d:1:2\nobserverMasterPort=2890",
    ] {
        let loaded = load_with(&format!("{without}{more}\n"), &[("/data/myid", "1")], &[]);
        assert!(loaded.is_ok(), "{more}: {loaded:?}");
    }
}

#[test]
fn warnings_of_an_ensemble() {
    let cases = [
        (
            "server.3=c:2888:3888",
            "zoo.cfg: server.N: no failure of a server will be tolerated; that takes at least 3 servers",
        ),
        ("", ""),
    ];
    for (removed, expected) in cases {
        let text = match removed {
            "" => THREE.to_owned(),
            removed => THREE.replace(&format!("{removed};2181\n"), ""),
        };
        let loaded = load_with(&text, &[("/data/myid", "1")], &[]).expect("good");
        assert_eq!(lines(&loaded.warnings).join("\n"), expected);
    }
    let four = format!("{THREE}server.4=d:1:2");
    let loaded = load_with(&four, &[("/data/myid", "1")], &[]).expect("good");
    assert_eq!(
        lines(&loaded.warnings),
        ["zoo.cfg: server.N: 4 servers tolerate no more failures than 3; an odd number is better"]
    );
    let observer = format!("{THREE}server.4=d:1:2:observer;2181");
    let loaded = load_with(&observer, &[("/data/myid", "4")], &[]).expect("good");
    assert_eq!(
        lines(&loaded.warnings),
        [
            "zoo.cfg: peerType: is not set, which means participant, but server.4 says observer, which is used"
        ]
    );
    assert_eq!(loaded.config.member.map(|m| m.role), Some(Role::Observer));
    for (more, expected) in [
        (
            "peerType=observer",
            "zoo.cfg:8: peerType: is observer, but server.1 says participant, which is used",
        ),
        (
            "admin.serverPort=3888",
            "zoo.cfg:8: admin.serverPort: port 3888 is also the election port of server.1, which is this server; set another port, or admin.enableServer=false",
        ),
    ] {
        let text = format!("{THREE}{more}");
        let loaded = load_with(&text, &[("/data/myid", "1")], &[]).expect("good");
        assert_eq!(lines(&loaded.warnings), [expected]);
    }
    // A reconfiguration may have brought these lines, so the servers must start with them.
    let secure = THREE.replace(";2181", ";2181;2281");
    let loaded = load_with(&secure, &[("/data/myid", "1")], &[]).expect("good");
    assert_eq!(
        lines(&loaded.warnings),
        [
            "zoo.cfg: server.1: has 0.0.0.0:2281 for clients with TLS, which opens no port; set secureClientPort=2281"
        ]
    );
    // The lines for other servers have their addresses.
    let anywhere = THREE.replace("=a:", "=0.0.0.0:");
    let text = format!("{anywhere}reconfigEnabled=true\n");
    for (my_id, listens) in [("1", true), ("2", false)] {
        let loaded = load_with(&text, &[("/data/myid", my_id)], &[]).expect("good");
        assert_eq!(lines(&loaded.warnings), [] as [&str; 0]);
        let place = loaded.config.member.expect("a member");
        assert_eq!(place.listens_everywhere(), listens, "{my_id}");
    }
}

#[test]
fn server_lines_in_a_dynamic_file() {
    let text = "dataDir=/data\ninitLimit=1\nsyncLimit=1\nclientPort=3\ndynamicConfigFile=/dyn.1f\n";
    let servers = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\n";
    let next = format!("{servers}server.4=d:1:2\nversion=20");
    let files = [
        ("/data/myid", "1"),
        ("/dyn.1f", servers),
        ("zoo.cfg.dynamic.next", next.as_str()),
    ];
    let member = load_with(text, &files, &[])
        .expect("good")
        .config
        .member
        .expect("three");
    assert_eq!(member.membership.version, 0x1f);
    assert_eq!(member.dynamic_file.as_deref(), Some(Path::new("/dyn.1f")));
    let last_seen = member.last_seen.expect("there is a next file");
    assert_eq!((last_seen.version, last_seen.members.len()), (0x20, 4));
    let error = load_with(text, &files[..1], &[]).expect_err("no file");
    assert_eq!(
        lines(&error.errors),
        ["zoo.cfg:5: dynamicConfigFile: there is no file /dyn.1f; write the server lines into it"]
    );
    assert_eq!(lines(&error.warnings), [""; 0]);
    let empty = [("/dyn.1f", "")];
    assert_eq!(
        lines(&load_with(text, &empty, &[]).expect("good").warnings),
        ["zoo.cfg:5: dynamicConfigFile: names no server, so this server runs alone"]
    );
    // The data tells whether the list was lost.
    let (origin, epoch) = (
        "/data/version-2/grevy.origin",
        "/data/version-2/currentEpoch",
    );
    for (data, is_refused) in [
        (
            vec![(origin, "77 1:2:3/2\ngrevy 0\n"), (epoch, "3\n")],
            true,
        ),
        (
            vec![(origin, "1 1/1\ngrevy 0\n"), (epoch, "3\ngrevy\n")],
            false,
        ),
        // A Java server has entered the epoch since.
        (vec![(origin, "1 1/1\ngrevy 0\n"), (epoch, "3")], true),
        (vec![(epoch, "3")], true),
        (vec![(epoch, "0")], false),
    ] {
        let files = [&empty[..], &data].concat();
        let loaded = load_with(text, &files, &[]);
        assert_eq!(loaded.is_err(), is_refused, "{data:?}");
        if let Err(error) = loaded {
            let [error] = lines(&error.errors).try_into().expect("one error");
            assert!(
                error.contains("the data in /data is an ensemble's"),
                "{error}"
            );
        }
    }
}

/// The file has a name under which only a Java server could find it.
#[test]
fn a_list_of_servers_is_found_under_the_name_that_java_reads() {
    let text = "dataDir=/data\ninitLimit=1\nsyncLimit=1\ndynamicConfigFile=/\u{e9}.1f\n";
    let list = "server.1=a:1:2;2181\nserver.2=b:1:2;2181\nserver.3=c:1:2;2181\n";
    let java = "/\u{c3}\u{a9}.1f";
    let loaded = load_with(text, &[(java, list), ("/data/myid", "1")], &[]).expect("good");
    let [warning] = lines(&loaded.warnings).try_into().expect("one warning");
    assert!(warning.contains(java), "{warning}");
    assert_eq!(loaded.config.my_id, Some(1));
}

#[test]
fn no_time_to_read_from_an_election_port_means_the_sync_limit() {
    for (millis, expected) in [(-1, None), (0, None), (7, Some(Duration::from_millis(7)))] {
        let text = format!("{THREE}\nquorumCnxnTimeoutMs={millis}\n");
        let loaded = load_with(&text, &[("/data/myid", "2\n")], &[]).expect("good");
        assert_eq!(loaded.config.ensemble.election_read_timeout, expected);
    }
}

/// Loads server `id`, with servers 1 to 3 in the file `dynamic`, and a proposal that adds server 4.
fn with_proposal(id: &str, dynamic: &str) -> Config {
    let text = format!("dataDir=/data\ninitLimit=1\nsyncLimit=1\ndynamicConfigFile={dynamic}\n");
    let servers = "server.1=a:1:2;3\nserver.2=b:1:2;3\nserver.3=c:1:2;3\n";
    let next = format!("{servers}server.4=d:1:2;4\nversion=20");
    let files = [
        ("/data/myid", id),
        (dynamic, servers),
        ("zoo.cfg.dynamic.next", &next),
    ];
    load_with(&text, &files, &[]).expect("good").config
}

#[test]
fn a_server_that_only_the_proposal_names_starts() {
    let config = with_proposal("4", "/dyn.1f");
    assert_eq!(config.clients.listen.map(|it| it.port), Some(4));
    assert!(config.member.expect("a member").mine().is_some());
}

#[test]
fn server_lines_without_a_version_void_a_proposal() {
    let member = with_proposal("1", "/members").member.expect("a member");
    assert_eq!(member.last_seen, None);
}

#[test]
fn members_that_the_ensemble_has_written_win_over_arguments() {
    let text = "dataDir=/data\ninitLimit=1\nsyncLimit=1\nreconfigEnabled=true\n\
                dynamicConfigFile=zoo.cfg.dynamic.2a\n";
    let old = "server.1=a:1:2;3\nserver.2=b:1:2;3\n";
    let new = format!("{old}server.3=c:1:2;3\n");
    let files = [
        ("/data/myid", "1"),
        ("old", old),
        ("zoo.cfg.dynamic.2a", &new),
    ];
    for argument in ["-DdynamicConfigFile=old", "-Dserver.1=a:1:2;3"] {
        let loaded = load_with(text, &files, &[argument]).expect("good");
        let members = loaded.config.member.expect("an ensemble").membership;
        assert_eq!((members.version, members.members.len()), (0x2a, 3));
        assert_eq!(loaded.warnings.len(), 1, "{:?}", loaded.warnings);
    }
    let arguments = ["-DdynamicConfigFile=old", "-DreconfigEnabled=false"];
    let member = load_with(text, &files, &arguments)
        .expect("good")
        .config
        .member;
    assert_eq!(member.expect("an ensemble").membership.members.len(), 2);
}

#[test]
fn the_own_line_replaces_port_0_and_a_name_with_a_warning() {
    for more in ["clientPort=0", "clientPort=2181\nclientPortAddress=a"] {
        let loaded = load_with(&format!("{THREE}{more}\n"), &[("/data/myid", "1")], &[]);
        let Loaded {
            config, warnings, ..
        } = loaded.expect("good");
        let listen = config.clients.listen.expect("a port");
        assert_eq!(listen.to_string(), "0.0.0.0:2181");
        assert_eq!(warnings.len(), 1, "{more}: {warnings:?}");
    }
}
