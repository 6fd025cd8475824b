//! Translates names and SIDs on a connection that a Netlogon channel seals (MS-LSAT 3.1.4.5,
//! 3.1.4.9). The controller passes the request on to the domains that it trusts.

use identity::Sid;
use identity::domain::SidType;
use identity::ndr::{Field, Reader, Writer};
use rpc::proto::v1 as pb;
use terms::status::NtStatus;
use tokio::net::TcpStream;

use crate::dcerpc::{CallError, Connection, damaged};

const LOOKUP_SIDS_3: u16 = 76;
const LOOKUP_NAMES_4: u16 = 77;
const SOME_NOT_MAPPED: NtStatus = NtStatus(0x107);
const NONE_MAPPED: NtStatus = NtStatus(0xC000_0073);
/// The fault and the status with which Samba fails a request that has an unknown name.
const CANNOT_PERFORM: u32 = 0x6d8;
const NO_SUCH_USER: u32 = NtStatus::NO_SUCH_USER.0;
/// `LsapLookupWksta` searches all trusted domains, and revision 2 includes other forests.
const LOOKUP_LEVEL: u32 = 1;
const CLIENT_REVISION: u32 = 2;

/// Gives one entry for each name or SID. The SID of a name is translated back, because the name may
/// be a logon name, or differ in case.
pub(super) async fn translate(
    connection: &mut Connection<TcpStream>,
    accounts: &[String],
) -> Result<Vec<pb::TranslatedAccount>, CallError> {
    let names: Vec<&str> = accounts.iter().filter(|text| text.parse::<Sid>().is_err()).map(String::as_str).collect();
    let mut of_names = match sids_of(connection, &names).await {
        Err(CallError::Fault { status: CANNOT_PERFORM | NO_SUCH_USER, .. }) => {
            sids_one_by_one(connection, &names).await?.into_iter()
        }
        found => found?.into_iter(),
    };
    let sids: Vec<Option<Sid>> = accounts.iter().map(|text| text.parse().ok().or_else(|| of_names.next().flatten())).collect();
    let rows: Vec<Vec<Field>> = sids.iter().flatten().map(|sid| vec![Field::Sid(sid.clone())]).collect();
    let mut of_sids = Vec::new().into_iter();
    if !rows.is_empty() {
        of_sids = look_up(connection, LOOKUP_SIDS_3, Writer::default().list(&rows), names_in).await?.into_iter();
    }
    let entry = |sid: Option<Sid>| Some(pb::TranslatedAccount { sid: sid?.as_bytes().to_vec(), ..of_sids.next()?? });
    Ok(sids.into_iter().map(entry).map(Option::unwrap_or_default).collect())
}

async fn sids_of(connection: &mut Connection<TcpStream>, names: &[&str]) -> Result<Vec<Option<Sid>>, CallError> {
    if names.is_empty() {
        return Ok(Vec::new());
    }
    let names: Vec<Field> = names.iter().map(|name| Field::Counted((*name).to_owned())).collect();
    look_up(connection, LOOKUP_NAMES_4, Writer::default().count(names.len()).count(names.len()).structure(&names), sids_in).await
}

/// Samba fails a whole request if a trusted domain lacks one of the names, and also if that domain
/// is down. An account that every domain has tells the two apart.
async fn sids_one_by_one(connection: &mut Connection<TcpStream>, names: &[&str]) -> Result<Vec<Option<Sid>>, CallError> {
    let mut sids = Vec::new();
    for name in names {
        sids.push(match sids_of(connection, &[name]).await {
            Err(CallError::Fault { status: CANNOT_PERFORM | NO_SUCH_USER, .. }) => None,
            found => found?.pop().flatten(),
        });
    }
    if let Some((domain, _)) = names.iter().find_map(|name| name.split_once('\\')).filter(|_| sids.iter().all(Option::is_none)) {
        sids_of(connection, &[&format!("{domain}\\krbtgt")]).await.map_err(|why| format!("{why}; the other domain may be down"))?;
    }
    Ok(sids)
}

/// Appends the arguments that both calls share. The result is empty if no account is known.
async fn look_up<T>(
    connection: &mut Connection<TcpStream>,
    operation: u16,
    accounts: Writer,
    read: fn(&[u8]) -> Option<Vec<T>>,
) -> Result<Vec<T>, CallError> {
    // An empty array for the answers, the level, a count of zero, no options, and the revision.
    let results = connection.call(operation, accounts.u32(0).u32(0).u32(LOOKUP_LEVEL).u32(0).u32(0).u32(CLIENT_REVISION)).await?;
    match NtStatus(u32::from_le_bytes(*results.last_chunk().ok_or_else(damaged)?)) {
        NtStatus::SUCCESS | SOME_NOT_MAPPED => read(&results).ok_or_else(damaged),
        NtStatus::NO_SUCH_USER => Err(CallError::Fault { operation, status: NO_SUCH_USER }),
        NONE_MAPPED => Ok(Vec::new()),
        status => Err(format!("it has answered with {status}; the other domain may be down").into()),
    }
}

/// The names in an `LSAPR_REFERENCED_DOMAIN_LIST`.
fn domains_in(results: &mut Reader<'_>) -> Option<Vec<String>> {
    if !results.pointer()? {
        return Some(Vec::new());
    }
    let (has_entries, _room) = (results.counted_header()?, results.u32()?);
    let entries = if has_entries { results.array(|entry| entry.counted_header().zip(entry.pointer()))? } else { Vec::new() };
    let mut names = Vec::new();
    for (has_name, has_sid) in entries {
        names.extend(results.texts(&[has_name])?);
        if has_sid {
            results.sid()?;
        }
    }
    Some(names)
}

/// The fixed part of an `LSAPR_TRANSLATED_SID_EX2` or an `LSAPR_TRANSLATED_NAME_EX`.
struct Translation {
    kind: u16,
    /// The SID or the name follows after the array.
    has_value: bool,
    /// The index in the referenced domains.
    domain: u32,
}

impl Translation {
    fn all<'a>(results: &mut Reader<'a>, value: fn(&mut Reader<'a>) -> Option<bool>) -> Option<Vec<Translation>> {
        results.counted_header().filter(|present| *present)?;
        results.array(|entry| {
            let (kind, has_value, domain, _flags) = (entry.u16()?, value(entry)?, entry.u32()?, entry.u32()?);
            Some(Translation { kind, has_value, domain })
        })
    }

    fn is_known(&self) -> bool {
        self.kind != SidType::Unknown as u16
    }
}

/// Reads the results of `LsarLookupNames4`.
pub(crate) fn sids_in(results: &[u8]) -> Option<Vec<Option<Sid>>> {
    let mut results = Reader::new(results);
    domains_in(&mut results)?;
    let entries = Translation::all(&mut results, Reader::pointer)?;
    entries
        .iter()
        .map(|entry| Some(if entry.has_value { Some(results.sid()?).filter(|_| entry.is_known()) } else { None }))
        .collect()
}

/// Reads the results of `LsarLookupSids3`. The accounts still lack their SIDs.
pub(crate) fn names_in(results: &[u8]) -> Option<Vec<Option<pb::TranslatedAccount>>> {
    let mut results = Reader::new(results);
    let (domains, entries) = (domains_in(&mut results)?, Translation::all(&mut results, Reader::counted_header)?);
    let account = |entry: &Translation| {
        let name = results.texts(&[entry.has_value])?.pop()?;
        let domain = domains.get(entry.domain as usize).filter(|_| entry.is_known()).cloned();
        Some(domain.map(|domain| pb::TranslatedAccount { sid: Vec::new(), domain, name, kind: entry.kind.into() }))
    };
    entries.iter().map(account).collect()
}
