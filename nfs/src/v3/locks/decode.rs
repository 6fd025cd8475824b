//! The arguments of NLM 4 and of NSM.

use bytes::Bytes;
use lease::{ByteRange, RangeLock};
use xxhash_rust::xxh3::xxh3_64;

use super::deny_modes::DenyMode;
use crate::handle::FileHandle;
use crate::status::{Result, Status};
use crate::v3::Undecodable;
use crate::xdr::{Reader, Writer};

const TEST: u32 = 1;
const LOCK: u32 = 2;
const CANCEL: u32 = 3;
const UNLOCK: u32 = 4;
pub(super) const GRANTED: u32 = 5;
/// Procedure N + 5 is the asynchronous form of N. The node sends its result by calling the client's
/// procedure N + 10.
const MSG_OFFSET: u32 = 5;
const SHARE: u32 = 20;
const UNSHARE: u32 = 21;
const UNMONITORED_LOCK: u32 = 22;
pub(in crate::v3) const FREE_ALL: u32 = 23;
pub(in crate::v3) const SM_NOTIFY: u32 = 6;
const OBJECT_BYTES_MAX: usize = 1024;

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(super) cookie: Bytes,
    /// The name that the client gives itself.
    pub(super) host: Bytes,
    pub(super) file: FileHandle,
    pub(super) owner_handle: Bytes,
    pub(super) svid: u32,
    pub(super) action: Action,
    /// The client's procedure that gets the results, if the reply is not to have them.
    pub(super) result_procedure: Option<u32>,
    /// The nlm4_lock as it has come. The client finds its waiting process by it.
    as_sent: Bytes,
    /// The number of the procedure's synchronous form, and its arguments.
    pub(super) procedure: u32,
    pub(super) arguments: Bytes,
    /// The node has taken the request from its record in the table, and no client awaits a reply.
    pub(super) is_resumed: bool,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Action {
    Test(RangeLock),
    /// `nsm_state` is the client's NSM state number.
    Lock {
        lock: RangeLock,
        blocks: bool,
        nsm_state: u32,
    },
    Cancel(RangeLock),
    Unlock(RangeLock),
    Share(DenyMode),
    Unshare,
}

/// True for a procedure by which a client only gives something up.
pub(in crate::v3) fn is_release(procedure: u32) -> bool {
    [CANCEL, UNLOCK, CANCEL + MSG_OFFSET, UNLOCK + MSG_OFFSET, UNSHARE, FREE_ALL].contains(&procedure)
}

fn object(from: &mut Reader) -> Result<Bytes> {
    // A waiting lock keeps these bytes, and must not keep its whole request.
    from.bytes(OBJECT_BYTES_MAX).map(|bytes| Bytes::copy_from_slice(&bytes))
}

/// A length of 0 reaches to the end of the file, and so does one that would reach beyond.
fn range(from: &mut Reader) -> Result<ByteRange> {
    let offset = from.u64()?;
    let length = from.u64()?;
    Status::BADXDR.when(offset == u64::MAX)?;
    let to_end = u64::MAX - offset;
    Ok(ByteRange::new(offset, if length == 0 { to_end } else { length.min(to_end) }))
}

impl Action {
    /// Reads the arguments behind the lock. Those of a deny mode have no `lock`.
    fn decode(procedure: u32, lock: Option<RangeLock>, blocks: bool, from: &mut Reader) -> Result<Action> {
        // The table has kept the locks and the deny modes, so a reclaim is an ordinary request.
        Ok(match (procedure, lock) {
            (TEST, Some(lock)) => Action::Test(lock),
            (CANCEL, Some(lock)) => Action::Cancel(lock),
            (UNLOCK, Some(lock)) => Action::Unlock(lock),
            (_, Some(lock)) => {
                let _reclaims = from.flag()?;
                Action::Lock { lock, blocks: blocks && procedure == LOCK, nsm_state: from.u32()? }
            }
            (_, None) => {
                let mode = DenyMode { denied: from.u32()?, access: from.u32()? };
                let _reclaims = from.flag()?;
                if procedure == SHARE { Action::Share(mode) } else { Action::Unshare }
            }
        })
    }
}

impl Request {
    pub(in crate::v3) fn decode(procedure: u32, from: &mut Reader) -> std::result::Result<Request, Undecodable> {
        let is_message = (TEST + MSG_OFFSET..=UNLOCK + MSG_OFFSET).contains(&procedure);
        let result_procedure = is_message.then(|| procedure + MSG_OFFSET);
        let procedure = if is_message { procedure - MSG_OFFSET } else { procedure };
        if ![TEST, LOCK, CANCEL, UNLOCK, SHARE, UNSHARE, UNMONITORED_LOCK].contains(&procedure) {
            return Err(Undecodable::Procedure);
        }
        let all = from.rest().clone();
        let cookie = object(from)?;
        let blocks = matches!(procedure, LOCK | CANCEL | UNMONITORED_LOCK) && from.flag()?;
        let exclusive = matches!(procedure, TEST | LOCK | CANCEL | UNMONITORED_LOCK) && from.flag()?;
        let lock_at = all.len() - from.rest().len();
        let host = object(from)?;
        let file = FileHandle::decode(&object(from)?).unwrap_or(FileHandle::Root);
        let owner_handle = object(from)?;
        let is_share = matches!(procedure, SHARE | UNSHARE);
        let svid = if is_share { 0 } else { from.u32()? };
        let lock = if is_share { None } else { Some(RangeLock { range: range(from)?, exclusive }) };
        let lock_end = all.len() - from.rest().len();
        let action = Action::decode(procedure, lock, blocks, from)?;
        let arguments = Bytes::copy_from_slice(&all[..all.len() - from.rest().len()]);
        let as_sent = arguments.slice(lock_at..lock_end);
        Ok(Request {
            cookie,
            host,
            file,
            owner_handle,
            svid,
            action,
            result_procedure,
            as_sent,
            procedure,
            arguments,
            is_resumed: false,
        })
    }

    pub(super) fn resumed(self) -> Request {
        Request { is_resumed: true, ..self }
    }

    /// Stands for the process in the order of a client's requests. A deny mode has no svid.
    pub(in crate::v3) fn process(&self) -> u64 {
        if matches!(self.action, Action::Share(_) | Action::Unshare) { xxh3_64(&self.owner_handle) } else { self.svid.into() }
    }

    /// The arguments of GRANTED for this request.
    pub(super) fn granted_arguments(&self, exclusive: bool) -> Vec<u8> {
        let mut out = Vec::new();
        out.bytes(&self.cookie).flag(exclusive).fixed(&self.as_sent);
        out
    }
}

/// A client's notice that it has restarted.
#[derive(Debug)]
pub(crate) struct Reboot {
    pub(super) host: Bytes,
    /// The client's new NSM state number. None for a client that has no NSM.
    pub(super) nsm_state: Option<u32>,
}

impl Reboot {
    pub(in crate::v3) fn decode_notify(from: &mut Reader) -> Result<Reboot> {
        Ok(Reboot { host: object(from)?, nsm_state: Some(from.u32()?) })
    }

    pub(in crate::v3) fn decode_free_all(from: &mut Reader) -> Result<Reboot> {
        Ok(Reboot { nsm_state: None, ..Reboot::decode_notify(from)? })
    }
}
