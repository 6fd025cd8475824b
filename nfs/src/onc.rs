//! The headers of ONC RPC (RFC 5531), and the credentials of AUTH_SYS.

use identity::unix::NOBODY;

use crate::status::Result;
use crate::xdr::{Reader, Writer};

const PROGRAM: u32 = 100_003;
const VERSION: u32 = 4;
pub(crate) const AUTH_NONE: u32 = 0;
pub(crate) const AUTH_SYS: u32 = 1;
const AUTH_BYTES_MAX: usize = 400;
/// The bytes before the results in a reply, with the record mark.
pub(crate) const HEAD_BYTES: usize = 28;

/// The ids that the client claims for its user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Credential {
    pub(crate) uid: u32,
    /// The first is the primary group.
    pub(crate) gids: Vec<u32>,
}

/// A call of COMPOUND.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) xid: u32,
    pub(crate) credential: Credential,
}

impl Credential {
    /// Reads an authsys_parms.
    fn decode(reader: &mut Reader) -> Result<Credential> {
        let (_stamp, _machine, uid, gid) = (reader.u32()?, reader.bytes(255)?, reader.u32()?, reader.u32()?);
        // chown(2) takes the highest id for "no change", so a file of that user would stay root's.
        let valid = |id| if id == u32::MAX { NOBODY } else { id };
        Ok(Credential { uid: valid(uid), gids: [gid].into_iter().chain(reader.list(16, Reader::u32)?).map(valid).collect() })
    }
}

impl Call {
    /// Reads the header. The error is the whole reply to any other call. None if the record is no call at all.
    pub(crate) fn decode(reader: &mut Reader) -> Option<std::result::Result<Call, Vec<u8>>> {
        let mut word = || reader.u32().ok();
        let [xid, 0, rpc_version] = [word()?, word()?, word()?] else { return None };
        if rpc_version != 2 {
            return Some(Err(reply(xid, &[1, 0, 2, 2])));
        }
        let (program, version, procedure, flavor) = (word()?, word()?, word()?, word()?);
        let mut body = Reader::new(reader.bytes(AUTH_BYTES_MAX).ok()?);
        reader.u32().and_then(|_| reader.bytes(AUTH_BYTES_MAX)).ok()?;
        let credential = match flavor {
            AUTH_NONE => Some(Credential { uid: NOBODY, gids: vec![NOBODY] }),
            AUTH_SYS => Credential::decode(&mut body).ok(),
            _ => None,
        };
        // AUTH_ERROR with AUTH_BADCRED.
        let Some(credential) = credential else { return Some(Err(reply(xid, &[1, 1, 1]))) };
        Some(match (program, version, procedure) {
            (PROGRAM, VERSION, 1) => Ok(Call { xid, credential }),
            (PROGRAM, VERSION, 0) => Err(success(xid)),
            // PROC_UNAVAIL, PROG_MISMATCH and PROG_UNAVAIL.
            (PROGRAM, VERSION, _) => Err(reply(xid, &[0, 0, 0, 3])),
            (PROGRAM, ..) => Err(reply(xid, &[0, 0, 0, 2, VERSION, VERSION])),
            _ => Err(reply(xid, &[0, 0, 0, 1])),
        })
    }
}

/// A reply with room for its record mark.
fn reply(xid: u32, words: &[u32]) -> Vec<u8> {
    let mut out = Vec::with_capacity(512);
    [0, xid, 1].iter().chain(words).fold(&mut out, |out, word| out.u32(*word));
    out
}

/// The start of a reply, which the results follow.
pub(crate) fn success(xid: u32) -> Vec<u8> {
    reply(xid, &[0, 0, 0, 0])
}

/// GARBAGE_ARGS.
pub(crate) fn garbage(xid: u32) -> Vec<u8> {
    reply(xid, &[0, 0, 0, 4])
}

/// AUTH_TOOWEAK, which `mount` shows as "access denied by server".
pub(crate) fn refusal(xid: u32) -> Vec<u8> {
    reply(xid, &[1, 1, 5])
}
