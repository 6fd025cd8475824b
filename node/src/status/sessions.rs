//! The SMB sessions of all nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use lease::ClientGuid;
use raft::types::NodeId;
use rpc::limits::PAGE_SIZE_MAX;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::{Admin, AdminError};

use super::nodes;
use crate::exit::Failure;
use crate::output::{Report, roughly, table};

/// How long one node may take for a page.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The sessions of all nodes.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct SessionsReport {
    sessions: Vec<SessionReport>,
    /// There are more than these.
    pub(crate) more: bool,
    /// The nodes that have not answered, whose sessions are missing.
    pub(crate) unanswered: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct SessionReport {
    user: String,
    address: String,
    node: String,
    shares: Vec<String>,
    dialect: String,
    signing: Option<String>,
    cipher: Option<String>,
    opens: u64,
    age_seconds: u64,
    /// For `tenure client evict`.
    client: String,
}

impl SessionsReport {
    /// User, address, node, shares, dialect, signing, cipher, opens and age of each session.
    pub(crate) fn rows(&self) -> impl Iterator<Item = Vec<String>> {
        self.sessions.iter().cloned().map(|session| {
            let SessionReport { user, address, node, shares, dialect, signing, cipher, opens, age_seconds, client: _ } = session;
            let [signing, cipher] = [signing, cipher].map(|algorithm| algorithm.unwrap_or_else(|| "no".to_owned()));
            vec![
                user,
                address,
                node,
                shares.join(", "),
                dialect,
                signing,
                cipher,
                opens.to_string(),
                roughly(Duration::from_secs(age_seconds)),
            ]
        })
    }
}

impl Report for SessionsReport {
    fn for_people(&self) -> String {
        let columns = ["USER", "ADDRESS", "NODE", "SHARES", "DIALECT", "SIGNING", "CIPHER", "OPENS#", "FOR#"];
        let mut text = if self.sessions.is_empty() { "No client is connected.".to_owned() } else { table(&columns, self.rows()) };
        text.extend(self.more.then_some("\nThere are more: --limit shows them."));
        text.extend(
            (!self.unanswered.is_empty())
                .then(|| format!("\nNo answer from {}, whose sessions are missing.", self.unanswered.join(" and "))),
        );
        text
    }
}

/// See `tenure session list`.
pub(crate) async fn list(cluster: &Admin, limit: usize) -> Result<SessionsReport, Failure> {
    let (_, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    Ok(of_nodes(&cluster.clone().within(ANSWER_WITHIN), &addresses, limit).await)
}

/// At most `limit` sessions of these nodes, by user.
pub(crate) async fn of_nodes(cluster: &Admin, addresses: &BTreeMap<u64, String>, limit: usize) -> SessionsReport {
    let (mut sessions, mut unanswered) = (Vec::new(), Vec::new());
    for (node, answer) in addresses.keys().zip(join_all(addresses.values().map(|address| of_node(cluster, address, limit))).await) {
        let node = NodeId::new(*node).to_string();
        let report = |pb::SessionEntry { id: _, user, address, client, shares, dialect, signing, cipher, opens, age_seconds }| {
            let [signing, cipher] =
                [signing, cipher].map(|algorithm: String| Some(algorithm).filter(|algorithm| !algorithm.is_empty()));
            let client = ClientGuid::from_bytes(client.try_into().unwrap_or_default()).to_string();
            SessionReport { user, address, node: node.clone(), shares, dialect, signing, cipher, opens, age_seconds, client }
        };
        match answer {
            Ok(entries) => sessions.extend(entries.into_iter().map(report)),
            Err(_) => unanswered.push(node),
        }
    }
    sessions.sort_unstable();
    let more = sessions.len() > limit;
    sessions.truncate(limit);
    SessionsReport { sessions, more, unanswered }
}

/// The sessions of one node, until there are more than `limit`.
pub(crate) async fn of_node(cluster: &Admin, address: &str, limit: usize) -> Result<Vec<pb::SessionEntry>, AdminError> {
    let page_size = u32::try_from(limit).unwrap_or(u32::MAX).saturating_add(1).min(PAGE_SIZE_MAX);
    let mut sessions: Vec<pb::SessionEntry> = Vec::new();
    loop {
        let request = pb::ListSessionsRequest { after: sessions.last().map_or(0, |last| last.id), page_size };
        let page = cluster.list_sessions(address, request).await?.sessions;
        let is_last = page.len() < page_size as usize;
        sessions.extend(page);
        if is_last || sessions.len() > limit {
            return Ok(sessions);
        }
    }
}
