//! The record of the id map: its checks, the slots that the leader gives out, and its copy of the directory's ids.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use identity::Sid;
use identity::domain::idmap::{Backend, FixedId, IdMap, Scheme, Slot};
use identity::unix::{NOBODY, UnixId};
use lease::Catalog;

use super::accounts::unix_id;
use super::{Draft, Kind, Record, Refusal, quoted};

/// The records among which the directory's ids are spread, so that one new user makes a small change.
const COPY_RECORDS: u32 = 256;
/// The ids below this are those of a machine's own services.
const FIRST_FREE_ID: u32 = 1000;
/// The name under which a node reports the SID of the cluster's own domain.
pub const OWN_DOMAIN: &str = "";

/// The ids in a machine's `/etc/passwd` and `/etc/group`, with their names.
pub type HostIds = BTreeMap<u32, String>;

fn items<T: FromStr>(record: &Record, key: &str) -> Vec<T> {
    record.list(key).iter().filter_map(|item| item.parse().ok()).collect()
}

fn texts<T: ToString>(items: impl IntoIterator<Item = T>) -> Vec<String> {
    items.into_iter().map(|item| item.to_string()).collect()
}

fn map_of(record: &Record) -> Result<IdMap, String> {
    IdMap::new(items(record, "schemes"), items(record, "slots"), items(record, "table"))
}

/// The first id and the size of a slot. While these stay, a slot stands for the same ids.
fn autorid(record: &Record) -> Option<(u32, u32)> {
    let of =
        |scheme: Scheme| if let Backend::Autorid { size } = scheme.backend { Some((*scheme.range.start(), size)) } else { None };
    items(record, "schemes").into_iter().find_map(of)
}

pub fn id_map(catalog: &Catalog) -> Result<IdMap, String> {
    let mut map = map_of(&Record::single(catalog, Kind::Idmap))?;
    map.add_copies(Record::all(catalog, Kind::DirectoryIds).flat_map(|copies| items(&copies, "ids")));
    Ok(map)
}

/// The ids that stand for an account itself. A user can also get a uid as a SID among the groups.
fn personal_ids(account: &Record) -> impl Iterator<Item = UnixId> {
    let of_groups =
        items::<Sid>(account, "groups").into_iter().filter_map(|sid| UnixId::of(sid.as_bytes())).filter(|id| id.is_user());
    unix_id(account).into_iter().chain(of_groups).filter(|id| id.number() != NOBODY)
}

fn conflict(why: impl std::fmt::Display) -> Refusal {
    Refusal::Conflict(format!("idmap: {why}"))
}

impl Draft {
    /// The domains of the schemes that a node has to look up.
    pub(super) fn unresolved_domains(&self) -> Vec<String> {
        let schemes = self.written(Kind::Idmap).flat_map(|record| items::<Scheme>(record, "schemes"));
        schemes
            .filter(|scheme| !scheme.domain.is_empty() && scheme.domain.parse::<Sid>().is_err())
            .map(|scheme| scheme.domain + "\\")
            .collect()
    }

    pub fn changes_id_map(&self) -> bool {
        self.edits.contains_key(&Kind::Idmap.place(""))
    }

    /// Puts SIDs in place of the names of domains, and checks that no two accounts get one id.
    pub fn check_id_map(&mut self, found: &BTreeMap<String, Sid>, host: &HostIds) -> Result<(), Refusal> {
        let (before, mut record) = (Record::single(&self.base, Kind::Idmap), self.single(Kind::Idmap));
        let mut schemes: Vec<Scheme> = items(&record, "schemes");
        for scheme in &mut schemes {
            resolve(scheme, found)?;
        }
        record.set_list("schemes", texts(schemes));
        // Files may belong to the ids of a slot, so an export from before that slot must not free it.
        let mut slots: BTreeSet<Slot> = items(&record, "slots").into_iter().collect();
        if autorid(&record).is_none() && record.list("slots") == before.list("slots") {
            slots.clear();
        } else if autorid(&record) == autorid(&before) {
            slots.extend(items(&before, "slots"));
        }
        record.set_list("slots", texts(slots));
        let map = map_of(&record).map_err(|why| conflict(format!("{why}. After tenure idmap remove, the map can begin anew")))?;
        if record != before {
            self.check_other_ids(&map, host)?;
        }
        if !map.uses_directory() {
            self.store_copies(Vec::new(), true);
        }
        self.put(record);
        Ok(())
    }

    /// Fails if a scheme gives an account of the domain the id of a local one.
    fn check_other_ids(&self, map: &IdMap, host: &HostIds) -> Result<(), Refusal> {
        let taken = |id: u32, holder: String| {
            conflict(format!("a scheme gives the domain the id {id}, which {holder} has: choose another range"))
        };
        // Common ranges have nobody's id in their middle.
        if let Some((id, name)) =
            host.iter().find(|(id, _)| !(NOBODY..=NOBODY + 1).contains(id) && map.computed_sid(**id).is_some())
        {
            return Err(taken(*id, format!("the host's account {}", quoted(name))));
        }
        for (account, id) in self.with_unix_ids() {
            let is_other = |sid: Sid| account.parsed("sid").is_none_or(|own: Sid| own != sid && own != id.sid());
            if id.number() != NOBODY && map.computed_sid(id.number()).is_some_and(is_other) {
                return Err(taken(id.number(), account.to_string()));
            }
        }
        Ok(())
    }

    /// Refuses a change after which an account of the catalog and one of the domain have one id.
    /// A catalog that has such a pair already can still be changed.
    pub fn check_shared_ids(&self) -> Result<(), Refusal> {
        let record = self.single(Kind::Idmap);
        if record.has_defaults() {
            return Ok(());
        }
        let accounts = |kind| if self.changes_id_map() { self.all(kind) } else { self.written(kind).cloned().collect() };
        let accounts = [accounts(Kind::User), accounts(Kind::Group)].concat();
        if accounts.iter().all(|account| personal_ids(account).next().is_none()) {
            return Ok(());
        }
        let mut map = map_of(&record).map_err(conflict)?;
        map.add_copies(self.all(Kind::DirectoryIds).iter().flat_map(|copies| items(copies, "ids")));
        let (before, sid_map) = (LazyCell::new(|| id_map(&self.base)), LazyCell::new(|| super::sid_map(&self.base)));
        for account in &accounts {
            for (id, other) in personal_ids(account).filter_map(|id| Some((id, map.sid(id)?))) {
                // A SID map says that the account has moved into the domain.
                let is_same_account =
                    |own: Sid| own == other || own == id.sid() || sid_map.get(&other).is_some_and(|old| old.contains(&own));
                let had_id = Record::find(&self.base, account.kind, &account.name)
                    .is_some_and(|old| personal_ids(&old).any(|old| old == id));
                let existed_before = had_id && before.as_ref().is_ok_and(|before| before.sid(id).as_ref() == Some(&other));
                if !existed_before && !account.parsed("sid").is_some_and(is_same_account) {
                    return Err(Refusal::Conflict(format!(
                        "{account} and {other} of the domain would both have the id {}, and so each other's files: choose an id that \
                         tenure idmap show does not cover",
                        id.number()
                    )));
                }
            }
        }
        Ok(())
    }

    fn with_unix_ids(&self) -> impl Iterator<Item = (Record, UnixId)> {
        [Kind::User, Kind::Group]
            .into_iter()
            .flat_map(|kind| self.all(kind))
            .filter_map(|account| unix_id(&account).map(|id| (account, id)))
    }

    /// Gives these SIDs the slots of `autorid` that they lack.
    pub fn assign_slots(&mut self, sids: &[Sid], host: &HostIds) -> Result<(), Refusal> {
        let mut record = self.single(Kind::Idmap);
        let (mut map, mut slots) = (map_of(&record).map_err(conflict)?, items::<Slot>(&record, "slots"));
        let taken: BTreeSet<u32> =
            self.with_unix_ids().map(|(_, id)| id.number()).chain(host.keys().copied()).chain([NOBODY]).collect();
        for sid in sids {
            slots.extend(map.assign_slot(sid, |ids| taken.range(ids).next().is_some()).map_err(conflict)?);
        }
        slots.sort();
        record.set_list("slots", texts(slots));
        self.put(record);
        Ok(())
    }

    /// Stores ids of the directory. If they are all that it has, the others go.
    pub fn store_copies(&mut self, found: Vec<FixedId>, are_all: bool) {
        let mut records = BTreeMap::<String, BTreeMap<Sid, FixedId>>::new();
        if are_all {
            records.extend(Record::all(&self.base, Kind::DirectoryIds).map(|record| (record.name, BTreeMap::new())));
        }
        for entry in found {
            let name = (entry.sid.split().map_or(0, |(_, rid)| rid) % COPY_RECORDS).to_string();
            let known = |name: &String| {
                let known = self.get(Kind::DirectoryIds, name).filter(|_| !are_all).map(|record| items::<FixedId>(&record, "ids"));
                known.into_iter().flatten().map(|entry| (entry.sid.clone(), entry)).collect()
            };
            records.entry(name).or_insert_with_key(known).insert(entry.sid.clone(), entry);
        }
        for (name, entries) in records {
            if entries.is_empty() {
                self.delete(Kind::DirectoryIds, &name);
            } else {
                let mut record = Record::new(Kind::DirectoryIds, name);
                record.set_list("ids", texts(entries.into_values()));
                self.put(record);
            }
        }
    }
}

fn resolve(scheme: &mut Scheme, found: &BTreeMap<String, Sid>) -> Result<(), Refusal> {
    if scheme.backend != Backend::Ad && *scheme.range.start() < FIRST_FREE_ID {
        return Err(conflict(format!("'{scheme}' has ids below {FIRST_FREE_ID}, which are those of the host's services")));
    } else if let Backend::Autorid { .. } = scheme.backend {
        return Ok(());
    }
    let own = found.get(OWN_DOMAIN);
    let named = if scheme.domain.is_empty() { own } else { found.get(&format!("{}\\", scheme.domain)) };
    let is_domain = |sid: &Sid| sid.is_of_domain() && sid.as_bytes().len() == 24;
    let sid = scheme.domain.parse().ok().or_else(|| named.cloned()).filter(is_domain).ok_or_else(|| {
        conflict(format!(
            "the node does not know the domain of {}: join it first, or write its SID, as in 'S-1-5-21-1-2-3 rid 100000-999999'",
            quoted(&scheme.to_string())
        ))
    })?;
    if scheme.backend == Backend::Ad && own.is_some_and(|own| *own != sid) {
        return Err(conflict(format!(
            "{} names another domain, and the cluster reads only the directory of its own",
            quoted(&scheme.to_string())
        )));
    }
    scheme.domain = sid.to_string();
    Ok(())
}
