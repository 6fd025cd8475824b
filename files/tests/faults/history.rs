//! What model clients ask, what they are answered, and the record of both.

use std::fmt;
use std::time::Instant;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

/// The first line that a client sends on a connection.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) share: String,
    /// The id under which the table keeps the opens of an NFS client. None for an SMB client.
    pub(crate) nfs_id: Option<u64>,
}

/// A client has at most one file open, and most requests are about that file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Makes and opens a file whose name has to be free.
    Create(String),
    Open(String),
    /// Opens a file and shares it with nobody, so that a deletion happens at this client's close.
    OpenAlone(String),
    /// The other nodes can cache the file beside such an open.
    OpenToRead(String),
    /// Writes one letter at an offset.
    Write(usize, char),
    SetEnd(usize),
    /// Reads the whole file.
    Read,
    ReadByte(usize),
    Size,
    Flush,
    /// Gives the file a name that has to be free.
    Rename(String),
    /// Gives the file a name, and deletes any file that has it.
    Replace(String),
    /// Marks the file for deletion and closes it.
    Delete,
    Close,
    List(String),
}

impl Request {
    pub(crate) fn opens(&self) -> bool {
        matches!(self, Request::Create(_) | Request::Open(_) | Request::OpenAlone(_) | Request::OpenToRead(_))
    }

    pub(crate) fn needs_file(&self) -> bool {
        !self.opens() && !matches!(self, Request::List(_))
    }

    pub(crate) fn closes(&self) -> bool {
        matches!(self, Request::Close | Request::Delete)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Answer {
    Done,
    /// The contents of a file, with a dot for each zero.
    Data(String),
    Size(usize),
    Names(Vec<String>),
    NotFound,
    Exists,
    /// Any other error, or the death of the node. The request may take effect all the same, even later.
    Failed(String),
}

/// A request with its answer.
#[derive(Debug, Clone)]
pub(crate) struct Exchange {
    pub(crate) node: usize,
    pub(crate) request: Request,
    pub(crate) answer: Answer,
    /// The line of the history that has the request.
    pub(crate) asked: usize,
    /// The line that has the answer.
    pub(crate) answered: usize,
    /// The line of the request that has opened the file.
    pub(crate) open: usize,
}

/// The events of one round, in the order in which the test saw them.
#[derive(Default)]
pub(crate) struct History {
    lines: Mutex<Vec<(Instant, String)>>,
    exchanges: Mutex<Vec<Exchange>>,
}

impl History {
    /// Adds a line, and returns its number.
    pub(crate) fn note(&self, line: String) -> usize {
        let mut lines = self.lines.lock();
        lines.push((Instant::now(), line));
        lines.len() - 1
    }

    pub(crate) fn add(&self, exchange: Exchange) {
        self.exchanges.lock().push(exchange);
    }

    pub(crate) fn exchanges(&self) -> Vec<Exchange> {
        self.exchanges.lock().clone()
    }

    pub(crate) fn clear(&self) {
        self.lines.lock().clear();
        self.exchanges.lock().clear();
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let lines = self.lines.lock();
        for (number, (time, line)) in lines.iter().enumerate() {
            writeln!(f, "{number:4} {:6} ms  {line}", time.duration_since(lines[0].0).as_millis())?;
        }
        Ok(())
    }
}
