//! The admin server: ZooKeeper's commands over HTTP, a status page, health checks and Prometheus
//! metrics. Source: `JettyAdminServer`, `Commands`.
//!
//! The admin server runs on other threads than the clients' connections. It copies data under short
//! locks. The number of connections, the size of requests and idle times are limited. TLS is off by
//! default, and then strangers should not be able to reach it.

mod auth;
mod body;
mod browse;
mod command;
mod ensemble;
mod facts;
mod guard;
mod health;
mod http;
mod line;
mod page;
mod prometheus;
mod rate_limit;
mod reply;
mod reports;
mod restore;
mod shared_check;
mod shed;
mod snapshot;
mod tls;
mod trace;
mod transactions;
mod write_timeout;

use crate::certificates;
use crate::clients::port;
use crate::clients::workers::Accepted;
use crate::config::{AdminTls, Config, Listen, Metrics, PrometheusPorts};
use crate::neighbours::stop::Obstacle;
use crate::parts::Parts;
use crate::sockets;
use axum::Router;
use axum::extract::{Request, State};
use axum::http::HeaderValue;
use axum::http::header::{CONTENT_TYPE, STRICT_TRANSPORT_SECURITY};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
pub use command::{COMMANDS, Command};
use http::Port;
use line::Line;
use rate_limit::RateLimiter;
use shared_check::SharedCheck;
use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::time::Duration;
use tls::{Encryption, Shown};
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::{Mutex, OwnedSemaphorePermit};
use tracing::{error, info, warn};

/// The state that all handlers share.
#[derive(Clone)]
struct Admin(Arc<Inner>);

struct Inner {
    parts: Arc<Parts>,
    /// The path of the commands.
    commands: String,
    snapshots: RateLimiter,
    restores: RateLimiter,
    /// Held while a backup is being restored.
    restoring: Mutex<()>,
    log_copies: reports::Reports,
    reports: reports::Reports,
    connection_reports: reports::Reports,
    /// The line for answers with all metrics or with the load, which grow with quotas and paths.
    sums: Line,
    /// Whether the server may stop. The check can wait seconds for other servers, with a thread and a socket for each.
    may_stop: SharedCheck<Result<(), Obstacle>>,
    /// The state of the API behind the page.
    desk: browse::Desk,
}

impl Admin {
    /// `workers`: the threads that serve clients.
    fn new(parts: Arc<Parts>, workers: Vec<UnboundedSender<Accepted>>) -> Self {
        let server = parts.config.administration.server.as_ref();
        let interval = server.map_or(Duration::ZERO, |s| s.rate_limit_interval);
        Self(Arc::new(Inner {
            commands: server
                .map_or("/commands", |server| &server.command_url)
                .to_owned(),
            snapshots: RateLimiter::new(interval),
            restores: RateLimiter::new(interval),
            restoring: Mutex::default(),
            log_copies: reports::Reports::default(),
            reports: reports::Reports::default(),
            connection_reports: reports::Reports::default(),
            sums: Line::new(1),
            may_stop: SharedCheck::new(),
            desk: browse::Desk::new(workers),
            parts,
        }))
    }

    fn parts(&self) -> &Arc<Parts> {
        &self.0.parts
    }
}

/// The ports for the admin server and for Prometheus, if configured. A port that is not available, or
/// has no usable certificate, is reported, and the server starts without it.
#[derive(Debug)]
pub struct Endpoints {
    admin: Option<Port>,
    metrics: Option<Port>,
    secure_metrics: Option<Port>,
}

impl Endpoints {
    /// Opens the ports.
    pub fn bind(config: &Config) -> Self {
        let administration = &config.administration;
        let server = administration.server.as_ref();
        let admin = server.and_then(|server| {
            let what = "the admin server (commands, page, probes)";
            let tls = server.tls.as_ref().map(|tls| (tls, "ssl.quorum."));
            open(&server.listen, tls, what, "admin.serverPort")
        });
        let (mut metrics, mut secure_metrics) = (None, None);
        if let Metrics::Prometheus(PrometheusPorts { plain, secure }) = &administration.metrics {
            let what = "the metrics for Prometheus (/metrics)";
            let key = "metricsProvider.httpPort";
            metrics = plain.as_ref().and_then(|at| open(at, None, what, key));
            secure_metrics = secure.as_deref().and_then(|(listen, settings)| {
                let tls = AdminTls {
                    accepts_plain: false,
                    settings: settings.clone(),
                };
                let tls = Some((&tls, "metricsProvider.ssl."));
                open(listen, tls, what, "metricsProvider.httpsPort")
            });
        }
        Self {
            admin,
            metrics,
            secure_metrics,
        }
    }

    /// The address of the admin server.
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref()?.listener.local_addr().ok()
    }

    /// The address of the port for Prometheus; the one with TLS only if there is no other.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        let port = self.metrics.as_ref().or(self.secure_metrics.as_ref());
        port?.listener.local_addr().ok()
    }

    /// Serves requests until the task is dropped. `workers`: the threads that serve clients.
    pub async fn serve(self, parts: Arc<Parts>, workers: Vec<UnboundedSender<Accepted>>) {
        let admin = Admin::new(parts.clone(), workers);
        let server = parts.config.administration.server.as_ref();
        let idle = server.map_or(METRICS_IDLE_TIMEOUT, |server| server.idle_timeout);
        let metrics = Router::new().route("/metrics", get(metrics));
        let metrics = metrics.with_state(admin.clone());
        tokio::join!(
            keep_fresh(&self.admin, "the admin server"),
            keep_fresh(&self.secure_metrics, "Prometheus"),
            http::run(self.admin, router(admin), idle, &parts),
            http::run(self.metrics, metrics.clone(), METRICS_IDLE_TIMEOUT, &parts),
            http::run(self.secure_metrics, metrics, METRICS_IDLE_TIMEOUT, &parts),
        );
    }
}

/// Takes up renewed certificates of a port until the task is dropped.
fn keep_fresh(port: &Option<Port>, whom: &'static str) -> impl Future<Output = ()> + use<> {
    let encryption = port.as_ref().and_then(|port| port.encryption.clone());
    async move {
        if let Some(encryption) = encryption {
            certificates::keep_fresh(encryption.tls.clone(), whom).await;
        }
    }
}

/// Idle timeout of Prometheus' connections; Prometheus usually asks at least once a minute.
const METRICS_IDLE_TIMEOUT: Duration = Duration::from_secs(120);

fn router(admin: Admin) -> Router {
    let mut router = Router::new()
        .route("/", get(page::page))
        .route("/health", get(health::health))
        .route("/ready", get(health::ready))
        .route("/may-stop", get(health::may_stop))
        .merge(browse::routes());
    if admin.parts().config.administration.metrics != Metrics::Null {
        router = router.route("/metrics", get(metrics));
    }
    let router = router.fallback(command::handle).with_state(admin);
    router.layer(from_fn(demand_tls))
}

/// Tells browsers that came with TLS to do so in future, as ZooKeeper does.
async fn demand_tls(request: Request, next: Next) -> Response {
    let has_tls = request.extensions().get::<Shown>().is_some();
    let mut response = next.run(request).await;
    if has_tls {
        let demand = HeaderValue::from_static("max-age=86400; includeSubDomains");
        let headers = response.headers_mut();
        headers.insert(STRICT_TRANSPORT_SECURITY, demand);
    }
    response
}

async fn metrics(State(admin): State<Admin>) -> Response {
    let parts = admin.parts().clone();
    let text = admin.0.sums.run(move || prometheus::text(&parts)).await;
    ([(CONTENT_TYPE, prometheus::CONTENT_TYPE)], text).into_response()
}

/// Runs code that takes locks or reads files on a separate thread, so that other tasks do not wait.
async fn apart<R: Send + 'static>(f: impl FnOnce() -> R + Send + 'static) -> R {
    match tokio::task::spawn_blocking(f).await {
        Ok(result) => result,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // Tasks are only cancelled with the runtime, which also drops the caller.
            Err(_) => std::future::pending().await,
        },
    }
}

/// Runs code as [`apart`] does. The code keeps its place until it ends, even if the client hangs up and
/// nobody waits any more. Returns the place, too.
async fn apart_in<R: Send + 'static>(
    place: OwnedSemaphorePermit,
    f: impl FnOnce() -> R + Send + 'static,
) -> (OwnedSemaphorePermit, R) {
    apart(move || {
        let result = f();
        (place, result)
    })
    .await
}

/// Opens a port for `what`. `tls` comes with the beginning of the names of its settings.
fn open(listen: &Listen, tls: Option<(&AdminTls, &str)>, what: &str, key: &str) -> Option<Port> {
    let scheme = match tls {
        Some((tls, _)) if tls.accepts_plain => "http(s)",
        Some(_) => "https",
        None => "http",
    };
    let encryption = match tls.map(|(tls, names)| (Encryption::load(tls.clone()), names)) {
        None => None,
        Some((Ok(encryption), _)) => Some(Arc::new(encryption)),
        Some((Err(error), names)) => {
            error!("starting without {what}: TLS ({names}*): {error}");
            return None;
        }
    };
    match bind(listen) {
        Ok((listener, other)) => {
            let address = listener.local_addr();
            let address = address.map_or(listen.to_string(), |address| address.to_string());
            info!("{what}: {scheme}://{address}");
            Some(Port {
                listener,
                other,
                encryption,
            })
        }
        Err(error) => {
            warn!(
                "starting without {what}: cannot listen on {listen}: {error}; set another port \
                 with {key}"
            );
            None
        }
    }
}

fn bind(listen: &Listen) -> io::Result<(TcpListener, Option<TcpListener>)> {
    match listen.is_every_address() {
        true => Ok((sockets::everywhere(listen.port, sockets::listen_at)?, None)),
        false => port::addresses(listen)?.bind(sockets::listen_at),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use tokio::sync::Semaphore;

    #[tokio::test]
    async fn code_keeps_its_place_after_the_client_has_hung_up() {
        let places = Arc::new(Semaphore::new(1));
        let place = places.clone().try_acquire_owned().expect("a free place");
        let (end, ended) = mpsc::channel::<()>();
        let mut request = Box::pin(apart_in(place, move || ended.recv().is_ok()));
        tokio::select! {
            biased;
            _ = &mut request => panic!("the code waits"),
            () = std::future::ready(()) => {}
        }
        drop(request);
        assert_eq!(places.available_permits(), 0);
        end.send(()).expect("the code goes on");
        let place = places.acquire().await;
        assert!(place.is_ok(), "the place is free again");
    }
}
