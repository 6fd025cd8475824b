//! The limits that smbd puts on a user's logons. The catalog has none, so such a user gets no password.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use chrono::{NaiveDateTime, Utc};
use identity::unix;
use lease::case;
use nix::unistd::Group;

use super::accounts::SambaUser;
use super::config::{Parameters, items, run};

/// The lines of `pdbedit -v` for one account.
pub(super) type Details = BTreeMap<String, String>;

/// The privileges that count on a file server.
const PRIVILEGES: [&str; 5] =
    ["SeBackupPrivilege", "SeRestorePrivilege", "SeTakeOwnershipPrivilege", "SeSecurityPrivilege", "SeDiskOperatorPrivilege"];

/// The entry of a database of the host's name service. None if it has no such entry.
pub(super) fn entry_on_host(database: &str, name: &str) -> Result<Option<String>, String> {
    let ended = Command::new("getent").args([database, "--", name]).output();
    let ended = ended.map_err(|error| format!("getent cannot be run ({error})"))?;
    Ok(ended.status.success().then(|| String::from_utf8_lossy(&ended.stdout).into_owned()))
}

fn text<'a>(details: &'a Details, name: &str) -> &'a str {
    details.get(name).map_or("", String::as_str)
}

/// A time of an account. Samba's versions write "never" in several ways.
fn time(details: &Details, name: &str) -> Option<NaiveDateTime> {
    let text = text(details, name);
    NaiveDateTime::parse_from_str(text, "%a, %d %b %Y %T UTC").ok().filter(|_| !text.contains("06 Feb 2036"))
}

/// The settings of the server that limit logons.
pub(super) struct Logons<'a> {
    server: Parameters<'a>,
    /// The lines of the file `username map`: a user of the host, and the names that become that user.
    map: Vec<(String, Vec<String>)>,
}

impl<'a> Logons<'a> {
    pub(super) fn read(server: Parameters<'a>, notes: &mut Vec<String>) -> Result<Logons<'a>, String> {
        let path = Path::new(server.text("username map"));
        let written = if path.is_file() { super::text::read(path).map_err(|error| error.to_string())? } else { String::new() };
        let mut map = Vec::new();
        for line in written.lines().map(str::trim).filter(|line| !line.starts_with(['#', ';'])) {
            if let Some((user, names)) = line.split_once('=') {
                notes.push(format!("the line '{line}' of the username map: each user logs on under the own name"));
                map.push((user.trim().to_owned(), items(names)));
            }
        }
        Ok(Logons { server, map })
    }

    /// True if the map turns the user into another one. A line with `!` that matches ends the search.
    fn is_mapped(&self, user: &SambaUser) -> bool {
        let has_user = |group: &str| {
            let group = unix::found(Group::from_name(group));
            group.map_or(true, |group| group.is_some_and(|group| user.gids.contains(&group.gid.as_raw())))
        };
        let matches =
            |name: &String| name == "*" || case::same(name, &user.name) || name.strip_prefix(['@', '+']).is_some_and(has_user);
        for (target, _) in self.map.iter().filter(|(_, names)| names.iter().any(matches)) {
            if !case::same(target.trim_start_matches('!').trim(), &user.name) {
                return true;
            }
            if target.starts_with('!') {
                break;
            }
        }
        false
    }

    /// True if PAM refuses the account now or from some day on, by the host's file `shadow`.
    fn expires_on_host(&self, name: &str) -> Result<bool, String> {
        let entry = if self.server.flag("obey pam restrictions") { entry_on_host("shadow", name)? } else { None };
        let day = |field| entry.as_ref()?.split(':').nth(field)?.parse::<i64>().ok().filter(|day| *day >= 0);
        let is_too_old = day(2).zip(day(4)).is_some_and(|(changed, age)| changed + age < Utc::now().timestamp() / 86_400);
        Ok(day(7).is_some() || day(2) == Some(0) || is_too_old)
    }

    /// Says why smbd limits this user's logons, if it does.
    pub(super) fn limit(&self, user: &SambaUser, details: &Details) -> Result<Option<&'static str>, String> {
        let (server, flags) = (self.server, text(details, "account flags"));
        let has_expired = time(details, "password must change").is_some_and(|time| time <= Utc::now().naive_utc());
        let is_mapped_unseen = !server.text("username map script").is_empty() || server.text("username map").contains('%');
        let limits = [
            (flags.contains('D'), "the account is disabled"),
            (flags.contains('L'), "the account is locked"),
            (!text(details, "workstations").is_empty(), "smbd admits the user only from some workstations"),
            (text(details, "logon hours").chars().any(|digit| digit != 'F'), "smbd admits the user only at some hours"),
            (time(details, "kickoff time").is_some(), "the account has a time of expiry"),
            (text(details, "password last set") == "0" || has_expired, "the user has to change the password first"),
            (server.is("ntlm auth", &["disabled"]), "with ntlm auth = disabled, smbd accepts no password of a local user"),
            (!server.flag("encrypt passwords"), "with encrypt passwords = no, smbd checks the password of the host"),
            (self.is_mapped(user), "the username map turns the user into another one"),
            (is_mapped_unseen, "only smbd can tell whether its map of names turns the user into another one"),
            (self.expires_on_host(text(details, "unix username"))?, "smbd obeys PAM, and the host's account or password expires"),
        ];
        Ok(limits.into_iter().find(|(holds, _)| *holds).map(|(_, why)| why))
    }
}

/// Names the facts of these accounts, and of Samba's policy, that the catalog has no key for.
pub(super) fn other_facts(file: &Path, accounts: &[Details]) -> Result<Vec<String>, String> {
    let mut notes = Vec::new();
    let mut name_users = |fact: &str, has: &dyn Fn(&Details) -> bool| {
        let names: Vec<&str> =
            accounts.iter().filter(|details| has(details)).map(|details| text(details, "unix username")).collect();
        notes.extend((!names.is_empty()).then(|| format!("{fact} of {}", names.join(", "))));
    };
    name_users("the trust account", &|details| text(details, "account flags").contains(['W', 'S', 'I']));
    name_users("the logon without a password", &|details| text(details, "account flags").contains('N'));
    name_users("the expiry of the password", &|details| time(details, "password must change").is_some());
    for (name, fact) in [
        ("nt username", "the Windows name"),
        ("full name", "the full name"),
        ("account desc", "the description"),
        ("homedir drive", "the home drive"),
        ("logon script", "the logon script"),
    ] {
        name_users(fact, &|details| !["", text(details, "unix username")].contains(&text(details, name)));
    }
    for policy in ["bad lockout attempt", "password history"] {
        let value = run("pdbedit", file, &["-P", policy])?.split_whitespace().last().unwrap_or("0").to_owned();
        notes.extend((value != "0").then(|| format!("the account policy {policy} = {value}")));
    }
    for privilege in PRIVILEGES {
        let holders = run("net", file, &["sam", "rights", "list", privilege])?;
        let others = holders.lines().filter(|name| !name.is_empty() && !["BUILTIN\\Administrators", "S-1-5-32-544"].contains(name));
        notes.extend(others.map(|name| format!("{privilege} of {name}: only administrators have privileges")));
    }
    Ok(notes)
}
