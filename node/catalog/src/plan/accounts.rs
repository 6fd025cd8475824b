//! The steps for users and groups, and for the settings of the server and the domain.

use std::collections::BTreeSet;

use lease::case;

use super::{Effect, Plan};
use crate::accounts::{ADMINISTRATORS, group_sids, unix_id};
use crate::draft::Records;
use crate::former::HOLDER;
use crate::{Draft, Kind, Record, key, quoted};

pub(super) fn add_account(plan: &mut Plan, before: Option<&Record>, after: Option<&Record>, draft: &Draft) {
    match (before, after) {
        (Some(user), None) if user.kind == Kind::User => {
            plan.risk(Effect::Deletion, format!("{user} is removed. Its sessions end, and lose their cached writes"));
            if let Some(uid) = unix_id(user).filter(|uid| draft.former_holder(*uid).is_some()) {
                plan.step(Effect::Loss, format!("NFS refuses the uid {} while no user has it", uid.number()));
            }
        }
        (Some(group), None) => {
            plan.risk(
                Effect::Deletion,
                format!("{group} is removed. ACLs that name it neither admit nor refuse its members any more"),
            );
        }
        (None, Some(user)) if user.kind == Kind::User && !user.flag(key::DISABLED) => {
            let was_disabled = |former: Record| former.flag(key::DISABLED) && former.text(HOLDER) == user.text("sid");
            if draft.former_namesake(user).is_some_and(was_disabled) {
                plan.risk(Effect::Gain, format!("{user} was disabled before its removal, and can log on again"));
            } else {
                plan.step(Effect::Gain, format!("{user} can log on"));
            }
        }
        (Some(before), Some(after)) => add_altered(plan, before, after),
        (None, _) => {}
    }
    if let Some(account) = after {
        add_inheritance(plan, before, account, draft);
    }
    let Some(user) = after.filter(|account| account.kind == Kind::User) else { return };
    if before.is_none() && user.text("uid") == Some("0") {
        plan.risk(Effect::Gain, format!("{user} gets the rights of the uid 0, which is root's"));
    }
    match (before.is_some_and(|before| is_administrator(draft.base(), before)), is_administrator(draft, user)) {
        (false, true) => plan.risk(Effect::Gain, format!("{user} becomes an administrator, and can take any file over")),
        (true, false) => plan.step(Effect::Loss, format!("{user} is no longer an administrator")),
        (true, true) | (false, false) => {}
    }
}

/// The steps for an account that gets the name or the id of a removed one.
fn add_inheritance(plan: &mut Plan, before: Option<&Record>, account: &Record, draft: &Draft) {
    let is_another = |former: &Record| former.text(HOLDER) != account.text("sid");
    if let Some(id) = unix_id(account).filter(|id| before.and_then(unix_id) != Some(*id))
        && let Some(former) = draft.former_holder(id).filter(is_another)
    {
        let name = quoted(former.text("account").unwrap_or_default());
        plan.risk(Effect::Gain, format!("{account} gets the id {} of the removed {name}, and so its files", id.number()));
    }
    if before.is_some() || !draft.former_namesake(account).is_some_and(|former| is_another(&former)) {
        return;
    }
    plan.step(
        Effect::Caution,
        format!("{account} has another SID than its removed namesake, so that one's ACLs do not count for it"),
    );
    if account.kind != Kind::User {
        return;
    }
    for share in draft.all_with(Kind::Share, "%U") {
        if share.text(key::PATH).is_some_and(|path| path.contains("%U")) {
            plan.risk(
                Effect::Gain,
                format!("{share}: {account} gets the folder of its removed namesake, unless you have moved that away"),
            );
        }
    }
}

fn is_administrator(catalog: &impl Records, user: &Record) -> bool {
    group_sids(catalog, user).into_iter().chain(user.parsed("sid")).any(|sid| sid.to_string() == ADMINISTRATORS.1)
}

fn add_altered(plan: &mut Plan, before: &Record, after: &Record) {
    match (before.flag(key::DISABLED), after.flag(key::DISABLED)) {
        (true, false) => plan.risk(Effect::Gain, format!("{after} was disabled, and can log on again")),
        (false, true) => plan.step(Effect::Loss, format!("{after} can no longer log on or use NFS, and its sessions end")),
        (true, true) | (false, false) => {}
    }
    for key in ["sid", "uid", "gid"] {
        let of_root = if after.text(key) == Some("0") { ", which is root's" } else { "" };
        match (before.text(key), after.text(key)) {
            (None, Some(new)) => plan.add(Effect::Gain, new == "0", format!("{after} gets the rights of the {key} {new}{of_root}")),
            (Some(old), Some(new)) if old != new => {
                plan.risk(Effect::Gain, format!("{after} loses the rights of the {key} {old}, and gets those of {new}{of_root}"));
            }
            (Some(old), None) => plan.risk(Effect::Loss, format!("{after} loses the rights of the {key} {old}")),
            (Some(_) | None, _) => {}
        }
    }
    for group in only_in(after, before, "groups") {
        plan.step(Effect::Gain, format!("{after} gets the rights of the group {}", quoted(group)));
    }
    for group in only_in(before, after, "groups") {
        plan.step(Effect::Loss, format!("{after} loses the rights of the group {}", quoted(group)));
    }
}

/// The names in a list of the first record that the second lacks.
fn only_in<'a>(one: &'a Record, other: &Record, key: &str) -> impl Iterator<Item = &'a String> + use<'a> {
    let others: BTreeSet<String> = other.list(key).iter().map(|name| case::fold(name)).collect();
    one.list(key).iter().filter(move |name| !others.contains(&case::fold(name)))
}

/// The steps for the server, the domain or the id map.
pub(super) fn add_settings(plan: &mut Plan, kind: Kind, before: Option<&Record>, after: Option<&Record>) {
    match (kind, before, after) {
        (Kind::Domain, Some(_), None) => {
            return plan.risk(Effect::Deletion, "the users of the domain can no longer log on".to_owned());
        }
        (Kind::Domain, None, Some(_)) => plan.step(Effect::Gain, "the users of the domain can log on".to_owned()),
        _ => {}
    }
    let defaults = Record::new(kind, "");
    let [before, after] = [before, after].map(|record| record.unwrap_or(&defaults));
    if kind == Kind::Server {
        for name in only_in(after, before, key::VIEWERS) {
            plan.risk(
                Effect::Gain,
                format!("{} can read the pages in the browser, and so learn the names and permissions of files", quoted(name)),
            );
        }
        for name in only_in(before, after, key::VIEWERS) {
            plan.step(Effect::Loss, format!("{} can no longer read the pages in the browser", quoted(name)));
        }
        for name in only_in(after, before, key::HELP_DESK) {
            let may = "can read the pages in the browser, close files, and set the password of any ordinary user";
            plan.risk(Effect::Gain, format!("{} {may}", quoted(name)));
        }
        for name in only_in(before, after, key::HELP_DESK) {
            plan.step(Effect::Loss, format!("{} no longer belongs to the help desk", quoted(name)));
        }
        return add_server(plan, before, after);
    }
    for name in only_in(after, before, "administrators") {
        plan.risk(Effect::Gain, format!("{} of the domain becomes an administrator, and can take any file over", quoted(name)));
    }
    for name in only_in(before, after, "administrators") {
        plan.step(Effect::Loss, format!("{} of the domain is no longer an administrator", quoted(name)));
    }
    if only_in(after, before, "sid_map").next().is_some() {
        plan.risk(Effect::Gain, "accounts of the domain get the rights of other SIDs, through sid_map".to_owned());
    }
    if only_in(before, after, "sid_map").next().is_some() {
        plan.step(Effect::Loss, "accounts of the domain lose the rights that sid_map has given them".to_owned());
    }
    let has_schemes = before.text("schemes").is_some();
    let changes_ids = |key: &&str| {
        only_in(before, after, key).next().is_some() || has_schemes && only_in(after, before, "table").next().is_some()
    };
    if ["schemes", "slots", "table"].iter().any(changes_ids) {
        plan.risk(Effect::Gain, "accounts of the domain may get other uids and gids, and so other users' files".to_owned());
    }
}

fn add_server(plan: &mut Plan, before: &Record, after: &Record) {
    match (before.flag(key::ENCRYPT), after.flag(key::ENCRYPT)) {
        (true, false) => plan.risk(Effect::Gain, "clients get in without encryption".to_owned()),
        (false, true) => plan.step(Effect::Loss, "guests and clients that cannot encrypt no longer get in".to_owned()),
        (true, true) | (false, false) => {}
    }
    match (before.flag(key::UNKNOWN_USERS_AS_GUESTS), after.flag(key::UNKNOWN_USERS_AS_GUESTS)) {
        (false, true) => plan.risk(Effect::Gain, "unknown users get into the shares that admit guests".to_owned()),
        (true, false) => plan.step(Effect::Loss, "unknown users no longer get in as guests".to_owned()),
        (true, true) | (false, false) => {}
    }
    // The names of the dialects sort as the dialects do.
    let [old, new] = [before, after].map(|server| server.text("min_dialect").unwrap_or("2.0.2"));
    if new < old {
        plan.risk(Effect::Gain, format!("clients get in with a dialect as old as SMB {new}"));
    } else if new > old {
        plan.step(Effect::Loss, format!("clients with a dialect below SMB {new} no longer get in"));
    }
}
