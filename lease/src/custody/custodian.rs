//! The server's side of custody, without a network and without a clock.
//!
//! An early open is the only open of its file, unless all of them only list a folder. If it is closed within [`RECORD_AFTER`], the table never hears of it. Otherwise the server has it
//! recorded. A request that the log has to decide is held back until the early answers about its file are in the log.

mod answer;
mod firm;
mod folders;
mod order;
mod private;
mod record;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub use folders::FolderStatus;

use self::firm::Unreported;
use self::folders::{Borrowed, Recalls};
use self::order::{Requests, Subject};
use self::private::PrivateFiles;
use super::{EarlyGrant, Folder};
use crate::command::Command;
use crate::id::{ClientGuid, ConnectionId, FileId, OpenId, Sequence, SessionId};
use crate::limits::{CUSTODY, UNRECORDED_MAX};
use crate::mutation::Mutation;

/// The age at which an early answer is sent to the log. The rest of [`UNRECORDED_MAX`] is for the commit.
const RECORD_AFTER: Duration = Duration::from_millis(25);
/// Answers of this age go along with older ones, so that they share one sync of the log.
const RECORD_ALONG: Duration = Duration::from_millis(8);
/// How long after its last contact with the cluster a server answers early.
const ANSWERS_FOR: Duration = Duration::from_millis(400);
/// How old that contact gets while the server has a folder.
const CONTACT_EVERY: Duration = Duration::from_millis(150);
/// How long after that contact a client may rely on an open that is not in the log. The rest of [`CUSTODY`] is for dropping its connection.
const DROP_AFTER: Duration = CUSTODY.saturating_sub(Duration::from_millis(100));

/// The folders and early answers of one life of a server. Times are those of the server's monotonic clock, from any origin.
///
/// Its owner shows it every request before that is sent, and every answer and change of custody in the order of the log. After each of these
/// calls, and after each [`tick`](Custodian::tick), the owner carries out its [`actions`](Custodian::actions).
#[derive(Debug, Default)]
pub struct Custodian {
    folders: BTreeMap<Folder, Borrowed>,
    recalls: Recalls,
    opens: BTreeMap<OpenId, Early>,
    about: BTreeSet<(Subject, OpenId)>,
    /// Opens with an answer that is not in the log, by the time of the first such answer.
    unrecorded: BTreeSet<(Duration, OpenId)>,
    requests: Requests,
    private: PrivateFiles,
    /// True once the server has asked for firm custody of any folder.
    borrows_firmly: bool,
    unreported: Unreported,
    /// When the youngest request was sent that has its answer.
    heard: Duration,
    actions: Vec<CustodyAction>,
    counts: CustodyCounts,
}

/// Something that the owner of a [`Custodian`] has to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CustodyAction {
    /// Ask the table for this, until it answers.
    Ask(Box<Command>),
    /// Send this request, which was held back.
    Release(Sequence),
    /// Drop this connection: its client relies on an open that the log does not have.
    Drop(ConnectionId, SessionId, ClientGuid),
    /// Fetch what the server is owed: the table wants a file deleted whose CLOSE is answered already.
    FetchOwed,
}

/// Figures of one life of a server, for metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CustodyCounts {
    /// Folders that it has now.
    pub folders: usize,
    /// Opens that it has answered early.
    pub opens: u64,
    /// Folders that the table has recalled.
    pub recalls: u64,
    /// Early opens whose client it had to drop.
    pub lost: u64,
    /// Unrecorded opens of other servers that it has given back to their clients.
    pub reclaimed: u64,
}

/// An early open, until it is closed or left to the table.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
struct Early {
    grant: EarlyGrant,
    subjects: Vec<Subject>,
    stage: Stage,
    /// Its time in [`Custodian::unrecorded`], while it is there.
    since: Duration,
    /// When its client is dropped unless it is recorded; none once either has happened. Under firm
    /// custody the time only limits how long the server repeats a refused record.
    drop_at: Option<Duration>,
    written: bool,
    deleting: bool,
    /// Its client was told that it is closed.
    closed: bool,
    /// The server has deleted its file, and reports that once the table has the close.
    deleted: bool,
    /// A request waits for it to be in the log, so nothing more is answered early through it.
    awaited: bool,
    /// The server changes its name right now. The path and the folder are those from before.
    changing: Option<(Arc<str>, Option<FileId>)>,
}

/// How much the table knows of an early open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Unsent,
    Recording,
    Recorded,
    Closing,
}

impl Early {
    fn deletes(&self) -> bool {
        self.deleting || self.grant.open.delete_on_close
    }
}

impl Custodian {
    /// A custodian that leaves a folder alone for `pause` when other servers keep asking for it.
    pub fn new(pause: Duration) -> Custodian {
        Custodian { recalls: Recalls::new(pause), ..Custodian::default() }
    }

    /// Its figures.
    pub fn counts(&self) -> CustodyCounts {
        CustodyCounts { folders: self.folders.len(), ..self.counts }
    }

    /// Takes what its owner has to do, in order.
    pub fn actions(&mut self) -> Vec<CustodyAction> {
        self.release_held();
        std::mem::take(&mut self.actions)
    }

    /// When [`tick`](Custodian::tick) is due. Later early answers never make it due sooner, so they need not wake the owner.
    pub fn next_tick(&self, now: Duration) -> Option<Duration> {
        (!self.folders.is_empty()).then(|| self.unsent().next().map_or(now, |(since, _)| since) + RECORD_AFTER)
    }

    /// Sends old answers to the log, drops clients whose opens have not arrived there in time, and returns idle folders.
    pub fn tick(&mut self, now: Duration) {
        self.record_due(now);
        self.return_idle(now);
        self.private.expire(now);
    }

    /// True if the server should send any request, because its last contact gets old.
    pub fn needs_contact(&self, now: Duration) -> bool {
        !self.folders.is_empty() && now >= self.heard + CONTACT_EVERY
    }

    /// True if the log keeps up with the early answers.
    fn is_in_step(&self, now: Duration) -> bool {
        let recorded = self.unrecorded.first().is_none_or(|(since, _)| now < *since + UNRECORDED_MAX);
        (now < self.heard + ANSWERS_FOR || Mutation::CustodyWithoutContact.is_on())
            && (recorded || Mutation::UnrecordedForLong.is_on())
    }

    fn opens_about(&self, subject: Subject) -> impl Iterator<Item = OpenId> {
        self.about.range((subject, OpenId::new(0))..=(subject, OpenId::new(u64::MAX))).map(|(_, open)| *open)
    }

    fn ask(&mut self, command: Command) {
        self.actions.push(CustodyAction::Ask(Box::new(command)));
    }
}
