//! The steps for the rights of users on shares. The file service judges each user on each way into
//! a share, before and after the change, so the plan cannot differ from what the nodes do.

use std::collections::{BTreeMap, BTreeSet};

use files::ShareSpec;
use identity::Sid;
use identity::domain::Query;
use identity::unix::{self, UnixId};

use super::users::{self, Class};
use super::{Effect, Plan, mounts};
use crate::access::{Both, Clients, Judge, Level, Owner, Person, Rights, UNLISTED_ID, Way, names, restricting_lists};
use crate::accounts::NOBODY;
use crate::shares::{listed, listed_sid};
use crate::{Draft, Kind, Record, quoted};

/// The work that a plan spends on judging the catalog's users. Other changes wait meanwhile.
const COMPARISONS_MAX: usize = 500_000;
/// NFS looks each name of a share's lists up. So many of those count as one more comparison.
const NAMES_PER_COMPARISON: usize = 8;

/// One change of a person's rights, as the end of a sentence.
#[derive(PartialEq, Eq)]
struct Shift {
    effect: Effect,
    text: String,
    /// An entry in `allow`, `read` or `write` can give this.
    can_be_granted: bool,
}

/// A share that is served after the change.
struct ComparedShare<'a> {
    judges: &'a Both<Judge>,
    record: Record,
    /// None for a new share, unless that has a predecessor.
    old_record: Option<Record>,
    old: Option<ShareSpec>,
    new: ShareSpec,
    clients: Vec<Clients>,
}

pub(super) fn add_steps(plan: &mut Plan, draft: &Draft) {
    let has_changed_user = draft.changed_of(Kind::User).next().is_some();
    let has_changed_group = draft.changed_of(Kind::Group).any(|(before, _)| before.is_some());
    let mut records =
        if has_changed_user || has_changed_group { draft.all(Kind::Share) } else { draft.written(Kind::Share).cloned().collect() };
    records.sort_by(|one, other| one.name.cmp(&other.name));
    let judges = Judge::before_and_after(draft);
    let shares: Vec<ComparedShare<'_>> = records.into_iter().filter_map(|record| ComparedShare::of(record, &judges)).collect();
    let listed: Vec<BTreeSet<Sid>> = shares.iter().map(|share| share.with_ids(share.listed_sids())).collect();
    let changed: Vec<BTreeSet<Sid>> = shares.iter().map(|share| share.with_ids(share.changed_sids())).collect();
    let all_listed: BTreeSet<Sid> = listed.iter().flatten().cloned().collect();
    let with_unchanged = has_changed_group && !all_listed.is_empty() || changed.iter().any(|sids| !sids.is_empty());
    let classes = users::classes(draft, &all_listed, with_unchanged);
    let having = index(&classes, |class| &class.sids.old | &class.sids.new);
    let changing = index(&classes, Class::changed_sids);

    let mut comparisons = 0;
    for (position, share) in shares.iter().enumerate() {
        mounts::add_steps(plan, &share.record, share.old.as_ref(), &share.new, &share.clients);
        let of_others = share.add_strangers(plan, &changed[position]);
        let by_share = changed[position].iter().filter_map(|sid| having.get(sid));
        let by_user = listed[position].iter().filter_map(|sid| changing.get(sid));
        let affected: BTreeSet<&usize> = by_share.chain(by_user).flatten().collect();
        comparisons += affected.len() * (1 + share.clients.len() * (1 + listed[position].len() / NAMES_PER_COMPARISON));
        if comparisons <= COMPARISONS_MAX {
            for class in affected {
                share.add_class(plan, &classes[*class], &of_others);
            }
        }
    }
    if comparisons > COMPARISONS_MAX {
        plan.risk(Effect::Gain, "the change is too large for a whole plan, so further users may gain rights in shares".to_owned());
    }
}

/// The positions of the classes, by each of their SIDs.
fn index(classes: &[Class], sids_of: impl Fn(&Class) -> BTreeSet<Sid>) -> BTreeMap<Sid, Vec<usize>> {
    let mut index: BTreeMap<Sid, Vec<usize>> = BTreeMap::new();
    for (position, class) in classes.iter().enumerate() {
        for sid in sids_of(class) {
            index.entry(sid).or_default().push(position);
        }
    }
    index
}

fn granting_lists(spec: &ShareSpec) -> [&[Sid]; 2] {
    [&spec.allow, &spec.write].map(|list| list.as_deref().unwrap_or_default())
}

fn all_lists(spec: &ShareSpec) -> impl Iterator<Item = &[Sid]> {
    granting_lists(spec).into_iter().chain(restricting_lists(spec)).chain([spec.unix.admins.as_slice()])
}

/// A person whom the change leaves as they are.
fn unchanged(person: Person) -> Both<Option<Person>> {
    Both { old: Some(person.clone()), new: Some(person) }
}

/// The changes of a person's rights on one way. `on_way` ends each sentence.
fn shifts_between(Both { old, new }: Both<Rights>, on_way: &str) -> Vec<Shift> {
    let mut shifts = Vec::new();
    let mut add =
        |effect, text: &str, can_be_granted| shifts.push(Shift { effect, text: format!("{text}{on_way}"), can_be_granted });
    match (old.level, new.level) {
        (Level::Nothing | Level::Read, Level::Write) => add(Effect::Gain, "can read and write", true),
        (Level::Nothing, Level::Read) => add(Effect::Gain, "can read", true),
        (Level::Write, Level::Read) => add(Effect::Loss, "can no longer write", false),
        (Level::Read | Level::Write, Level::Nothing) => add(Effect::Loss, "can no longer get in", false),
        (Level::Nothing, Level::Nothing) | (Level::Read, Level::Read) | (Level::Write, Level::Write) => {}
    }
    let has_other_ids = old.level > Level::Nothing && old.squashed_to != new.squashed_to;
    match new.squashed_to {
        _ if new.level == Level::Nothing => {}
        _ if new.acts_as_root && !old.acts_as_root => add(Effect::Gain, "acts as root", false),
        Some(Owner { uid: unix::NOBODY, gid: None | Some(unix::NOBODY) }) if has_other_ids => {
            add(Effect::Loss, "acts as nobody", false);
        }
        Some(Owner { uid, gid }) if has_other_ids => {
            add(Effect::Gain, &format!("gets the files of the uid {uid} and the gid {}", gid.unwrap_or(unix::NOBODY)), false);
        }
        None if has_other_ids => add(Effect::Gain, "is no longer squashed", false),
        _ if old.acts_as_root && !new.acts_as_root => add(Effect::Loss, "no longer acts as root", false),
        Some(_) | None => {}
    }
    shifts
}

impl<'a> ComparedShare<'a> {
    fn of(record: Record, judges: &'a Both<Judge>) -> Option<ComparedShare<'a>> {
        let old_record = judges.old.catalog.get(Kind::Share, &record.name).or_else(|| judges.new.catalog.predecessor(&record));
        let old = old_record.as_ref().and_then(|old| judges.old.spec(old));
        let new = judges.new.spec(&record)?;
        let clients = Clients::of(Both { old: old.as_ref(), new: Some(&new) });
        Some(ComparedShare { judges, record, old_record, old, new, clients })
    }

    fn specs(&self) -> impl Iterator<Item = &ShareSpec> {
        self.old.iter().chain([&self.new])
    }

    fn listed_sids(&self) -> BTreeSet<Sid> {
        self.specs().flat_map(all_lists).flatten().cloned().collect()
    }

    /// The listed SIDs whose users the share may treat differently after the change.
    fn changed_sids(&self) -> BTreeSet<Sid> {
        let Some(old) = &self.old else { return self.listed_sids() };
        let mut changed = BTreeSet::new();
        for (old, new) in all_lists(old).zip(all_lists(&self.new)) {
            let [old, new] = [old, new].map(|list| list.iter().collect::<BTreeSet<_>>());
            changed.extend(old.symmetric_difference(&new).copied().cloned());
        }
        let for_all = |spec: &ShareSpec| (spec.allow.is_some(), spec.write.is_some(), spec.read_only, spec.smb, spec.nfs_security);
        let anybody = Person::with_sids(&[]).token;
        let concerns_all = for_all(old) != for_all(&self.new)
            || self.clients.iter().any(|clients| clients.options.old != clients.options.new)
            || changed.iter().any(|sid| anybody.is(sid.as_bytes()));
        if concerns_all { self.listed_sids() } else { changed }
    }

    /// Adds the SIDs of the accounts' Unix ids, by which NFS knows the accounts.
    fn with_ids(&self, mut sids: BTreeSet<Sid>) -> BTreeSet<Sid> {
        if !self.clients.is_empty() {
            let ids: Vec<UnixId> = sids.iter().flat_map(|sid| self.ids_of(sid)).collect();
            sids.extend(ids.into_iter().map(UnixId::sid));
        }
        sids
    }

    /// The uid or the gid that an account has before the change, and the one after it.
    fn ids_of(&self, sid: &Sid) -> BTreeSet<UnixId> {
        [&self.judges.old, &self.judges.new].iter().filter_map(|judge| judge.users.unix_ids(sid).first().copied()).collect()
    }

    /// The changes of a person's rights on all ways. A person is none while the account is missing.
    fn shifts(&self, person: &Both<Option<Person>>) -> Vec<Shift> {
        let Some(after) = &person.new else { return Vec::new() };
        let over_smb = (Way::Smb, if self.clients.is_empty() { String::new() } else { " over SMB".to_owned() });
        // One step says it for all users if their machines can no longer mount the share.
        let mounting = self.clients.iter().filter(|clients| clients.options.new.is_some());
        let over_nfs =
            mounting.map(|clients| (Way::Nfs(clients.address), format!(" over NFS from {}", mounts::networks_of(clients))));
        let mut shifts = Vec::new();
        for (way, on_way) in [over_smb].into_iter().chain(over_nfs) {
            let old = match self.old.as_ref().zip(person.old.as_ref()) {
                Some((spec, before)) => self.judges.old.rights(spec, before, way),
                None => Some(Rights::default()),
            };
            if let Some((old, new)) = old.zip(self.judges.new.rights(&self.new, after, way)) {
                shifts.extend(shifts_between(Both { old, new }, &on_way));
            }
        }
        shifts
    }

    /// True if the operator has put the person into a list that lets in, and has lifted none of the
    /// person's restrictions. Any other gain is a side effect, and so a risk.
    fn is_granted(&self, person: &Both<Option<Person>>) -> bool {
        let (Some(old), Some(before), Some(after)) = (&self.old, &person.old, &person.new) else { return true };
        let (before, after) = (&before.token, &after.token);
        let joins = |was: &[Sid], is: &[Sid]| !names(was, before) && names(is, after);
        let [old_allow, old_write] = granting_lists(old);
        let [new_allow, new_write] = granting_lists(&self.new);
        let is_named = old.allow.is_some() && (joins(old_allow, new_allow) || joins(&old.read, &self.new.read))
            || old.write.is_some() && joins(old_write, new_write);
        let mut restrictions = restricting_lists(old).into_iter().zip(restricting_lists(&self.new));
        is_named && !restrictions.any(|(was, is)| names(was, before) && !names(is, after))
    }

    fn add_shift(&self, plan: &mut Plan, name: &str, shift: &Shift, is_granted: bool) {
        let is_risk = shift.effect == Effect::Gain && self.old.is_some() && !(is_granted && shift.can_be_granted);
        plan.add(shift.effect, is_risk, format!("{}: {name} {}", self.record, shift.text));
    }

    /// Adds a step for each name and each change of the person's rights, except for those that
    /// earlier steps have `said` of the person too. Returns the changes that it has added.
    fn add_person(&self, plan: &mut Plan, called: &[String], person: &Both<Option<Person>>, said: &[&[Shift]]) -> Vec<Shift> {
        let mut shifts = self.shifts(person);
        shifts.retain(|shift| !said.iter().any(|said| said.contains(shift)));
        let is_granted = self.is_granted(person);
        for name in called {
            for shift in &shifts {
                self.add_shift(plan, name, shift, is_granted);
            }
        }
        shifts
    }

    /// The steps for all who are no users of the catalog. Returns the changes for a user whom no
    /// list names.
    fn add_strangers(&self, plan: &mut Plan, changed: &BTreeSet<Sid>) -> Vec<Shift> {
        let of_others = self.shifts(&unchanged(Person::with_sids(&[])));
        let others = if self.listed_sids().is_empty() { "every user" } else { "every other user" };
        for shift in &of_others {
            self.add_shift(plan, others, shift, false);
        }
        self.add_person(plan, &["root".to_owned()], &unchanged(Person::with_ids(0, &[0])), &[&of_others]);
        if self.old.is_some() && self.specs().all(|spec| spec.anonymous) {
            self.add_person(plan, &["a guest".to_owned()], &unchanged(Person::guest()), &[&of_others]);
        }
        for (sid, name) in self.names() {
            if changed.contains(&sid) && !self.is_user(&sid) {
                self.add_listed_name(plan, &name, &sid, &of_others);
            }
        }
        of_others
    }

    /// The names in the lists before and after the change, by their SIDs.
    fn names(&self) -> BTreeMap<Sid, String> {
        let mut names = BTreeMap::new();
        for (share, judge) in self.old_record.iter().zip([&self.judges.old]).chain([(&self.record, &self.judges.new)]) {
            for name in listed(share).filter(|name| *name != NOBODY) {
                names.extend(listed_sid(share, &judge.catalog, name).map(|sid| (sid, quoted(name))));
            }
        }
        names
    }

    /// True for a group of the catalog, false for a user, and none for any other SID.
    fn is_group_of_catalog(&self, sid: &Sid) -> Option<bool> {
        let query = Query::Sid(sid.clone());
        [&self.judges.new, &self.judges.old].iter().find_map(|judge| judge.users.account(&query)).map(|(_, _, is_group)| is_group)
    }

    fn is_user(&self, sid: &Sid) -> bool {
        self.is_group_of_catalog(sid) == Some(false)
    }

    /// True if people outside the catalog may have this SID.
    fn has_unknown_members(&self, sid: &Sid) -> bool {
        match self.is_group_of_catalog(sid) {
            // The domain's accounts can get the built-in groups, and any other through `sid_map`.
            Some(true) => !sid.is_of_domain() || self.judges.new.catalog.single(Kind::Domain).text("sid_map").is_some(),
            Some(false) => false,
            None => true,
        }
    }

    /// The steps for those who have a listed SID, and are no users of the catalog.
    fn add_listed_name(&self, plan: &mut Plan, name: &str, sid: &Sid, of_others: &[Shift]) {
        if !self.has_unknown_members(sid) {
            for gid in self.ids_of(sid).into_iter().map(UnixId::number) {
                let person = Person::with_ids(UNLISTED_ID, &[gid]);
                // The token gets the group's SID too, so that the lists show the grant.
                let person = unchanged(Person { token: person.token.with_group(sid), ..person });
                self.add_person(plan, &[format!("every other user with the gid {gid} of {name}")], &person, &[of_others]);
            }
            return;
        }
        let mut sids = vec![sid.clone()];
        let alone = self.add_person(plan, &[name.to_owned()], &unchanged(Person::with_sids(&sids)), &[of_others]);
        if !self.specs().flat_map(restricting_lists).any(|list| list.contains(sid)) {
            return;
        }
        // A restriction matters most to those who get in through another group.
        let is_uid = |sid: &Sid| UnixId::of(sid.as_bytes()).is_some_and(UnixId::is_user);
        let granted = self.specs().flat_map(granting_lists).flatten().filter(|other| other.to_string() != NOBODY);
        sids.extend(granted.filter(|other| !is_uid(other) && self.has_unknown_members(other)).cloned());
        let called = [format!("{name}, as far as it is also in a group of allow or write,")];
        self.add_person(plan, &called, &unchanged(Person::with_sids(&sids)), &[of_others, &alone]);
    }

    fn add_class(&self, plan: &mut Plan, class: &Class, of_others: &[Shift]) {
        let user = self.judges.map(|judge| judge.user(class.first_name()));
        // The plan names a disabled user once, and not for each share.
        if user.new.as_ref().is_some_and(|user| !user.token.is_barred()) {
            self.add_person(plan, &class.described(), &user, &[of_others]);
        }
        // NFS clients go on sending the uid of a user who has lost it.
        if class.loses_uid
            && let Some(Person { token, .. }) = &user.old
            && let Some(uid) = token.uid()
        {
            let shifts = self.shifts(&unchanged(Person::with_ids(uid, token.gids())));
            for shift in shifts.iter().filter(|shift| shift.effect == Effect::Gain) {
                for name in class.described() {
                    self.add_shift(plan, &format!("the former uid of {name}"), shift, false);
                }
            }
        }
    }
}
