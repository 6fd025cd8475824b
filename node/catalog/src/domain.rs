//! The record of the domain: its checks, the SIDs of its administrators, and what the SMB server gets from it.

use std::collections::BTreeMap;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use identity::Sid;
use identity::domain::{Keytab, SidMap, sid_pairs};
use lease::Catalog;

use super::accounts::ADMINISTRATORS;
use super::computer::{account, staged_account};
use super::shares::resolved;
use super::{Draft, Kind, Period, Record, Refusal, quoted};

const PASSWORD_EVERY: Duration = Duration::from_secs(30 * 24 * 3600);

impl Draft {
    pub(super) fn check_domain(&self) -> Result<(), Refusal> {
        let (account, domain) = (self.computer(), self.written(Kind::Domain).next());
        match (account, domain.map(|domain| domain.text("keytab").is_some())) {
            (Some(account), None) if self.get(Kind::Domain, "").is_none() => Err(Refusal::Conflict(format!(
                "the cluster has joined {}, and the file has no [domain]: add that table, or run tenure domain leave",
                account.realm
            ))),
            (Some(account), Some(true)) => Err(Refusal::Conflict(format!(
                "the cluster has joined {}, and keeps its own keys: run tenure domain leave before you set a keytab",
                account.realm
            ))),
            (None, Some(false)) => Err(Refusal::Invalid(
                "the domain needs a keytab or an account: run tenure domain join first, or tenure domain set --keytab FILE"
                    .to_owned(),
            )),
            _ => Ok(()),
        }
    }

    /// The administrators that a node has to look up.
    pub(super) fn unresolved_administrators(&self) -> impl Iterator<Item = &String> {
        self.written(Kind::Domain).flat_map(|domain| {
            domain.list("administrators").iter().filter(|name| name.parse::<Sid>().is_err() && resolved(domain, name).is_none())
        })
    }

    /// Stores the SIDs of the administrators with the domain, so that no logon needs a controller.
    pub(super) fn resolve_administrators(&mut self, found: &BTreeMap<String, Sid>) -> Result<(), Refusal> {
        let Some(mut domain) = self.written(Kind::Domain).next().cloned() else { return Ok(()) };
        let pair = |name: &String| {
            if self.account(name).is_some() {
                let why = "is an account of the catalog: put its users into the group administrators, or write EXAMPLE\\name for that of the domain";
                return Err(Refusal::Conflict(format!("administrators: {} {why}", quoted(name))));
            }
            let of_domain = || Some(format!("{name}={}", found.get(name).filter(|sid| sid.is_of_domain())?));
            resolved(&domain, name).cloned().or_else(of_domain).ok_or_else(|| {
                Refusal::Conflict(format!(
                    "administrators: the domain has no user or group {}, or no controller answers. Write a name as EXAMPLE\\staff, or a SID",
                    quoted(name)
                ))
            })
        };
        let pairs =
            domain.list("administrators").iter().filter(|name| name.parse::<Sid>().is_err()).map(pair).collect::<Result<_, _>>()?;
        domain.set_list("resolved", pairs);
        self.put(domain);
        Ok(())
    }
}

/// The keys that the nodes accept tickets for. Those of a join that is under way are among them, since a controller may have them already.
pub fn keytab(catalog: &Catalog) -> Option<Keytab> {
    let (domain, staged) = (Record::find(catalog, Kind::Domain, "")?, staged_account(catalog));
    let bytes = if let Some(account) = account(catalog) {
        account.keytab(staged.as_ref().map(|staged| &staged.current))
    } else {
        let further = staged.into_iter().flat_map(|staged| staged.keytab(None).into_iter().skip(2));
        BASE64_STANDARD.decode(domain.text("keytab")?).ok()?.into_iter().chain(further).collect()
    };
    Keytab::read(bytes).ok()
}

/// The key `sid_map`, and the SID of the group Administrators for each administrator.
pub fn sid_map(catalog: &Catalog) -> SidMap {
    let (domain, mut map) = (Record::single(catalog, Kind::Domain), SidMap::new());
    let sid =
        |name: &String| resolved(&domain, name).and_then(|pair| pair.rsplit_once('=')).map_or(&**name, |(_, sid)| sid).parse().ok();
    let administrators = domain.list("administrators").iter().filter_map(|name| sid(name).zip(ADMINISTRATORS.1.parse().ok()));
    let pairs = domain.list("sid_map").iter().flat_map(|line| sid_pairs(line).unwrap_or_default()).map(|pair| (pair.new, pair.old));
    for (new, old) in pairs.chain(administrators) {
        map.entry(new).or_default().push(old);
    }
    map
}

/// How old the account's password may get. None if only an operator changes it.
pub fn password_every(catalog: &Catalog) -> Option<Duration> {
    let domain = Record::single(catalog, Kind::Domain);
    domain.text("password_every").map_or(Some(PASSWORD_EVERY), |time| time.parse().ok().map(|Period(time)| time))
}
