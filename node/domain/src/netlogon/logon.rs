//! The arguments and the results of `NetrLogonSamLogonEx` (MS-NRPC 3.5.4.5.1).

use identity::domain::verdict_in;
use identity::ndr::Field::{Counted, Null, Number, Text};
use identity::ndr::{Reader, Writer};
use rpc::proto::v1 as pb;
use terms::status::NtStatus;

pub(super) const SAM_LOGON_EX: u16 = 39;
/// NetlogonNetworkTransitiveInformation, and NetlogonValidationSamInfo4.
const LEVEL: u16 = 6;
/// ParameterControl: computers and controllers may log on too.
const ANY_ACCOUNT: u32 = 0x820;
const WRONG_PASSWORD: NtStatus = NtStatus(0xC000_006A);

/// A controller's answer to a logon.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(super) verdict: pb::LogonVerdict,
    /// False if another controller may know better (MS-NRPC 3.4.5.3.2).
    pub(super) is_final: bool,
}

pub(super) fn arguments(host: &str, computer: &str, logon: &pb::NetworkLogon) -> Writer {
    let pb::NetworkLogon { domain, user, workstation, challenge, response } = logon.clone();
    let half = |at: usize| challenge.get(at..).and_then(|bytes| Reader::new(bytes).u32()).unwrap_or_default();
    let length = u32::try_from(response.len()).unwrap_or_default() & 0xffff;
    // NETLOGON_NETWORK_INFO. The numbers after the challenge are the lengths and the pointer of the
    // response, whose bytes come last.
    let identity = [Counted(domain), Number(ANY_ACCOUNT), Null, Null, Counted(user), Counted(workstation)];
    let responses = [Number(half(0)), Number(half(4)), Number(length * 0x1_0001), Number(1), Number(0), Null];
    let arguments = Writer::default().structure(&[Text(format!("\\\\{host}"))]).structure(&[Text(computer.to_owned())]);
    let arguments = arguments.short(LEVEL.into()).short(LEVEL.into()).pointer().structure(&[identity, responses].concat());
    let arguments = arguments.u32(length).u32(0).u32(length).bytes(&response).bytes(&[0][..response.len() % 2]);
    arguments.short(LEVEL.into()).u32(0)
}

/// None if the results are damaged.
pub(crate) fn verdict_of(results: &[u8]) -> Option<Checked> {
    let (results, status) = results.split_last_chunk()?;
    let (mut results, status) = (Reader::new(results), NtStatus(u32::from_le_bytes(*status)));
    let (level, has_user) = (results.u16()?, results.pointer()?);
    if status == NtStatus::SUCCESS {
        return Some(Checked { verdict: verdict_in(&mut results).filter(|_| has_user && level == LEVEL)?, is_final: true });
    }
    let is_authoritative = has_user || results.bytes(1)? != [0];
    // A second controller would count a wrong password again.
    let is_final = is_authoritative || [WRONG_PASSWORD, NtStatus::LOGON_FAILURE].contains(&status);
    Some(Checked { verdict: pb::LogonVerdict { status: status.0, ..Default::default() }, is_final })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_refusal_without_authority_and_without_a_counted_password_goes_to_a_second_controller() {
        let is_final = |authoritative, status: NtStatus| {
            verdict_of(&Writer::default().u32(6).u32(0).u32(authoritative).u32(0).u32(status.0).0).unwrap().is_final
        };
        assert!(!is_final(0, NtStatus::NO_SUCH_USER));
        assert!(is_final(1, NtStatus::NO_SUCH_USER));
        assert!(is_final(0, WRONG_PASSWORD));
    }
}
