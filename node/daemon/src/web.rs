//! What a node says over HTTP, to browsers, probes and Prometheus. Nothing can be changed here.
//! Nobody logs on, so no answer names a user or a file.

pub(super) mod chart;
mod files;
mod metrics;
pub(super) mod page;
mod readiness;
mod seldom;
mod share_metrics;

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, REFERRER_POLICY, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderName, StatusCode};
use axum::middleware::Next;
use axum::response::{Html, IntoResponse};
use axum::routing::get;
use raft::Coordinator;
use rpc::ServeOptions;
use tenure_common::status::ClusterReport;
use tenure_common::status::overview::Overview;
use tenure_sdk::Admin;
use tokio::net::TcpListener;

use self::seldom::Seldom;
use super::catalog::CatalogNode;
use super::chronicle::Chronicle;
use super::fencing::FenceNode;
use super::http;
use super::own_survey::Surveyor;

/// How often the other nodes are asked how they are, however many want to know.
const EVERY: Duration = Duration::from_secs(1);
/// How long a connection may last, which is for one request.
const ANSWERED_WITHIN: Duration = Duration::from_secs(10);
/// The page loads nothing from elsewhere, and nobody shows it as his own.
const POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; \
                      frame-ancestors 'none'";

/// What is shown.
#[derive(Debug)]
pub(super) struct Web {
    coordinator: Coordinator,
    /// Where the node's listeners count and tell.
    options: ServeOptions,
    chronicle: Arc<Chronicle>,
    catalog: Arc<CatalogNode>,
    fences: Arc<FenceNode>,
    /// Asks the other nodes.
    cluster: Admin,
    /// What they have answered.
    surveyed: Seldom<Result<ClusterReport, String>>,
    /// Their shares and clients.
    overview: Seldom<Option<Overview>>,
    /// The most shares that another node serves.
    most_shares: Seldom<usize>,
    /// The number of reasons why the cluster is degraded.
    trouble_count: Seldom<Option<usize>>,
}

impl Web {
    pub(super) fn new(
        coordinator: Coordinator,
        (options, cluster): (ServeOptions, Admin),
        chronicle: Arc<Chronicle>,
        fences: Arc<FenceNode>,
    ) -> Web {
        let (surveyed, overview) = (Seldom::every(EVERY), Seldom::every(EVERY));
        let (catalog, most_shares) = (Arc::clone(&fences.catalog), Seldom::every(EVERY));
        Web {
            coordinator,
            options,
            chronicle,
            catalog,
            fences,
            cluster,
            surveyed,
            overview,
            most_shares,
            trouble_count: Seldom::every(EVERY),
        }
    }

    fn surveyor(&self) -> Surveyor {
        Surveyor(Arc::clone(&self.fences))
    }

    /// None while the node stops, which the survey says too.
    async fn overview(&self) -> Option<Overview> {
        self.overview.get(Box::pin(async { self.surveyor().overview(0).await.ok() })).await
    }

    async fn survey(&self) -> Result<ClusterReport, String> {
        let survey = async { self.surveyor().survey().await.map_err(|status| status.message().to_owned()) };
        self.surveyed.get(Box::pin(survey)).await
    }

    /// None while the node stops.
    async fn trouble_count(&self) -> Option<usize> {
        self.trouble_count.get(Box::pin(async { self.surveyor().trouble_count().await.ok() })).await
    }
}

/// The style sheet of the status page.
pub(super) fn style() -> String {
    [tenure_common::output::html::STYLE, include_str!("web/status.css")].concat()
}

/// True if only this machine can mean itself by this value of `Host`. Any other name may be a web site's that resolves to loopback (DNS rebinding).
fn is_own_host(host: &str) -> bool {
    let Ok(authority) = host.parse::<axum::http::uri::Authority>() else { return false };
    let name = authority.host().trim_matches(['[', ']']).trim_end_matches('.').to_ascii_lowercase();
    let is_of_machine = name.as_bytes().eq_ignore_ascii_case(rustix::system::uname().nodename().to_bytes());
    is_of_machine || name == "localhost" || name.parse::<IpAddr>().is_ok()
}

/// A browser always sends `Host`, and some probes do not.
async fn refuse_foreign_host(request: Request, next: Next) -> axum::response::Response {
    let is_probe = ["/livez", "/readyz", "/readyz/shares"].contains(&request.uri().path());
    if is_probe || request.headers().get_all(HOST).iter().all(|host| host.to_str().is_ok_and(is_own_host)) {
        return next.run(request).await;
    }
    let advice = "Ask for this page as localhost or by its address. Behind a proxy that passes another Host on, set http.plaintext = true.\n";
    (StatusCode::MISDIRECTED_REQUEST, advice).into_response()
}

/// Serves until the process ends. Unless the page `is_public`, it relies on loopback.
pub(super) async fn serve(listener: TcpListener, web: Web, is_public: bool) {
    let routes = Router::new()
        .route("/", get(show))
        .route("/page.css", get(([(CONTENT_TYPE, "text/css; charset=utf-8")], style())))
        .route("/live.js", get(([(CONTENT_TYPE, "text/javascript; charset=utf-8")], include_str!("web/live.js"))))
        .route("/livez", get("alive\n"))
        .route("/readyz", get(readiness::ready))
        .route("/readyz/shares", get(readiness::ready_with_shares))
        .route("/healthz", get(readiness::healthy))
        .route("/metrics", get(measure))
        .fallback((StatusCode::NOT_FOUND, "Not found. The paths are /, /livez, /readyz, /healthz and /metrics.\n"))
        .with_state(Arc::new(web));
    let routes = if is_public { routes } else { routes.layer(axum::middleware::from_fn(refuse_foreign_host)) };
    http::accept(&listener, ANSWERED_WITHIN, |stream, _| http::answer(stream, routes.clone())).await;
}

async fn measure(State(web): State<Arc<Web>>) -> impl IntoResponse {
    ([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], metrics::text(&web).await)
}

async fn show(State(web): State<Arc<Web>>) -> impl IntoResponse {
    let headers: [(HeaderName, &str); 4] = [
        (CONTENT_SECURITY_POLICY, POLICY),
        (CACHE_CONTROL, "no-store"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (REFERRER_POLICY, "no-referrer"),
    ];
    (headers, Html(Box::pin(page::page(&web)).await.into_string()))
}
