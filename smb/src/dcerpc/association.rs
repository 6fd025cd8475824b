//! One connection of DCE/RPC, without its transport: binds, the logon, and calls in fragments.

use std::collections::BTreeMap;
use std::sync::Arc;

use identity::auth::{Acceptor, Protection, Step};
use identity::ndr::{Reader, Writer};

use super::pdu::{self, CALL_HEADER_BYTES, HEADER_BYTES, Pdu, Trailer, WHOLE};
use super::{Answer, Fault, Interface, uuid};
use crate::config::Config;

/// The transfer syntax NDR, version 2.
pub(super) const NDR: u128 = 0x8a88_5d04_1ceb_11c9_9fe8_0800_2b10_4860;
/// The least that every client takes, and the most that the server sends, in bytes.
const FRAGMENT_BYTES: (u16, u16) = (1432, 4280);
/// Room in a fragment for its header, trailer and token.
const OVERHEAD_BYTES: usize = 128;
/// The arguments of one call at most: some thousand SIDs.
pub(super) const ARGUMENT_BYTES_MAX: usize = 256 << 10;
/// The limit for anonymous clients, and for the witness.
pub(super) const SMALL_ARGUMENT_BYTES_MAX: usize = 8 << 10;
/// Presentation contexts of one connection.
const CONTEXTS_MAX: usize = 16;
/// Authentication levels (MS-RPCE 2.2.1.1.8).
const INTEGRITY: u8 = 5;
const PRIVACY: u8 = 6;

#[derive(Debug)]
pub(super) struct Association {
    config: Arc<Config>,
    client: String,
    interfaces: &'static [Interface],
    contexts: BTreeMap<u16, Interface>,
    fragment_bytes: usize,
    pub(super) group: u32,
    pub(super) argument_bytes_max: usize,
    /// A logon has failed, so no further PDU is taken.
    refused: bool,
    /// The call of which more fragments are due.
    partial: Option<Call>,
    logon: Option<(Trailer, Acceptor)>,
    protection: Option<(Trailer, Protection)>,
}

#[derive(Debug)]
pub(super) struct Call {
    id: u32,
    context: u16,
    pub(super) interface: Option<Interface>,
    pub(super) operation: u16,
    pub(super) arguments: Vec<u8>,
}

#[derive(Debug)]
pub(super) enum Received {
    Nothing,
    /// A PDU for the client.
    Reply(Vec<u8>),
    Call(Call),
}

impl Association {
    pub(super) fn new(
        config: Arc<Config>,
        client: String,
        interfaces: &'static [Interface],
        argument_bytes_max: usize,
    ) -> Association {
        let (contexts, partial, logon, protection) = Default::default();
        let (fragment_bytes, group) = (FRAGMENT_BYTES.0.into(), rand::random::<u32>() | 1);
        Association {
            config,
            client,
            interfaces,
            contexts,
            fragment_bytes,
            group,
            argument_bytes_max,
            refused: false,
            partial,
            logon,
            protection,
        }
    }

    /// True if a user has logged on, and signs each call.
    pub(super) fn is_protected(&self) -> bool {
        self.protection.is_some()
    }

    /// The memory of an unfinished call, and the most that an unfinished logon can keep.
    pub(super) fn buffered_bytes(&self) -> usize {
        let of_logon = self.logon.as_ref().map_or(0, |_| usize::from(u16::MAX));
        self.partial.as_ref().map_or(0, |call| call.arguments.capacity()) + of_logon
    }

    /// Takes one PDU. None if the client has broken the protocol, which ends the connection.
    pub(super) async fn receive(&mut self, bytes: Vec<u8>) -> Option<Received> {
        let pdu = Pdu::decode(bytes).filter(|_| !self.refused)?;
        match pdu.kind {
            pdu::REQUEST => self.request(pdu),
            pdu::BIND | pdu::ALTER_CONTEXT if self.partial.is_none() => self.bind(&pdu).await.map(Received::Reply),
            pdu::AUTH3 if self.partial.is_none() => self.log_on(&pdu).await.map(|_| Received::Nothing),
            pdu::CANCEL | pdu::ORPHANED => Some(Received::Nothing),
            _ => None,
        }
    }

    async fn bind(&mut self, pdu: &Pdu) -> Option<Vec<u8>> {
        let mut body = Reader::new(pdu.bytes.get(HEADER_BYTES..)?);
        let (_sends, takes, group, count) = (body.u16()?, body.u16()?, body.u32()?, body.u32()? & 0xff);
        if pdu.kind == pdu::BIND {
            self.fragment_bytes = takes.clamp(FRAGMENT_BYTES.0, FRAGMENT_BYTES.1).into();
            self.group = if group == 0 { self.group } else { group };
        }
        let results = body.repeat(count, |body| self.add_context(body))?.concat();
        let Some(token) = self.log_on(pdu).await else {
            self.refused = true;
            // No reason is given, and version 5.0 is the one that the server speaks.
            let refusal = pdu::encode(pdu::BIND_NAK, WHOLE, pdu.call, &[0, 0, 1, 5, 0, 0, 0, 0], 0);
            return Some(if pdu.kind == pdu::BIND { refusal } else { fault(pdu.call, 0, Fault::AccessDenied) });
        };
        let sizes = Writer::default().short(self.fragment_bytes).short(self.fragment_bytes);
        let mut body = sizes.u32(self.group).short(0).u32(count).bytes(&results);
        if let Some((trailer, _)) = self.logon.as_ref().filter(|_| !token.is_empty()) {
            body = body.bytes(trailer);
        }
        // The type of each answer follows that of its question.
        Some([pdu::encode(pdu.kind + 1, WHOLE, pdu.call, &body.0, token.len()), token].concat())
    }

    /// Reads one presentation context, and returns its result.
    fn add_context(&mut self, body: &mut Reader<'_>) -> Option<Vec<u8>> {
        let (id, count, wanted) = (body.u16()?, body.u16()? & 0xff, body.bytes(20)?);
        let syntax = body.repeat(count.into(), |body| body.bytes(20))?.into_iter().find(|syntax| syntax.starts_with(&uuid(NDR)));
        let interface = self.interfaces.iter().find(|interface| wanted.starts_with(&interface.uuid()));
        let rejected = |reason| [&[2, 0, reason, 0][..], &[0; 20]].concat();
        Some(match (interface, syntax) {
            (None, _) => rejected(1),
            (_, None) => rejected(2),
            _ if self.contexts.len() >= CONTEXTS_MAX => rejected(3),
            (Some(interface), Some(syntax)) => {
                self.contexts.entry(id).or_insert(*interface);
                [&[0; 4], syntax].concat()
            }
        })
    }

    /// Takes a step of the logon, if the PDU has one. Returns the server's token, or none if the client is refused.
    async fn log_on(&mut self, pdu: &Pdu) -> Option<Vec<u8>> {
        let Some(mut trailer) = pdu.trailer().filter(|_| self.protection.is_none()) else { return Some(Vec::new()) };
        trailer[2] = 0;
        let (trailer, acceptor) = self.logon.get_or_insert_with(|| (trailer, Acceptor::of(self.config.accounts())));
        match Box::pin(acceptor.advance(&self.client, &pdu.token, &self.config.users)).await.ok()? {
            Step::Continue { token } => Some(token),
            Step::Done { token, .. } => {
                if trailer[1] >= INTEGRITY {
                    self.protection = Some((*trailer, acceptor.protection()?));
                }
                Some(token)
            }
        }
    }

    fn request(&mut self, mut pdu: Pdu) -> Option<Received> {
        let mut header = Reader::new(pdu.bytes.get(HEADER_BYTES..)?);
        let (_size_hint, context, operation) = (header.u32()?, header.u16()?, header.u16()?);
        let start = CALL_HEADER_BYTES + if pdu.flags & pdu::OBJECT_UUID == 0 { 0 } else { 16 };
        let (end, padding) = pdu.trailer().map_or((pdu.bytes.len(), 0), |trailer| (pdu.bytes.len() - trailer.len(), trailer[2]));
        if let Some((trailer, protection)) = &mut self.protection {
            protection.check(&mut pdu.bytes, start..end, trailer[1] == PRIVACY, &pdu.token)?;
        }
        let mut call = if pdu.flags & pdu::FIRST_FRAGMENT == 0 {
            self.partial.take().filter(|call| call.id == pdu.call)?
        } else {
            self.partial = None;
            Call { id: pdu.call, context, interface: self.contexts.get(&context).copied(), operation, arguments: Vec::new() }
        };
        call.arguments.extend_from_slice(pdu.bytes.get(start..end.checked_sub(padding.into())?)?);
        if call.arguments.len() > self.argument_bytes_max {
            return None;
        } else if pdu.flags & pdu::LAST_FRAGMENT != 0 {
            return Some(Received::Call(call));
        }
        self.partial = Some(call);
        Some(Received::Nothing)
    }

    /// The PDUs that answer a call. They have to be sent before any that are made later.
    pub(super) fn respond(&mut self, call: &Call, answer: Answer) -> Vec<Vec<u8>> {
        let results = match answer {
            Ok(Writer(results)) => results,
            Err(why) => return vec![fault(call.id, call.context, why)],
        };
        let mut left = results.len();
        let parts = results.chunks((self.fragment_bytes - OVERHEAD_BYTES) / 16 * 16);
        let fragment = |part: &[u8]| {
            let flags =
                (u8::from(left == results.len()) * pdu::FIRST_FRAGMENT) | (u8::from(left == part.len()) * pdu::LAST_FRAGMENT);
            let body = Writer::default().count(left).u32(call.context.into()).bytes(part);
            left -= part.len();
            let Some((trailer, protection)) = &mut self.protection else {
                return pdu::encode(pdu::RESPONSE, flags, call.id, &body.0, 0);
            };
            let (padding, sealed) = (part.len().next_multiple_of(16) - part.len(), trailer[1] == PRIVACY);
            trailer[2] = padding.to_le_bytes()[0];
            let body = body.bytes(&vec![0; padding]).bytes(trailer);
            let mut pdu = pdu::encode(pdu::RESPONSE, flags, call.id, &body.0, protection.token_bytes(sealed));
            let token = protection.protect(&mut pdu, CALL_HEADER_BYTES..CALL_HEADER_BYTES + part.len() + padding, sealed);
            [pdu, token].concat()
        };
        parts.map(fragment).collect()
    }
}

/// Each fault comes before its call has done anything. The flag tells the client that it may try an older call instead.
fn fault(call: u32, context: u16, why: Fault) -> Vec<u8> {
    pdu::encode(
        pdu::FAULT,
        WHOLE | pdu::DID_NOT_EXECUTE,
        call,
        &Writer::default().u32(0).u32(context.into()).u32(why as u32).u32(0).0,
        0,
    )
}
