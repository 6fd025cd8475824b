//! The headers of ONC RPC (RFC 5531).

use std::ops::RangeInclusive;

use identity::unix::NOBODY;

use crate::credential::Credential;
use crate::gss::{Header, Procedure};
use crate::v3;
use crate::xdr::{Reader, Writer};

const PROGRAM: u32 = 100_003;
const VERSION: u32 = 4;
pub(crate) const AUTH_NONE: u32 = 0;
pub(crate) const AUTH_SYS: u32 = 1;
pub(crate) const RPCSEC_GSS: u32 = 6;
pub(crate) const AUTH_BYTES_MAX: usize = 400;
/// The bytes before the results in a reply, with the record mark.
pub(crate) const HEAD_BYTES: usize = 28;

/// A call that its header alone does not answer.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) xid: u32,
    pub(crate) is_null: bool,
    pub(crate) auth: Auth,
    /// None for NFS 4.
    pub(crate) of_v3: Option<v3::Procedure>,
}

#[derive(Debug)]
pub(crate) enum Auth {
    Plain(Credential),
    Gss(Header),
}

/// An auth_stat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AuthError {
    BadCredential = 1,
    /// After this error and the next, a client makes a new context and repeats its call.
    CredentialProblem = 13,
    ContextProblem = 14,
}

impl Call {
    /// Reads the header. The error is the whole reply to any other call. None if the record is no call at all.
    pub(crate) fn decode(reader: &mut Reader) -> Option<Result<Call, Vec<u8>>> {
        let record = reader.rest().clone();
        let mut word = || reader.u32().ok();
        let [xid, 0, rpc_version] = [word()?, word()?, word()?] else { return None };
        if rpc_version != 2 {
            return Some(Err(reply(xid, &[1, 0, 2, 2])));
        }
        let (program, version, procedure, flavor) = (word()?, word()?, word()?, word()?);
        let mut body = Reader::new(reader.bytes(AUTH_BYTES_MAX).ok()?);
        let signed = record.slice(..record.len() - reader.rest().len());
        let (verifier_flavor, verifier) = (reader.u32().ok()?, reader.bytes(AUTH_BYTES_MAX).ok()?);
        let auth = match flavor {
            AUTH_NONE => Some(Auth::Plain(Credential::Sys { uid: NOBODY, gids: vec![NOBODY] })),
            AUTH_SYS => Credential::decode(&mut body).ok().map(Auth::Plain),
            RPCSEC_GSS => Header::decode(&mut body, signed, (verifier_flavor == RPCSEC_GSS).then_some(verifier))
                .filter(|header| header.procedure == Procedure::Data || procedure == 0)
                .map(Auth::Gss),
            _ => None,
        };
        let Some(auth) = auth else { return Some(Err(denied(xid, AuthError::BadCredential))) };
        Some(match (program, version, procedure) {
            (PROGRAM, VERSION, 0) if flavor != RPCSEC_GSS => Err(success(xid)),
            (PROGRAM, VERSION, 0 | 1) => Ok(Call { xid, is_null: procedure == 0, auth, of_v3: None }),
            (PROGRAM, VERSION, _) => Err(no_procedure(xid)),
            _ => match v3::Program::with_number(program) {
                Some(program) => Ok(Call {
                    xid,
                    is_null: procedure == 0,
                    auth,
                    of_v3: Some(v3::Procedure { program, version, number: procedure }),
                }),
                None => Err(no_program(xid)),
            },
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

/// PROG_UNAVAIL.
pub(crate) fn no_program(xid: u32) -> Vec<u8> {
    reply(xid, &[0, 0, 0, 1])
}

/// PROG_MISMATCH, with the versions that the server has.
pub(crate) fn no_version(xid: u32, versions: &RangeInclusive<u32>) -> Vec<u8> {
    reply(xid, &[0, 0, 0, 2, *versions.start(), *versions.end()])
}

/// PROC_UNAVAIL.
pub(crate) fn no_procedure(xid: u32) -> Vec<u8> {
    reply(xid, &[0, 0, 0, 3])
}

/// GARBAGE_ARGS.
pub(crate) fn garbage(xid: u32) -> Vec<u8> {
    reply(xid, &[0, 0, 0, 4])
}

/// AUTH_ERROR.
pub(crate) fn denied(xid: u32, error: AuthError) -> Vec<u8> {
    reply(xid, &[1, 1, error as u32])
}

/// AUTH_TOOWEAK, which `mount` shows as "access denied by server".
pub(crate) fn refusal(xid: u32) -> Vec<u8> {
    reply(xid, &[1, 1, 5])
}
