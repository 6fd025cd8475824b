//! The history of a run on files: each request, and what its client concludes from the answer.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::check::Rule;
use crate::chaos::args::ShareKind;
use crate::history::{Moment, Recorder};

/// Something that one client did or saw between two moments.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Event {
    pub(super) client: String,
    /// The node that the client used last, or 0 for an address of the pool.
    pub(super) node: u64,
    pub(super) begun: Moment,
    pub(super) ended: Moment,
    /// None for a check of the whole cluster.
    pub(super) share: Option<ShareKind>,
    /// A path in the run's folder, or the common beginning of the names that one file has in its life.
    pub(super) path: String,
    #[serde(flatten)]
    pub(super) what: What,
}

impl Event {
    /// True for the request with which an SMB client opens a file anew.
    pub(super) fn is_create(&self) -> bool {
        matches!(&self.what, What::Request { request, .. } if request == "CREATE")
    }
}

/// What a client knows about a change that it has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Outcome {
    Done,
    /// The server has changed nothing.
    Refused,
    /// The change may have been made.
    Unknown,
}

/// The kinds of events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(super) enum What {
    /// A request on the wire. It has no status if no answer came. `expected` says that the workload can cause this status.
    Request { request: Cow<'static, str>, status: Option<String>, expected: bool },
    /// The client had no final answer during the whole event, although it kept trying. The event
    /// has the node at which the wait began.
    Waited,
    /// The server has sent a lease break.
    Break,
    /// The client has given the file a version that no other write has, by a write, a rename over it or a new attribute.
    Wrote { version: u64, outcome: Outcome },
    /// A read has shown this version, or bytes that are none. A `last` read follows all writes of the file.
    Read { version: Option<u64>, last: bool },
    /// A size, a time, an ACL or an extended attribute has shown this version, or none.
    Queried { version: Option<u64> },
    /// The only client that changes this ACL has let strangers in, or has shut them out.
    Permitted { open: bool, outcome: Outcome },
    /// A stranger was let in, or was not.
    Admitted { open: bool },
    /// The client has opened a document that others save by rename.
    Sought { found: bool },
    /// An SMB client had this version of a document open during the whole event.
    KeptOpen { version: u64 },
    /// The only client that changes this name has made it or taken it away.
    /// A `tentative` name is that of a new file whose first try may have failed, so it can come and go.
    Named { there: bool, outcome: Outcome, tentative: bool },
    /// A listing or a lookup has shown the name, or has not.
    Looked { there: bool },
    /// The names that a file has in the end, and those that its owner's answers allow. None is for no name.
    Remains { possible: Vec<Option<String>>, names: Vec<String> },
    /// The client has raced others for one name. If it wins, the file has the name `leaves`, or none.
    Raced { creates: bool, leaves: Option<String>, outcome: Outcome },
    /// The names of a race's file before the race and after it.
    Left { before: Option<String>, names: Vec<String> },
    /// The client had an exclusive lock, or an open that shares nothing, during the whole event.
    Held,
    /// The server has answered the write of a record at the end of the file.
    Appended { place: usize, version: u64 },
    /// The records of a file after all appends.
    Contents { versions: Vec<Option<u64>> },
    /// The client has asked for its handle on a new connection. It had sent the open at `opened`.
    Reconnected { lost: Option<String>, opened: Moment, locked: bool, renaming: bool },
    /// The client has tested a lock that it took on an earlier connection.
    LockTested { kept: bool },
    /// A file or folder has changed while the client had a lease on it.
    Cached { folder: bool, broken: bool },
    /// The client has tested a rule that needs no other client's events.
    Tested { rule: Rule, problem: Option<String> },
    /// Something has to work again after the last fault.
    Recovered { what: String, problem: Option<String> },
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Outcome::Done => "done",
            Outcome::Refused => "refused",
            Outcome::Unknown => "outcome unknown",
        })
    }
}

impl fmt::Display for What {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let either = |condition: &bool, yes: &'static str, no: &'static str| if *condition { yes } else { no };
        match self {
            What::Request { request, status, .. } => write!(f, "{request}: {}", status.as_deref().unwrap_or("no answer")),
            What::Waited => write!(f, "gets no final answer"),
            What::Break => write!(f, "gets a lease break"),
            What::Wrote { version, outcome } => write!(f, "writes version {version}: {outcome}"),
            What::Read { version: Some(version), .. } => write!(f, "reads version {version}"),
            What::Read { version: None, .. } => write!(f, "reads bytes that nobody wrote"),
            What::Queried { version: Some(version) } => write!(f, "sees version {version}"),
            What::Queried { version: None } => write!(f, "sees a value that nobody set"),
            What::Permitted { open, outcome } => write!(f, "{}: {outcome}", either(open, "lets others in", "shuts others out")),
            What::Admitted { open } => write!(f, "is {}", either(open, "let in", "shut out")),
            What::Remains { names, .. } => write!(f, "lists [{}] in the end", names.join(", ")),
            What::Tested { problem, .. } => f.write_str(problem.as_deref().unwrap_or("finds nothing wrong")),
            What::Sought { found } => write!(f, "{} the document", either(found, "finds", "does not find")),
            What::KeptOpen { version } => write!(f, "has version {version} open"),
            What::Named { there, outcome, .. } => write!(f, "{} the name: {outcome}", either(there, "makes", "takes away")),
            What::Looked { there } => write!(f, "{} the name", either(there, "sees", "does not see")),
            What::Raced { leaves: Some(name), outcome, .. } => write!(f, "races to make {name}: {outcome}"),
            What::Raced { leaves: None, outcome, .. } => write!(f, "races to delete the file: {outcome}"),
            What::Left { names, .. } => write!(f, "lists [{}] after the race", names.join(", ")),
            What::Held => write!(f, "is the only holder"),
            What::Appended { place, version } => write!(f, "appends version {version} as record {place}"),
            What::Contents { versions } => write!(f, "reads all {} records", versions.len()),
            What::Reconnected { lost: None, .. } => write!(f, "gets its handle back"),
            What::Reconnected { lost: Some(why), locked, .. } => {
                write!(f, "does not get its handle{} back: {why}", either(locked, " and its lock", ""))
            }
            What::LockTested { kept } => write!(f, "{} its lock after a reconnect", either(kept, "still has", "has lost")),
            What::Cached { broken, .. } => write!(f, "sees a change, and its lease {}", either(broken, "has broken", "stays")),
            What::Recovered { what, problem } => write!(f, "{what}: {}", problem.as_deref().unwrap_or("yes")),
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Event { client, path, what, .. } = self;
        match (self.share, self.node) {
            (None, _) => write!(f, "{what}"),
            (Some(share), 0) => write!(f, "{share}/{path}: {client} on the pool {what}"),
            (Some(share), node) => write!(f, "{share}/{path}: {client} on n{node} {what}"),
        }
    }
}

/// Collects the events of all clients, on the clock of the faults.
#[derive(Debug, Clone)]
pub(super) struct Log {
    clock: Recorder,
    events: Arc<Mutex<Vec<Event>>>,
}

impl Log {
    pub(super) fn new(clock: Recorder) -> Log {
        Log { clock, events: Arc::default() }
    }

    pub(super) fn now(&self) -> Moment {
        self.clock.now()
    }

    pub(super) fn add(&self, event: Event) {
        self.events.lock().push(event);
    }

    /// Records a check of the whole cluster after the last fault.
    pub(super) fn recovered(&self, what: &str, problem: Option<String>) {
        let (now, what) = (self.now(), What::Recovered { what: what.to_owned(), problem });
        self.add(Event { client: String::new(), node: 0, begun: now, ended: now, share: None, path: String::new(), what });
    }

    /// Copies the events that can break a rule, in the order in which they began.
    pub(super) fn so_far(&self) -> Vec<Event> {
        let matters = |event: &&Event| event.is_create() || !matches!(event.what, What::Request { expected: true, .. });
        let mut events: Vec<Event> = self.events.lock().iter().filter(matters).cloned().collect();
        events.sort_by_key(|event| event.begun);
        events
    }

    /// Takes the events out, in the order in which they began.
    pub(super) fn take(&self) -> Vec<Event> {
        let mut events = std::mem::take(&mut *self.events.lock());
        events.sort_by_key(|event| event.begun);
        events
    }
}
