//! Asks the winbind of this machine for names and Unix ids. It also knows trusted domains.

use std::process::Command;

use super::idmap::both;
use super::program::run;
use super::{Named, Query, SidType};
use crate::Sid;
use crate::unix::UnixId;

/// SIDs or ids in one call. They have to fit one argument of a program.
const AT_ONCE: usize = 500;

pub(super) async fn wbinfo(option: &str) -> Result<String, String> {
    let mut wbinfo = Command::new("wbinfo");
    wbinfo.arg(option);
    run(wbinfo, "winbind").await
}

/// One line of output for each item.
async fn ask_many(option: &str, items: Vec<String>) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    for items in items.chunks(AT_ONCE) {
        let answer = wbinfo(&format!("{option}={}", items.join(","))).await?;
        if answer.lines().count() != items.len() {
            return Err(format!("wbinfo {option} has not answered each of {} requests", items.len()));
        }
        lines.extend(answer.lines().map(str::to_owned));
    }
    Ok(lines)
}

/// The ids of each SID. They have to be SIDs of domains: winbind refuses the whole call for some others.
pub async fn ids(sids: &[Sid]) -> Result<Vec<Vec<UnixId>>, String> {
    // A line is as `S-1-5-21-1-2-3-513 -> uid/gid 100513`.
    let read = |line: &str| match line.split_once(" -> ")?.1.split_once(' ')? {
        ("uid", number) => Some(vec![UnixId::User(number.parse().ok()?)]),
        ("gid", number) => Some(vec![UnixId::Group(number.parse().ok()?)]),
        (_, number) => number.parse().ok().map(both),
    };
    let lines = ask_many("--sids-to-unix-ids", sids.iter().map(Sid::to_string).collect()).await?;
    Ok(lines.iter().map(|line| read(line).unwrap_or_default()).collect())
}

/// The SID of each id.
pub async fn sids(ids: &[UnixId]) -> Result<Vec<Option<Sid>>, String> {
    let items = ids.iter().map(|id| format!("{}{}", if id.is_user() { 'u' } else { 'g' }, id.number())).collect();
    Ok(ask_many("--unix-ids-to-sids", items).await?.iter().map(|line| line.parse().ok()).collect())
}

/// None if winbind runs and does not know it.
async fn ask(option: &str) -> Result<Option<String>, String> {
    match wbinfo(option).await {
        Ok(answer) => Ok(Some(answer)),
        Err(_) => wbinfo("--ping").await.map(|_| None),
    }
}

/// The DNS name of a domain's forest.
pub(super) async fn forest(realm: &str) -> Result<String, String> {
    // The lines before it have a controller, its address, the type of that, the domain's GUID and the domain's name.
    let answer = wbinfo(&format!("--dsgetdcname={realm}")).await?;
    Ok(answer.lines().nth(5).filter(|forest| !forest.is_empty()).ok_or("winbind does not name the forest")?.to_owned())
}

pub(super) async fn look_up(query: &Query) -> Result<Option<Named>, String> {
    let separator = wbinfo("--separator").await?.chars().next().unwrap_or('\\');
    let sid = match query {
        Query::Sid(sid) => Some(sid.clone()),
        Query::Name { domain, name } => {
            let whole = if domain.is_empty() { name.clone() } else { format!("{domain}{separator}{name}") };
            ask(&format!("--name-to-sid={whole}")).await?.and_then(|answer| answer.split(' ').next()?.parse().ok())
        }
    };
    let Some(sid) = sid else { return Ok(None) };
    // The answer is as `EXAMPLE\alice 1`.
    Ok(ask(&format!("--sid-to-name={sid}")).await?.and_then(|answer| {
        let (domain, rest) = answer.trim_end().split_once(separator)?;
        let (name, number) = rest.rsplit_once(' ')?;
        let kind = SidType::of_number(number.parse().ok()?)?;
        Some(Named { sid, domain: domain.to_owned(), name: name.to_owned(), kind })
    }))
}
