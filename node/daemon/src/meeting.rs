//! How a node with an empty log comes to a cluster: it forms one with others that are empty too, or waits to be added to one that
//! knows nothing of it. And how it hears that it was removed.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::try_join_all;
use raft::types::{ClusterId, Member, NodeId};
use raft::{Consistency, Coordinator};
use tenure_common::config::Config;
use tenure_common::exit::Failure;
use tenure_sdk::Admin;
use tokio::net::TcpListener;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_util::sync::CancellationToken;

use super::folder::ReadyNote;
use super::forming::Forming;
use super::joining::Joining;
use super::lobby::{Lobby, ask, ask_or_be_refused};
use super::security::Security;

/// How often a node that waits asks the others.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// How often it says in its log whom it waits for.
const SAY_EVERY: Duration = Duration::from_secs(10);
/// How often a member makes sure that it can follow its cluster, and how long that may take.
const FOLLOWS_EVERY: Duration = Duration::from_secs(5);

/// Whether the node's log belongs to a formed cluster.
pub(super) async fn is_formed(coordinator: &Coordinator) -> Result<bool, Failure> {
    let status = coordinator.status().await;
    status.map(|status| status.formed).map_err(|error| Failure::Refused(format!("the node stopped during startup: {error}")))
}

/// Waits, answering nothing but who it is, until the node may speak Raft. Returns what it knows of the other first members, if it is
/// one.
pub(super) async fn meet(
    config: &Config,
    cluster: ClusterId,
    security: &Security,
    listeners: &[&TcpListener],
) -> Result<Option<Forming>, Failure> {
    let note = ReadyNote::of(&config.data);
    let joins = !config.join.is_empty();
    let mut forming = Forming::new(config.node, cluster, config.cluster.clone(), config.members.clone(), note.stands());
    if !(note.stands() || (!joins && forming.ready())) {
        let left = CancellationToken::new();
        let lobby = Lobby { node: config.node, cluster: cluster.to_string(), tls: security.tls.clone() };
        let listeners = listeners.iter().map(|listener| duplicate(listener)).collect::<Result<Vec<_>, _>>()?;
        let serving = try_join_all(listeners.into_iter().map(|listener| lobby.clone().serve(listener, left.clone())));
        let asking = async {
            let met = if joins {
                ask_to_join(config, cluster, &security.others).await
            } else {
                ask_until(&security.others, &mut forming, Forming::ready).await
            };
            left.cancel();
            met
        };
        let (served, met) = tokio::join!(serving, asking);
        met?;
        served?;
        note.write()?;
    }
    Ok((!joins).then_some(forming))
}

/// Another handle to the same listening socket: what is not accepted by the one is accepted by the other.
fn duplicate(listener: &TcpListener) -> Result<TcpListener, Failure> {
    let failed = |error: std::io::Error| Failure::Refused(format!("cannot share the listener: {error}"));
    let socket = std::os::fd::AsFd::as_fd(listener).try_clone_to_owned().map_err(failed)?;
    TcpListener::from_std(socket.into()).map_err(failed)
}

/// The pace at which a node asks.
fn pace() -> Interval {
    let mut every = tokio::time::interval(ASK_EVERY);
    every.set_missed_tick_behavior(MissedTickBehavior::Delay);
    every
}

/// Asks the other first members again and again until `enough` is known.
async fn ask_until(others: &Admin, forming: &mut Forming, enough: fn(&Forming) -> bool) -> Result<(), Failure> {
    let mut every = pace();
    let mut said_last = Instant::now();
    while !enough(forming) {
        every.tick().await;
        for (id, said) in ask(others, forming.others()).await {
            forming.note(id, &said)?;
        }
        if said_last.elapsed() >= SAY_EVERY {
            said_last = Instant::now();
            tracing::info!("waiting to form the cluster with {}", forming.waiting_for().join(", "));
        }
    }
    Ok(())
}

/// Asks the nodes of the running cluster again and again until one that knows its leader says that this node is no member yet.
async fn ask_to_join(config: &Config, cluster: ClusterId, others: &Admin) -> Result<(), Failure> {
    let joining = Joining { node: config.node, cluster, cluster_name: config.cluster.clone() };
    let addresses: BTreeMap<usize, String> = config.join.iter().cloned().enumerate().collect();
    let mut every = pace();
    let mut said_last = Instant::now();
    tracing::info!("{} is not an initial member, and will join the cluster at {}", config.node, config.join.join(", "));
    loop {
        every.tick().await;
        let mut may_join = false;
        for (place, said) in ask(others, &addresses).await {
            may_join |= joining.may_join(&addresses[&place], &said)?;
        }
        if may_join {
            return Ok(());
        }
        if said_last.elapsed() >= SAY_EVERY {
            said_last = Instant::now();
            tracing::info!("waiting for a node of the cluster that knows its leader: {}", config.join.join(", "));
        }
    }
}

/// Forms the cluster if that is this node's part, and then sees to it that the node is still a member. Ends, with what to say, when it is none
/// any more.
///
/// # Errors
///
/// Refused if the node must not serve at all.
pub(super) async fn belong(
    coordinator: &Coordinator,
    config: &Config,
    cluster: ClusterId,
    others: &Admin,
    forming: Option<Forming>,
) -> Result<Failure, Failure> {
    form(coordinator, config, others, forming).await?;
    Ok(removed(coordinator, config, cluster, others).await)
}

/// Forms the cluster if that is this node's part; otherwise whoever has it will find this node ready. Ends when the node belongs to the
/// cluster.
async fn form(coordinator: &Coordinator, config: &Config, others: &Admin, forming: Option<Forming>) -> Result<(), Failure> {
    if let Some(mut forming) = forming
        && forming.leads_forming()
    {
        ask_until(others, &mut forming, Forming::may_form).await?;
        let members = config.members.iter().map(|(id, address)| (*id, Member { address: address.clone() })).collect();
        match coordinator.form(members).await {
            Ok(()) => tracing::info!(cluster = config.cluster, "formed"),
            // A restart between forming and hearing of it: the log has it already.
            Err(raft::MembershipError::AlreadyFormed) => {}
            Err(error) => return Err(Failure::Refused(format!("cannot form the cluster: {error}"))),
        }
    }
    if !config.join.is_empty() && !is_formed(coordinator).await? {
        // Only `tenure join` makes this folder, and the leader adds such a node by itself.
        if config.tls.as_ref().is_some_and(|tls| tls.join(tenure_common::config::OPERATOR_FOLDER).exists()) {
            tracing::info!("waiting for the leader to add this node");
        } else {
            tracing::info!("waiting to be added: tenure member add {} {}", config.node, config.advertise);
        }
    }
    let mut every = pace();
    while !is_formed(coordinator).await? {
        every.tick().await;
    }
    ReadyNote::of(&config.data).take_back()
}

/// Ends once the cluster goes on without this node. Nobody may have told it: whoever removes a node need not reach it any more.
async fn removed(coordinator: &Coordinator, config: &Config, cluster: ClusterId, others: &Admin) -> Failure {
    let joining = Joining { node: config.node, cluster, cluster_name: config.cluster.clone() };
    loop {
        tokio::time::sleep(FOLLOWS_EVERY).await;
        let read = coordinator.read(Consistency::Linearizable, |_| ());
        if matches!(tokio::time::timeout(FOLLOWS_EVERY, read).await, Ok(Ok(()))) {
            continue;
        }
        let Ok(status) = coordinator.status().await else { continue };
        let members = status.members.into_iter().filter(|member| member.node != config.node);
        let members: BTreeMap<NodeId, String> = members.map(|member| (member.node, member.member.address)).collect();
        let (answers, refusals) = ask_or_be_refused(others, &members).await;
        if let Some((node, _)) = refusals.iter().find(|(_, why)| why.contains(rpc::tls::REVOKED)) {
            return Failure::Usage(format!(
                "{} is no longer a member of cluster '{}' ({node} at {} has revoked its certificate): it was removed, or the cluster was \
                 restored without it. Its id is never used again",
                config.node, config.cluster, members[node]
            ));
        }
        for (node, said) in answers {
            if let Err(failure) = joining.is_member(&members[&node], &said, status.applied.unwrap_or_default()) {
                return failure;
            }
        }
    }
}
