//! This node's SMB front end, if it has one: an SMB server like any other, attached to the node that it runs on.

use std::sync::Arc;
use std::time::Duration;

use lease::Settings;
use raft::Coordinator;
use rpc::ServeOptions;
use rpc::client::ServerOptions;
use smb::auth::{ServerNames, Users};
use smb::domain::Domain;
use smb::pool::Pool;
use smb::{Served, ShareConfig, Shares, SmbServer};
use tokio_util::sync::CancellationToken;

use super::security::Security;
use super::watcher::Watcher;
use crate::config::Config;
use crate::exit::Failure;

/// What the front end is to be, if there is one. What is wrong with it is known before anything runs.
pub(super) fn read(config: &Config) -> Result<Option<smb::Config>, Failure> {
    let Some(wanted) = &config.smb else { return Ok(None) };
    let users = match &wanted.users {
        None => Users::default(),
        Some(path) => Users::load(path).map_err(|error| Failure::Usage(error.to_string()))?,
    };
    tokio::spawn(users.clone().follow());
    let domain = wanted.domain.clone().map(Domain::load).transpose().map_err(Failure::Usage)?;
    if let Some(domain) = &domain {
        tokio::spawn(domain.clone().follow());
    }
    let shares: Vec<ShareConfig> = config
        .shares
        .iter()
        .filter_map(|(id, share)| {
            let served = share.served.as_ref()?;
            Some(ShareConfig {
                name: share.name.clone(),
                path: served.path.clone(),
                volume: lease::VolumeId::new(id.get()),
                share: *id,
                anonymous: served.anonymous,
                read_only: served.read_only,
                follow_symlinks: served.follow_symlinks,
                hide_if_denied: served.hide_if_denied,
                early_answers: served.early_answers,
                continuously_available: share.settings.continuously_available,
                scale_out: share.settings.scale_out,
            })
        })
        .collect();
    if shares.is_empty() {
        tracing::warn!("smb.listen is set, but no [[share]] has a path: clients will see no shares");
    }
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
    let (shares, wanted) =
        (Arc::new(Shares::new(&front?.shares).with_settings(|id| lease_settings(config, id))), config.smb.as_ref()?);
    let pool = Arc::new(Pool::new(wanted.addresses.clone(), wanted.server, options.readiness.watch()));
    (options.shares, options.pool) = (Some(Arc::clone(&shares) as _), Some(Arc::clone(&pool) as _));
    options.names = front?.domain.clone().map(|domain| Arc::new(domain) as _);
    options.witness =
        wanted.witness.map(|own| rpc::proto::v1::WitnessStatus { address: own.ip().to_string(), server: wanted.server.get() });
    Some((shares, pool))
}

/// The keys of a share that only the lease table uses, with their values.
fn lease_settings(config: &Config, id: lease::ShareId) -> Vec<(&'static str, String)> {
    let Some(share) = config.shares.get(&id).map(|share| &share.settings) else { return Vec::new() };
    let time = |time: Option<Duration>| time.map_or_else(|| "the default".to_owned(), |time| format!("{time:?}"));
    vec![
        ("force_level2_oplock", share.force_level2_oplock.to_string()),
        ("restrict_exclusive_opens", share.restrict_exclusive_opens.to_string()),
        ("force_shared_delete", share.force_shared_delete.to_string()),
        ("stages_share_epoch", share.stages_share_epoch.to_string()),
        ("break_timeout", time(share.break_timeout)),
        ("persistent_lease_break_timeout", time(share.persistent_lease_break_timeout)),
        ("persistent_oplock_break_timeout", time(share.persistent_oplock_break_timeout)),
        ("durable_timeout", time(share.durable_timeout)),
    ]
}

/// The longest and the shortest life of the server without a renewal.
const TTL: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(2));

/// How long the cluster counts the server as alive without a renewal: at most half of the time that clients have to acknowledge a break. If the node dies, it is
/// only then that a break which was told through it is told through another.
fn ttl(settings: &Settings) -> Duration {
    let of_shares = settings.shares.values().filter_map(|share| share.break_timeout);
    let shortest = of_shares.fold(settings.break_timeout, Duration::min);
    (shortest / 2).clamp(TTL.1, TTL.0)
}

/// Starts the front end. The node lets go of it when `left` is cancelled.
pub(super) async fn start(
    front: Option<(smb::Config, Served)>,
    config: &Config,
    security: &Security,
    coordinator: &Coordinator,
    (serving, left): (&ServeOptions, CancellationToken),
) -> Result<Option<(SmbServer, Watcher)>, Failure> {
    let (Some((front, served)), Some(wanted)) = (front, &config.smb) else { return Ok(None) };
    let cluster = (rpc::NearTable::new(coordinator.clone()), security.others.clone());
    // This node first: another only while it is no part of the cluster.
    let others = config.members.iter().filter(|(node, _)| **node != config.node).map(|(_, address)| address.clone());
    let own = config.listen.to_string();
    let endpoints = std::iter::once(own.clone()).chain(others).chain(config.join.iter().cloned());
    let others = security.tls.as_ref().map(rpc::Tls::dialer);
    let dialer = rpc::near_dialer(own, coordinator.clone(), serving, left, others);
    if !wanted.addresses.is_empty() && ttl(&config.settings()) < TTL.0 {
        tracing::warn!(
            "a break can time out before the cluster notices that its node hangs: with smb.addresses, set each break_timeout to 10 s or more"
        );
    }
    // The kernel counts the lifetime of an address in whole seconds, which leaves nothing of a shorter life.
    let ttl = if wanted.addresses.is_empty() { ttl(&config.settings()) } else { TTL.0 };
    let options = ServerOptions { dialer: Some(dialer), ttl, renew_every: ttl / 5, ..ServerOptions::new(wanted.server, endpoints) };
    let watcher = Watcher::start(config, wanted.server, served.1.holdings(), cluster.0.clone());
    let started = SmbServer::start_on_node(front, options, served, cluster).await;
    Ok(Some((started.map_err(|error| Failure::Refused(error.to_string()))?, watcher)))
}
