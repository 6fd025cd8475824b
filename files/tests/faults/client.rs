//! A model client: one session on one node. It caches nothing, and records each request with its answer.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;

use crate::history::{Answer, Exchange, Greeting, History, Request};
use crate::{PATIENCE, wait_until};

/// The error of a request whose node has dropped the client.
pub(crate) const DISCONNECTED: &str = "the connection is lost";

pub(crate) struct Client {
    node: usize,
    socket: PathBuf,
    share: &'static str,
    /// The id of an NFS client. Such a client keeps its open when it loses its connection.
    nfs_id: Option<u64>,
    history: Arc<History>,
    connection: Option<BufReader<UnixStream>>,
    /// The line of the request that has opened its file.
    open: Option<usize>,
}

impl Client {
    pub(crate) fn new(node: usize, socket: PathBuf, share: &'static str, is_nfs: bool, history: Arc<History>) -> Client {
        Client { node, socket, share, nfs_id: is_nfs.then(rand::random), history, connection: None, open: None }
    }

    /// Sends a request. None if the request needs an open file, and the client has none.
    pub(crate) fn ask(&mut self, request: &Request) -> Option<Answer> {
        if !request.needs_file() {
            self.ask(&Request::Close);
            self.open = None;
        }
        let held = if request.needs_file() { Some(self.open?) } else { None };
        self.connect();
        let name = format!("{}{}", self.node + 1, if self.nfs_id.is_some() { " (NFS)" } else { "" });
        let asked = self.history.note(format!("n{name}: {request:?}"));
        let answer = self.exchange(request).unwrap_or_else(|error| {
            assert!(error.kind() != ErrorKind::WouldBlock, "n{name} has not answered line {asked} in {PATIENCE:?}");
            (self.connection, self.open) = (None, self.open.filter(|_| self.nfs_id.is_some()));
            Answer::Failed(DISCONNECTED.to_owned())
        });
        let answered = self.history.note(format!("n{name}: {request:?} -> {answer:?}"));
        if request.opens() && answer == Answer::Done {
            self.open = Some(asked);
        } else if request.closes() && self.connection.is_some() {
            self.open = None;
        }
        let (node, request, open) = (self.node, request.clone(), held.unwrap_or(asked));
        self.history.add(Exchange { node, request, answer: answer.clone(), asked, answered, open });
        Some(answer)
    }

    /// Waits until the node serves the share, and has given the client a session.
    pub(crate) fn connect(&mut self) {
        wait_until(&format!("n{} serves the share {}", self.node + 1, self.share), || {
            if self.connection.is_none()
                && let Ok(stream) = UnixStream::connect(&self.socket)
            {
                stream.set_read_timeout(Some(PATIENCE)).expect("the timeout is not zero");
                self.connection = Some(BufReader::new(stream));
                let greeting = Greeting { share: self.share.to_owned(), nfs_id: self.nfs_id };
                if !self.exchange(greeting).is_ok_and(|answer| answer == Answer::Done) {
                    self.connection = None;
                }
            }
            self.connection.is_some()
        });
    }

    fn exchange(&mut self, message: impl serde::Serialize) -> io::Result<Answer> {
        let connection = self.connection.as_mut().ok_or(ErrorKind::NotConnected)?;
        writeln!(connection.get_mut(), "{}", serde_json::to_string(&message)?)?;
        let mut line = String::new();
        connection.read_line(&mut line)?;
        Ok(serde_json::from_str(&line)?)
    }
}
