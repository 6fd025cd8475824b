//! Shares and addresses: their ids, the names in their lists, and the settings that the SMB server and the table get from their records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use files::{ServerRules, ShareConfig, ShareSpec};
use identity::Sid;
use identity::sid::NETWORK;
use lease::{Catalog, ShareId, ShareSettings, VolumeId, case};
use pool::PoolAddress;
use smb::DIALECT_NAMES;

use super::draft::Records;
use super::key::{self, Key};
use super::nesting::{folder_of, place};
use super::retention::{AUDIT_KEEP_SINCE, DEFAULT_AUDIT_KEEP};
use super::roles::ROLES;
use super::{Capacity, Draft, Kind, Period, Record, Refusal, exports, quoted, values};

/// The keys that name users and groups.
pub(super) const LISTS: [&Key; 6] = [key::ALLOW, key::READ, key::DENY, key::WRITE, key::DENY_WRITE, key::ADMINS];
/// The first id that the cluster picks. Operators count the shares in their files from 1.
const FIRST_ID: u64 = 1001;

/// The SID that a node has looked up for a name which is not in the catalog. The key `resolved` has them as `NAME=SID`, so that no logon needs a domain controller.
pub(super) fn resolved<'a>(share: &'a Record, name: &str) -> Option<&'a String> {
    share.list("resolved").iter().find(|pair| pair.rsplit_once('=').is_some_and(|(known, _)| case::same(known, name)))
}

fn resolved_sid<'a>(record: &'a Record, name: &str) -> Option<&'a str> {
    Some(resolved(record, name)?.rsplit_once('=')?.1)
}

/// True if a name in the share's lists means somebody else than this account of that name.
pub(super) fn names_somebody_else(share: &Record, account: &Record) -> bool {
    resolved_sid(share, &account.name).is_some_and(|sid| Some(sid) != account.text("sid"))
}

pub(super) fn listed(share: &Record) -> impl Iterator<Item = &String> {
    LISTS.into_iter().flat_map(|key| share.list(key))
}

/// The names in a share's lists, or in the server's roles.
fn named_accounts(record: &Record) -> impl Iterator<Item = &String> {
    listed(record).chain(ROLES.into_iter().flat_map(|role| record.list(role)))
}

impl Draft {
    fn is_foreign(&self, name: &str) -> bool {
        name.parse::<Sid>().is_err() && self.account(name).is_none()
    }

    /// The written records that can name accounts of the catalog and of the domain side by side.
    fn written_with_names(&self) -> impl Iterator<Item = &Record> {
        self.written(Kind::Share).chain(self.written(Kind::Server))
    }

    /// The names in the records' lists that a node has to look up: those of the domain, of a file of users, and well-known ones.
    pub fn foreign_names(&self) -> BTreeSet<String> {
        let unresolved =
            self.written_with_names().flat_map(|record| named_accounts(record).filter(|name| resolved(record, name).is_none()));
        let is_removed = |name: &str| [Kind::User, Kind::Group].iter().any(|kind| self.base.get(kind.place(name)).is_some());
        unresolved
            .filter(|name| self.is_foreign(name) && !is_removed(name))
            .chain(self.unresolved_administrators())
            .cloned()
            .chain(self.unresolved_domains())
            .collect()
    }

    /// Stores the SIDs of those names with the shares, the server and the domain.
    pub fn resolve(&mut self, found: &BTreeMap<String, Sid>) -> Result<(), Refusal> {
        for mut share in self.written_with_names().cloned().collect::<Vec<_>>() {
            let mut pairs = BTreeSet::new();
            // A name keeps the SID that it has got, even beside a namesake in the catalog.
            let has_namesake = |name: &str| self.account(name).is_some_and(|account| names_somebody_else(&share, &account));
            for name in named_accounts(&share).filter(|name| self.is_foreign(name) || has_namesake(name)) {
                let pair = resolved(&share, name).cloned().or_else(|| Some(format!("{name}={}", found.get(name)?)));
                pairs.insert(pair.ok_or_else(|| {
                    Refusal::Conflict(format!(
                        "{share}: neither the catalog nor the domain has a user or group {}, or several have that name. Add it, or write a name of the domain as \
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

    /// Refuses a new account or SID whose name already means somebody else in a share or among the
    /// administrators.
    pub(super) fn check_namesakes(&self) -> Result<(), Refusal> {
        if self.written(Kind::User).chain(self.written(Kind::Group)).next().is_none() {
            return Ok(());
        }
        for record in
            self.all_with(Kind::Share, "resolved").into_iter().chain(self.get(Kind::Domain, "")).chain(self.get(Kind::Server, ""))
        {
            let accounts = named_accounts(&record).chain(record.list("administrators")).filter_map(|name| self.account(name));
            let mut new = accounts.filter(|account| {
                Record::find(&self.base, account.kind, &account.name).is_none_or(|old| old.text("sid") != account.text("sid"))
            });
            if let Some(account) = new.find(|account| names_somebody_else(&record, account)) {
                let (name, sid) = (&account.name, resolved_sid(&record, &account.name).unwrap_or_default());
                return Err(Refusal::Conflict(format!(
                    "{record} uses the name of {account} for {sid}, so it would be ambiguous: choose another name, or first write \
                     that SID or EXAMPLE\\{name} there"
                )));
            }
        }
        Ok(())
    }

    /// The ids of the shares that the change alters or removes.
    pub fn replaced_shares(&self) -> Vec<u64> {
        let differs = |share: &Record| self.edits.get(&share.place()).is_some_and(|(_, after)| after.as_ref() != Some(share));
        Record::all(&self.base, Kind::Share).filter(differs).filter_map(|share| share.parsed(key::ID)).collect()
    }

    /// Turns `unix_files` and `audit_keep` on for each new share that does not name them. A share
    /// that comes with an id has been served before, and stays as it was.
    pub fn add_keys_of_new_shares(&mut self, rule_level: u32) {
        let is_new = |share: &&Record| share.text(key::ID).is_none() && share.text(key::PATH).is_some();
        for mut share in self.written(Kind::Share).filter(is_new).cloned().collect::<Vec<_>>() {
            if share.text(key::UNIX_FILES).is_none() {
                share = share.with(key::UNIX_FILES, true);
            }
            if share.text(key::AUDIT_KEEP).is_none() && rule_level >= AUDIT_KEEP_SINCE {
                share = share.with(key::AUDIT_KEEP, DEFAULT_AUDIT_KEEP);
            }
            self.put(share);
        }
    }

    /// Checks that the shares go together, and gives them their ids and volumes. A returning share
    /// gets its former id, unless its locks may have been bypassed meanwhile.
    pub(super) fn check_shares(&mut self, file_shares: &[Record]) -> Result<(), Refusal> {
        let all: Vec<Record> = self.all(Kind::Share).into_iter().chain(file_shares.iter().cloned()).collect();
        let mut ids = BTreeMap::new();
        for (id, share) in all.iter().filter_map(|share| Some((share.parsed::<u64>(key::ID)?, share))) {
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
        if let [one, other, ..] = &all.iter().filter(|share| share.text(key::HOMES).is_some()).collect::<Vec<_>>()[..] {
            return Err(Refusal::Conflict(format!(
                "{one} and {other} both have the key homes, but a user's name can lead to only one share"
            )));
        }
        check_nfs_paths(&all)?;
        let mut written: Vec<Record> = self.written(Kind::Share).cloned().collect();
        written.sort_by(|one, other| one.name.cmp(&other.name));
        let mut ids: BTreeSet<u64> = ids.into_keys().collect();
        let former_ids = if written.is_empty() { BTreeSet::new() } else { self.former_ids() };
        let mut with_known_id = Vec::new();
        for share in written {
            if share.demands_early_answers() && share.flag(key::CONTINUOUSLY_AVAILABLE) {
                return Err(Refusal::Invalid(format!(
                    "{share} has both early_answers and continuously_available, but a persistent handle always waits for the log"
                )));
            }
            self.check_permissions(&share)?;
            check_nfs(&share)?;
            if share.text(key::ID).is_some() {
                with_known_id.push(share.name);
            } else if let Some(id) = self.former_self(&share).and_then(|former| former.parsed(key::ID))
                && ids.insert(id)
            {
                with_known_id.push(share.name.clone());
                self.put(share.with(key::ID, id));
            } else {
                self.give_new_id(share, &mut ids, &former_ids);
            }
        }
        self.nest_shares()?;
        // The new id of one share can move the shares inside it to another volume, so this repeats.
        while let Some(position) = with_known_id.iter().position(|name| self.would_resume_bypassed_locks(name)) {
            let share = self.existing(Kind::Share, &with_known_id.swap_remove(position))?;
            self.give_new_id(share, &mut ids, &former_ids);
            self.nest_shares()?;
        }
        self.check_snapshots()
    }

    /// Gives the share the next id that neither a present nor a former share has, and adds that to
    /// the present `ids`.
    pub(super) fn give_new_id(&mut self, share: Record, ids: &mut BTreeSet<u64>, former_ids: &BTreeSet<u64>) {
        let is_free = |id: &u64| !ids.contains(id) && !former_ids.contains(id);
        let cluster = self.single(Kind::Cluster);
        let id = (cluster.parsed("next_share").unwrap_or(FIRST_ID)..u64::MAX).find(is_free).unwrap_or_default();
        ids.insert(id);
        self.put(cluster.with("next_share", id + 1));
        self.put(share.with(key::ID, id));
    }
}

fn check_nfs_paths(shares: &[Record]) -> Result<(), Refusal> {
    let mut by_path = BTreeMap::new();
    for share in shares {
        for path in share.list(key::NFS_PATH) {
            if let Some(other) = by_path.insert(path, share) {
                let path = quoted(path);
                return Err(Refusal::Conflict(format!("{share} and {other} both have {path} in nfs_path: remove it from one")));
            }
        }
    }
    Ok(())
}

/// Refuses the key `nfs` beside one that NFS could not keep.
fn check_nfs(share: &Record) -> Result<(), Refusal> {
    let is_personal = share.text(key::LITERAL_PATH).is_none()
        && share.text(key::PATH).is_some_and(|path| path.contains("%U") || path.contains("%D"));
    let mut seen = BTreeSet::new();
    if let Some(twice) = share.list(key::NFS).iter().map(|item| exports::network_of(item)).find(|network| !seen.insert(*network)) {
        return Err(Refusal::Invalid(format!("{share}: nfs has {twice} twice: write it once, as in {twice}(ro,no_root_squash)")));
    }
    let security = share.text(key::NFS_SECURITY).unwrap_or("sys");
    if share.flag(key::NFS3) && security != "sys" {
        return Err(Refusal::Invalid(format!(
            "{share} has nfs3 beside nfs_security={security}, but NFS 3 has no Kerberos here: remove one of the two"
        )));
    }
    let why = match share.text(key::NFS) {
        Some(_) if share.flag(key::ENCRYPT) && security != "krb5p" => "encrypt, which needs nfs_security=krb5p",
        Some(_) if is_personal && security == "sys" => "a path with %U or %D, which needs nfs_security=krb5, krb5i or krb5p",
        Some(_) | None => return Ok(()),
    };
    Err(Refusal::Invalid(format!("{share} has the key nfs beside {why}: set that, or remove one of the two")))
}

/// Two of these whose paths are equal, or of which the first contains the second.
pub fn overlap<T: Copy>(mut paths: Vec<(&Path, T)>) -> Option<(T, T)> {
    paths.sort_by_key(|(path, _)| *path);
    paths.windows(2).find(|pair| pair[1].0.starts_with(pair[0].0)).map(|pair| (pair[0].1, pair[1].1))
}

/// The keys that the lease rules use.
pub(super) fn lease_settings(share: &Record) -> Option<(ShareId, ShareSettings)> {
    let time = |key: &Key| share.parsed(key).map(|Period(time)| time);
    let settings = ShareSettings {
        force_level2_oplock: share.flag(key::FORCE_LEVEL2_OPLOCK),
        restrict_exclusive_opens: share.flag(key::RESTRICT_EXCLUSIVE_OPENS),
        force_shared_delete: share.flag(key::FORCE_SHARED_DELETE),
        continuously_available: share.flag(key::CONTINUOUSLY_AVAILABLE),
        scale_out: share.flag(key::SCALE_OUT),
        stages_share_epoch: share.flag(key::STAGES_SHARE_EPOCH),
        break_timeout: time(key::BREAK_TIMEOUT),
        persistent_lease_break_timeout: time(key::PERSISTENT_LEASE_BREAK_TIMEOUT),
        persistent_oplock_break_timeout: time(key::PERSISTENT_OPLOCK_BREAK_TIMEOUT),
        durable_timeout: time(key::DURABLE_TIMEOUT),
    };
    Some((ShareId::new(share.parsed(key::ID)?), settings))
}

/// The settings for the SMB server. None for a share without a path, which only other SMB servers serve.
pub fn share_spec(share: &Record, catalog: &Catalog) -> Option<ShareSpec> {
    spec_in(share, catalog)
}

/// Like [`share_spec`], also for the catalog after a change.
pub(super) fn spec_in(share: &Record, catalog: &impl Records) -> Option<ShareSpec> {
    let id = share.parsed(key::ID)?;
    let mut spec = ShareSpec::from(ShareConfig {
        name: share.name.clone(),
        path: folder_of(share)?,
        volume: VolumeId::new(share.parsed("inside").unwrap_or(id)),
        share: ShareId::new(id),
        anonymous: share.flag(key::ANONYMOUS),
        read_only: share.flag(key::READ_ONLY),
        follow_symlinks: share.flag(key::FOLLOW_SYMLINKS),
        hide_if_denied: share.flag(key::HIDE_IF_DENIED),
        early_answers: share.demands_early_answers(),
        continuously_available: share.flag(key::CONTINUOUSLY_AVAILABLE),
        scale_out: share.flag(key::SCALE_OUT),
    });
    read_lists(share, catalog, &mut spec);
    super::permissions::read(share, catalog, &mut spec);
    place(share, &mut spec);
    super::snapshots::read(share, catalog, &mut spec);
    spec.early_by_default = share.flag(key::EARLY_ANSWERS) && !spec.early_answers;
    spec.prefer_encryption = share.flag(key::PREFER_ENCRYPTION);
    spec.hosts = share.list(key::HOSTS).iter().filter_map(|network| network.parse().ok()).collect();
    spec.nfs_options = share.list(key::NFS).iter().filter_map(|item| exports::parse(item)).collect();
    spec.nfs = spec.nfs_options.keys().copied().collect();
    (spec.max_iops, spec.max_bandwidth) =
        (share.parsed(key::MAX_IOPS), share.parsed(key::MAX_BANDWIDTH).map(|Capacity(bytes)| bytes));
    let foreign = |pair: &String| pair.rsplit_once('=').and_then(|(name, sid)| Some((name.to_owned(), sid.parse().ok()?)));
    spec.foreign_names = share.list("resolved").iter().filter_map(foreign).collect();
    spec.unix_files = share.flag(key::UNIX_FILES);
    spec.nfs_security = share.parsed(key::NFS_SECURITY).unwrap_or_default();
    spec.nfs_root_squash = share.flag(key::NFS_ROOT_SQUASH);
    spec.nfs_delegations = share.flag(key::NFS_DELEGATIONS);
    spec.nfs_snapshots = share.flag(key::NFS_SNAPSHOTS);
    spec.nfs3 = share.flag(key::NFS3);
    spec.nfs_paths = share.list(key::NFS_PATH).to_vec();
    spec.smb = share.flag(key::SMB);
    (spec.encrypt, spec.logs_audit, spec.browseable) =
        (share.flag(key::ENCRYPT), share.flag(key::AUDIT), share.flag(key::BROWSEABLE));
    share.text(key::COMMENT).unwrap_or_default().clone_into(&mut spec.comment);
    let flags = [key::FORCE_LEVEL2_OPLOCK, key::RESTRICT_EXCLUSIVE_OPENS, key::FORCE_SHARED_DELETE, key::STAGES_SHARE_EPOCH];
    let times =
        [key::BREAK_TIMEOUT, key::PERSISTENT_LEASE_BREAK_TIMEOUT, key::PERSISTENT_OPLOCK_BREAK_TIMEOUT, key::DURABLE_TIMEOUT];
    let time = |key: &Key| share.parsed(key).map_or_else(|| "the default".to_owned(), |Period(time)| format!("{time:?}"));
    spec.further_settings = flags
        .map(|key| (key.name, share.flag(key).to_string()))
        .into_iter()
        .chain(times.map(|key| (key.name, time(key))))
        .collect();
    spec.further_settings.extend(share.text(key::PERMISSIONS).map(|which| (key::PERMISSIONS.name, which.to_owned())));
    spec.further_settings.extend(share.text(key::NFS).map(|_| (key::NFS3.name, spec.nfs3.to_string())));
    Some(spec)
}

/// The SID of a name in a share's lists.
pub(super) fn listed_sid(share: &Record, catalog: &impl Records, name: &str) -> Option<Sid> {
    let of_catalog = || [Kind::User, Kind::Group].into_iter().find_map(|kind| catalog.record(kind, name))?.parsed("sid");
    resolved_sid(share, name).and_then(|sid| sid.parse().ok()).or_else(of_catalog).or_else(|| name.parse().ok())
}

/// Gives the SMB server's settings the lists of users and groups.
fn read_lists(share: &Record, catalog: &impl Records, spec: &mut ShareSpec) {
    let sids = |key: &Key| share.list(key).iter().filter_map(|name| listed_sid(share, catalog, name)).collect::<Vec<Sid>>();
    spec.allow = share.text(key::ALLOW).map(|_| sids(key::ALLOW));
    spec.read = sids(key::READ);
    spec.deny = sids(key::DENY);
    spec.write = share.text(key::WRITE).map(|_| sids(key::WRITE));
    spec.deny_write = sids(key::DENY_WRITE);
    spec.unix.admins = sids(key::ADMINS);
    // A name without a SID could be anybody's, so its restriction binds all clients.
    let has_unknown = |key: &Key| share.list(key).iter().any(|name| listed_sid(share, catalog, name).is_none());
    if has_unknown(key::DENY) {
        spec.deny.extend(Sid::decode(&NETWORK));
    }
    if has_unknown(key::DENY_WRITE) || has_unknown(key::READ) {
        spec.deny_write.extend(Sid::decode(&NETWORK));
    }
}

/// The address of a record. Its interface is empty if each node is to choose its own.
pub fn address_of(record: &Record) -> Option<PoolAddress> {
    let interface = record.text("interface").unwrap_or_default().to_owned();
    Some(PoolAddress { interface, ..values::parse_without_interface(&record.name).ok()? })
}

pub fn server_rules(catalog: &Catalog) -> ServerRules {
    let (server, mut rules) = (Record::single(catalog, Kind::Server), ServerRules::default());
    (rules.encrypt, rules.prefer_encryption) = (server.flag(key::ENCRYPT), server.flag(key::PREFER_ENCRYPTION));
    rules.min_dialect =
        DIALECT_NAMES.iter().find(|(_, name)| Some(*name) == server.text("min_dialect")).map_or(0, |(dialect, _)| dialect.0);
    rules
}
