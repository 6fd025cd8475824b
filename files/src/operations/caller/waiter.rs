//! The few things that only a front end can do for a running request.

use std::fmt::Debug;
use std::sync::Arc;

use lease::{FileKey, OpenId};
use storage::NoRoom;

use crate::base::SmbPath;
use crate::base::budget::Memory;
use crate::operations::Open;
use crate::operations::audit::Audited;

/// The front end's side of a request.
pub trait Waiter: Debug + Send + Sync {
    /// Hears how the request gets on. Protocols differ in what they tell a client of that.
    fn note(&mut self, _progress: Progress<'_>) {}

    /// The request is still parked after a moment. With an error, the service takes it back if it
    /// can.
    fn allow_long_wait(&mut self) -> Result<(), TooManyWaiting> {
        Ok(())
    }

    /// True if the client can no longer get the answer.
    fn has_gone(&self) -> bool {
        false
    }

    /// Ends the client's session, because the table may have an open that the client cannot close
    /// in this session.
    fn disconnect(&self) {}

    /// The memory that is reserved for the response, if none of it is in use yet.
    fn unused_response_memory(&mut self) -> Option<&mut Memory> {
        None
    }

    /// The session's open with this id, for a request that is replayed.
    fn open(&self, _id: OpenId) -> Option<Arc<Open>> {
        None
    }

    /// True while the client has to answer a break of this open's lease or oplock.
    fn is_breaking(&self, _open: &Open) -> bool {
        false
    }

    /// True if the client is saving this file through a link: it has made the file or a temporary
    /// file for it, or has tried to take its name. A listing ends that, because the deletion of a
    /// tree begins with one.
    fn is_saving(&self, _path: &SmbPath) -> bool {
        false
    }
}

/// Something that has happened to a request.
#[derive(Debug)]
pub enum Progress<'a> {
    /// The table has parked the request behind other clients.
    Parked,
    /// The share's file system has not answered for
    /// [`Share::SLOW_AFTER`](crate::Share::SLOW_AFTER).
    SlowStorage,
    /// The storage has refused data for this cause. The request may fail with `DiskFull`.
    NoRoom(NoRoom),
    /// The service sends the request's key to the table. The front end has to end that record once
    /// the client has the reply.
    KeySent,
    /// The service asks for an open, and any earlier grant of this request no longer counts.
    Asking,
    /// The table has granted this open at this log index, so breaks of its lease may follow.
    Granted(OpenId, u64),
    /// The table has granted the wanted delegation. The front end has to close its open if the
    /// request fails, or opens another file after all.
    Delegated(FileKey, OpenId),
    /// The client has tried to give a file this real path through a link, and another file has it.
    NameTaken(&'a SmbPath),
    /// The request does something that the audit log of its share records.
    Audited(Audited),
    /// The service closes this open.
    Closing(&'a Open),
}

/// The client has as many requests waiting as it may.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooManyWaiting;

/// A client that waits as long as it takes, and needs no report.
#[derive(Debug, Clone, Copy)]
pub struct SilentWaiter;

impl Waiter for SilentWaiter {}
