//! The SMB sessions of all nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use lease::ClientGuid;
use raft::types::NodeId;
use rpc::limits::PAGE_SIZE_MAX;
use rpc::proto::v1 as pb;
use serde::Serialize;
use tenure_sdk::{Admin, AdminError};

use super::nodes;
use super::session_traffic::{self, TrafficReport};
use crate::exit::Failure;
use crate::output::{Report, count, roughly, some_of, table};

/// How long one node may take for a page.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The sessions of all nodes.
#[derive(Debug, Clone, Serialize)]
pub struct SessionsReport {
    pub sessions: Vec<SessionReport>,
    /// There are more than these.
    pub more: bool,
    /// The nodes that have not answered, whose sessions are missing.
    pub unanswered: Vec<String>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub struct SessionReport {
    pub user: String,
    pub address: String,
    pub node: String,
    pub shares: Vec<String>,
    pub dialect: String,
    signing: Option<String>,
    cipher: Option<String>,
    pub opens: u64,
    pub age_seconds: u64,
    /// For `tenure client evict`.
    client: String,
    /// None if the node does not measure it.
    traffic: Option<TrafficReport>,
}

impl SessionsReport {
    /// User, address, node, shares, dialect, signing, cipher, opens and age of each session.
    fn rows(&self) -> impl Iterator<Item = Vec<String>> {
        self.sessions.iter().cloned().map(|session| {
            let SessionReport { user, address, node, shares, dialect, signing, cipher, opens, age_seconds, client: _, traffic: _ } =
                session;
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

    /// A sentence that counts the clients, and names some of their users.
    pub fn clients_sentence(&self, session_count: u64) -> String {
        let users = some_of(self.sessions.iter().map(|session| session.user.as_str()).collect::<BTreeSet<_>>());
        match self.sessions.iter().map(|session| &session.client).collect::<BTreeSet<_>>().len() {
            _ if self.more || !self.unanswered.is_empty() => {
                format!("Clients have {}: tenure session list shows them.", count(session_count, "session"))
            }
            0 => "No client is connected.".to_owned(),
            1 => format!("1 client is connected: {users}."),
            clients => format!("{clients} clients are connected: {users}."),
        }
    }

    /// A client's user and address. A client with several users, such as a terminal server, is named
    /// by its address alone.
    pub fn name_of_client(&self, client: ClientGuid) -> Option<String> {
        let client = client.to_string();
        let mut sessions = self.sessions.iter().filter(|session| session.client == client);
        let first = sessions.next()?;
        let has_one_user = sessions.all(|session| session.user == first.user);
        Some(if has_one_user { format!("{} at {}", first.user, first.address) } else { first.address.clone() })
    }

    /// The `limit` sessions that wait the most, in that order.
    #[must_use]
    pub fn busiest(mut self, limit: usize) -> SessionsReport {
        let load = |session: &SessionReport| TrafficReport::load(session.traffic.as_ref());
        self.sessions.sort_by(|one, other| load(other).total_cmp(&load(one)));
        self.more |= self.sessions.len() > limit;
        self.sessions.truncate(limit);
        self
    }

    /// User, address, node, shares, opens and traffic of each session.
    fn traffic_rows(&self) -> impl Iterator<Item = Vec<String>> {
        self.sessions.iter().map(|SessionReport { user, address, node, shares, opens, traffic, .. }| {
            let who = [user.clone(), address.clone(), node.clone(), shares.join(", "), opens.to_string()];
            [who, TrafficReport::cells(traffic.as_ref())].concat()
        })
    }

    /// A table of those rows, which fits a screen.
    pub fn traffic_table(&self) -> String {
        self.with_notes(table(
            &[["USER", "ADDRESS", "NODE", "SHARES", "OPENS#"], session_traffic::COLUMNS].concat(),
            self.traffic_rows(),
        ))
    }

    fn with_notes(&self, table: String) -> String {
        let mut text = if self.sessions.is_empty() { "No client is connected.".to_owned() } else { table };
        text.extend(self.more.then_some("\nThere are more: --limit shows them."));
        text.extend(
            (!self.unanswered.is_empty())
                .then(|| format!("\nNo answer from {}, whose sessions are missing.", self.unanswered.join(" and "))),
        );
        text
    }
}

impl Report for SessionsReport {
    fn for_people(&self) -> String {
        let columns = ["USER", "ADDRESS", "NODE", "SHARES", "DIALECT", "SIGNING", "CIPHER", "OPENS#", "FOR#"];
        let traffic = self.sessions.iter().map(|session| TrafficReport::cells(session.traffic.as_ref()));
        let rows = self.rows().zip(traffic).map(|(row, traffic)| [row, traffic.into()].concat());
        self.with_notes(table(&[&columns[..], &session_traffic::COLUMNS].concat(), rows))
    }
}

/// See `tenure session list`.
pub async fn list(cluster: &Admin, limit: usize) -> Result<SessionsReport, Failure> {
    let (_, addresses) = nodes::members(cluster).await.map_err(Failure::unanswered)?;
    Ok(of_nodes(&cluster.clone().within(ANSWER_WITHIN), &addresses, limit).await)
}

/// At most `limit` sessions of these nodes, by user.
pub async fn of_nodes(cluster: &Admin, addresses: &BTreeMap<u64, String>, limit: usize) -> SessionsReport {
    let (mut sessions, mut unanswered) = (Vec::new(), Vec::new());
    for (node, answer) in
        addresses.keys().zip(join_all(addresses.values().map(|address| with_traffic(cluster, address, limit))).await)
    {
        let node = NodeId::new(*node).to_string();
        let Ok((entries, traffic)) = answer else {
            unanswered.push(node);
            continue;
        };
        let report = |pb::SessionEntry { id, user, address, client, shares, dialect, signing, cipher, opens, age_seconds }| {
            let [signing, cipher] =
                [signing, cipher].map(|algorithm: String| Some(algorithm).filter(|algorithm| !algorithm.is_empty()));
            let client = ClientGuid::from_bytes(client.try_into().unwrap_or_default()).to_string();
            let traffic = traffic.get(&id).copied();
            SessionReport {
                user,
                address,
                node: node.clone(),
                shares,
                dialect,
                signing,
                cipher,
                opens,
                age_seconds,
                client,
                traffic,
            }
        };
        sessions.extend(entries.into_iter().map(report));
    }
    sessions.sort_by(|one, other| (&one.user, &one.address, &one.node).cmp(&(&other.user, &other.address, &other.node)));
    let more = sessions.len() > limit;
    sessions.truncate(limit);
    SessionsReport { sessions, more, unanswered }
}

async fn with_traffic(
    cluster: &Admin,
    address: &str,
    limit: usize,
) -> Result<(Vec<pb::SessionEntry>, BTreeMap<u64, TrafficReport>), AdminError> {
    let entries = of_node(cluster, address, limit).await?;
    let traffic = session_traffic::of_node(cluster, address, entries.last().map_or(0, |last| last.id)).await;
    Ok((entries, traffic))
}

/// The sessions of one node, until there are more than `limit`.
pub async fn of_node(cluster: &Admin, address: &str, limit: usize) -> Result<Vec<pb::SessionEntry>, AdminError> {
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

#[cfg(test)]
mod tests {
    use super::*;

    fn session(user: &str, total_micros: u64) -> SessionReport {
        let sums = pb::SessionTraffic { requests: 1, period_micros: 1_000_000, total_micros, ..pb::SessionTraffic::default() };
        SessionReport { user: user.to_owned(), traffic: Some(TrafficReport::of(&sums)), ..SessionReport::default() }
    }

    #[test]
    fn the_slowest_client_stays_although_its_name_comes_last() {
        let sessions = vec![session("ann", 10), session("bob", 200), session("zoe", 3000)];
        let shown = SessionsReport { sessions, more: false, unanswered: Vec::new() }.busiest(2);
        assert_eq!(shown.traffic_rows().map(|row| row[0].clone()).collect::<Vec<_>>(), ["zoe", "bob"]);
        assert!(shown.more);
    }
}
