//! All SMB servers with all their clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::Target;
use super::client::{Memory, Workload};
use super::server::{Rested, SmbServer};
use crate::history::{Check, Violation};

/// The servers at work.
pub(super) struct Load {
    servers: JoinSet<Rested>,
    workload: Workload,
}

impl Load {
    /// Each server begins at another node; the clients are spread over them.
    pub(super) fn begin(target: &Target, clients: u64, seed: u64, workload: &Workload) -> Load {
        let mut servers = JoinSet::new();
        let all: Vec<String> = target.addresses.values().cloned().collect();
        for (place, id) in target.servers.iter().enumerate() {
            let mut endpoints = all.clone();
            endpoints.rotate_left(place % all.len());
            let mine = (1..=clients).skip(place).step_by(target.servers.len());
            let clients: BTreeMap<u64, _> = mine.map(|client| (client, Arc::new(Mutex::new(Memory::default())))).collect();
            if clients.is_empty() {
                continue;
            }
            let (workload, dialer) = (workload.clone(), target.dialer.clone());
            servers.spawn(SmbServer { id: *id, endpoints, dialer, seed, workload, clients }.run());
        }
        Load { servers, workload: workload.clone() }
    }

    /// Has the clients finish what they do. What takes longer than this will never be done.
    pub(super) async fn finish(mut self, within: Duration) -> (Vec<Rested>, Vec<Violation>) {
        self.workload.over.cancel();
        let mut rested = Vec::new();
        let all = async {
            while let Some(done) = self.servers.join_next().await {
                rested.push(done.expect("no server panics and none is cancelled"));
            }
        };
        let mut found = Vec::new();
        if tokio::time::timeout(within, all).await.is_err() {
            let what = format!("a client still had no answer {} s after the last fault was over", within.as_secs());
            found.push(Violation { check: Check::Cluster, at: self.workload.recorder.now(), what });
        }
        (rested, found)
    }
}
