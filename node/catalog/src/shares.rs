//! Shares and addresses: their ids, the names in their lists, and the settings that the SMB server and the table get from their records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use lease::{Catalog, ShareId, ShareSettings, VolumeId, case};
use smb::pool::PoolAddress;
use smb::{DIALECT_NAMES, ServerRules, ShareConfig, ShareSpec, Sid};

use super::keys::EARLY_ANSWERS;
use super::nesting::{folder_of, place};
use super::{Capacity, Draft, Kind, Period, Record, Refusal, quoted, values};

/// The keys that name users and groups.
pub(super) const LISTS: [&str; 6] = ["allow", "read", "deny", "write", "deny_write", "admins"];
/// The first id that the cluster picks. Operators count the shares in their files from 1.
const FIRST_ID: u64 = 1001;

/// The SID that a node has looked up for a name which is not in the catalog. The key `resolved` has them as `NAME=SID`, so that no logon needs a domain controller.
pub(super) fn resolved<'a>(share: &'a Record, name: &str) -> Option<&'a String> {
    share.list("resolved").iter().find(|pair| pair.rsplit_once('=').is_some_and(|(known, _)| case::same(known, name)))
}

fn listed(share: &Record) -> impl Iterator<Item = &String> {
    LISTS.into_iter().flat_map(|key| share.list(key))
}

impl Draft {
    fn is_foreign(&self, name: &str) -> bool {
        name.parse::<Sid>().is_err() && self.account(name).is_none()
    }

    /// The names in the records' lists that a node has to look up: those of the domain, of a file of users, and well-known ones.
    pub fn foreign_names(&self) -> BTreeSet<String> {
        let unresolved = self.written(Kind::Share).flat_map(|share| listed(share).filter(|name| resolved(share, name).is_none()));
        let is_removed = |name: &str| [Kind::User, Kind::Group].iter().any(|kind| self.base.get(kind.place(name)).is_some());
        unresolved
            .filter(|name| self.is_foreign(name) && !is_removed(name))
            .chain(self.unresolved_administrators())
            .cloned()
            .chain(self.unresolved_domains())
            .collect()
    }

    /// Stores the SIDs of those names with the shares and the domain.
    pub fn resolve(&mut self, found: &BTreeMap<String, Sid>) -> Result<(), Refusal> {
        for mut share in self.written(Kind::Share).cloned().collect::<Vec<_>>() {
            let mut pairs = BTreeSet::new();
            for name in listed(&share).filter(|name| self.is_foreign(name)) {
                let pair = resolved(&share, name).cloned().or_else(|| Some(format!("{name}={}", found.get(name)?)));
                pairs.insert(pair.ok_or_else(|| {
                    Refusal::Conflict(format!(
                        "{share}: neither the catalog nor the domain has a user or group {}. Add it first, or write a name of the domain as \
                         EXAMPLE\\staff, or a SID",
                        quoted(name)
                    ))
                })?);
            }
            share.set_list("resolved", pairs.into_iter().collect());
            self.put(share);
        }
        self.resolve_administrators(found)
    }

    /// The ids of the shares that the change alters or removes.
    pub fn replaced_shares(&self) -> Vec<u64> {
        let differs = |share: &Record| self.edits.get(&share.place()).is_some_and(|(_, after)| after.as_ref() != Some(share));
        Record::all(&self.base, Kind::Share).filter(differs).filter_map(|share| share.parsed("id")).collect()
    }

    /// Gives new shares their ids, and checks that no two shares have an id, a name or a file in common.
    pub(super) fn check_shares(&mut self, file_shares: &[Record]) -> Result<(), Refusal> {
        let all: Vec<Record> = self.all(Kind::Share).into_iter().chain(file_shares.iter().cloned()).collect();
        let mut ids = BTreeMap::new();
        for (id, share) in all.iter().filter_map(|share| Some((share.parsed::<u64>("id")?, share))) {
            if let Some(other) = ids.insert(id, share) {
                return Err(Refusal::Conflict(format!("{share} and {other} have the same id {id}")));
            }
        }
        let folders: Vec<(PathBuf, &Record)> = all.iter().filter_map(|share| Some((folder_of(share)?, share))).collect();
        for (own, of_file) in file_shares.iter().filter_map(|share| Some((folder_of(share)?, share))) {
            let meets =
                |(folder, share): &&(PathBuf, &Record)| *share != of_file && (folder.starts_with(&own) || own.starts_with(folder));
            if let Some((_, share)) = folders.iter().find(meets) {
                return Err(Refusal::Conflict(format!(
                    "the folders of {share} and {of_file} overlap, which only shares of the catalog may: run tenure import files first"
                )));
            }
        }
        if let [one, other, ..] = &all.iter().filter(|share| share.text("homes").is_some()).collect::<Vec<_>>()[..] {
            return Err(Refusal::Conflict(format!(
                "{one} and {other} both have the key homes, but a user's name can lead to only one share"
            )));
        }
        let mut written: Vec<Record> = self.written(Kind::Share).cloned().collect();
        written.sort_by(|one, other| one.name.cmp(&other.name));
        for share in written {
            if share.demands_early_answers() && share.flag("continuously_available") {
                return Err(Refusal::Invalid(format!(
                    "{share} has both early_answers and continuously_available, but a persistent handle always waits for the log"
                )));
            }
            self.check_permissions(&share)?;
            check_nfs(&share)?;
            if share.text("id").is_none() {
                let cluster = self.single(Kind::Cluster);
                let id = (cluster.parsed("next_share").unwrap_or(FIRST_ID)..u64::MAX)
                    .find(|id| !ids.contains_key(id))
                    .unwrap_or_default();
                self.put(cluster.with("next_share", id + 1));
                self.put(share.with("id", id));
            }
        }
        self.nest_shares()?;
        self.check_snapshots()
    }
}

/// A key of a share or of the server that nodes below a rule level would ignore, with that level.
pub fn needed_level(record: &Record) -> Option<(&'static str, u32)> {
    let among = |keys: &[&'static str], level| keys.iter().find(|key| record.text(key).is_some()).map(|key| (*key, level));
    among(&["recycle", "make_folders", "guest_only", "acl_attribute", "prefer_encryption"], lease::QUOTAS_SINCE)
        .or_else(|| among(&["max_iops", "max_bandwidth"], super::GUARDS_SINCE))
        .or_else(|| Some((super::snapshots::needs_macs_level(record)?, lease::MACS_SINCE)))
}

/// Refuses the key `nfs` beside one that NFS could not keep.
fn check_nfs(share: &Record) -> Result<(), Refusal> {
    let is_personal =
        share.text("literal_path").is_none() && share.text("path").is_some_and(|path| path.contains("%U") || path.contains("%D"));
    let list = ["allow", "read", "deny"].into_iter().find(|key| share.text(key).is_some());
    let why = match list {
        _ if share.text("nfs").is_none() => return Ok(()),
        Some(key) => format!("{key}, but an NFS client can claim any user"),
        None if share.flag("encrypt") => "encrypt, but NFS does not encrypt".to_owned(),
        None if is_personal => "a path with %U or %D, but an NFS mount serves all users of its machine".to_owned(),
        None => return Ok(()),
    };
    Err(Refusal::Invalid(format!("{share} has the key nfs beside {why}: remove one of the two")))
}

/// Two of these whose paths are equal, or of which the first contains the second.
pub fn overlap<T: Copy>(mut paths: Vec<(&Path, T)>) -> Option<(T, T)> {
    paths.sort_by_key(|(path, _)| *path);
    paths.windows(2).find(|pair| pair[1].0.starts_with(pair[0].0)).map(|pair| (pair[0].1, pair[1].1))
}

/// The keys that the lease rules use.
pub(super) fn lease_settings(share: &Record) -> Option<(ShareId, ShareSettings)> {
    let time = |key| share.parsed(key).map(|Period(time)| time);
    let settings = ShareSettings {
        force_level2_oplock: share.flag("force_level2_oplock"),
        restrict_exclusive_opens: share.flag("restrict_exclusive_opens"),
        force_shared_delete: share.flag("force_shared_delete"),
        continuously_available: share.flag("continuously_available"),
        scale_out: share.flag("scale_out"),
        stages_share_epoch: share.flag("stages_share_epoch"),
        break_timeout: time("break_timeout"),
        persistent_lease_break_timeout: time("persistent_lease_break_timeout"),
        persistent_oplock_break_timeout: time("persistent_oplock_break_timeout"),
        durable_timeout: time("durable_timeout"),
    };
    Some((ShareId::new(share.parsed("id")?), settings))
}

/// The settings for the SMB server. None for a share without a path, which only other SMB servers serve.
pub fn share_spec(share: &Record, catalog: &Catalog) -> Option<ShareSpec> {
    let id = share.parsed("id")?;
    let mut spec = ShareSpec::from(ShareConfig {
        name: share.name.clone(),
        path: folder_of(share)?,
        volume: VolumeId::new(share.parsed("inside").unwrap_or(id)),
        share: ShareId::new(id),
        anonymous: share.flag("anonymous"),
        read_only: share.flag("read_only"),
        follow_symlinks: share.flag("follow_symlinks"),
        hide_if_denied: share.flag("hide_if_denied"),
        early_answers: share.demands_early_answers(),
        continuously_available: share.flag("continuously_available"),
        scale_out: share.flag("scale_out"),
    });
    let sid = |name: &String| -> Option<Sid> {
        let account = [Kind::User, Kind::Group].into_iter().find_map(|kind| Record::find(catalog, kind, name));
        let of_catalog = account.and_then(|account| account.parsed("sid"));
        resolved(share, name).and_then(|pair| pair.rsplit_once('=')?.1.parse().ok()).or(of_catalog).or_else(|| name.parse().ok())
    };
    let sids = |key| share.list(key).iter().filter_map(sid).collect::<Vec<Sid>>();
    (spec.allow, spec.read, spec.deny) = (share.text("allow").map(|_| sids("allow")), sids("read"), sids("deny"));
    (spec.write, spec.deny_write, spec.unix.admins) =
        (share.text("write").map(|_| sids("write")), sids("deny_write"), sids("admins"));
    super::permissions::read(share, catalog, &mut spec);
    place(share, &mut spec);
    super::snapshots::read(share, catalog, &mut spec);
    spec.early_by_default = share.flag(EARLY_ANSWERS) && !spec.early_answers;
    spec.prefer_encryption = share.flag("prefer_encryption");
    spec.hosts = share.list("hosts").iter().filter_map(|network| network.parse().ok()).collect();
    spec.nfs = share.list("nfs").iter().filter_map(|network| network.parse().ok()).collect();
    (spec.max_iops, spec.max_bandwidth) = (share.parsed("max_iops"), share.parsed("max_bandwidth").map(|Capacity(bytes)| bytes));
    let foreign = |pair: &String| pair.rsplit_once('=').and_then(|(name, sid)| Some((name.to_owned(), sid.parse().ok()?)));
    spec.foreign_names = share.list("resolved").iter().filter_map(foreign).collect();
    spec.nfs_root_squash = share.flag("nfs_root_squash");
    spec.nfs_delegations = share.flag("nfs_delegations");
    (spec.encrypt, spec.audit, spec.browseable) = (share.flag("encrypt"), share.flag("audit"), share.flag("browseable"));
    share.text("comment").unwrap_or_default().clone_into(&mut spec.comment);
    let flags = ["force_level2_oplock", "restrict_exclusive_opens", "force_shared_delete", "stages_share_epoch"];
    let times = ["break_timeout", "persistent_lease_break_timeout", "persistent_oplock_break_timeout", "durable_timeout"];
    let time = |key| share.parsed(key).map_or_else(|| "the default".to_owned(), |Period(time)| format!("{time:?}"));
    spec.further_settings =
        flags.map(|key| (key, share.flag(key).to_string())).into_iter().chain(times.map(|key| (key, time(key)))).collect();
    spec.further_settings.extend(share.text("permissions").map(|which| ("permissions", which.to_owned())));
    Some(spec)
}

/// The address of a record. Its interface is empty if each node is to choose its own.
pub fn address_of(record: &Record) -> Option<PoolAddress> {
    let interface = record.text("interface").unwrap_or_default().to_owned();
    Some(PoolAddress { interface, ..values::parse_without_interface(&record.name).ok()? })
}

pub fn server_rules(catalog: &Catalog) -> ServerRules {
    let (server, mut rules) = (Record::single(catalog, Kind::Server), ServerRules::default());
    (rules.encrypt, rules.prefer_encryption) = (server.flag("encrypt"), server.flag("prefer_encryption"));
    rules.min_dialect =
        DIALECT_NAMES.iter().find(|(_, name)| Some(*name) == server.text("min_dialect")).map_or(0, |(dialect, _)| dialect.0);
    rules
}
