//! LOCK (MS-SMB2 3.3.5.14).

use lease::{ByteRange, LockSequence, RangeLock};

use super::{Answer, malformed};
use crate::ntstatus::status;
use crate::open::Open;
use crate::request::Context;
use crate::wire::NtStatus;
use crate::wire::lock::{LockElement, LockFlags, LockRequest};
use crate::wire::negotiate::Dialect;
use crate::wire::simple::Empty;

pub(super) async fn answer(context: &mut Context, message: &[u8], out: &mut Vec<u8>) -> Answer {
    let request = LockRequest::decode(message).map_err(malformed)?;
    let open = context.open(request.file_id)?;
    let asked = Asked::read(&request.locks)?;
    let sequence = sequence(context, &open, &request);
    let linux_process = context.header.target.process_id().filter(|_| context.is_linux());
    let caller = &mut context.caller()?;
    match asked {
        Asked::Locks { locks, wait } => open.lock(caller, locks, wait, sequence, linux_process).await.map_err(status)?,
        Asked::Unlocks { ranges, whole } => {
            // A request that ends in an error is not one that was carried out.
            open.unlock(caller, ranges, sequence.filter(|_| whole)).await.map_err(status)?;
            if !whole {
                return Err(NtStatus::INVALID_PARAMETER);
            }
        }
    }
    Empty::default().encode(out);
    Ok(NtStatus::SUCCESS)
}

/// What a request asks for: its first element says which.
#[derive(Debug, PartialEq, Eq)]
enum Asked {
    /// All of these, or nothing (MS-SMB2 3.3.5.14.2).
    Locks {
        /// What to lock.
        locks: Vec<RangeLock>,
        /// Whether it waits for who is in the way.
        wait: bool,
    },
    /// These, as far as they get (MS-SMB2 3.3.5.14.1).
    Unlocks {
        /// What to unlock, up to the first element that is something else.
        ranges: Vec<ByteRange>,
        /// Whether that is all that was asked for.
        whole: bool,
    },
}

impl Asked {
    fn read(elements: &[LockElement]) -> Result<Asked, NtStatus> {
        let first = elements.first().ok_or(NtStatus::INVALID_PARAMETER)?;
        if first.flags == LockFlags::UNLOCK {
            let unlocks = elements.iter().take_while(|element| element.flags == LockFlags::UNLOCK);
            let ranges: Vec<_> = unlocks.map(range).collect();
            let whole = ranges.len() == elements.len();
            return Ok(Asked::Unlocks { ranges, whole });
        }
        let waits = |element: &LockElement| !element.flags.contains(LockFlags::FAIL_IMMEDIATELY);
        // One that waits for some of its ranges while it has the others could wait for ever (MS-SMB2 3.3.5.14.2).
        if elements.len() > 1 && elements.iter().any(waits) {
            return Err(NtStatus::INVALID_PARAMETER);
        }
        let locks = elements.iter().map(range_lock).collect::<Result<_, _>>()?;
        Ok(Asked::Locks { locks, wait: waits(first) })
    }
}

fn range(element: &LockElement) -> ByteRange {
    ByteRange::new(element.offset, element.length)
}

fn range_lock(element: &LockElement) -> Result<RangeLock, NtStatus> {
    let kind = LockFlags::from_bits_retain(element.flags.bits() & !LockFlags::FAIL_IMMEDIATELY.bits());
    let exclusive = match kind {
        LockFlags::EXCLUSIVE => true,
        LockFlags::SHARED => false,
        _ => return Err(NtStatus::INVALID_PARAMETER),
    };
    Ok(RangeLock { range: range(element), exclusive })
}

/// What makes a repeat of this request recognisable, where that counts: for an open that outlives its connection, and where a client may have
/// other connections to repeat it on (MS-SMB2 3.3.5.14, LS-193).
fn sequence(context: &Context, open: &Open, request: &LockRequest) -> Option<LockSequence> {
    let negotiated = context.connection.negotiated()?;
    let channels = context.connection.has_channels();
    if negotiated.dialect == Dialect::SMB_2_0_2 || !(open.is_kept() || channels) {
        return None;
    }
    LockSequence::new(request.sequence_index, request.sequence_number)
}

#[cfg(test)]
mod tests;
