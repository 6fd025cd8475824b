//! Reserves memory for a long reply before the operation that produces the reply runs.

use super::Compound;
use crate::attributes::ACL;
use crate::connection::REQUEST_BYTES;
use crate::decode::{OnFile, OnXattr, Operation, Place};
use crate::status::{Result, Status};

/// The size of the longest ACL with its user names. Every extended attribute is shorter.
const ATTRIBUTE_BYTES_MAX: usize = 256 << 10;

/// The most bytes that an operation adds to the reply. None if its result is always short.
fn longest_result(operation: &Operation) -> Option<usize> {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other results have at most the length of a path or of their request")]
    match operation {
        Operation::File(OnFile::Read { count: bytes, .. } | OnFile::Xattr(OnXattr::List { bytes_max: bytes, .. }))
        | Operation::Place(Place::ReadDir { bytes_max: bytes, .. }) => Some(*bytes as usize),
        Operation::Place(Place::GetAttributes(wanted)) if wanted & ACL != 0 => Some(ATTRIBUTE_BYTES_MAX),
        Operation::File(OnFile::Xattr(OnXattr::Get(_))) => Some(ATTRIBUTE_BYTES_MAX),
        _ => None,
    }
}

impl Compound {
    /// Takes memory once for the whole reply, if this operation or the results so far make it long.
    pub(super) async fn await_memory(&mut self, operation: &Operation, is_last: bool) -> Result<()> {
        let longest = longest_result(operation);
        if self.memory.is_none() && (longest.is_some() || self.out.len() > REQUEST_BYTES / 2) {
            let bytes = self.out.len() + longest.filter(|_| is_last).map_or(self.room(), |bytes| bytes.min(self.room()));
            self.memory = Some(self.cancel.run_until_cancelled(self.peer.memory.for_response(bytes)).await.ok_or(Status::DELAY)?);
        }
        Ok(())
    }
}
