//! The KRB-ERROR that tells a client why its ticket is refused (RFC 4120, section 5.9.1; MS-KILE 3.4.5).

use der::Tag;

use super::asn1::{application, encode, fields, number, time};
use super::{KerberosError, MECHANISM, MUTUAL_REQUIRED, request_in};

const KRB_AP_ERR_SKEW: u32 = 37;
const KRB_AP_ERR_MODIFIED: u32 = 41;
/// The type of KERB-ERROR-DATA on which Windows tries again with the server's time (MS-KILE 2.2.2).
const SKEW_RECOVERY: u32 = 2;
/// The longest realm and service name that are repeated, in bytes. The answer has to fit a fragment of DCE/RPC.
const NAMES_BYTES_MAX: usize = 1024;

/// The answer to a refused AP-REQ at `now`, in seconds since 1970. None if the error has no token, or the client awaits no token.
pub(in crate::auth) fn error_token(token: &[u8], error: &KerberosError, now: u64) -> Option<Vec<u8>> {
    let (request, dce_style) = request_in(token)?;
    if !dce_style && !request.field(2)?.has_flag(MUTUAL_REQUIRED) {
        return None;
    }
    let none = Vec::new;
    let (code, data) = match error {
        KerberosError::Skew(..) => (KRB_AP_ERR_SKEW, encode(Tag::OctetString, &fields(&[none(), number(SKEW_RECOVERY)]))),
        KerberosError::Modified | KerberosError::NotAes(_) | KerberosError::WrongService(_) | KerberosError::UnknownKey { .. } => {
            (KRB_AP_ERR_MODIFIED, none())
        }
        KerberosError::Malformed
        | KerberosError::Expired(_)
        | KerberosError::Pac(_)
        | KerberosError::Replay
        | KerberosError::NameService(_) => return None,
    };
    // The names are those that the client has sent, so it learns nothing about the keytab.
    let ticket = request.field(3)?.message(1)?;
    let (realm, service) = (ticket.field(1)?.encoded(), ticket.field(2)?.encoded());
    if realm.len() + service.len() > NAMES_BYTES_MAX {
        return None;
    }
    let values =
        [number(5), number(30), none(), none(), time(now)?, number(0), number(code), none(), none(), realm, service, none(), data];
    let message = encode(application(30), &fields(&values));
    Some(if dce_style { message } else { encode(application(0), &[&MECHANISM[..], &[3, 0], &message].concat()) })
}
