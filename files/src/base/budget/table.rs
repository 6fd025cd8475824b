//! The budget of the lease table, and each client's part of it (docs/budgets.md).
//!
//! The table knows no client addresses, and its rules must not depend on a node's memory. So each
//! node checks the budget before it sends a request to the table. The node reads the sizes from its
//! own replica. The other nodes report their memory limits and their largest clients.

mod crowded;
mod ledger;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::Duration;

use lease::{ClientGuid, ServerId, State};
use parking_lot::Mutex;
use rpc::NearTable;
use rpc::proto::v1 as pb;
use tokio::time::{Instant, sleep_until};

use self::crowded::CrowdedFiles;
pub(crate) use self::crowded::Growth;
use self::ledger::{Count, Ledger};
use super::kept::{OverBudget, note_refusal};
use super::{host, memory_limit};
use crate::base::origin::Origin;

/// The minimum interval between counts, so that a refused client cannot keep the node counting.
const COUNT_AT_MOST_EVERY: Duration = Duration::from_millis(20);
/// A new session reaches this node's replica of the table within this time.
const SESSION_ARRIVES_WITHIN: Duration = Duration::from_secs(10);

/// The client that a request's part of the table is charged to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Account {
    /// A user's account sorts before a guest's. `Owners::count` relies on that order.
    is_guest: bool,
    host: IpAddr,
}

impl Account {
    pub(crate) fn of(origin: &Origin, is_guest: bool) -> Account {
        Account { is_guest, host: host(origin.address) }
    }

    pub(crate) fn note_refusal(origin: &Origin) {
        note_refusal(&origin.client.host, &"room in the lease table");
    }
}

#[derive(Debug, Default)]
pub(crate) struct TableBudget {
    ledger: Mutex<Ledger>,
    owners: Mutex<Owners>,
    crowded: Mutex<CrowdedFiles>,
    /// When the last count began. The node holds this lock while counting.
    counted: tokio::sync::Mutex<Option<Instant>>,
}

/// The accounts of the table's clients that have used this node.
#[derive(Debug, Default)]
struct Owners {
    /// The time of each owner's last logon. An entry outlives the session, as durable opens do.
    known: BTreeMap<(ClientGuid, Account), Instant>,
    len_after_count: usize,
}

/// Table memory reserved for one request. The bytes stay reserved after this value is dropped,
/// until the node has counted the table again.
#[derive(Debug)]
#[must_use]
pub(crate) struct TableReservation {
    budget: Arc<TableBudget>,
    account: Account,
    bytes: u64,
}

impl Drop for TableReservation {
    fn drop(&mut self) {
        self.budget.ledger.lock().finish(self.account, self.bytes);
    }
}

/// The memory that the table may take on this node.
pub fn table_room() -> u64 {
    memory_limit() / 4
}

impl Owners {
    /// The machines that have used this node as `client`.
    fn hosts_of(&self, client: ClientGuid) -> BTreeSet<IpAddr> {
        let lowest = Account { is_guest: false, host: Ipv4Addr::UNSPECIFIED.into() };
        let owners = self.known.range((client, lowest)..).map(|(owner, _)| owner);
        owners.take_while(|(known, _)| *known == client).map(|(_, account)| account.host).collect()
    }

    /// Sums the table's memory by account, and forgets the clients that have left the table.
    fn count(&mut self, state: &State, own: ServerId, budget: u64) -> Count {
        let mut count = Count::of_table(state.bytes());
        if !count.is_large(budget) && self.known.len() <= 2 * self.len_after_count + 1024 {
            return count;
        }
        let mut with_logon = BTreeSet::new();
        self.known.retain(|&(client, account), logged_on| {
            let (bytes, oldest) = (state.bytes_of(client), state.servers_of(client).next());
            let is_here = state.servers_of(client).any(|server| server == own) || oldest.is_none() && bytes > 0;
            // Windows has one ClientGuid for its users and its guests. The users' opens must not
            // use up the guests' part.
            let is_counted_already = account.is_guest && with_logon.contains(&(client, account.host));
            if is_here && !is_counted_already {
                count.add(account, bytes, oldest.is_none_or(|server| server == own));
            }
            with_logon.extend((!account.is_guest).then_some((client, account.host)));
            is_here || logged_on.elapsed() < SESSION_ARRIVES_WITHIN
        });
        self.len_after_count = self.known.len();
        count
    }
}

impl TableBudget {
    /// Records that `account` has started a session as `client`.
    pub(crate) fn note_owner(&self, client: ClientGuid, account: Account) {
        self.owners.lock().known.insert((client, account), Instant::now());
    }

    /// Reserves `bytes` of the table for a request. Fails if the account would exceed its part.
    pub(crate) async fn admit(
        self: &Arc<Self>,
        near: &NearTable,
        own: ServerId,
        account: Account,
        bytes: u64,
    ) -> Result<TableReservation, OverBudget> {
        let room = table_room();
        let is_admitted = {
            let mut ledger = self.ledger.lock();
            !ledger.needs_count(room) && ledger.try_begin(room, account, bytes)
        };
        if !is_admitted {
            // Only a count shows what has been closed or unlocked since the last one.
            Box::pin(self.count(near, own)).await;
            if !self.ledger.lock().try_begin(room, account, bytes) {
                return Err(OverBudget);
            }
        }
        Ok(TableReservation { budget: Arc::clone(self), account, bytes })
    }

    /// Waits for a count of the table that begins after this call. Concurrent callers share one.
    pub(crate) async fn count(self: &Arc<Self>, near: &NearTable, own: ServerId) {
        let asked = Instant::now();
        let mut counted = self.counted.lock().await;
        match *counted {
            Some(last) if last > asked => return,
            Some(last) => sleep_until(last + COUNT_AT_MOST_EVERY).await,
            None => {}
        }
        let (begun, this, budget) = (Instant::now(), Arc::clone(self), self.ledger.lock().begin_count(table_room()));
        if let Some((_, count)) = near.read(move |state| this.owners.lock().count(state, own, budget)).await {
            self.ledger.lock().end_count(count);
        }
        *counted = Some(begun);
    }

    /// The answer to another node's `ReportTableUse`.
    pub(crate) fn report(&self) -> pb::ReportTableUseResponse {
        self.ledger.lock().report(table_room())
    }

    /// The bytes of the lease table at the last count, and the table's budget.
    pub(crate) fn in_use(&self) -> (u64, u64) {
        self.ledger.lock().in_use(table_room())
    }

    /// True while the table is so large that the other nodes' use has to be followed closely.
    pub(crate) fn is_large(&self) -> bool {
        self.ledger.lock().is_large(table_room())
    }

    /// Notes the reports of some members, and forgets those of former members.
    pub(crate) fn note_reports<'a>(
        &self,
        reports: impl Iterator<Item = (&'a str, Option<pb::ReportTableUseResponse>)>,
        is_member: impl Fn(&str) -> bool,
    ) {
        let mut ledger = self.ledger.lock();
        for (member, report) in reports {
            ledger.note_report(member, report);
        }
        ledger.keep_reports(is_member);
    }
}
