//! `tenure restore`: makes this machine the first node of a lost cluster, with that cluster's name, authority and catalog.
//!
//! The cluster gets a new restore id. Raft and all certificates carry it, so the lost machines cannot get back in.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use futures::future::join_all;
use raft::Backup;
use raft::store::Identity;
use raft::types::{Member, NodeId};
use rpc::Tls;
use rpc::tls::Role;
use tenure_catalog::authority::Authority;
use tenure_catalog::certificates::Authorities;
use tenure_catalog::{Draft, Kind, Record, TIERS, key};
use tenure_common::cluster_id::cluster_id;
use tenure_common::config::OPERATOR_FOLDER;
use tenure_common::credentials;
use tenure_common::credentials::token::{self, NodeUser, Token};
use tenure_common::exit::Failure;
use tenure_common::output;
use tenure_sdk::Admin;
use toml::{Table, Value};

use super::{
    DEFAULT_STATE, Machine, PORT, SetUp, cannot, give_to_owner, make_room, own_address, set_up_service, unless_missing, write,
};
use crate::snapshot;

/// How long a node of the old cluster may take to say that it still serves.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The keys of a former configuration that belong to its node and its cluster. All others stay.
const REPLACED: [&str; 9] = ["cluster", "restore_id", "node", "listen", "advertise", "members", "join", "data", "tls"];

/// The arguments of `tenure restore`.
#[derive(Debug, Args)]
pub struct Restore {
    #[command(flatten)]
    saved: snapshot::Saved,
    /// Rehearse while the cluster still runs: the new one gets no addresses, domain or schedules
    #[arg(long)]
    drill: bool,
    #[command(flatten)]
    pub(crate) machine: Machine,
}

/// See `tenure restore`. It can be repeated if it is killed.
pub(crate) async fn restore(asked: &Restore) -> Result<(), Failure> {
    let (machine, mut backup) = (&asked.machine, asked.saved.open()?);
    let old = Authorities::of(backup.state().catalog()).ok_or_else(|| {
        Failure::Usage(format!(
            "{} is of a cluster without an authority of its own: use tenure snapshot restore",
            asked.saved.file.display()
        ))
    })?;
    let former = former_configuration(&machine.config, &old.current.cluster)?;
    if asked.drill && former.is_some() {
        let config = machine.config.display();
        return Err(Failure::Refused(format!("{config} is of a node of this cluster, and a drill needs a machine without one")));
    }
    let (listen, state) = place(machine, former.as_ref())?;
    if asked.drill {
        prepare_drill(&mut backup)?;
    } else {
        refuse_if_serving(&backup, &old.current).await?;
    }
    set_up_service(machine, &NodeUser::of(&Record::single(backup.state().catalog(), Kind::Server)))?;
    let restore_id = NonZeroU32::new(rand::random_range(1..=u32::MAX));
    let (authority, lifetime) = (Authority { restore_id, ..old.current }, old.lifetime);
    let token = Token::new(&authority, listen.to_string());
    let node = renew_catalog(&mut backup, Authorities::new(authority.clone(), lifetime), &token)?;
    let (files, of_operator) = (authority.issue(&[Role::Node(node)], lifetime)?, authority.issue(&[Role::Admin], lifetime)?);
    // The wait for the old servers comes before anything of the former node is touched.
    let unfinished = state.join("restoring");
    unless_missing(std::fs::remove_dir_all(&unfinished)).map_err(|error| cannot(&unfinished, &error))?;
    let identity = Identity { cluster: cluster_id(&authority.cluster, restore_id), node };
    snapshot::restore_into(backup, &unfinished, identity, Member { address: listen.to_string() }).await?;
    replace_data(&state, &unfinished, &machine.config).map_err(|error| cannot(&state, &error))?;
    credentials::write(&state.join("tls").join(OPERATOR_FOLDER), &of_operator)?;
    let members = format!(
        "members = {{ {node} = {} }}\nrestore_id = {}",
        Value::from(listen.to_string()),
        restore_id.map_or(0, NonZeroU32::get)
    );
    let complete = |text: String| former.map_or_else(|| text.clone(), |former| carried_over(former, &text, machine));
    let done = write(machine, &state, (&authority.cluster, node, listen), &members, &files, complete)?;
    let fence_keyring = crate::fence::setup::for_new_node(&state).await;
    output::print(&SetUp { token: Some(token.text()), fence_keyring, ..done }, machine.output)
}

/// The configuration of this machine's node of the lost cluster, if it has one.
fn former_configuration(path: &Path, cluster: &str) -> Result<Option<Table>, Failure> {
    let refused =
        |why: &dyn std::fmt::Display| Failure::Refused(format!("{}: {why}. Move the file away to start anew", path.display()));
    let text = match std::fs::read(path).and_then(rpc::text::decode) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.map_err(|error| refused(&error))?,
    };
    let table: Table = text.parse().map_err(|error: toml::de::Error| refused(&error.message()))?;
    match table.get("cluster").and_then(Value::as_str) {
        None => Ok(None),
        Some(name) if name == cluster => Ok(Some(table)),
        Some(name) => Err(refused(&format!("this machine has a node of '{name}', and the saved table is of '{cluster}'"))),
    }
}

/// The node's address and the folder of its state. By default they are those of the former node.
fn place(machine: &Machine, former: Option<&Table>) -> Result<(SocketAddr, PathBuf), Failure> {
    let text = |key| former?.get(key)?.as_str();
    let listened = text("listen").and_then(|text| text.parse::<SocketAddr>().ok());
    if let Some(address) =
        listened.filter(|address| TcpListener::bind(address).is_err_and(|error| error.kind() == ErrorKind::AddrInUse))
    {
        return Err(Failure::Refused(format!("this machine's node still runs at {address}: stop it first")));
    }
    let listen = machine.listen.or(listened.filter(|address| !address.ip().is_unspecified()));
    let listen = listen.map_or_else(|| own_address().map(|ip| SocketAddr::new(ip, PORT)), Ok)?;
    let kept = text("tls").map(Path::new).filter(|tls| tls.ends_with("tls") && machine.state == Path::new(DEFAULT_STATE));
    Ok((listen, make_room((&machine.config, kept.and_then(Path::parent).unwrap_or(&machine.state)), listen)?))
}

/// Fails if a member in the saved table still has a leader. Two clusters on one storage would not know each other's leases.
async fn refuse_if_serving(backup: &Backup, authority: &Authority) -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(|error| cannot(&std::env::temp_dir(), &error))?;
    credentials::write(folder.path(), &authority.issue(&[Role::Viewer], Duration::from_secs(60))?)?;
    let tls = Tls::load(folder.path()).map_err(|error| Failure::Refused(error.to_string()))?;
    let addresses: Vec<String> = backup.members().into_iter().map(|(_, member)| member.address).collect();
    let old = Admin::new(&addresses, ANSWER_WITHIN).through(Some(tls.dialer()));
    let (answers, cluster) = (join_all(addresses.iter().map(|address| old.status_of(address))).await, backup.cluster().to_string());
    let serves = |(_, answer): &(&String, Result<rpc::proto::v1::StatusResponse, _>)| {
        answer.as_ref().is_ok_and(|status| status.cluster == cluster && status.leader.is_some())
    };
    addresses.iter().zip(answers).find(serves).map_or(Ok(()), |(address, _)| {
        Err(Failure::Refused(format!(
            "the old cluster still has a leader, as its node at {address} says: stop all its nodes first"
        )))
    })
}

/// Takes the addresses, the domain and the schedules out of a drill's catalog. The drill would
/// otherwise compete with the real cluster for the addresses. As the same member of the domain, it
/// would also end that cluster's channel to the controllers, and change the account's password.
fn prepare_drill(backup: &mut Backup) -> Result<(), Failure> {
    let mut draft = Draft::new(backup.state().catalog().clone());
    for kind in [Kind::Address, Kind::Domain, Kind::Computer] {
        draft.delete_all(kind);
    }
    // `tenure change undo` would bring them back.
    for kind in [Kind::PastChange, Kind::Reversal, Kind::SecretReversal] {
        draft.delete_all(kind);
    }
    // CephFS removes no folder that has snapshots, and the drill's copy has to go afterwards.
    for mut share in draft.all(Kind::Share) {
        for key in TIERS.map(|tier| tier.key).into_iter().chain([key::SNAPSHOT_EVERY, key::SNAPSHOT_KEEP]) {
            share.set_list(key, Vec::new());
        }
        // The drill's catalog must not replace the backup in a copy that a real restore needs.
        for key in [key::CATALOG_BACKUP, key::MIRRORED] {
            share.set_list(key, Vec::new());
        }
        draft.put(share);
    }
    snapshot::change_catalog(backup, draft)
}

/// Takes the old machines and their tokens out of the catalog. Returns an id for this node that the old cluster has not used.
fn renew_catalog(backup: &mut Backup, authorities: Authorities, token: &Token) -> Result<NodeId, Failure> {
    let mut draft = Draft::new(backup.state().catalog().clone());
    let cluster = draft.single(Kind::Cluster);
    let first = backup.members().iter().map(|(node, _)| node.get() + 1).chain(cluster.parsed("next_node")).max().unwrap_or(1);
    let node = (first..u64::MAX).find(|id| backup.state().servers().all(|server| server.id.get() != *id)).unwrap_or(first);
    for kind in [Kind::Machine, Kind::Newcomer, Kind::Token, Kind::WebLogon] {
        draft.delete_all(kind);
    }
    draft.put(cluster.with("next_node", node + 1));
    draft.put(authorities.into_record());
    draft.put(token::record(&token::hash(&token.secret), identity::domain::now() + token::LASTS.as_secs()));
    draft.note_restored_shares();
    snapshot::change_catalog(backup, draft)?;
    Ok(NodeId::new(node))
}

/// Moves the former node's files into a folder of their own, and the restored data into their place.
fn replace_data(state: &Path, restored: &Path, config: &Path) -> std::io::Result<()> {
    give_to_owner(restored, &state.metadata()?)?;
    if ["data", "tls"].iter().any(|name| state.join(name).exists()) {
        let before = tempfile::Builder::new().prefix("before-").tempdir_in(state)?.keep();
        unless_missing(std::fs::copy(config, before.join("tenure.toml")).map(drop))?;
        ["data", "tls"].iter().try_for_each(|name| unless_missing(std::fs::rename(state.join(name), before.join(name))))?;
        eprintln!(
            "The former node's files are in {}. They hold the authority's key: delete them once the cluster works.",
            before.display()
        );
    }
    std::fs::rename(restored, state.join("data"))?;
    std::fs::File::open(state)?.sync_all()
}

/// The new configuration, with the operator's own keys of the former one.
fn carried_over(mut former: Table, new: &str, machine: &Machine) -> String {
    let mut new: Table = new.parse().expect("the command has written TOML");
    let ids = [&former, &new].map(|table| table.get("node").and_then(Value::as_str).unwrap_or_default().to_owned());
    if let Some(targets) = former.get_mut("fence").and_then(|fence| fence.get_mut("targets")?.as_table_mut()) {
        let own = targets.remove(&ids[0]);
        targets.extend(own.map(|target| (ids[1].clone(), target)));
    }
    if let Some(smb) = former.get_mut("smb").and_then(Value::as_table_mut) {
        smb.remove("server");
        smb.extend(machine.smb.map(|listen| ("listen".to_owned(), listen.to_string().into())));
    }
    former.retain(|key, _| !REPLACED.contains(&key));
    new.retain(|key, _| REPLACED.contains(&key) || key == "share_roots");
    former.extend(new);
    format!("# The settings of this node. Shares, users and addresses are in the cluster's catalog: see tenure export.\n{former}")
}
