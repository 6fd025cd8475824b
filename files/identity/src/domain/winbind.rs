//! Asks the winbind of this machine for names. It also knows trusted domains.

use tokio::process::Command;

use super::program::run;
use super::{Named, Query, SidType};

pub(super) async fn wbinfo(option: &str) -> Result<String, String> {
    run(Command::new("wbinfo").arg(option), "winbind").await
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
        let kind = [SidType::User, SidType::Group, SidType::Domain, SidType::Alias, SidType::WellKnownGroup]
            .into_iter()
            .find(|kind| number.parse() == Ok(*kind as u8))?;
        Some(Named { sid, domain: domain.to_owned(), name: name.to_owned(), kind })
    }))
}
