//! The management interface (C706, appendix Q; MS-RPCE 2.2.1.3). A client that has only the witness's address asks it for the principal.

use identity::ndr::{Reader, Writer};

use super::{Answer, Fault, win32};

const IS_SERVER_LISTENING: u16 = 2;
const INQUIRE_PRINCIPAL_NAME: u16 = 4;
/// SPNEGO, NTLM and Kerberos (MS-RPCE 2.2.1.1.7).
const AUTHENTICATION_SERVICES: [u32; 3] = [9, 10, 16];

/// `host` is a name for which clients can get a ticket.
pub(super) fn answer(host: &str, operation: u16, arguments: &mut Reader<'_>) -> Answer {
    match operation {
        IS_SERVER_LISTENING => Ok(Writer::default().u32(win32::SUCCESS).u32(1)),
        INQUIRE_PRINCIPAL_NAME => principal(host, arguments).ok_or(Fault::BadArguments),
        _ => Err(Fault::UnknownOperation),
    }
}

fn principal(host: &str, arguments: &mut Reader<'_>) -> Option<Writer> {
    // Even an empty name needs room for its zero.
    let (service, room) = (arguments.u32()?, arguments.u32().filter(|room| *room > 0)?);
    let name = format!("cifs/{host}\0");
    let (name, result) = if !AUTHENTICATION_SERVICES.contains(&service) {
        ("\0", win32::UNKNOWN_AUTHN_SERVICE)
    } else if name.len() > room as usize {
        ("\0", win32::INSUFFICIENT_BUFFER)
    } else {
        (name.as_str(), win32::SUCCESS)
    };
    Some(Writer::default().u32(room).u32(0).count(name.len()).bytes(name.as_bytes()).u32(result))
}
