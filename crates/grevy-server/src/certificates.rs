//! Keeps certificates fresh: takes up renewed files, and warns before a certificate expires. Tells who
//! the owner of a certificate is.

use crate::lists;
use grevy_proto::Id;
use grevy_tls::rustls::pki_types::CertificateDer;
use grevy_tls::{Certificate, ListNews, Objection, Renewal, Tls};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;
use tokio::time::Instant;
use tracing::{error, info, warn};

/// Pause between looks at the files.
const PAUSE: Duration = Duration::from_secs(2);
/// Time after which a look at the files is reported.
const LONG_LOOK: Duration = Duration::from_secs(10);
/// Pause between warnings about a certificate that expires soon.
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Logs remarks about the files, and a certificate that expires soon.
pub fn report(tls: &Tls) {
    for warning in tls.warnings() {
        warn!("{warning}");
    }
    if let Some(warning) = tls.expiry_warning(SystemTime::now()) {
        warn!("{warning}");
    }
}

/// Looks at the files until the task is dropped. `whom` are those who connect, in the plural.
pub async fn keep_fresh(tls: Arc<Tls>, whom: &'static str) {
    keep_fresh_with(tls, whom, |tls| Ok(tls.renew())).await;
}

/// Works like [`keep_fresh`], with another way to take up the files.
pub(crate) async fn keep_fresh_with(
    tls: Arc<Tls>,
    whom: &'static str,
    renew: impl Fn(&Tls) -> Result<Renewal, Objection> + Clone + Send + 'static,
) {
    // Neither a disk that hangs nor a silent authority may hold up the other task.
    tokio::select! {
        () = keep_lists(&tls, whom) => {}
        () = keep_files(&tls, whom, renew) => {}
    }
}

async fn keep_lists(tls: &Arc<Tls>, whom: &'static str) {
    loop {
        let tls = tls.clone();
        if spawn_blocking(move || fetch_lists(&tls, whom))
            .await
            .is_err()
        {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

async fn keep_files(
    tls: &Arc<Tls>,
    whom: &'static str,
    renew: impl Fn(&Tls) -> Result<Renewal, Objection> + Clone + Send + 'static,
) {
    let keep_former = |why: &dyn std::error::Error| {
        error!("{why}. Connections of {whom} go on with the former certificates");
    };
    let mut reported = Instant::now();
    let mut pause = Duration::ZERO;
    loop {
        tokio::time::sleep(pause).await;
        pause = PAUSE;
        let (looking, renew) = (tls.clone(), renew.clone());
        // Reading a store takes long by design, to slow down guesses of its password.
        let mut look = spawn_blocking(move || renew(&looking));
        let looked = match tokio::time::timeout(LONG_LOOK, &mut look).await {
            Ok(looked) => looked,
            Err(_) => {
                warn!(
                    "a look at the key store and the trust store for {whom} has taken {} s so far; check their \
                     disk. Connections go on with the former certificates",
                    LONG_LOOK.as_secs()
                );
                look.await
            }
        };
        let Ok(renewal) = looked else {
            return;
        };
        match renewal {
            Ok(Renewal::None) if reported.elapsed() < DAY => continue,
            Ok(Renewal::None) => {}
            Ok(Renewal::Done) => info!("new connections of {whom} use the renewed certificates"),
            Ok(Renewal::Failed(error)) => keep_former(&error),
            Err(objection) => keep_former(&objection),
        }
        report(tls);
        reported = Instant::now();
    }
}

/// Fetches lists of revoked certificates.
fn fetch_lists(tls: &Tls, whom: &str) {
    for address in tls.due_lists() {
        match tls.put_list(&address, lists::fetch(&address)) {
            ListNews::None => {}
            ListNews::InUse => info!("certificates of {whom} are looked up in {address}"),
            ListNews::Unusable(reason) => error!(
                "cannot use the list of revoked certificates at {address}: {reason}. Certificates \
                 of {whom} that name this list are refused, unless a former list is still valid; \
                 check that this machine can fetch the address"
            ),
        }
    }
}

/// The identities of a client that has shown these certificates, its own first. They must be trusted.
pub fn ids(shown: &[CertificateDer<'_>], super_user: Option<&str>) -> Vec<Id> {
    let Some(id) = shown.first().and_then(Certificate::parse).map(|it| it.id()) else {
        return Vec::new();
    };
    let super_id = (super_user == Some(&*id)).then(|| Id::new("super", id.clone()));
    super_id.into_iter().chain([Id::new("x509", id)]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use grevy_tls::Role;
    use grevy_tls::testing::{Authority, Folder, Kind};
    use std::sync::Barrier;

    #[tokio::test]
    async fn revocation_lists_are_fetched_while_the_stores_hang() {
        let (folder, authority) = (Folder::new(), Authority::new("authority"));
        let own = authority.issue("server", Kind::Usual);
        let mut settings = folder.settings(Role::Server, &own, &[&authority.certificate()]);
        settings.checks_revocation = true;
        let tls = Arc::new(Tls::load(settings).unwrap());
        let gate = Arc::new(Barrier::new(2));
        let inner = gate.clone();
        let hang = move |_: &Tls| {
            inner.wait();
            inner.wait();
            Ok(Renewal::None)
        };
        let keeping = tokio::spawn(keep_fresh_with(tls.clone(), "clients", hang));
        let outer = gate.clone();
        spawn_blocking(move || outer.wait()).await.unwrap();

        let publisher = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let list = format!("http://{}/list", publisher.local_addr().unwrap());
        let client = authority.issue_with_list("alice", &list);
        assert!(!tls.trusts_client(&[client.certificate]));
        let asked = tokio::time::timeout(10 * PAUSE, publisher.accept()).await;
        keeping.abort();
        gate.wait();
        assert!(asked.is_ok());
    }
}
