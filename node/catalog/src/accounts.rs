//! Users and groups: their SIDs, who is in which group, and the lookups of a logon.

use std::collections::{BTreeMap, BTreeSet};

use identity::Sid;
use identity::auth::{Directory, DirectoryUser};
use identity::domain::{Domain, Query};
use identity::unix::UnixId;
use lease::{Catalog, case};

use super::draft::Records;
use super::edit::{How, changed_list};
use super::key::Key;
use super::roles::ROLES;
use super::shares::{LISTS, names_somebody_else};
use super::{Draft, Kind, Record, Refusal, from_hex, hex, key, quoted};

/// The null SID (MS-DTYP 2.4.2.4), which no user has.
pub(super) const NOBODY: &str = "S-1-0-0";
/// The group that needs no record, and its SID.
pub const ADMINISTRATORS: (&str, &str) = ("administrators", "S-1-5-32-544");
/// Pairs of share keys. The first restricts an account. The second keeps that restriction for the
/// account's Unix id, and admits nobody.
const RESTRICTIONS: [(&Key, &Key); 3] = [(key::DENY, key::DENY), (key::DENY_WRITE, key::DENY_WRITE), (key::READ, key::DENY_WRITE)];
/// The most warnings about accounts that one change gives.
const WARNINGS_MAX: usize = 10;

impl Draft {
    /// The user or the group with this name.
    pub(super) fn account(&self, name: &str) -> Option<Record> {
        self.get(Kind::User, name).or_else(|| self.get(Kind::Group, name))
    }

    /// The users in a group, which is named as its record has it.
    pub fn members(&self, group: &str) -> Vec<Record> {
        let mut users = self.all_with(Kind::User, group);
        users.retain(|user| user.list("groups").iter().any(|known| case::same(known, group)));
        users
    }

    /// Takes removed accounts out of the records that name them. Records of the kinds in `described` stay as their document has them.
    pub(super) fn forget(&mut self, removed: &[Record], described: &BTreeSet<Kind>) {
        self.retire_names(removed);
        self.retire_ids(removed);
        let names_of = |kinds: &[Kind]| -> BTreeMap<String, &Record> {
            removed.iter().filter(|record| kinds.contains(&record.kind)).map(|record| (case::fold(&record.name), record)).collect()
        };
        let mut removed_members: BTreeMap<String, Vec<&Record>> = BTreeMap::new();
        for user in removed.iter().filter(|account| account.kind == Kind::User) {
            for group in user.list("groups") {
                removed_members.entry(case::fold(group)).or_default().push(user);
            }
        }
        let only = if let [only] = removed { only.name.as_str() } else { "" };
        for (kind, keys, names, text) in [
            (Kind::Share, &LISTS.map(|key| key.name)[..], names_of(&[Kind::User, Kind::Group]), ""),
            (Kind::Server, &ROLES.map(|key| key.name)[..], names_of(&[Kind::User, Kind::Group]), ""),
            (Kind::User, &["groups"], names_of(&[Kind::Group]), only),
        ] {
            if names.is_empty() || described.contains(&kind) {
                continue;
            }
            for mut record in self.all_with(kind, text) {
                let before = record.clone();
                let is_gone =
                    |name: &&String| names.get(&case::fold(name)).is_some_and(|account| !names_somebody_else(&before, account));
                for key in keys {
                    let gone = record.list(key).iter().filter(is_gone).cloned().collect();
                    record.set_list(key, changed_list(key, record.list(key), How::Take, gone));
                }
                // NFS clients go on sending a removed account's id, so it stays restricted.
                let restrictions = if before.text(key::NFS).is_some() { &RESTRICTIONS[..] } else { &[] };
                for (from, to) in restrictions {
                    let accounts = before.list(from).iter().filter(is_gone).filter_map(|name| names.get(&case::fold(name)));
                    let listed = before.list(from).iter().map(|name| case::fold(name));
                    let members = listed.filter_map(|group| removed_members.get(&group)).flatten();
                    let ids =
                        accounts.chain(members).filter_map(|account| unix_id(account)).map(|id| id.sid().to_string()).collect();
                    record.set_list(to, changed_list(to, record.list(to), How::Add, ids));
                }
                if record != before {
                    self.put(record);
                }
            }
        }
    }

    /// Gives new accounts their SIDs, checks the users' groups, and keeps the records that find an account by its SID.
    pub(super) fn check_accounts(&mut self) -> Result<(), Refusal> {
        for mut account in self.written(Kind::Group).chain(self.written(Kind::User)).cloned().collect::<Vec<_>>() {
            let other = if account.kind == Kind::User { Kind::Group } else { Kind::User };
            if let Some(other) = self.get(other, &account.name) {
                return Err(Refusal::Conflict(format!(
                    "{account} has the name of {other}, and a share's lists could not tell them apart"
                )));
            }
            if account.text("sid").is_none() {
                let sid = self.new_sid(&account);
                account = account.with("sid", sid);
            }
            let groups: Result<Vec<String>, Refusal> =
                account.list("groups").iter().map(|group| self.group_name(&account, group)).collect();
            account.set_list("groups", groups?);
            self.put(account);
        }
        self.end_web_logons();
        self.release_ids();
        self.index_sids()?;
        self.index_shared_uids();
        Ok(())
    }

    /// Lets a uid that several users have lead to one who is still there. A disabled one comes
    /// first, because an NFS request does not tell them apart.
    fn index_shared_uids(&mut self) {
        let mut uids = BTreeSet::new();
        for (before, after) in self.changed_of(Kind::User) {
            let [old, new] = [before.as_ref(), after].map(|user| Some((user?.parsed::<u32>("uid")?, user?.flag(key::DISABLED))));
            if old != new {
                uids.extend(old.into_iter().chain(new.filter(|(_, is_disabled)| *is_disabled)).map(|(uid, _)| uid));
            }
        }
        let Some(first) = uids.first() else { return };
        let only = if uids.len() == 1 { first.to_string() } else { String::new() };
        for user in self.all_with(Kind::User, &only) {
            let Some(uid) = user.parsed("uid").filter(|uid| uids.contains(uid)) else { continue };
            let sid = UnixId::User(uid).sid().to_string();
            if user.flag(key::DISABLED) || self.get(Kind::Sid, &sid).is_none() {
                self.put(Record::new(Kind::Sid, sid).with("account", user.name));
            }
        }
    }

    /// Ends the browser logons of users who are removed or disabled, lose a group or get a new
    /// password. Otherwise a cookie would work again once the change is taken back.
    fn end_web_logons(&mut self) {
        let server = self.single(Kind::Server);
        let former = Record::single(&self.base, Kind::Server);
        let has_lost_staff = ROLES.iter().any(|role| former.list(role).iter().any(|name| !server.list(role).contains(name)));
        for logon in self.all(Kind::WebLogon) {
            // The catalog does not know through which entry a user of the domain has a role.
            if has_lost_staff && logon.flag(key::IS_NO_ADMINISTRATOR) {
                self.delete(Kind::WebLogon, &logon.name);
            }
            let Some(before) = logon.text("user").and_then(|name| Record::find(&self.base, Kind::User, name)) else { continue };
            let has_lost_group = |now: &Record| before.list("groups").iter().any(|group| !now.list("groups").contains(group));
            let has_new_password = |now: &Record| now.text("password_hash") != before.text("password_hash");
            let now = self.get(Kind::User, &before.name);
            if now.is_none_or(|now| now.flag(key::DISABLED) || has_lost_group(&now) || has_new_password(&now)) {
                self.delete(Kind::WebLogon, &logon.name);
            }
        }
    }

    /// Warns of accounts that this change gives the uid or gid of another. Unix allows that, and
    /// sites use it for a second logon of one person.
    pub fn shared_id_warnings(&self) -> Vec<String> {
        let warning = |(before, after): (Option<Record>, Option<&Record>)| {
            let account = after?;
            let id = unix_id(account).filter(|id| before.as_ref().and_then(unix_id) != Some(*id))?;
            let index = self.get(Kind::Sid, &id.sid().to_string())?;
            let other = index.text("account").filter(|other| *other != account.name)?;
            Some(format!(
                "{account} and {} both have the id {}, so NFS and Unix permissions take them for one",
                quoted(other),
                id.number()
            ))
        };
        self.changed().filter_map(warning).take(WARNINGS_MAX).collect()
    }

    fn group_name(&self, user: &Record, written: &str) -> Result<String, Refusal> {
        let is_known = || written.parse::<Sid>().is_ok() || case::same(written, ADMINISTRATORS.0);
        self.get(Kind::Group, written).map(|group| group.name).or_else(|| is_known().then(|| written.to_owned())).ok_or_else(|| {
            Refusal::Conflict(format!("{user}: the catalog has no group {}; tenure group add makes one", quoted(written)))
        })
    }

    fn index_sids(&mut self) -> Result<(), Refusal> {
        let (mut freed, mut taken) = (Vec::new(), Vec::new());
        let sids = |record: Option<&Record>| -> BTreeSet<(String, String)> {
            let of = |record: &Record| {
                record
                    .text("sid")
                    .map(str::to_owned)
                    .into_iter()
                    .chain(unix_id(record).map(|id| id.sid().to_string()))
                    .map(|sid| (sid, record.name.clone()))
                    .collect()
            };
            record.map(of).unwrap_or_default()
        };
        for (before, after) in self.changed() {
            let (before, after) = (sids(before.as_ref()), sids(after));
            if before != after {
                freed.extend(before);
                taken.extend(after);
            }
        }
        for (sid, name) in freed {
            if self.get(Kind::Sid, &sid).is_some_and(|index| index.text("account") == Some(&name)) {
                self.delete(Kind::Sid, &sid);
            }
        }
        // A file of users may give two users one SID.
        let imports = self.files_imported() && !Record::single(&self.base, Kind::Cluster).flag(key::FILES_IMPORTED);
        for (sid, name) in taken {
            match self.get(Kind::Sid, &sid).as_ref().and_then(|index| index.text("account")) {
                None => self.put(Record::new(Kind::Sid, sid).with("account", name)),
                // Unix lets two accounts have one id.
                Some(other) if imports || other == name || sid.starts_with("S-1-22-") => {}
                Some(other) => {
                    return Err(Refusal::Conflict(format!(
                        "{} and {} have the same SID {sid}: set another with sid=",
                        quoted(&name),
                        quoted(other)
                    )));
                }
            }
        }
        Ok(())
    }
}

/// The uid of a user, or the gid of a group.
pub(super) fn unix_id(account: &Record) -> Option<UnixId> {
    if account.kind == Kind::Group { account.parsed("gid").map(UnixId::Group) } else { account.parsed("uid").map(UnixId::User) }
}

/// The SIDs of a user's groups, and those that stand for the Unix ids. The primary group comes before the others.
pub(super) fn group_sids(catalog: &impl Records, user: &Record) -> Vec<Sid> {
    id_sids(catalog, user).chain(user.list("groups").iter().flat_map(|name| sids_of_group(catalog, name))).collect()
}

/// The SIDs that stand for a user's uid and primary gid, and that of the group with this gid.
///
/// A gid makes nobody an administrator, because only `groups` shows an operator who those are.
pub(super) fn id_sids(catalog: &impl Records, user: &Record) -> impl Iterator<Item = Sid> {
    let primary = user.parsed("gid").map(|gid| UnixId::Group(gid).sid());
    let index = primary.as_ref().and_then(|sid| catalog.record(Kind::Sid, &sid.to_string()));
    let group = index.and_then(|index| catalog.record(Kind::Group, index.text("account")?));
    let of_group = group.filter(|group| group.text("sid") != Some(ADMINISTRATORS.1)).and_then(|group| group.parsed("sid"));
    unix_id(user).map(UnixId::sid).into_iter().chain(primary).chain(of_group)
}

/// The SIDs that an item of a user's key `groups` gives that user.
pub(super) fn sids_of_group(catalog: &impl Records, name: &str) -> Vec<Sid> {
    match catalog.record(Kind::Group, name) {
        Some(group) => group.parsed("sid").into_iter().chain(unix_id(&group).map(UnixId::sid)).collect(),
        None => if case::same(name, ADMINISTRATORS.0) { ADMINISTRATORS.1 } else { name }.parse().into_iter().collect(),
    }
}

/// A user of a file as a record.
pub fn user_record(user: &DirectoryUser) -> Record {
    let mut record = Record::new(Kind::User, &user.name).with("sid", &user.sid).with("password_hash", hex(&user.hash));
    // The first Unix group is the primary one, so the order of those stays.
    let (mut groups, mut seen) = (user.groups.iter().collect::<Vec<_>>(), BTreeSet::new());
    groups.sort_by_key(|sid| UnixId::of(sid.as_bytes()).is_none().then(|| sid.to_string()));
    record.set_list("groups", groups.into_iter().filter(|sid| seen.insert(*sid)).map(ToString::to_string).collect());
    record
}

/// The accounts of one version of the catalog, for logons. Each lookup decodes only the records that it needs.
#[derive(Debug)]
pub struct Accounts {
    catalog: Draft,
    domain: Option<Domain>,
    files_imported: bool,
    admits_guests: bool,
}

impl Accounts {
    pub fn new(catalog: Catalog, domain: Option<Domain>) -> Accounts {
        Accounts::of_draft(Draft::new(catalog), domain)
    }

    /// The accounts as they would be after a change.
    pub(super) fn of_draft(catalog: Draft, domain: Option<Domain>) -> Accounts {
        let files_imported = catalog.files_imported();
        let admits_guests = catalog.single(Kind::Server).flag(key::UNKNOWN_USERS_AS_GUESTS);
        Accounts { catalog, domain, files_imported, admits_guests }
    }
}

impl Directory for Accounts {
    fn user(&self, name: &str) -> Option<DirectoryUser> {
        let user = self.catalog.get(Kind::User, name).filter(|user| !user.flag(key::DISABLED))?;
        let groups = group_sids(&self.catalog, &user);
        Some(DirectoryUser::new(user.name.clone(), from_hex(user.text("password_hash")?)?, user.parsed("sid")?, groups))
    }

    fn identity(&self, name: &str) -> Option<identity::Token> {
        let user = self.catalog.get(Kind::User, name)?;
        Some(identity::Token::of_user(user.parsed("sid")?, &group_sids(&self.catalog, &user)))
    }

    fn account(&self, query: &Query) -> Option<(String, Sid, bool)> {
        let name = match query {
            Query::Sid(sid) => self.catalog.get(Kind::Sid, &sid.to_string())?.text("account")?.to_owned(),
            Query::Name { name, .. } => name.clone(),
        };
        let account = [Kind::User, Kind::Group].into_iter().find_map(|kind| self.catalog.get(kind, &name))?;
        Some((account.name.clone(), account.parsed("sid")?, account.kind == Kind::Group))
    }

    fn unix_ids(&self, sid: &Sid) -> Vec<UnixId> {
        let Some((name, _, is_group)) = self.account(&Query::Sid(sid.clone())) else { return Vec::new() };
        let Some(account) = self.catalog.get(if is_group { Kind::Group } else { Kind::User }, &name) else {
            return Vec::new();
        };
        if is_group {
            return unix_id(&account).into_iter().collect();
        }
        let mut ids: Vec<UnixId> =
            group_sids(&self.catalog, &account).iter().filter_map(|sid| UnixId::of(sid.as_bytes())).collect();
        ids.sort_by_key(|id| matches!(id, UnixId::Group(_)));
        if let Some(UnixId::User(_)) = ids.first() { ids } else { Vec::new() }
    }

    fn is_disabled(&self, name: &str) -> bool {
        self.catalog.get(Kind::User, name).is_some_and(|user| user.flag(key::DISABLED))
    }

    fn has_removed_user_with(&self, uid: u32) -> bool {
        self.catalog.former_holder(UnixId::User(uid)).is_some()
    }

    fn replaces_file(&self) -> bool {
        self.files_imported
    }

    fn admits_guests(&self) -> bool {
        self.admits_guests
    }

    fn domain(&self) -> Option<Domain> {
        self.domain.clone()
    }
}
