//! Takes a snapshot of a share on one node that serves it, after the clients of all nodes have written back their caches.

mod command;
mod manage;
mod mirror;
mod retention;
mod schedule;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chrono::Utc;
use files::{LateClient, Snapshotting};
use futures::future::join_all;
use rpc::proto::v1 as pb;
use tenure_catalog::{Kind, Record, Schedule, folder_of, key, meets, quoted, snapshot_folder, snapshots_at_most};
use tenure_common::config::SnapshotCommands;
use tenure_sdk::AdminError;
use tonic::Status;

use self::retention::{Keep, outdated};
use super::catalog::CatalogNode;

/// How long a member may take to finish the writes under way, and to take a snapshot with the longest time limit of a command.
const WRITES_WITHIN: Duration = Duration::from_secs(4);
pub(super) const SNAPSHOT_WITHIN: Duration = Duration::from_secs(2 * 3600);
/// The late clients in one answer.
const LATE_MAX: usize = 1000;
const SCHEDULED: &str = "scheduled-";
const MANUAL: &str = "manual-";
/// Begins the name of a snapshot that carries the list of another one's attributes to a mirror.
const CARRIER: &str = "mirror-";
/// The default of `mds_max_snaps_per_dir`. A client of CephFS cannot read that setting.
const CEPH_SNAPSHOTS_MAX: usize = 100;
/// The time in the name of a snapshot, and its length there.
const STAMP: (&str, usize) = ("%Y%m%dT%H%M%SZ", 16);
/// The end of the one warning that does not count as a failure of a schedule. A node that is down causes it.
const UNCONFIRMED: &str = "has not confirmed that its writes are in the snapshot";
const NO_COMMAND: &str = "the node makes only snapshots of CephFS by itself, on a share without the key snapshots: name a command under \
                          [snapshots] in the configuration of each node";

/// Refuses a schedule that CephFS has no room for, and a mirror of other storage. It blocks, but
/// only for keys that change: an operator has to be able to close a share that hangs.
pub(super) fn check_against_ceph(share: &Record, before: Option<&Record>, path: &Path) -> Result<(), String> {
    let is_on_ceph = || match storage::is_on_ceph(path) {
        Ok(is_on_ceph) => Ok(Some(is_on_ceph && share.text(key::SNAPSHOTS).is_none())),
        // The check of the folder has the better words for this.
        Err(storage::Error::NotFound) => Ok(None),
        Err(error) => Err(format!("its folder {} cannot be used: {error}", path.display())),
    };
    let same_storage = before.filter(|before| [key::PATH, key::SNAPSHOTS].iter().all(|key| before.list(key) == share.list(key)));
    let was_mirrored = before.is_some_and(|before| before.flag(key::MIRRORED));
    if share.flag(key::MIRRORED) && !was_mirrored && is_on_ceph()? == Some(false) {
        return Err("mirrored is for the snapshots of CephFS: copy other storage with its extended attributes".to_owned());
    }
    let needed = |share: &Record| if share.text(key::SNAPSHOT_LIMIT).is_some() { None } else { snapshots_at_most(share) };
    // A schedule that an older release has let pass may stay, and may shrink.
    if let Some(most) = needed(share)
        && most > same_storage.and_then(needed).unwrap_or(0).max(CEPH_SNAPSHOTS_MAX)
        && is_on_ceph()? == Some(true)
    {
        return Err(format!(
            "its schedule needs room for {most} snapshots, but CephFS allows {CEPH_SNAPSHOTS_MAX}: keep fewer, or raise \
             mds_max_snaps_per_dir and set snapshot_limit to the same number"
        ));
    }
    Ok(())
}

impl CatalogNode {
    /// Checks a share's keys for snapshots against this node. It blocks.
    pub(super) fn check_snapshots(&self, share: &Record, path: &Path) -> Result<(), String> {
        let folder = snapshot_folder(share).transpose()?;
        if let Some(folder) = &folder {
            // An imported share may lie outside the roots.
            let mut real = folder.path().to_owned();
            if !real.starts_with(path) {
                real = self.allowed_folder(&real).map_err(|why| format!("for snapshots, {why}"))?;
                let own = path.canonicalize().is_ok_and(|own| meets(folder, &real, &own));
                if own || self.has_share(|other| meets(folder, &real, other)) {
                    return Err(behind_link(&real));
                }
            }
            if !real.is_dir() {
                return Err(format!("its folder of snapshots {} does not exist", folder.path().display()));
            }
        }
        let can_remove = self.config.snapshots.as_ref().is_some_and(|commands| !commands.remove.is_empty());
        match (Schedule::of(share), folder) {
            (Some(_), Some(_)) if !can_remove => {
                Err("a schedule needs snapshots.create and snapshots.remove in the node's configuration".to_owned())
            }
            (Some(_), None) if storage::is_on_ceph(path) == Ok(false) => {
                Err("outside CephFS a schedule needs the key snapshots, such as snapshots=.zfs/snapshot".to_owned())
            }
            (Some(_) | None, _) => Ok(()),
        }
    }

    /// The path without symbolic links of a folder of snapshots outside its share, if clients may get versions from it. It blocks.
    pub(super) fn allowed_snapshots(&self, path: &Path) -> Result<PathBuf, String> {
        let real = self.allowed_folder(path)?;
        if self.has_share(|share| real.starts_with(share)) { Err(behind_link(&real)) } else { Ok(real) }
    }

    /// True if this node serves a share whose folder, without symbolic links, passes the test.
    fn has_share(&self, test: impl Fn(&Path) -> bool) -> bool {
        let found: Vec<u64> = self.real_paths.lock().iter().filter(|(_, path)| test(path)).map(|(id, _)| *id).collect();
        self.front.as_ref().is_some_and(|front| found.iter().any(|id| front.shares.with_id(*id).is_some()))
    }

    /// The shares of the catalog and of the node's file.
    pub(super) async fn all_shares(&self) -> Result<Vec<Record>, Status> {
        let catalog = self.newest().await?;
        let of_file =
            if Record::single(&catalog, Kind::Cluster).flag(key::FILES_IMPORTED) { Vec::new() } else { self.file_shares() };
        Ok(Record::all(&catalog, Kind::Share).chain(of_file).collect())
    }

    /// The share with this name, of the catalog or of the node's file.
    pub(super) async fn share_named(&self, name: &str) -> Result<Record, Status> {
        if let Some(share) = Record::find(&self.newest().await?, Kind::Share, name.trim()) {
            return Ok(share);
        }
        let share = self.all_shares().await?.into_iter().find(|share| lease::case::same(&share.name, name.trim()));
        share.ok_or_else(|| Status::not_found(format!("there is no share {}: tenure share list shows them", quoted(name))))
    }

    /// Carries out `TakeSnapshot`. A share inside another gets a snapshot of the outer one, which has its streams.
    pub(super) async fn take_snapshot(&self, name: &str) -> Result<pb::TakeSnapshotResponse, Status> {
        let share = outermost_id(&self.share_named(name).await?);
        self.take_anywhere(pb::TakeOwnSnapshotRequest { share, interval: 0 }).await
    }

    /// Has this node take the snapshot, or else the first member that serves the share.
    pub(super) async fn take_anywhere(&self, request: pb::TakeOwnSnapshotRequest) -> Result<pb::TakeSnapshotResponse, Status> {
        if let Some(taken) = self.take_own(request).await? {
            return Ok(taken);
        }
        let others = self.others.clone().within(SNAPSHOT_WITHIN);
        for member in self.members().await?.iter().filter(|member| member.node != self.config.node) {
            match others.take_own_snapshot(&member.member.address, request).await {
                Ok(pb::TakeOwnSnapshotResponse { taken: Some(taken) }) => return Ok(taken),
                Ok(_) | Err(AdminError::Unavailable(_)) => {}
                Err(error) => return Err(Status::failed_precondition(format!("on {}, {error}", member.node))),
            }
        }
        Err(Status::failed_precondition("no node serves the share now: tenure doctor says why"))
    }

    /// Carries out `TakeOwnSnapshot`. None if this node does not serve the share.
    pub(super) async fn take_own(&self, request: pb::TakeOwnSnapshotRequest) -> Result<Option<pb::TakeSnapshotResponse>, Status> {
        let Some(served) = self.front.as_ref().and_then(|front| front.shares.snapshotting(request.share)) else { return Ok(None) };
        let Some(share) = self.all_shares().await?.into_iter().find(|share| share.parsed(key::ID) == Some(request.share)) else {
            return Ok(None);
        };
        let lock = Arc::clone(self.snapshotting.lock().entry(request.share).or_default());
        let alone = lock.lock().await;
        let taken = self.take(&served, &share, request).await;
        let mut taken = taken.map_err(|why| Status::failed_precondition(format!("cannot take a snapshot of {share}: {why}")))?;
        drop(alone);
        if share.flag(key::MIRRORED) && !taken.name.is_empty() {
            let listing = mirror::Listing { served, share: request.share, snapshot: taken.name.clone() };
            if request.interval == 0 {
                taken.warnings.extend(self.list_for_mirror(listing).await.err());
            } else {
                self.list_for_mirror_aside(listing);
            }
        }
        Ok(Some(taken))
    }

    async fn take(
        &self,
        served: &Snapshotting,
        share: &Record,
        request: pb::TakeOwnSnapshotRequest,
    ) -> Result<pb::TakeSnapshotResponse, String> {
        let commands = if served.is_of_ceph().await? { None } else { Some(self.config.snapshots.as_ref().ok_or(NO_COMMAND)?) };
        let late = served.write_back().await?.into_iter().take(LATE_MAX).map(late_client).collect();
        let mut warnings = self.await_all_writes(request.share).await;
        // Clients tell snapshots apart by their second.
        let before = served.list().await?;
        if before.iter().any(|snapshot| snapshot.seconds == Utc::now().timestamp()) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let is_scheduled = request.interval != 0;
        if is_scheduled && !self.claim_interval(request, true).await? {
            return Ok(pb::TakeSnapshotResponse::default());
        }
        let name = new_name(if is_scheduled { SCHEDULED } else { MANUAL }, request.share);
        let maker = Maker { served, commands, share, id: request.share };
        let keep = if is_scheduled { Keep::of(share, identity::domain::now()) } else { None };
        if let Err(why) = maker.create(&name).await {
            // A lower number to keep has to make room also on storage that takes no more snapshots.
            let mut whys = vec![why];
            whys.extend(maker.prune(keep).await.err());
            if is_scheduled {
                whys.extend(self.claim_interval(request, false).await.err());
            }
            return Err(whys.join("; "));
        }
        if let Err(why) = served.renew_proof().await {
            warnings.push(format!("the nodes may not notice a restore of this snapshot without its ACLs: {why}"));
        }
        let all = served.list().await.inspect_err(|why| warnings.push(format!("the node cannot list the snapshots: {why}")));
        let names = names_of(&all.unwrap_or_default());
        if names.iter().any(|other| other.contains(&name)) {
            warnings.extend(maker.prune(keep).await.err());
        } else {
            warnings
                .push("clients do not see the snapshot: the share's key snapshots has to name the folder that has it".to_owned());
        }
        Ok(pb::TakeSnapshotResponse { name, share: share.name.clone(), node: self.config.node.to_string(), late, warnings })
    }

    /// Carries out `AwaitWrites`. False if they take too long.
    pub(super) async fn await_writes(&self, share: u64) -> bool {
        match self.front.as_ref().and_then(|front| front.shares.snapshotting(share)) {
            Some(served) => served.await_writes().await,
            None => true,
        }
    }

    /// Waits for the writes that any node has received. Returns a warning for each node that has not confirmed them.
    async fn await_all_writes(&self, share: u64) -> Vec<String> {
        let Ok(members) = self.members().await else { return vec![format!("each other node {UNCONFIRMED}")] };
        let others = &self.others.clone().within(WRITES_WITHIN);
        let ask = |member: raft::MemberStatus| async move {
            let is_done = if member.node == self.config.node {
                self.await_writes(share).await
            } else {
                others.await_writes(&member.member.address, pb::AwaitWritesRequest { share }).await.is_ok_and(|answer| answer.done)
            };
            (!is_done).then(|| format!("{} {UNCONFIRMED}", member.node))
        };
        join_all(members.into_iter().map(ask)).await.into_iter().flatten().collect()
    }
}

/// The id of the share around this one, or else its own.
pub(super) fn outermost_id(share: &Record) -> u64 {
    share.parsed("inside").or(share.parsed(key::ID)).unwrap_or_default()
}

/// The name for a snapshot that a node takes now.
fn new_name(start: &str, share: u64) -> String {
    format!("{start}{}-{share}", Utc::now().format(STAMP.0))
}

fn behind_link(real: &Path) -> String {
    format!(
        "its snapshots in {} overlap a share, whose clients could reach them by name: write paths without symbolic links",
        real.display()
    )
}

fn names_of(all: &[storage::Snapshot]) -> Vec<String> {
    all.iter().map(|snapshot| snapshot.name.to_string_lossy().into_owned()).collect()
}

fn late_client(LateClient { first, files, .. }: LateClient) -> pb::LateClient {
    let (client, user, path) =
        (first.client.to_string(), first.user.as_deref().unwrap_or_default().to_owned(), first.path.to_string());
    pb::LateClient { client, user, path, files: files as u64 }
}

/// Makes and removes the snapshots of one share.
struct Maker<'a> {
    served: &'a Snapshotting,
    /// None on CephFS, where the node needs no command.
    commands: Option<&'a SnapshotCommands>,
    share: &'a Record,
    id: u64,
}

impl Maker<'_> {
    async fn run(&self, words: &[String], name: &str, within: Duration) -> Result<(), String> {
        let path = folder_of(self.share).unwrap_or_default();
        command::run(words, [name, &self.share.name, &path.to_string_lossy()], within).await
    }

    async fn create(&self, name: &str) -> Result<(), String> {
        match self.commands {
            Some(commands) => self.run(&commands.create, name, commands.timeout.0).await,
            None => self.served.take_of_ceph(name.to_owned()).await,
        }
    }

    async fn remove(&self, name: &str) -> Result<(), String> {
        match self.commands {
            Some(commands) => self.run(&commands.remove, name, commands.timeout.0).await,
            None => self.served.remove_of_ceph(name.to_owned()).await,
        }
    }

    async fn names(&self) -> Result<Vec<String>, String> {
        let names = match self.commands {
            Some(_) => self.served.list().await.map(|all| names_of(&all)),
            None => self.served.names_of_ceph().await,
        };
        names.map_err(|why| format!("the node cannot list the snapshots: {why}"))
    }

    /// Removes the scheduled snapshots beyond the number to keep, if there is one. The error names a snapshot that stays, even after
    /// a command that has succeeded.
    async fn prune(&self, keep: Option<Keep>) -> Result<(), String> {
        let Some(keep) = keep else { return Ok(()) };
        let (before, mut cause) = (self.names().await?, None);
        // The mirror deletes each snapshot that is deleted here. So the newest one with a list of
        // its ACLs stays, or the second site might have none that it can restore.
        let listed = if self.share.flag(key::MIRRORED) { self.served.newest_listed().await? } else { None };
        let may_go = |name: &&str| listed.as_deref() != Some(*name);
        for old in outdated(&before, self.id, keep).into_iter().filter(may_go) {
            cause = cause.or(self.remove(old).await.err());
        }
        let after = self.names().await?;
        // Another name in each message would change the catalog in each interval, so it names the oldest.
        let Some(oldest) = outdated(&after, self.id, keep).into_iter().find(may_go) else { return Ok(()) };
        let cause = cause.unwrap_or_else(|| "its removal has had no effect".to_owned());
        Err(format!("the old snapshot {oldest} stays: {cause}"))
    }
}

/// The name that a node has given a snapshot of this share, within the name of an entry. A command
/// or CephFS may have added to both ends. `start` is [`SCHEDULED`], [`MANUAL`] or [`CARRIER`].
fn given_name<'a>(entry: &'a str, start: &str, share: u64) -> Option<&'a str> {
    let ending = format!("-{share}");
    let (name, rest) = entry[entry.find(start)?..].split_at_checked(start.len() + STAMP.1 + ending.len())?;
    let stamp = name.strip_prefix(start)?.strip_suffix(&ending)?;
    (chrono::NaiveDateTime::parse_from_str(stamp, STAMP.0).is_ok() && !rest.starts_with(|c: char| c.is_ascii_digit()))
        .then_some(name)
}
