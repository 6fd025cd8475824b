//! The clients of a running server, for its node and its operators.

use std::collections::BTreeMap;
use std::sync::Arc;

use lease::{OpenId, SessionId};
use rpc::proto::v1 as pb;
use tokio::sync::watch;

use crate::crypto::{Cipher, SigningAlgorithm};
use crate::life::Life;
use crate::session::Session;
use crate::wire::negotiate::Dialect;

/// A handle to the sessions of a server. It has none while the server has no contact with the cluster.
#[derive(Debug, Clone)]
pub struct Clients(pub(crate) watch::Receiver<Option<Arc<Life>>>);

impl Clients {
    fn life(&self) -> Option<Arc<Life>> {
        self.0.borrow().clone()
    }

    fn all(&self) -> Vec<Arc<Session>> {
        self.life().map(|life| life.all_sessions()).unwrap_or_default()
    }

    /// The number of sessions.
    pub fn count(&self) -> usize {
        self.life().map_or(0, |life| life.counts().0)
    }

    /// At most `most` sessions with an id above `after`, by id.
    pub fn sessions(&self, after: u64, most: usize) -> Vec<pb::SessionEntry> {
        self.after(after).iter().take(most).map(|session| entry(session)).collect()
    }

    /// The recent traffic of the same sessions.
    pub fn traffic(&self, after: u64, most: usize) -> Vec<pb::SessionTraffic> {
        self.after(after).iter().take(most).map(|session| session.usage.traffic.report(session.id)).collect()
    }

    fn after(&self, id: u64) -> Vec<Arc<Session>> {
        let mut sessions = self.all();
        sessions.retain(|session| session.id.get() > id);
        sessions.sort_unstable_by_key(|session| session.id);
        sessions
    }

    /// The number of tree connects to each share, by its id.
    pub fn connections(&self) -> BTreeMap<u64, u64> {
        let mut counts = BTreeMap::new();
        for (_, share) in self.all().iter().flat_map(|session| session.disk_trees()) {
            *counts.entry(share.config().share.get()).or_default() += 1;
        }
        counts
    }

    /// Disconnects the clients that the present users, shares and settings would refuse.
    pub async fn apply_changes(&self) {
        if let Some(life) = self.life() {
            life.apply_changes().await;
        }
    }

    /// Closes an open. Returns its share and path, or none if no session has it.
    pub async fn close(&self, open: OpenId) -> Option<String> {
        self.life()?.close_for_operator(open).await
    }

    /// The opens with an id above `after`, by id. Opens for attributes only are left out, because
    /// they are in nobody's way and their ids are this node's alone.
    pub fn open_files(&self, after: u64) -> impl Iterator<Item = pb::OpenFileEntry> + use<> {
        let mut opens = Vec::new();
        for session in self.all() {
            let later = session.opens().into_iter().filter(|open| open.id.get() > after && !open.has_local_id());
            opens.extend(later.map(|open| (open, Arc::clone(&session))));
        }
        opens.sort_unstable_by_key(|(open, _)| open.id);
        opens.into_iter().map(|(open, session)| pb::OpenFileEntry {
            id: open.id.get(),
            user: session.user_name().to_owned(),
            path: open.listed_path(),
            access: open.access.bits(),
            address: address_of(&session),
            ..Default::default()
        })
    }

    /// One page of the [open files](Clients::open_files).
    pub fn opens(&self, wanted: &pb::ListOwnOpensRequest) -> Vec<pb::OpenFile> {
        let files = self.open_files(wanted.after);
        let files = files.map(|pb::OpenFileEntry { id, user, path, access, .. }| pb::OpenFile { id, user, path, access });
        files.filter(|file| files::is_wanted(wanted, file)).take(wanted.page_size as usize).collect()
    }

    /// Ends sessions, and closes their files.
    pub async fn end(&self, sessions: &[u64]) {
        if let Some(life) = self.life() {
            life.end_for_administrator(sessions.iter().copied().map(SessionId::new)).await;
        }
    }
}

fn address_of(session: &Session) -> String {
    session.channels().first().map(|channel| channel.connection.peer.clone()).unwrap_or_default()
}

fn entry(session: &Session) -> pb::SessionEntry {
    let mut shares: Vec<String> = session.disk_trees().iter().map(|(_, share)| share.config().name.clone()).collect();
    shares.sort_unstable();
    shares.dedup();
    let signing = match session.settled.signing {
        SigningAlgorithm::HmacSha256 => "HMAC-SHA256",
        SigningAlgorithm::AesCmac => "AES-CMAC",
        SigningAlgorithm::AesGmac => "AES-GMAC",
    };
    let cipher = session.settled.cipher.filter(|_| session.usage.encrypts()).map_or("", |cipher| match cipher {
        Cipher::Aes128Ccm => "AES-128-CCM",
        Cipher::Aes128Gcm => "AES-128-GCM",
        Cipher::Aes256Ccm => "AES-256-CCM",
        Cipher::Aes256Gcm => "AES-256-GCM",
    });
    pb::SessionEntry {
        id: session.id.get(),
        user: session.user_name().to_owned(),
        address: address_of(session),
        client: session.client.to_bytes().to_vec(),
        shares,
        dialect: DIALECT_NAMES
            .iter()
            .find(|(dialect, _)| *dialect == session.settled.dialect)
            .map_or("", |(_, name)| name)
            .to_owned(),
        signing: if session.signing_required || session.usage.signs() { signing } else { "" }.to_owned(),
        cipher: cipher.to_owned(),
        opens: session.open_count() as u64,
        age_seconds: session.usage.age().as_secs(),
    }
}

/// The dialects as people write them.
pub const DIALECT_NAMES: [(Dialect, &str); 5] = [
    (Dialect::SMB_2_0_2, "2.0.2"),
    (Dialect::SMB_2_1, "2.1"),
    (Dialect::SMB_3_0, "3.0"),
    (Dialect::SMB_3_0_2, "3.0.2"),
    (Dialect::SMB_3_1_1, "3.1.1"),
];
