//! The user and the groups that a domain controller has put into a ticket (MS-PAC), or into its answer to a logon with NTLM.

use std::ops::Range;

use rpc::proto::v1 as pb;
use terms::status::NtStatus;

use super::crypto::{Key, same};
use crate::Sid;
use crate::ndr::Reader;
use crate::unix::UnixId;

/// Types of buffers (MS-PAC 2.4).
const LOGON_INFO: u32 = 1;
const SERVER_SIGNATURE: u32 = 6;
const KDC_SIGNATURE: u32 = 7;
/// KERB_NON_KERB_CKSUM_SALT.
pub(super) const SIGNATURE_USAGE: u8 = 17;

/// A user of a domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Member {
    pub(crate) sid: Sid,
    pub(crate) domain: String,
    pub(crate) name: String,
    /// The first is the primary group. There is none if the realm is not one of Active Directory.
    pub(crate) groups: Vec<Sid>,
    /// The uid and then the gids that the host gives a user of a Unix realm.
    pub(crate) host_ids: Vec<UnixId>,
    /// Neither the ticket nor the host's name service has told the user's groups.
    pub(crate) is_unknown_to_host: bool,
}

/// None unless the PAC is whole and signed with the key of its ticket. A KDC outside of Active Directory knows no SIDs, so one is made of the principal.
pub(super) fn read(pac: &[u8], key: &Key, principal: &str) -> Option<Member> {
    let mut header = Reader::new(pac);
    let (count, _version) = (header.u32()?, header.u32()?);
    let buffers = header.repeat(count, |header| {
        let (kind, length, offset, _high) = (header.u32()?, header.u32()?, header.u32()?, header.u32()?);
        Some((kind, offset as usize..offset.checked_add(length)? as usize))
    })?;
    let find =
        |wanted| -> Option<Range<usize>> { buffers.iter().find(|(kind, _)| *kind == wanted).map(|(_, range)| range.clone()) };
    // Each signature follows its type, and counts as zeros (MS-PAC 2.8.1).
    let mut signed = pac.to_vec();
    for kind in [SERVER_SIGNATURE, KDC_SIGNATURE] {
        signed.get_mut(find(kind)?)?.get_mut(4..)?.fill(0);
    }
    let signature = pac.get(find(SERVER_SIGNATURE)?)?.get(4..4 + key.kind().mac_bytes())?;
    same(&key.checksum(SIGNATURE_USAGE, &[&signed]), signature).then_some(())?;
    if let Some(range) = find(LOGON_INFO) {
        // The headers of the serialisation and a pointer come first.
        return logon_info(&mut Reader::new(pac.get(range)?.get(16 + 4..)?), true).map(|(member, ..)| member);
    }
    let (name, realm) = principal.rsplit_once('@')?;
    // No name in a file of users has a colon.
    Some(Member {
        sid: Sid::of_name(&format!("kerberos:{principal}")),
        domain: realm.to_owned(),
        name: name.to_owned(),
        groups: Vec::new(),
        host_ids: Vec::new(),
        is_unknown_to_host: false,
    })
}

/// Reads NETLOGON_VALIDATION_SAM_INFO4 (MS-NRPC 2.2.1.4.13). A user whom the controller has taken for its guest has proved nothing.
pub fn verdict_in(info: &mut Reader<'_>) -> Option<pb::LogonVerdict> {
    const LOGON_GUEST: u32 = 1;
    let (Member { sid, domain, name, groups, .. }, flags, key) = logon_info(info, false)?;
    if flags & LOGON_GUEST != 0 {
        return Some(pb::LogonVerdict { status: NtStatus::NO_SUCH_USER.0, ..Default::default() });
    }
    let (sid, groups) = (sid.as_bytes().to_vec(), groups.iter().map(|group| group.as_bytes().to_vec()).collect());
    Some(pb::LogonVerdict { status: 0, problem: String::new(), domain, user: name, sid, groups, session_key: key.to_vec() })
}

/// KERB_VALIDATION_INFO (MS-PAC 2.5), or the structure of Netlogon that begins alike. Also returns UserFlags and UserSessionKey.
fn logon_info<'a>(info: &mut Reader<'a>, is_of_pac: bool) -> Option<(Member, u32, &'a [u8])> {
    let _times = info.bytes(48)?;
    let has_names = info.repeat(6, Reader::counted_header)?;
    let (_logon_counts, user, primary_group) = (info.u32()?, info.u32()?, info.u32()?);
    let has_groups = info.counted_header()?;
    let (flags, key) = (info.u32()?, info.bytes(16)?);
    let has_places = info.repeat(2, Reader::counted_header)?;
    info.pointer()?.then_some(())?;
    let _account_state = info.bytes(40)?;
    let has_extra = info.counted_header()?;
    // Netlogon has twelve strings here, and the resource groups among the extra SIDs.
    let (has_resource_domain, has_resource_groups) =
        if is_of_pac { (info.pointer()?, info.counted_header()?) } else { info.bytes(12 * 8).map(|_| (false, false))? };

    // Each group has attributes behind it.
    let list = |info: &mut Reader<'_>, present: bool| {
        if present { info.array(|info| Some((info.u32()?, info.u32()?).0)) } else { Some(Vec::new()) }
    };
    let name = info.texts(&has_names)?.into_iter().next()?;
    let ids = list(info, has_groups)?;
    let (domain, domain_sid) = (info.texts(&has_places)?.pop()?, info.sid()?);
    let mut groups = [primary_group].into_iter().chain(ids).map(|id| domain_sid.with(id)).collect::<Option<Vec<_>>>()?;
    let extra =
        list(info, has_extra)?.into_iter().filter(|pointer| *pointer != 0).map(|_| info.sid()).collect::<Option<Vec<_>>>()?;
    let sid = if user == 0 { extra.first()?.clone() } else { domain_sid.with(user)? };
    groups.extend(extra);
    if has_resource_domain {
        let resource_domain = info.sid()?;
        groups.extend(list(info, has_resource_groups)?.into_iter().filter_map(|id| resource_domain.with(id)));
    }
    // The groups of BUILTIN are each server's own.
    groups.retain(|group| !group.to_string().starts_with("S-1-5-32-"));
    Some((Member { sid, domain, name, groups, host_ids: Vec::new(), is_unknown_to_host: false }, flags, key))
}
