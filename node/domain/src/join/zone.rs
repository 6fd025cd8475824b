//! Registers the pool's addresses in a DNS zone that the directory stores (MS-DNSP 2.3).
//!
//! The records are static. A name server would delete those of a dynamic update after some weeks,
//! unless a node renewed them.

use std::net::IpAddr;
use std::sync::Arc;

use identity::domain::Account;
use identity::domain::controller::Entry;

use super::attributes::{modification, step};
use super::{Administrator, NO_SUCH_OBJECT, NotMade, REFERRAL, line, result_code};
use crate::locate::Dns;

const RECORDS: &str = "dnsRecord";
const TOMBSTONED: &str = "dNSTombstoned";
/// Types of records.
const A: u8 = 1;
const NS: u8 = 2;
const CNAME: u8 = 5;
const AAAA: u8 = 28;
/// The version of a stored record, and the rank of one that belongs to its zone.
const VERSION: u8 = 5;
const RANK_ZONE: u8 = 0xf0;
const HEADER_BYTES: usize = 24;
const TTL_SECONDS: u32 = 900;

/// The state of one DNS name of the cluster after a join.
#[derive(Debug)]
pub struct Registration {
    /// The join has added addresses.
    pub is_added: bool,
    /// A sentence that tells the operator which records may have to be entered.
    pub advice: Option<String>,
}

#[derive(Debug, thiserror::Error)]
enum NotRegistered {
    #[error("the directory has no zone for that name")]
    NoZone,
    #[error("the name leads to {0}, which may still serve clients")]
    Taken(IpAddr),
    #[error("the name is an alias")]
    Alias,
    #[error("the zone cannot be read: {0}")]
    Unreadable(String),
    #[error(transparent)]
    NotMade(#[from] NotMade),
}

/// A value of `dnsRecord` (MS-DNSP 2.3.2.2). The time stamp 0 makes it static.
fn record(address: IpAddr) -> Vec<u8> {
    let (kind, length, data) = match address {
        IpAddr::V4(address) => (A, 4, address.octets().to_vec()),
        IpAddr::V6(address) => (AAAA, 16, address.octets().to_vec()),
    };
    let serial = 1_u32.to_le_bytes();
    [&[length, 0, kind, 0, VERSION, RANK_ZONE, 0, 0][..], &serial, &TTL_SECONDS.to_be_bytes(), &[0; 8], &data].concat()
}

fn address_in(record: &[u8]) -> Option<IpAddr> {
    match (record.get(2..4)?, record.get(HEADER_BYTES..)?) {
        ([A, 0], data) => Some(IpAddr::from(*data.first_chunk::<4>()?)),
        ([AAAA, 0], data) => Some(IpAddr::from(*data.first_chunk::<16>()?)),
        _ => None,
    }
}

/// The change that gives a name's entry all addresses of the pool. None if it has them.
fn change_of(entry: Option<Entry<'_>>, pool: &[IpAddr]) -> Result<Option<String>, NotRegistered> {
    let all = pool.iter().copied().map(record);
    let Some(entry) = entry else {
        let records: String = all.map(|record| line(RECORDS, record)).collect();
        return Ok(Some(format!("changetype: add\nobjectClass: dnsNode\n{records}")));
    };
    let present: Vec<IpAddr> = entry.values(RECORDS).filter_map(|record| address_in(&record)).collect();
    if entry.text(TOMBSTONED).as_deref() == Some("TRUE") {
        Ok(Some(modification(&[step("replace", RECORDS, all), step("replace", TOMBSTONED, ["FALSE"])])))
    } else if let Some(other) = present.first().filter(|_| !present.iter().any(|address| pool.contains(address))) {
        Err(NotRegistered::Taken(*other))
    } else if entry.values(RECORDS).any(|record| record.get(2..4) == Some(&[CNAME, 0])) {
        Err(NotRegistered::Alias)
    } else {
        let addition = step("add", RECORDS, pool.iter().copied().filter(|address| !present.contains(address)).map(record));
        Ok((!addition.is_empty()).then(|| modification(&[addition])))
    }
}

impl Administrator {
    /// Makes a DNS name of the cluster lead to the pool. A name that leads elsewhere stays as it
    /// is. Without a pool, it only checks that the name has an address.
    pub async fn register(&self, account: &Account, host: &str, pool: &[IpAddr]) -> Registration {
        let written = if pool.is_empty() { Ok(false) } else { self.write_records(account, host, pool).await };
        let found = async { Dns::new(Arc::default())?.addresses(host).await }.await;
        let is_pool = |found: &Vec<IpAddr>| found.len() == pool.len() && found.iter().all(|address| pool.contains(address));
        let entry = |address: &IpAddr| format!("{host}. {} {address}", if address.is_ipv4() { "A" } else { "AAAA" });
        let entries = pool.iter().map(entry).collect::<Vec<_>>().join(", ");
        let advice = match (&written, found) {
            (_, Ok(found)) if pool.is_empty() || is_pool(&found) => None,
            _ if pool.is_empty() => {
                Some(format!("DNS has no address for {host}. Add the cluster's addresses there, so that clients can use Kerberos"))
            }
            (Err(why), _) => Some(format!("{host} is not registered, because {why}. In DNS it has to lead only to: {entries}")),
            (Ok(_), _) => Some(format!(
                "on this machine, {host} does not lead to exactly the pool's addresses. New records can take some minutes. Delete old ones; if another name server has the zone, enter there: {entries}"
            )),
        };
        Registration { is_added: matches!(written, Ok(true)), advice }
    }

    /// Returns false if the zone has the addresses already.
    async fn write_records(&self, account: &Account, host: &str, pool: &[IpAddr]) -> Result<bool, NotRegistered> {
        let place = self.place_in_zone(host).await?;
        let entry = self.read_if_present(&place).await?;
        let Some(change) = change_of(entry.as_deref().map(Entry), pool)? else { return Ok(false) };
        self.change_as_computer_or_user(account, &place, &change).await?;
        Ok(true)
    }

    /// The distinguished name that a host has in the innermost zone around it.
    async fn place_in_zone(&self, host: &str) -> Result<String, NotRegistered> {
        let (domain, root) = (self.controller.base(), self.controller.read("", &["rootDomainNamingContext"]).await);
        let forest =
            Entry(&root.map_err(NotRegistered::Unreadable)?).text("rootDomainNamingContext").unwrap_or_else(|| domain.clone());
        let partitions =
            [format!("DC=DomainDnsZones,{domain}"), format!("DC=ForestDnsZones,{forest}"), format!("CN=System,{domain}")];
        let splits = host.match_indices('.').map(|(dot, _)| (&host[..dot], &host[dot + 1..]));
        for (name, zone) in std::iter::once(("@", host)).chain(splits) {
            for partition in &partitions {
                let zone = format!("DC={zone},CN=MicrosoftDNS,{partition}");
                if self.read_if_present(&zone).await?.is_some() {
                    return self.refuse_delegated(name, &zone).await.map(|()| format!("DC={name},{zone}"));
                }
            }
        }
        Err(NotRegistered::NoZone)
    }

    /// Fails if the zone leaves the name, or a domain around it, to another name server.
    async fn refuse_delegated(&self, name: &str, zone: &str) -> Result<(), NotRegistered> {
        for name in std::iter::successors((name != "@").then_some(name), |name| Some(name.split_once('.')?.1)) {
            let entry = self.read_if_present(&format!("DC={name},{zone}")).await?.unwrap_or_default();
            if Entry(&entry).values(RECORDS).any(|record| record.get(2..4) == Some(&[NS, 0])) {
                return Err(NotRegistered::NoZone);
            }
        }
        Ok(())
    }

    async fn read_if_present(&self, place: &str) -> Result<Option<String>, NotRegistered> {
        match self.controller.read(place, &[RECORDS, TOMBSTONED]).await {
            Err(why) if matches!(result_code(&why), Some(NO_SUCH_OBJECT | REFERRAL)) => Ok(None),
            read => read.map(Some).map_err(NotRegistered::Unreadable),
        }
    }
}
