//! Follows the table's records of waiting locks and deny modes.
//!
//! A record has the client's call. The node that has the call's address carries it out again if
//! none of its tasks follows that record, as after a failover.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lease::{NlmKey, NlmRecord, NlmStep, State};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::Verdict;
use super::decode::Request;
use crate::connection::Peer;
use crate::credential::Credential;
use crate::life::Life;
use crate::status::{Result, Status};
use crate::v3::serving::Incoming;
use crate::xdr::{Reader, Writer};

const LOOK_EVERY: Duration = Duration::from_secs(1);
const RESUMED_AT_ONCE: usize = 64;

/// The two ends of a recorded call. The table stores them in front of the credential, the
/// procedure's number and its arguments, so this layout has to stay.
#[derive(Debug, Clone, Copy)]
pub(super) struct CallAddresses {
    pub(super) client: SocketAddr,
    pub(super) server: IpAddr,
}

impl CallAddresses {
    pub(super) fn of(record: &NlmRecord) -> Option<CallAddresses> {
        let start = record.call.first_chunk::<36>()?;
        CallAddresses::decode(&mut Reader::new(Bytes::copy_from_slice(start))).ok()
    }

    fn decode(from: &mut Reader) -> Result<CallAddresses> {
        let server = IpAddr::from(from.fixed::<16>()?).to_canonical();
        let client = IpAddr::from(from.fixed::<16>()?).to_canonical();
        let port = u16::try_from(from.u32()?).map_err(|_| Status::BADXDR)?;
        Ok(CallAddresses { client: SocketAddr::new(client, port), server })
    }
}

fn octets(address: IpAddr) -> [u8; 16] {
    match address {
        IpAddr::V4(address) => address.to_ipv6_mapped().octets(),
        IpAddr::V6(address) => address.octets(),
    }
}

impl Request {
    /// The call for its record.
    pub(super) fn recorded(&self, call: &Incoming) -> Vec<u8> {
        let Peer { client, server, .. } = *call.peer;
        let mut out = Vec::new();
        out.fixed(&octets(server)).fixed(&octets(client.ip())).u32(client.port().into());
        call.credential.encode(&mut out);
        out.u32(self.procedure).fixed(&self.arguments);
        out
    }
}

/// The records that a task of this node follows.
#[derive(Debug, Default)]
pub(crate) struct Followers(Arc<Mutex<BTreeMap<NlmKey, Arc<Follower>>>>);

/// The handle of one such task.
#[derive(Debug, Default)]
pub(in crate::v3) struct Follower {
    /// The record has ended, or the client has left this node.
    pub(in crate::v3) stop: CancellationToken,
    /// The table has answered the wait for the lock.
    pub(super) answered: CancellationToken,
    pub(super) ended: CancellationToken,
}

/// A task follows its record until this is dropped.
#[derive(Debug)]
pub(in crate::v3) struct Following {
    all: Followers,
    pub(in crate::v3) key: NlmKey,
    pub(in crate::v3) own: Arc<Follower>,
}

impl Followers {
    pub(super) fn get(&self, key: NlmKey) -> Option<Arc<Follower>> {
        self.0.lock().get(&key).cloned()
    }

    /// Stops the task that has followed the record before.
    pub(super) fn follow(&self, key: NlmKey, has_left: &CancellationToken) -> Following {
        let own = Arc::new(Follower { stop: has_left.child_token(), ..Follower::default() });
        if let Some(former) = self.0.lock().insert(key, Arc::clone(&own)) {
            former.stop.cancel();
        }
        Following { all: Followers(Arc::clone(&self.0)), key, own }
    }
}

impl Drop for Following {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        if all.get(&self.key).is_some_and(|known| Arc::ptr_eq(known, &self.own)) {
            all.remove(&self.key);
        }
        self.own.ended.cancel();
    }
}

impl Life {
    /// Keeps the node's tasks in line with the table's records. It runs until it is dropped.
    pub(crate) async fn follow_nlm_records(self: &Arc<Self>) {
        let permits = Arc::new(Semaphore::new(RESUMED_AT_ONCE));
        let mut resuming = BTreeSet::new();
        let mut tasks = JoinSet::new();
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            while let Some(Ok(key)) = tasks.try_join_next() {
                resuming.remove(&key);
            }
            let followed = self.nlm_followers.0.lock().clone();
            let list = |state: &State| state.nlm_records().iter().map(|(key, record)| (*key, CallAddresses::of(record))).collect();
            let Ok(records): files::Result<BTreeMap<_, _>> = self.service.read_own_table(list).await else { continue };
            self.stop_without_record(followed.iter().filter(|(key, _)| !records.contains_key(key)).collect()).await;
            let mut is_own = BTreeMap::new();
            for (key, ends) in records.into_iter().filter(|(key, _)| !followed.contains_key(key)) {
                let Some(CallAddresses { server, .. }) = ends else { continue };
                if *is_own.entry(server).or_insert_with(|| self.has_address(server)) && resuming.insert(key) {
                    tasks.spawn(Arc::clone(self).resume_in_turn(key, Arc::clone(&permits)));
                }
            }
        }
    }

    fn has_address(&self, server: IpAddr) -> bool {
        self.pool.is_reached_at(server, self.config.listen.ip())
    }

    /// Stops each of these tasks whose record has ended. This node's copy of the table may lag, so it
    /// checks the newest state first.
    async fn stop_without_record(&self, followers: Vec<(&NlmKey, &Arc<Follower>)>) {
        for (&key, follower) in followers {
            if self.service.read_table(move |state| state.nlm_record(key).is_none()).await == Ok(true) {
                follower.stop.cancel();
            }
        }
    }

    async fn resume_in_turn(self: Arc<Self>, key: NlmKey, permits: Arc<Semaphore>) -> NlmKey {
        let _permit = permits.acquire().await;
        if let Err(status) = Box::pin(self.resume(key)).await {
            tracing::debug!(%key, status = status.name(), "cannot resume a request of an NFS 3 client; retrying");
        }
        key
    }

    async fn resume(self: &Arc<Self>, key: NlmKey) -> Result<()> {
        let read = async || self.service.read_table(move |state| state.nlm_record(key).cloned()).await;
        let Some(record) = read().await? else { return Ok(()) };
        let mut from = Reader::new(Bytes::copy_from_slice(&record.call));
        let CallAddresses { client, server } = CallAddresses::decode(&mut from)?;
        let credential = Arc::new(Credential::decode(&mut from)?);
        let request = Request::decode(from.u32()?, &mut from).map_err(|_| Status::BADXDR)?.resumed();
        let turn = self.lock_order.enter(client.ip(), request.process());
        turn.wait().await;
        // A request of the client may have had the turn before.
        if read().await?.as_ref() != Some(&record) || self.nlm_followers.get(key).is_some() {
            return Ok(());
        }
        let leaving = self.pool.departure_of(server).ok_or(Status::DELAY)?;
        let peer = Arc::new(Peer::without_connection(client, SocketAddr::new(server, self.config.listen.port()), leaving));
        let call = Incoming { life: Arc::clone(self), peer, credential, xid: 0, hash: 0 };
        let step = if record.is_offered {
            // The former node may have told the client, which would refuse a second call.
            NlmStep::End
        } else {
            match call.serve(&request).await {
                Err(Status::ACCESS | Status::STALE | Status::NOENT | Status::ROFS) => NlmStep::Undo,
                // Another client has opened the file while no node had the deny mode.
                Ok(outcome) if outcome.verdict == Verdict::Denied => NlmStep::End,
                served => return served.map(drop),
            }
        };
        Ok(self.service.change_nlm_record(key, step).await.map(drop)?)
    }
}
