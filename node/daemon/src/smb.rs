//! This node's SMB front end, if it has one: an SMB server like any other, attached to the node that it runs on.

use std::sync::Arc;
use std::time::Duration;

use files::Shares;
use identity::auth::{ServerNames, Users};
use identity::domain::Domain;
use pool::Pool;
use raft::Coordinator;
use rpc::ServeOptions;
use smb::{Served, SmbServer};
use tenure_common::catalog_files;
use tenure_common::config::{Config, Nfs};
use tenure_common::exit::Failure;
use tenure_sdk::ServerOptions;
use tokio_util::sync::CancellationToken;

use super::catalog::{CatalogNode, Front, file_specs};
use super::security::Security;

/// What the front end is to be, if there is one. What is wrong with it is known before anything runs.
pub(super) fn read(config: &Config) -> Result<Option<smb::Config>, Failure> {
    let Some(wanted) = &config.smb else { return Ok(None) };
    let users = match wanted.users.as_ref().filter(|_| !catalog_files::files_imported(&config.data)) {
        None => Users::default(),
        Some(path) => Users::load(path).map_err(|error| Failure::Usage(error.to_string()))?,
    };
    tokio::spawn(users.clone().follow());
    let domain = wanted.domain.clone().map(Domain::load).transpose().map_err(Failure::Usage)?;
    if let Some(domain) = &domain {
        tokio::spawn(domain.clone().follow());
    }
    let shares = file_specs(config).into_iter().map(|spec| spec.config).collect();
    Ok(Some(smb::Config {
        names: ServerNames::new(&wanted.name),
        users,
        domain,
        witness: wanted.witness,
        shares,
        signing_required: wanted.signing_required,
        test_controls: wanted.test_controls,
        test_runner: wanted.test_runner.clone(),
        limits: wanted.limits.clone(),
        ..smb::Config::new(wanted.listen)
    }))
}

/// Makes the front end's shares and pool, and lets the node's services show them.
pub(super) fn served(front: Option<&smb::Config>, config: &Config, options: &mut ServeOptions) -> Option<Served> {
    let (front, wanted, files_count) = (front?, config.smb.as_ref()?, !catalog_files::files_imported(&config.data));
    // The catalog of a cluster that an older version has made lacks the key `node_uid`.
    match nix::unistd::User::from_name("tenure") {
        Ok(user) => storage::set_node_uid(user.map_or(0, |user| user.uid.as_raw())),
        Err(error) => tracing::warn!(%error, "cannot look up the user tenure"),
    }
    let shares = Arc::new(Shares::new(&front.shares).with_audit_spool(config.data.join("audit")));
    shares.replace(if files_count { file_specs(config) } else { Vec::new() });
    let addresses = if files_count { wanted.addresses.clone() } else { Vec::new() };
    let pool = Arc::new(Pool::new(addresses, wanted.server, options.readiness.watch()));
    pool.set_channels(config.listen.ip(), wanted.multichannel.clone());
    (options.shares, options.pool) = (Some(Arc::clone(&shares) as _), Some(Arc::clone(&pool) as _));
    options.names = Some(Arc::new(DomainNames(front.users.clone(), front.domain.clone())));
    options.witness =
        wanted.witness.map(|own| rpc::proto::v1::WitnessStatus { address: own.ip().to_string(), server: wanted.server.get() });
    Some((shares, pool))
}

/// The parts of the front end that follow the catalog.
pub(super) fn parts((front, (shares, pool)): (&smb::Config, &Served)) -> Front {
    let (users, names, domain) = (front.users.clone(), front.names.clone(), front.domain.clone());
    Front { shares: Arc::clone(shares), pool: Arc::clone(pool), users, names, domain, clients: std::sync::OnceLock::new() }
}

/// Looks names up in the catalog's domain, or else in the configured one.
#[derive(Debug)]
struct DomainNames(Users, Option<Domain>);

impl rpc::NearNames for DomainNames {
    fn names(&self, sids: Vec<String>) -> futures::future::BoxFuture<'_, Vec<String>> {
        Box::pin(async move {
            match self.0.domain().or_else(|| self.1.clone()) {
                Some(domain) => domain.names(sids).await,
                None => vec![String::new(); sids.len()],
            }
        })
    }
}

/// The shortest life of the server without a renewal.
const TTL_MIN: Duration = Duration::from_secs(2);

/// How long the cluster counts the server as alive without a renewal: at most half of the time that clients have to acknowledge a break. If the node dies, it is
/// only then that a break which was told through it is told through another.
fn ttl_for_breaks(config: &Config) -> Duration {
    let settings = config.settings();
    let of_shares = settings.shares.values().filter_map(|share| share.break_timeout);
    let shortest = of_shares.fold(settings.break_timeout, Duration::min);
    (shortest / 2).clamp(TTL_MIN, config.silence)
}

/// The life of the server without a renewal. The kernel counts the lifetime of an address in whole seconds, which leaves nothing of a short life.
pub(super) fn ttl(config: &Config) -> Duration {
    if config.smb.as_ref().is_some_and(|smb| !smb.addresses.is_empty()) { config.silence } else { ttl_for_breaks(config) }
}

/// Starts the front end. The node lets go of it when `left` is cancelled.
pub(super) fn start(
    front: Option<(smb::Config, Served)>,
    (config, catalog): (&Config, &CatalogNode),
    security: &Security,
    coordinator: &Coordinator,
    (serving, left): (&ServeOptions, CancellationToken),
) -> Result<Option<Servers>, Failure> {
    let (Some((front, served)), Some(wanted)) = (front, &config.smb) else { return Ok(None) };
    let cluster = (rpc::NearTable::new(coordinator.clone()), security.others.clone());
    // This node first: another only while it is no part of the cluster.
    let others = config.members.iter().filter(|(node, _)| **node != config.node).map(|(_, address)| address.clone());
    let own = config.listen.to_string();
    let endpoints = std::iter::once(own.clone()).chain(others).chain(config.join.iter().cloned());
    let others = security.tls.as_ref().map(rpc::Tls::dialer);
    let dialer = rpc::near_dialer(own, coordinator.clone(), serving, left, others);
    if !wanted.addresses.is_empty() && ttl_for_breaks(config) < config.silence {
        tracing::warn!(
            "a break can time out before the cluster notices that its node hangs: with smb.addresses, set each break_timeout to 10 s or more"
        );
    }
    let ttl = ttl(config);
    // With a shorter life, the kernel keeps a pool address for only a second or two after each renewal.
    let renew_every = if ttl == config.silence && ttl < Duration::from_secs(5) { ttl / 12 } else { ttl / 5 };
    let options = ServerOptions { dialer: Some(dialer), ttl, renew_every, ..ServerOptions::new(wanted.server, endpoints) };
    let on_demand = Nfs::beside(front.listen);
    let (pool, names, users) = (Arc::clone(&served.1), front.names.clone(), front.users.clone());
    let domain = front.domain.clone();
    let shares = Arc::clone(&served.0);
    let started = SmbServer::start_on_node(front, options, served, cluster);
    let started = started.map_err(|error| Failure::Refused(error.to_string()))?;
    let Nfs { listen, is_on_demand, lease_time, privileged_port, is_translated } = config.nfs.unwrap_or(on_demand);
    let of_node = nfs::NodeSettings { shares, domain, is_translated };
    let of_nfs = nfs::Config { listen, lease_time, privileged_port, cluster: config.cluster.clone(), names, users };
    let nfs = if is_on_demand {
        nfs::NfsServer::start_on_demand(of_node, of_nfs, started.service(), pool)
    } else {
        let listening = nfs::NfsServer::start_on_node(of_node, of_nfs, started.service(), pool);
        listening.map_err(|error| Failure::Refused(format!("cannot listen on {listen} for NFS: {error}")))?
    };
    let clients = super::clients::Clients { smb: started.clients(), nfs: nfs.clients() };
    catalog.front().inspect(|front| drop(front.clients.set(clients)));
    Ok(Some(Servers { smb: started, nfs }))
}

/// The running front ends of a node.
pub(super) struct Servers {
    smb: SmbServer,
    nfs: nfs::NfsServer,
}

impl Servers {
    /// The SMB server gives the pool's addresses away, with the clients of both protocols.
    pub(super) async fn stop(self) {
        self.smb.stop().await;
        drop(self.nfs);
    }
}
