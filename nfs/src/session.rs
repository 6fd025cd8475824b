//! A session with its slots and their cached replies (RFC 8881, 2.10.6). The slots limit how many requests a client has under way.

use std::sync::Arc;

use bytes::Bytes;
use files::budget::{Charged, Kept};
use parking_lot::Mutex;

use crate::callback::BackChannel;
use crate::client::Client;
use crate::credential::Proof;
use crate::decode::Sequence;
use crate::status::{Result, Status};
use crate::xdr::{Reader, Writer};

pub(crate) type SessionId = [u8; 16];

/// The most data in a READ or a WRITE.
pub(crate) const DATA_BYTES_MAX: u32 = 1 << 20;
/// The longest request and reply.
pub(crate) const RECORD_BYTES_MAX: u32 = DATA_BYTES_MAX + 4096;
pub(crate) const SLOTS_MAX: u32 = 64;
const CACHED_BYTES_MAX: u32 = 8192;
const OPERATIONS_MAX: u32 = 128;
/// A request or reply with SEQUENCE alone needs about this much.
const RECORD_BYTES_MIN: u32 = 80;

/// A channel_attrs4.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Channel {
    pub(crate) request_bytes: u32,
    pub(crate) reply_bytes: u32,
    pub(crate) cached_bytes: u32,
    pub(crate) operations: u32,
    pub(crate) slots: u32,
}

impl Channel {
    pub(crate) fn decode(from: &mut Reader) -> Result<Channel> {
        let (_padding, request_bytes, reply_bytes, cached_bytes) = (from.u32()?, from.u32()?, from.u32()?, from.u32()?);
        let (operations, slots, _rdma) = (from.u32()?, from.u32()?, from.list(1, Reader::u32)?);
        Ok(Channel { request_bytes, reply_bytes, cached_bytes, operations, slots })
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.u32(0)
            .u32(self.request_bytes)
            .u32(self.reply_bytes)
            .u32(self.cached_bytes)
            .u32(self.operations)
            .u32(self.slots)
            .count(0);
    }

    /// The limits that the server grants of those that a client has asked for.
    pub(crate) fn granted(self) -> Result<Channel> {
        Status::TOOSMALL.when(self.request_bytes.min(self.reply_bytes) < RECORD_BYTES_MIN)?;
        Ok(Channel {
            request_bytes: self.request_bytes.min(RECORD_BYTES_MAX),
            reply_bytes: self.reply_bytes.min(RECORD_BYTES_MAX),
            cached_bytes: self.cached_bytes.min(CACHED_BYTES_MAX),
            operations: self.operations.min(OPERATIONS_MAX),
            slots: self.slots.clamp(1, SLOTS_MAX),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Session {
    pub(crate) id: SessionId,
    pub(crate) client: Arc<Client>,
    pub(crate) limits: Channel,
    pub(crate) slots: Slots,
    pub(crate) back: BackChannel,
}

#[derive(Debug)]
pub(crate) struct Slots {
    slots: Mutex<Vec<Slot>>,
    charged: Charged,
}

#[derive(Debug, Default)]
struct Slot {
    /// Of its last request. None before the first.
    number: Option<u32>,
    /// Only the same user at the same level gets the cached reply.
    sender: Proof,
    is_busy: bool,
    reply: Option<Bytes>,
    /// The charge for the bytes of the cached reply beyond what the session has prepaid.
    charged: Option<Charged>,
}

/// A request is new to its slot, or the client has sent it before.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    /// The server carries it out, and then calls [`Slots::finish`].
    New,
    /// It has been carried out. This is its reply, if that was short enough to keep.
    Repeated(Option<Bytes>),
}

impl Slots {
    pub(crate) fn new(count: u32, machine: &Arc<files::budget::Client>) -> Result<Slots> {
        let charged = machine.charge(Kept::NfsSession(count))?;
        Ok(Slots { slots: Mutex::new((0..count).map(|_| Slot::default()).collect()), charged })
    }

    pub(crate) fn begin(&self, request: Sequence, sender: Proof) -> Result<Turn> {
        let mut slots = self.slots.lock();
        let slot = slots.get_mut(request.slot as usize).ok_or(Status::BADSLOT)?;
        Status::DELAY.when(slot.is_busy)?;
        if slot.number == Some(request.number) {
            Status::SEQ_FALSE_RETRY.when(slot.sender != sender)?;
            return Ok(Turn::Repeated(slot.reply.clone()));
        }
        Status::SEQ_MISORDERED.when(request.number != slot.number.unwrap_or(0).wrapping_add(1))?;
        *slot = Slot { number: Some(request.number), sender, is_busy: true, ..Slot::default() };
        Ok(Turn::New)
    }

    /// Caches the reply, unless it is long and the client has no room. Without a cached reply, a
    /// retry gets `RETRY_UNCACHED_REP` and does not run again.
    pub(crate) fn finish(&self, slot: u32, reply: Option<&[u8]>) {
        let excess = reply.map_or(0, |reply| reply.len().saturating_sub(Kept::SHORT_REPLY_BYTES));
        let charged = (excess > 0).then(|| self.charged.charge_if_room(Kept::Buffer(excess))).flatten();
        let reply = reply.filter(|_| excess == 0 || charged.is_some()).map(Bytes::copy_from_slice);
        if let Some(slot) = self.slots.lock().get_mut(slot as usize) {
            (slot.is_busy, slot.reply, slot.charged) = (false, reply, charged);
        }
    }

    /// True if the client has sent a further request in the slot of this one.
    pub(crate) fn has_passed(&self, request: Sequence) -> bool {
        self.slots.lock().get(request.slot as usize).is_none_or(|slot| slot.number != Some(request.number))
    }

    pub(crate) fn are_busy(&self) -> bool {
        self.slots.lock().iter().any(|slot| slot.is_busy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_request_gets_its_reply_and_is_not_carried_out_again() {
        let slots = Slots::new(2, &files::budget::Client::at([127, 0, 0, 1].into())).unwrap();
        let request = |slot, number| Sequence { session: [0; 16], number, slot, cache: true };
        assert_eq!(slots.begin(request(2, 1), Proof::default()), Err(Status::BADSLOT));
        assert_eq!(slots.begin(request(0, 0), Proof::default()), Err(Status::SEQ_MISORDERED));
        assert_eq!(slots.begin(request(0, 1), Proof::default()), Ok(Turn::New));
        assert_eq!(slots.begin(request(0, 1), Proof::default()), Err(Status::DELAY));
        slots.finish(0, Some(b"reply"));
        assert_eq!(slots.begin(request(0, 1), Proof::default()), Ok(Turn::Repeated(Some("reply".into()))));
        assert_eq!(slots.begin(request(0, 3), Proof::default()), Err(Status::SEQ_MISORDERED));
        assert_eq!(slots.begin(request(0, 2), Proof::default()), Ok(Turn::New));
    }
}
