//! A model client: one session on one node. It caches nothing, and records each request with its answer.

use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::sync::Arc;

use crate::history::{Answer, Exchange, History, Request};
use crate::{PATIENCE, wait_until};

pub(crate) struct Client {
    node: usize,
    socket: PathBuf,
    share: &'static str,
    history: Arc<History>,
    connection: Option<BufReader<UnixStream>>,
    /// The line of the request that has opened its file.
    open: Option<usize>,
}

impl Client {
    pub(crate) fn new(node: usize, socket: PathBuf, share: &'static str, history: Arc<History>) -> Client {
        Client { node, socket, share, history, connection: None, open: None }
    }

    /// Sends a request. None if the request needs an open file, and the client has none.
    pub(crate) fn ask(&mut self, request: &Request) -> Option<Answer> {
        let needs_file = !request.opens() && !matches!(request, Request::List(_));
        if !needs_file {
            self.ask(&Request::Close);
        }
        let held = if needs_file { Some(self.open?) } else { None };
        self.connect();
        let name = self.node + 1;
        let asked = self.history.note(format!("n{name}: {request:?}"));
        let answer = self.exchange(request).unwrap_or_else(|error| {
            assert!(error.kind() != ErrorKind::WouldBlock, "n{name} has not answered line {asked} in {PATIENCE:?}");
            (self.connection, self.open) = (None, None);
            Answer::Failed("the connection is lost".to_owned())
        });
        let answered = self.history.note(format!("n{name}: {request:?} -> {answer:?}"));
        if request.opens() && answer == Answer::Done {
            self.open = Some(asked);
        } else if matches!(request, Request::Close | Request::Delete) {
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
                if !self.exchange(self.share).is_ok_and(|answer| answer == Answer::Done) {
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
