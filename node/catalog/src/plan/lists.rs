//! The steps for the shares' lists of users. The file service's own checks judge each user before
//! and after the change, so the plan cannot differ from what the nodes do.

use std::collections::{BTreeMap, BTreeSet};

use files::ShareSpec;
use identity::unix::UnixId;
use identity::{Sid, Token};
use lease::{Catalog, CatalogKey};

use super::{Effect, Plan};
use crate::accounts::{NOBODY, RESTRICTIONS, group_sids, unix_id};
use crate::draft::Records;
use crate::shares::{listed, listed_sid, read_lists};
use crate::{Draft, Kind, Record, key, quoted, share_spec};

/// The removed or disabled users for whom the plan searches all exports.
const BARRED_USERS_MAX: usize = 100;
/// The pairs of a class of users and a share that a plan judges. Other changes wait meanwhile.
const COMPARISONS_MAX: usize = 500_000;

/// The access that a share's user lists, such as `allow` and `deny`, give a user.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    #[default]
    Nothing,
    Read,
    Write,
}

/// One value from before the change, and one from after it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Both<T> {
    old: T,
    new: T,
}

/// A user, a group or another name in the lists. It has no token while it does not exist.
struct Subject {
    name: String,
    tokens: Both<Option<Token>>,
    is_user: bool,
}

/// A share that is served after the change.
struct ListedShare {
    record: Record,
    /// None for a new share, unless that has a predecessor.
    old_record: Option<Record>,
    specs: Both<Option<ShareSpec>>,
}

pub(super) fn add_steps(plan: &mut Plan, draft: &Draft) {
    let is_user = |(before, after): &(Option<Record>, Option<&Record>)| {
        after.or(before.as_ref()).is_some_and(|record| record.kind == Kind::User)
    };
    let users: Vec<_> = draft.changed().filter(is_user).collect();
    let records = if users.is_empty() { draft.written(Kind::Share).cloned().collect() } else { draft.all(Kind::Share) };
    let shares: Vec<ListedShare> = records.into_iter().filter_map(|record| ListedShare::of(record, draft)).collect();
    let mut compared = BTreeSet::new();
    for share in shares.iter().filter(|share| share.old_record.as_ref() != Some(&share.record)) {
        share.add_changed_lists(plan, draft, &mut compared);
    }
    let mut naming: BTreeMap<&Sid, BTreeSet<usize>> = BTreeMap::new();
    for (position, share) in shares.iter().enumerate() {
        for sid in share.listed_sids() {
            naming.entry(sid).or_default().insert(position);
        }
    }
    let mut comparisons = 0;
    for (class, (first, count)) in classes(&users, &naming, draft) {
        let mut user = Subject::of_account(first, draft);
        if count > 1 {
            user.name = format!("{} (like {} more)", user.name, count - 1);
        }
        let affected: BTreeSet<&usize> = class.differing().iter().filter_map(|sid| naming.get(sid)).flatten().collect();
        comparisons += affected.len();
        if comparisons > COMPARISONS_MAX {
            plan.risk(
                Effect::Caution,
                "the change is too large for a whole plan, so further users may gain rights in shares".to_owned(),
            );
            break;
        }
        for share in affected.into_iter().map(|position| &shares[*position]) {
            if !compared.contains(&(share.record.place(), user.name.clone())) {
                share.add_subject(plan, &user, class.sids.old.is_subset(&class.sids.new));
            }
            share.add_former_uid(plan, &user);
        }
    }
    let barred = users.iter().filter_map(|(before, after)| Some((before.as_ref()?, *after)));
    let barred =
        barred.filter(|(before, after)| after.is_none_or(|after| after.flag(key::DISABLED) && !before.flag(key::DISABLED)));
    for (user, _) in barred.take(BARRED_USERS_MAX) {
        add_remaining_export(plan, &Subject::of_account(user, draft), &shares);
    }
}

/// Users whom the shares' lists cannot tell apart, so that the plan judges only the first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Class {
    /// Their SIDs, as far as any list has them.
    sids: Both<BTreeSet<Sid>>,
    exist: Both<bool>,
    loses_uid: bool,
}

impl Class {
    /// The SIDs whose shares the plan has to check.
    fn differing(&self) -> BTreeSet<Sid> {
        let Both { old, new } = &self.sids;
        // NFS clients still send the old uid, so the plan checks each share that names the user.
        if self.loses_uid { old | new } else { old ^ new }
    }
}

/// The classes of the changed users, each with its first user and the number of all.
fn classes<'a>(
    users: &'a [(Option<Record>, Option<&'a Record>)],
    naming: &BTreeMap<&Sid, BTreeSet<usize>>,
    draft: &Draft,
) -> BTreeMap<Class, (&'a Record, usize)> {
    let listed = |sids: Option<BTreeSet<Sid>>| sids.into_iter().flatten().filter(|sid| naming.contains_key(sid)).collect();
    let mut classes = BTreeMap::new();
    for (before, after) in users {
        let Some(user) = after.or(before.as_ref()) else { continue };
        let old = listed(before.as_ref().map(|user| sids_of(draft.base(), user)));
        let new = listed(after.map(|user| sids_of(draft, user)));
        let exist = Both { old: before.is_some(), new: after.is_some() };
        let loses_uid = before.as_ref().and_then(unix_id).is_some_and(|uid| after.and_then(unix_id) != Some(uid));
        classes.entry(Class { sids: Both { old, new }, exist, loses_uid }).or_insert((user, 0)).1 += 1;
    }
    classes
}

fn sids_of(catalog: &impl Records, user: &Record) -> BTreeSet<Sid> {
    group_sids(catalog, user).into_iter().chain(user.parsed("sid")).collect()
}

/// A user who has these groups, and whom no list names.
fn stranger_in(groups: &[Sid]) -> Token {
    Token::of_user(Sid::of_name("plan:stranger"), groups)
}

fn token_of(catalog: &impl Records, kind: Kind, name: &str) -> Option<Token> {
    let account = catalog.record(kind, name)?;
    let sid: Sid = account.parsed("sid")?;
    Some(if kind == Kind::User {
        Token::of_user(sid, &group_sids(catalog, &account))
    } else {
        stranger_in(&unix_id(&account).map(UnixId::sid).into_iter().chain([sid]).collect::<Vec<_>>())
    })
}

impl Subject {
    fn of_account(account: &Record, draft: &Draft) -> Subject {
        let tokens =
            Both { old: token_of(draft.base(), account.kind, &account.name), new: token_of(draft, account.kind, &account.name) };
        Subject { name: account.to_string(), tokens, is_user: account.kind == Kind::User }
    }

    /// A name that is not an account's. It may still be the SID or the id of one.
    fn of_sid(name: &str, sid: &Sid, draft: &Draft) -> Subject {
        fn token_in(catalog: &impl Records, sid: &Sid) -> Token {
            let user =
                catalog.record(Kind::Sid, &sid.to_string()).and_then(|index| token_of(catalog, Kind::User, index.text("account")?));
            user.unwrap_or_else(|| stranger_in(std::slice::from_ref(sid)))
        }
        let tokens = Both { old: Some(token_in(draft.base(), sid)), new: Some(token_in(draft, sid)) };
        Subject { name: quoted(name), tokens, is_user: UnixId::of(sid.as_bytes()).is_some_and(UnixId::is_user) }
    }

    fn with_token(name: String, token: Token) -> Subject {
        Subject { name, tokens: Both { old: Some(token.clone()), new: Some(token) }, is_user: false }
    }

    /// The user's uid before the change, and the token that an NFS request with it has afterwards.
    fn former_uid(&self) -> Option<(u32, Token)> {
        let uid = self.tokens.old.as_ref()?.uid()?;
        let keeping = self.tokens.new.clone().filter(|token| token.uid() == Some(uid));
        Some((uid, keeping.unwrap_or_else(|| Token::of_user(UnixId::User(uid).sid(), &[]))))
    }
}

/// The settings that decide who may read and write. None for a share that no node serves.
fn spec_of(share: &Record, catalog: &impl Records) -> Option<ShareSpec> {
    let mut spec = share_spec(share, &Catalog::default())?;
    read_lists(share, catalog, &mut spec);
    Some(spec)
}

fn level(spec: Option<&ShareSpec>, token: Option<&Token>) -> Level {
    match spec.zip(token) {
        Some((spec, token)) if !spec.is_read_only_for(token) => Level::Write,
        Some((spec, token)) if spec.lists_admit(token) => Level::Read,
        Some(_) | None => Level::Nothing,
    }
}

fn is_admin(spec: Option<&ShareSpec>, token: Option<&Token>) -> bool {
    spec.zip(token)
        .is_some_and(|(spec, token)| spec.lists_admit(token) && spec.unix.admins.iter().any(|sid| token.is(sid.as_bytes())))
}

impl ListedShare {
    fn of(record: Record, draft: &Draft) -> Option<ListedShare> {
        let old_record = Record::find(draft.base(), Kind::Share, &record.name).or_else(|| draft.predecessor(&record));
        let old = old_record.as_ref().and_then(|old| spec_of(old, draft.base()));
        let new = Some(spec_of(&record, draft)?);
        Some(ListedShare { record, old_record, specs: Both { old, new } })
    }

    fn listed_sids(&self) -> impl Iterator<Item = &Sid> {
        let specs = self.specs.old.iter().chain(&self.specs.new);
        specs
            .flat_map(|spec| {
                spec.allow.iter().chain(&spec.write).chain([&spec.read, &spec.deny, &spec.deny_write, &spec.unix.admins])
            })
            .flatten()
    }

    fn judge<T>(&self, subject: &Subject, check: impl Fn(Option<&ShareSpec>, Option<&Token>) -> T) -> Both<T> {
        Both {
            old: check(self.specs.old.as_ref(), subject.tokens.old.as_ref()),
            new: check(self.specs.new.as_ref(), subject.tokens.new.as_ref()),
        }
    }

    /// True if NFS clients can use the share without Kerberos.
    fn trusts_uids(&self) -> bool {
        self.record.text(key::NFS).is_some() && self.record.text(key::NFS_SECURITY).is_none_or(|security| security == "sys")
    }

    /// Notes each share and subject in `compared`, so that no step appears twice.
    fn add_changed_lists(&self, plan: &mut Plan, draft: &Draft, compared: &mut BTreeSet<(CatalogKey, String)>) {
        let has_names = self.listed_sids().next().is_some();
        let others = Subject::with_token(if has_names { "every other user" } else { "every user" }.to_owned(), stranger_in(&[]));
        self.add_subject(plan, &others, false);
        let of_others = (self.judge(&others, level), self.judge(&others, is_admin));
        for name in self.old_record.iter().chain([&self.record]).flat_map(listed).filter(|name| *name != NOBODY) {
            let Some(subject) = self.subject_named(name, draft) else { continue };
            if !compared.insert((self.record.place(), subject.name.clone())) {
                continue;
            }
            let levels = self.judge(&subject, level);
            if (levels, self.judge(&subject, is_admin)) != of_others {
                let is_granted = [key::ALLOW, key::READ, key::WRITE].iter().any(|key| self.gains_name(key, name));
                self.add_subject(plan, &subject, is_granted);
            }
            self.add_restriction(plan, name, &subject, levels);
        }
    }

    fn subject_named(&self, name: &str, draft: &Draft) -> Option<Subject> {
        let old_sid = || listed_sid(self.old_record.as_ref()?, draft.base(), name);
        let sid = listed_sid(&self.record, draft, name).or_else(old_sid)?;
        let mut accounts = [Kind::User, Kind::Group]
            .into_iter()
            .filter_map(|kind| draft.get(kind, name).or_else(|| draft.base().record(kind, name)));
        let account = accounts.find(|account| account.parsed("sid").as_ref() == Some(&sid));
        Some(account.map_or_else(|| Subject::of_sid(name, &sid, draft), |account| Subject::of_account(&account, draft)))
    }

    fn old_list(&self, key: &str) -> &[String] {
        self.old_record.as_ref().map_or(&[], |old| old.list(key))
    }

    fn gains_name(&self, key: &str, name: &String) -> bool {
        self.record.list(key).contains(name) && !self.old_list(key).contains(name)
    }

    /// `is_granted` says that the operator has named the subject, or one of its groups, to give it
    /// a right. Any other gain is a side effect, and so a risk.
    fn add_subject(&self, plan: &mut Plan, subject: &Subject, is_granted: bool) {
        let Subject { name, tokens, .. } = subject;
        // The plan names a removed account once, and not for each share.
        if tokens.new.is_none() {
            return;
        }
        let share = &self.record;
        let is_new_share = self.old_record.is_none();
        let Both { old, new } = self.judge(subject, level);
        let rights = if new == Level::Write { "read and write" } else { "read" };
        if new > old {
            plan.add(Effect::Gain, !is_granted && !is_new_share, format!("{share}: {name} can {rights}"));
        } else if new < old {
            plan.step(
                Effect::Loss,
                format!("{share}: {name} can no longer {}", if new == Level::Read { "write" } else { "get in" }),
            );
        }
        let admin = self.judge(subject, is_admin);
        if admin.new && !admin.old {
            plan.add(Effect::Gain, !is_new_share, format!("{share}: {name} acts as root"));
        } else if admin.old && !admin.new {
            plan.step(Effect::Loss, format!("{share}: {name} no longer acts as root"));
        }
    }

    /// The steps that the subject's own levels do not show.
    fn add_restriction(&self, plan: &mut Plan, name: &String, subject: &Subject, levels: Both<Level>) {
        let share = &self.record;
        for (key, _) in RESTRICTIONS {
            let is_listed = share.list(key).contains(name);
            // Members of a group may get in through another group.
            let is_unbound = !is_listed && self.old_list(key).contains(name) && key != key::READ;
            if is_unbound && !subject.is_user && levels.new <= levels.old {
                plan.risk(Effect::Gain, format!("{share}: {key} no longer binds {}", subject.name));
            }
            let was_exported = !self.old_list(key::NFS).is_empty();
            let lacks_uid = subject.is_user && subject.tokens.new.as_ref().is_some_and(|token| token.uid().is_none());
            if is_listed && lacks_uid && self.trusts_uids() && (self.gains_name(key, name) || !was_exported) {
                let text = format!(
                    "{share}: {} has no uid, so {key} binds it over NFS only if the nodes' hosts know that name",
                    subject.name
                );
                plan.step(Effect::Caution, text);
            }
        }
    }

    /// NFS clients go on sending the uid of a user who has lost it, or is removed.
    fn add_former_uid(&self, plan: &mut Plan, user: &Subject) {
        let Some((uid, token)) = user.former_uid().filter(|(_, token)| Some(token) != user.tokens.new.as_ref()) else { return };
        if self.trusts_uids() && level(self.specs.new.as_ref(), Some(&token)) > self.judge(user, level).old {
            plan.risk(
                Effect::Gain,
                format!("{}: over NFS, the uid {uid} is no longer restricted as {} was", self.record, user.name),
            );
        }
    }
}

/// Warns that NFS without Kerberos needs no account.
fn add_remaining_export(plan: &mut Plan, user: &Subject, shares: &[ListedShare]) {
    let Some((uid, token)) = user.former_uid() else { return };
    let mut open =
        shares.iter().filter(|share| share.trusts_uids() && level(share.specs.new.as_ref(), Some(&token)) > Level::Nothing);
    let Some(first) = open.next() else { return };
    let more = Some(open.count()).filter(|more| *more > 0).map(|more| format!(" and {more} more")).unwrap_or_default();
    let sid = UnixId::User(uid).sid();
    plan.step(
        Effect::Caution,
        format!("the uid {uid} of {} still gets into {}{more} over NFS, unless you set deny+={sid}", user.name, first.record),
    );
}
