//! Fences in `tenure status`, `tenure doctor` and the status page.

use std::fmt;
use std::time::Duration;

use raft::types::NodeId;
use rpc::proto::v1 as pb;
use serde::Serialize;

use crate::output::{count, printable, roughly, some_of};

/// A node that answers releases its files sooner, as after each reconnect of a client.
const WORTH_A_WORD: Duration = Duration::from_secs(1);

/// A node that may still change files which it has lost.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct FenceReport {
    /// The node, as `n2`.
    pub node: String,
    /// `waiting` for the node's calls, `under way`, or `failed`.
    pub state: &'static str,
    /// Why the last attempt has failed.
    pub problem: Option<String>,
    /// A mount of the node has no fence, so only the node itself or an operator can end the wait.
    pub lacks_fence: bool,
    /// How long files have been waiting, in milliseconds.
    pub waited_ms: u64,
    /// Files and folders that wait.
    pub files: u64,
    /// Requests that wait for them.
    pub requests: u64,
    /// The paths of some of the files.
    pub paths: Vec<String>,
}

impl FenceReport {
    /// The fences that the leader describes.
    pub fn all(leader: &pb::DescribeFencingResponse) -> Vec<FenceReport> {
        let pending =
            leader.pending.iter().filter(|fence| fence.under_way || Duration::from_millis(fence.waited_ms) >= WORTH_A_WORD);
        let report = |pb::PendingFence { node, under_way, waited_ms, files, requests, paths, problem, lacks_fence }| {
            let problem = Some(problem).filter(|problem: &String| !problem.is_empty());
            let state = if problem.is_some() {
                "failed"
            } else if under_way {
                "under way"
            } else {
                "waiting"
            };
            FenceReport { node: NodeId::new(node).to_string(), state, problem, lacks_fence, waited_ms, files, requests, paths }
        };
        pending.cloned().map(report).collect()
    }

    /// The state in a few words.
    pub fn headline(&self) -> String {
        match self.state {
            "waiting" => format!("files wait for calls of {} to the storage", self.node),
            "failed" => format!("the fence of {} has failed", self.node),
            _ => format!("the fence of {} is under way", self.node),
        }
    }
}

impl fmt::Display for FenceReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (files, waited) = (count(self.files, "file"), roughly(Duration::from_millis(self.waited_ms)));
        write!(f, "{}. Waiting for {waited}: {files} and {}", self.headline(), count(self.requests, "request"))?;
        if !self.paths.is_empty() {
            write!(f, ", as on {}", some_of(self.paths.iter().map(|path| format!("'{}'", printable(path)))))?;
        }
        let node = &self.node;
        match &self.problem {
            Some(problem) => write!(f, ". The leader tries again: {problem}")?,
            None if self.lacks_fence => {
                write!(f, ". No fence covers {node}, so they wait until its calls return or its machine restarts")?;
            }
            None => return Ok(()),
        }
        write!(f, ". Or turn the machine off, and then run: tenure fence confirm {node}")
    }
}
