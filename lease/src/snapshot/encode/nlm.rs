//! The stored form of an [`NlmRecord`].

use prost::Message;

use crate::nlm::NlmRecord;
use crate::range::{ByteRange, RangeLock};
use crate::snapshot::wire;

#[derive(Clone, PartialEq, Eq, Message)]
pub(in crate::snapshot) struct Stored {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(bytes = "vec", tag = "2")]
    call: Vec<u8>,
    #[prost(bool, tag = "3")]
    is_offered: bool,
    /// Three numbers for each lock: its offset, its length, and 1 if it is exclusive.
    #[prost(uint64, repeated, tag = "4")]
    before: Vec<u64>,
}

pub(in crate::snapshot) fn encode(NlmRecord { call, is_offered, before }: &NlmRecord) -> Stored {
    let before = before.iter().flat_map(|lock| [lock.range.offset, lock.range.length, lock.exclusive.into()]);
    Stored { version: wire::VERSION, call: call.to_vec(), is_offered: *is_offered, before: before.collect() }
}

pub(in crate::snapshot) fn decode(value: &[u8]) -> Option<NlmRecord> {
    let Stored { version, call, is_offered, before } = Stored::decode(value).ok()?;
    let lock =
        |&[offset, length, exclusive]: &[u64; 3]| RangeLock { range: ByteRange::new(offset, length), exclusive: exclusive == 1 };
    let before = before.as_chunks().0.iter().map(lock).collect();
    (version == wire::VERSION).then(|| NlmRecord { call: call.into(), is_offered, before })
}
