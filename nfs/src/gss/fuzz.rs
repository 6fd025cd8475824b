//! The fuzz target for RPCSEC_GSS. The target signs and encrypts its input, so that the parsers
//! behind those checks see the input.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use bytes::Bytes;
use futures::FutureExt;
use identity::domain::Domain;
use identity::fuzz::{client_key, domain, parts, token_of};

use super::{Contexts, Procedure};
use crate::onc::{self, Auth, Call, RPCSEC_GSS};
use crate::xdr::{Reader, Writer};

/// The bits of a part's kind. The lowest two have the service, and 0 there means a whole record.
const PROTECTED: u8 = 4;
const DESTROYS: u8 = 8;

/// Sends RPCSEC_GSS_INIT, and returns the handle.
fn create(contexts: &Contexts, body: Reader) -> Option<Bytes> {
    static DOMAIN: LazyLock<Domain> = LazyLock::new(domain);
    let mut reply = Reader::new(contexts.create(&DOMAIN, [127, 0, 0, 1].into(), 1, body).now_or_never()?.into());
    let (_head, _verifier, _status) = (reply.fixed::<20>().ok()?, reply.bytes(400).ok()?, reply.u32().ok()?);
    reply.bytes(400).ok().filter(|handle| !handle.is_empty())
}

/// The record for a part, which begins with a sequence number unless it is a whole record.
fn record_of(kind: u8, part: &[u8], handle: &[u8]) -> Vec<u8> {
    let Some((number, body)) = part.split_first_chunk::<4>().filter(|_| kind & 3 != 0) else { return part.to_vec() };
    let (key, destroys, mut credential, mut out) = (client_key(), kind & DESTROYS != 0, Vec::new(), Vec::new());
    credential.u32(1).u32(if destroys { 3 } else { 0 }).fixed(number).u32((kind & 3).into()).bytes(handle);
    [1, 0, 2, 100_003, 4, (!destroys).into(), RPCSEC_GSS].into_iter().fold(&mut out, Writer::u32).bytes(&credential);
    let signature = key.sign(&out);
    out.u32(RPCSEC_GSS).bytes(&signature);
    match (kind & 3, kind & PROTECTED != 0) {
        (2, true) => out.bytes(part).bytes(&key.sign(part)),
        (3, true) => out.bytes(&key.seal(part)),
        _ => out.fixed(body),
    };
    out
}

/// Runs one input, whose parts are the calls under one context. Returns how many are accepted.
///
/// # Panics
/// If a forged or repeated call is accepted.
pub fn fuzz_gss(input: &[u8]) -> usize {
    let (contexts, mut ticket, mut numbers, mut accepted) = (Contexts::default(), Vec::new(), BTreeSet::new(), 0);
    ticket.bytes(&token_of("alice", 600, true));
    // The cache of authenticators refuses tickets after a million in five minutes.
    let Some(handle) = create(&contexts, Reader::new(ticket.into())) else { return 0 };
    for (kind, part) in parts(input) {
        let mut body = Reader::new(record_of(kind, part, &handle).into());
        let Some(Ok(Call { auth: Auth::Gss(header), xid, .. })) = Call::decode(&mut body) else { continue };
        if header.procedure == Procedure::Init {
            assert_eq!(create(&contexts, body), None, "a context was made without a ticket");
            continue;
        }
        let Ok(call) = contexts.verify(&header) else { continue };
        assert!(kind & 3 != 0, "a header was taken that no key has signed");
        assert!(numbers.insert(call.number), "a sequence number was taken twice");
        let arguments = call.unprotect(body);
        assert_eq!(arguments.is_some(), kind & 3 == 1 || kind & PROTECTED != 0, "exactly the protected arguments pass");
        let Some(mut arguments) = arguments else { continue };
        let mut plain = onc::success(xid);
        let length = plain.fixed(arguments.rest()).len();
        assert!(call.protect(plain).len() <= length + super::OVERHEAD_BYTES, "a reply is longer than the session expects");
        crate::count_operations(&mut arguments);
        accepted += 1;
    }
    accepted
}
