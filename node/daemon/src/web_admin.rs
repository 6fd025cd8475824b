//! Administration in the browser: the listener, which follows the catalog.
//!
//! The catalog has the certificate and the logons, so a browser goes on through any node. The pages
//! are plain forms without scripts, and call the services that the commands call.

mod actions;
mod audit;
mod changes;
mod clients;
mod form;
mod frame;
mod gate;
mod kept;
mod key_help;
mod listing;
mod logons;
mod members;
mod new_share;
mod nodes;
mod outage;
mod overview;
mod own_password;
mod page_words;
mod record_form;
mod records;
mod restore;
mod settings;
mod space;
mod storage;
mod traffic;
mod why;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use parking_lot::Mutex;
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Record};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tonic::Status;

use self::settings::Settings;
use super::catalog::CatalogNode;
use super::catalog::service::Service;
use super::fencing::FenceNode;
use super::http;
use super::own_survey::Surveyor;

/// How long a connection may last. A slow page says before then that it has given up.
const CONNECTION_LASTS: Duration = Duration::from_secs(180);
/// The pause after a failure to listen.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// The catalog's record that the listener follows, and the listener's state under that record.
pub(super) type Listening = watch::Sender<(Option<Record>, pb::DescribeWebAdminResponse)>;

/// The parts that all requests share.
#[derive(Debug)]
struct Site {
    service: Service,
    surveyor: Surveyor,
    /// The ids of the last forms that this node has carried out.
    done_forms: Mutex<VecDeque<u64>>,
}

impl Site {
    fn node(&self) -> &Arc<CatalogNode> {
        &self.service.0
    }
}

/// Why a node does not serve the pages.
#[derive(Debug, thiserror::Error)]
enum NotListening {
    #[error("the node runs no SMB server, so it knows no users")]
    NoUsers,
    #[error(transparent)]
    Certificate(#[from] settings::BadCertificate),
    #[error("cannot listen on {0}: {1}")]
    Port(SocketAddr, std::io::Error),
}

/// Listens while the catalog asks for it. Runs until the node stops.
pub(super) async fn follow(fences: Arc<FenceNode>) {
    let (service, mut applied) = (Service(Arc::clone(&fences.catalog)), fences.catalog.applied.clone());
    let site = Arc::new(Site { service, surveyor: Surveyor(fences), done_forms: Mutex::default() });
    loop {
        let record = Record::find(&applied.borrow(), Kind::Web, "");
        let changed = async { applied.wait_for(|catalog| Record::find(catalog, Kind::Web, "") != record).await.is_ok() };
        tokio::select! {
            () = listen(&site, record.as_ref()) => {}
            goes_on = changed => if !goes_on { return },
        }
    }
}

/// Serves until it is dropped. After a failure, it pauses and returns for a retry.
async fn listen(site: &Arc<Site>, record: Option<&Record>) {
    let report = |state| site.node().web_admin.send_replace((record.cloned(), state)).1;
    let Some(settings) = record.map(Settings::of) else {
        report(pb::DescribeWebAdminResponse::default());
        return std::future::pending().await;
    };
    let state = settings.describe();
    let open = async {
        let address = SocketAddr::new(site.node().config.smb.as_ref().ok_or(NotListening::NoUsers)?.listen.ip(), settings.port);
        let listener = TcpListener::bind(address).await.map_err(|error| NotListening::Port(address, error))?;
        Ok::<_, NotListening>((address, listener, settings.acceptor()?))
    };
    match open.await {
        Ok((address, listener, tls)) => {
            tracing::info!(%address, "serving administration in the browser");
            report(pb::DescribeWebAdminResponse { listen: address.to_string(), ..state });
            tokio::join!(accept(Arc::clone(site), tls.clone(), listener), listen_at_pool(site, &tls, address));
        }
        Err(why) => {
            if report(pb::DescribeWebAdminResponse { problem: why.to_string(), ..state }).problem != why.to_string() {
                tracing::warn!(%why, "this node does not serve administration in the browser");
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

async fn accept(site: Arc<Site>, tls: TlsAcceptor, listener: TcpListener) {
    http::accept(&listener, CONNECTION_LASTS, |stream, peer| serve(Arc::clone(&site), tls.clone(), stream, peer)).await;
}

/// Listens at each pool address that the node holds, unless the listener at `own` covers it.
async fn listen_at_pool(site: &Arc<Site>, tls: &TlsAcceptor, own: SocketAddr) {
    let Some(front) = site.node().front() else { return };
    let mut holdings = front.pool.holdings();
    // Dropping the set ends all its tasks.
    let mut tasks = JoinSet::new();
    let mut by_address = BTreeMap::<IpAddr, AbortHandle>::new();
    loop {
        let held: Vec<IpAddr> = holdings.borrow_and_update().addresses().map(|address| address.ip).collect();
        by_address.iter().filter(|(ip, _)| !held.contains(ip)).for_each(|(_, task)| task.abort());
        by_address.retain(|ip, _| held.contains(ip));
        for ip in held {
            by_address.entry(ip).or_insert_with(|| tasks.spawn(accept_at_pool_address(Arc::clone(site), tls.clone(), ip, own)));
        }
        while tasks.try_join_next().is_some() {}
        if holdings.changed().await.is_err() {
            return;
        }
    }
}

async fn accept_at_pool_address(site: Arc<Site>, tls: TlsAcceptor, ip: IpAddr, own: SocketAddr) {
    let mut has_warned = false;
    loop {
        match pool::listen_at_pool_address(ip, own) {
            Ok(Some(listener)) => return accept(site, tls, listener).await,
            Ok(None) => return,
            Err(_) if has_warned => {}
            Err(error) => {
                tracing::warn!(%ip, %error, "the pages do not answer at an address of the pool");
                has_warned = true;
            }
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn serve(site: Arc<Site>, tls: TlsAcceptor, stream: TcpStream, peer: SocketAddr) {
    /// The type of the TLS record with which a handshake begins.
    const HANDSHAKE: u8 = 22;
    let mut first = [0];
    if !matches!(timeout(http::SENT_WITHIN, stream.peek(&mut first)).await, Ok(Ok(1))) {
        return;
    } else if first != [HANDSHAKE] {
        let advice = (axum::http::StatusCode::BAD_REQUEST, "This port needs TLS: write https:// before the address.\n");
        return http::answer(stream, Router::new().fallback(advice)).await;
    }
    match timeout(http::SENT_WITHIN, tls.accept(stream)).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(stream) => http::answer(stream, gate::routes(site, peer)).await,
        Err(error) => tracing::debug!(%peer, %error, "a browser's TLS handshake has failed"),
    }
}

impl CatalogNode {
    /// Carries out `DescribeWebAdmin`, once the listener follows the newest catalog.
    pub(super) async fn describe_web_admin(&self) -> Result<pb::DescribeWebAdminResponse, Status> {
        let (newest, mut states) = (Record::find(&self.newest().await?, Kind::Web, ""), self.web_admin.subscribe());
        match timeout(RETRY_PAUSE, states.wait_for(|(followed, _)| *followed == newest)).await {
            Ok(Ok(state)) => Ok(state.1.clone()),
            Ok(Err(_)) | Err(_) => Err(Status::unavailable("the settings are changing")),
        }
    }
}
