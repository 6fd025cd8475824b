//! Names for SIDs and SIDs for names (MS-LSAT), and the policy handles that those calls need (MS-LSAD).

use std::collections::{BTreeMap, BTreeSet};

use identity::Token;
use identity::domain::{Named, Query, SidType, account_domain, look_up};
use identity::ndr::Field::{Counted, NoGuid, Null, Number};
use identity::ndr::{Field, Handle, Reader, Writer};

use super::{Answer, Fault, workstation};
use crate::config::Config;
use crate::wire::NtStatus;

const CLOSE: u16 = 0;
const OPEN_POLICY: u16 = 6;
const QUERY_POLICY: u16 = 7;
const LOOKUP_NAMES: u16 = 14;
const LOOKUP_SIDS: u16 = 15;
const OPEN_POLICY_2: u16 = 44;
const GET_USER_NAME: u16 = 45;
const QUERY_POLICY_2: u16 = 46;
const LOOKUP_SIDS_2: u16 = 57;
const LOOKUP_NAMES_2: u16 = 58;
const LOOKUP_NAMES_3: u16 = 68;
const OPEN_POLICY_3: u16 = 130;
/// Policy handles of one pipe.
const POLICIES_MAX: usize = 256;

/// The policy handles that are open on a pipe.
#[derive(Debug, Default)]
pub(super) struct Policies(BTreeSet<Handle>);

impl Policies {
    pub(super) async fn answer(&mut self, config: &Config, token: &Token, operation: u16, arguments: &mut Reader<'_>) -> Answer {
        let mut policy = || arguments.handle().filter(|handle| self.0.contains(handle)).ok_or(Fault::UnknownHandle);
        let queries = match operation {
            OPEN_POLICY | OPEN_POLICY_2 => return Ok(self.open(Writer::default())),
            // Version 1, which also selects the arm of the union, revision 1, and no optional features (MS-LSAD 3.1.4.4.9).
            OPEN_POLICY_3 => return Ok(self.open(Writer::default().u32(1).u32(1).u32(1).u32(0))),
            CLOSE => {
                let handle = policy()?;
                self.0.remove(&handle);
                return Ok(Writer(Handle::default().to_vec()).u32(NtStatus::SUCCESS.0));
            }
            GET_USER_NAME => return user_name(config, token, arguments).await.ok_or(Fault::BadArguments),
            QUERY_POLICY | QUERY_POLICY_2 => {
                policy()?;
                return Ok(domain_information(config, arguments.u16().ok_or(Fault::BadArguments)?).await);
            }
            LOOKUP_SIDS | LOOKUP_SIDS_2 => policy().map(|_| sids_in(arguments))?,
            LOOKUP_NAMES | LOOKUP_NAMES_2 | LOOKUP_NAMES_3 => policy().map(|_| names_in(arguments))?,
            _ => return Err(Fault::UnknownOperation),
        };
        let queries = queries.ok_or(Fault::BadArguments)?;
        Ok(translations(operation, &queries, &look_up(config.accounts(), &queries, token.is_anonymous()).await))
    }

    /// Appends a new handle and the status.
    fn open(&mut self, out: Writer) -> Writer {
        if self.0.len() >= POLICIES_MAX {
            return out.bytes(&Handle::default()).u32(NtStatus::INSUFFICIENT_RESOURCES.0);
        }
        let handle = identity::ndr::new_handle();
        self.0.insert(handle);
        out.bytes(&handle).u32(NtStatus::SUCCESS.0)
    }
}

fn sids_in(arguments: &mut Reader<'_>) -> Option<Vec<Query>> {
    let pointers = if arguments.counted_header()? { arguments.array(Reader::pointer)? } else { Vec::new() };
    pointers.into_iter().map(|present| arguments.sid().filter(|_| present).map(Query::Sid)).collect()
}

fn names_in(arguments: &mut Reader<'_>) -> Option<Vec<Query>> {
    let (_count, present) = (arguments.u32()?, arguments.array(Reader::counted_header)?);
    Some(arguments.texts(&present)?.iter().map(|name| Query::of_name(name)).collect())
}

/// The answer of all lookups: the domains that are referred to, a translation for each query, and how many were found.
fn translations(operation: u16, queries: &[Query], found: &[Option<Named>]) -> Writer {
    let (mut domains, mut places, mut rows) = (Vec::new(), BTreeMap::new(), Vec::new());
    for (query, named) in queries.iter().zip(found.iter().map(Option::as_ref)) {
        let (domain, id) = named
            .and_then(|named| if named.kind == SidType::Domain { Some((named.sid.clone(), u32::MAX)) } else { named.sid.split() })
            .unzip();
        let place = named.zip(domain).map(|(named, sid)| {
            *places.entry((&named.domain, sid.clone())).or_insert_with(|| {
                domains.push([Counted(named.domain.clone()), Field::Sid(sid)]);
                u32::try_from(domains.len() - 1).unwrap_or(u32::MAX)
            })
        });
        let value = match query {
            Query::Sid(sid) => Counted(named.map_or_else(|| sid.to_string(), |named| named.name.clone())),
            Query::Name { .. } if operation == LOOKUP_NAMES_3 => named.map_or(Null, |named| Field::Sid(named.sid.clone())),
            Query::Name { .. } => Number(id.unwrap_or_default()),
        };
        let mut row =
            vec![Number(named.map_or(SidType::Unknown, |named| named.kind) as u32), value, Number(place.unwrap_or(u32::MAX))];
        // The later versions have flags.
        row.extend((!matches!(operation, LOOKUP_SIDS | LOOKUP_NAMES)).then_some(Number(0)));
        rows.push(row);
    }
    let (mapped, count) = (found.iter().flatten().count(), domains.len());
    let status = match mapped {
        all if all == queries.len() => NtStatus::SUCCESS,
        0 => NtStatus::NONE_MAPPED,
        _ => NtStatus::SOME_NOT_MAPPED,
    };
    let referenced = Writer::default().pointer().count(count);
    let referenced = if count == 0 {
        referenced.u32(0).u32(0)
    } else {
        referenced.pointer().count(count).count(count).structure(&domains.concat())
    };
    referenced.list(&rows).count(mapped).u32(status.0)
}

/// The primary domain, the account domain, or the primary one with its DNS name (MS-LSAD 2.2.4.1).
async fn domain_information(config: &Config, class: u16) -> Writer {
    let ((name, sid), own) = (workstation::domain(config), config.names.netbios());
    let (name, sid) = (Counted(name), sid.map_or(Null, Field::Sid));
    let dns = Counted(config.accounts().domain().map(|domain| domain.realm().to_lowercase()).unwrap_or_default());
    let fields = match class {
        3 => vec![name, sid],
        5 => vec![Counted(own.to_owned()), account_domain(config.accounts()).map_or(Null, Field::Sid)],
        12 => vec![name, dns, Counted(workstation::forest(config).await.unwrap_or_default()), NoGuid, sid],
        _ => return Writer::default().u32(0).u32(NtStatus::INVALID_PARAMETER.0),
    };
    Writer::default().pointer().u32(class.into()).structure(&fields).u32(NtStatus::SUCCESS.0)
}

/// LsarGetUserName (MS-LSAT 3.1.4.4).
async fn user_name(config: &Config, token: &Token, arguments: &mut Reader<'_>) -> Option<Writer> {
    let _server = arguments.optional_text()?;
    if arguments.pointer()? && arguments.counted_header()? {
        arguments.text()?;
    }
    let named = look_up(config.accounts(), &[Query::Sid(token.user().clone())], token.is_anonymous()).await.pop()?;
    let (name, domain) = named.map_or_else(|| (token.user().to_string(), String::new()), |named| (named.name, named.domain));
    let out = Writer::default().pointer().structure(&[Counted(name)]);
    Some(
        if arguments.pointer()? { out.pointer().pointer().structure(&[Counted(domain)]) } else { out.u32(0) }
            .u32(NtStatus::SUCCESS.0),
    )
}
