//! `grevy migrate check`: looks at a ZooKeeper server and its ensemble, and tells what will differ and
//! what to carry over when Grevy takes its place. Changes nothing.

mod java;

use crate::check::{print, print_all, print_found, show_warnings};
use crate::server::INVALID_INVOCATION;
use clap::{Args, Subcommand};
use grevy_proto::HostPort;
use grevy_server::config::{self, Config, Finding, OnDisk, Origin};
use grevy_server::server;
use grevy_tools::ensemble::members::ServerAddress;
use grevy_tools::ensemble::server::Server;
use grevy_tools::ensemble::words::Words;
use java::Java;
use std::collections::BTreeSet;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    step: Step,
}

#[derive(Debug, Subcommand)]
enum Step {
    /// Tell what will differ from a ZooKeeper server, and what to carry over.
    Check(Check),
}

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  grevy migrate check                                  the server of /etc/zookeeper/conf/zoo.cfg
  grevy migrate check /opt/zookeeper/conf/zoo.cfg
  grevy migrate check zoo.cfg -Djute.maxbuffer=4194304 with a flag of a server that does not run now

Run this as the user of the ZooKeeper server, beside that server. It reads zoo.cfg, the server's flags
for the JVM, its data, and how its ensemble is. It changes nothing. Each line begins with its subject:
  carry    a flag of the JVM that must go on: write it into zoo.cfg, or keep java.env
  differs  something that works in another way
  order    the order in which to replace the servers
  warning, refusal, data, …  as in `grevy server --check`

Exit codes: 0 if Grevy can take the server's place; otherwise that of `grevy server --check`.")]
struct Check {
    /// The server's zoo.cfg.
    #[arg(value_name = "ZOO.CFG", default_value = "/etc/zookeeper/conf/zoo.cfg")]
    file: PathBuf,
    /// More flags of the JVM.
    #[arg(value_name = "-Dname=value", trailing_var_arg = true)]
    #[arg(allow_hyphen_values = true)]
    flags: Vec<String>,
}

/// Longest time for an answer of another server.
const PATIENCE: Duration = Duration::from_secs(3);

pub fn run(arguments: &Arguments) -> ExitCode {
    let Step::Check(check) = &arguments.step;
    let java = Java::find(&check.file);
    let mut flags = check.flags.clone();
    match &java {
        Some(java) => {
            print("running", &format!("ZooKeeper as process {}", java.process));
            flags.extend(java.flags.iter().cloned());
        }
        None => print(
            "running",
            &"no ZooKeeper server with this zoo.cfg; give its flags as arguments",
        ),
    }
    let file = check.file.display().to_string();
    let given = config::Arguments::parse(flags.iter().cloned().chain([file]));
    let loaded = match config::load(&given, &OnDisk) {
        Ok(loaded) => loaded,
        Err(error) => {
            print_all("warning", &error.warnings);
            print_all("refusal", &error.errors);
            return verdict(Some(INVALID_INVOCATION));
        }
    };
    let mut warnings = loaded.warnings;
    warnings.retain(is_news);
    print_all("warning", &warnings);
    for flag in flags.iter().filter(|flag| must_go_on(flag)) {
        print("carry", flag);
    }
    for difference in differences(&loaded.initial_text, &flags, &loaded.config) {
        print("differs", &difference);
    }
    show_warnings();
    let found = match java {
        Some(_) => server::check_beside(&loaded.config),
        None => server::check(&loaded.config),
    };
    let refused = print_found(&found);
    let ensemble = ask_ensemble(&loaded.config);
    verdict(refused.or(ensemble))
}

fn verdict(refused: Option<u8>) -> ExitCode {
    let text = match refused {
        None => "Grevy can take the place of this server.",
        Some(_) => "Remove what is refused first, and check again.",
    };
    // A reader that has gone away still gets the exit code.
    let _ = writeln!(io::stdout(), "{text}");
    ExitCode::from(refused.unwrap_or(0))
}

/// Whether a warning is about more than the JVM and its libraries, which [`differences`] covers.
fn is_news(warning: &Finding) -> bool {
    match &warning.origin {
        Origin::Argument(flag) => must_go_on(flag) && !warning.is_about_java_options(),
        _ => true,
    }
}

/// Whether a flag of the JVM may set something that Grevy has, too.
fn must_go_on(flag: &str) -> bool {
    const WITHOUT_MEANING: [&str; 7] = [
        "-Dzookeeper.log.",
        "-Dzookeeper.root.logger",
        "-Dzookeeper.jmx",
        "-Dcom.sun.",
        "-Djava.net.",
        "-Dlog4j",
        "-Dlogback",
    ];
    flag.starts_with("-D") && !WITHOUT_MEANING.iter().any(|m| flag.starts_with(m))
}

/// Tells what works in another way.
fn differences(file: &str, flags: &[String], config: &Config) -> Vec<String> {
    let has = |start: &str| flags.iter().any(|flag| flag.starts_with(start));
    let sets = |key: &str| file.lines().any(|line| line.trim_start().starts_with(key));
    let mut found = vec![
        "the log goes to standard error; GREVY_LOG sets its level, files of log4j and logback do not"
            .to_owned(),
    ];
    if has("-Xm") {
        found.push("there is no heap: -Xmx and -Xms have no effect".to_owned());
    }
    if has("-Dcom.sun.management.jmxremote") || has("-javaagent:") {
        found.push(
            "there is no JMX; metrics are at /metrics on the port of the admin server, and in mntr"
                .to_owned(),
        );
    }
    let between_servers = config.peer_security.tls.as_ref();
    if between_servers.is_some_and(|tls| tls.checks_servers) {
        found.push(
            "a server is refused if its certificate is for none of the hosts in the server lines; \
             ZooKeeper 3.9 checks that only with fips-mode=false. Give each server a certificate for \
             its host, or set ssl.quorum.hostnameVerification=false"
                .to_owned(),
        );
    }
    if sets("oraclePath") {
        found.push(
            "there is no oracle, and Grevy joins no leader that an oracle has elected; first remove \
             oraclePath from both Java servers, and restart them"
                .to_owned(),
        );
    }
    if !sets("autopurge.purgeInterval") {
        found.push(
            "old snapshots and logs are deleted; those that ZooKeeper wrote stay until \
             autopurge.purgeInterval is set"
                .to_owned(),
        );
    }
    found
}

/// Shows the other servers, and in which order to replace all. Returns an exit code if that cannot work.
fn ask_ensemble(config: &Config) -> Option<u8> {
    let member = config.member.as_ref()?;
    let port = config
        .clients
        .listen
        .as_ref()
        .map_or(2181, |listen| listen.port);
    let members = member.membership.members.iter().filter_map(|(id, member)| {
        let host = member.addresses.first()?.host.clone();
        let mut address = member.client.clone().unwrap_or(HostPort {
            host: host.clone(),
            port,
        });
        if address.is_wildcard() {
            address.host = host;
        }
        Some(ServerAddress {
            id: Some(id.0),
            address,
        })
    });
    let members: Vec<ServerAddress> = members.collect();
    let places: BTreeSet<String> = members.iter().map(|m| m.address.to_string()).collect();
    if places.len() < members.len() {
        let text = "the other servers were not asked: several have the same host, and their lines lack \
                    the port for clients";
        print("warning", &text);
        return None;
    }
    let (mut followers, mut leader, mut refused) = (Vec::new(), None, None);
    for server in Server::ask_all(&members, &Words::without_tls(PATIENCE)) {
        let id = server.member.id.unwrap_or_default();
        match &server.report {
            Err(why) => print("warning", &format!("server {id} is {why}")),
            Ok(report) => {
                let version = &report.version;
                print(
                    "ensemble",
                    &format!("server {id} is {}, version {version}", report.mode),
                );
                if version.starts_with("3.4") {
                    let text = "ZooKeeper 3.4 and Grevy cannot be in one ensemble; upgrade it to 3.5 first";
                    print("refusal", &text);
                    refused = Some(INVALID_INVOCATION);
                }
                match (version.contains("grevy"), &*report.mode) {
                    (true, _) => {}
                    (false, "leader") => leader = Some(id),
                    (false, _) => followers.push(id),
                }
            }
        }
    }
    // The leader comes last, so that the ensemble changes its leader only once.
    followers.extend(leader);
    if !followers.is_empty() {
        let order: Vec<String> = followers.iter().map(i64::to_string).collect();
        print(
            "order",
            &format!("replace server {}", order.join(", then ")),
        );
    }
    refused
}
