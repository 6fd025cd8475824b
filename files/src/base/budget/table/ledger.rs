//! The sums by which a node decides whether a client may add to the lease table.
//!
//! A client's use is the sum of its bytes at the last count, the bytes that other nodes report, and
//! the bytes that this node has admitted since the count. So the sums can be too high between two
//! counts. They are too low only by what other nodes have admitted since their last report.

use std::collections::BTreeMap;

use rpc::proto::v1 as pb;

use super::Account;
use crate::base::budget::{Part, Parts, network};

/// All guests together may use the budget divided by this number.
const GUEST_BUDGET_DIVISOR: u64 = 8;
/// A report lists this many of the node's largest clients. It sums the others by network, and lists
/// as many networks. Those that it omits use too little to be refused.
const REPORTED_MAX: usize = 256;

/// Bytes of the table by account.
#[derive(Debug, Default)]
struct Sums {
    all: u64,
    guests: u64,
    of_users: Parts,
    of_guests: Parts,
}

impl Sums {
    fn parts_for(&mut self, account: Account) -> &mut Parts {
        if account.is_guest { &mut self.of_guests } else { &mut self.of_users }
    }

    fn add(&mut self, account: Account, bytes: u64) {
        self.all += bytes;
        self.guests += if account.is_guest { bytes } else { 0 };
        self.parts_for(account).add(account.host, bytes);
    }

    fn subtract(&mut self, account: Account, bytes: u64) {
        self.all -= bytes;
        self.guests -= if account.is_guest { bytes } else { 0 };
        self.parts_for(account).subtract(account.host, bytes);
    }

    fn accounts(&self) -> impl Iterator<Item = (Account, u64)> {
        let users = self.of_users.hosts().map(|(host, bytes)| (Account { is_guest: false, host }, bytes));
        let guests = self.of_guests.hosts().map(|(host, bytes)| (Account { is_guest: true, host }, bytes));
        users.chain(guests)
    }

    fn largest_first(&self) -> Vec<(Account, u64)> {
        let mut accounts: Vec<_> = self.accounts().collect();
        accounts.sort_unstable_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
        accounts
    }
}

/// One measurement of the table's memory.
#[derive(Debug, Default)]
pub(super) struct Count {
    table: u64,
    /// The clients that this node reports. Only the node with a client's oldest connection reports
    /// that client, so that no client is counted twice.
    reported: Sums,
    /// All clients that use this node.
    connected: Sums,
}

impl Count {
    pub(super) fn of_table(table: u64) -> Count {
        Count { table, ..Count::default() }
    }

    pub(super) fn add(&mut self, account: Account, bytes: u64, is_reported: bool) {
        self.connected.add(account, bytes);
        if is_reported {
            self.reported.add(account, bytes);
        }
    }

    /// False while the table is so small that no client can be over its part.
    pub(super) fn is_large(&self, budget: u64) -> bool {
        self.table > budget / GUEST_BUDGET_DIVISOR / 2
    }
}

/// Another node's last answer.
#[derive(Debug)]
struct Report {
    room: u64,
    sums: Sums,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    count: Count,
    reports: BTreeMap<String, Report>,
    /// The requests that the table has not answered yet.
    pending: Sums,
    /// The requests that the table has answered since the last count began.
    recent: Sums,
    /// The requests that the running count will see.
    in_count: Sums,
}

impl Ledger {
    /// The lowest table memory limit of any node. `room` is this node's limit.
    fn budget(&self, room: u64) -> u64 {
        self.reports.values().map(|report| report.room).fold(room, u64::min)
    }

    pub(super) fn in_use(&self, room: u64) -> (u64, u64) {
        (self.count.table, self.budget(room))
    }

    pub(crate) fn is_large(&self, room: u64) -> bool {
        self.count.is_large(self.budget(room))
    }

    /// True if this node has admitted enough to need a new count. The other nodes may have admitted
    /// as much meanwhile.
    pub(super) fn needs_count(&self, room: u64) -> bool {
        self.recent.all > self.budget(room) / 32
    }

    /// Notes a request as pending, if it fits.
    pub(super) fn try_begin(&mut self, room: u64, account: Account, bytes: u64) -> bool {
        let (budget, Count { table, reported, connected }) = (self.budget(room), &self.count);
        let admitted = |part: &dyn Fn(&Sums) -> u64| part(&self.pending) + part(&self.recent) + part(&self.in_count) + bytes;
        let used = |part: &dyn Fn(&Sums) -> u64| {
            let elsewhere: u64 = self.reports.values().map(|report| part(&report.sums)).sum();
            part(connected).max(part(reported) + elsewhere) + admitted(part)
        };
        let host = account.host;
        let part = Part {
            own: used(&|sums| sums.of_users.of(host).own + sums.of_guests.of(host).own),
            of_network: used(&|sums| sums.of_users.of(host).of_network + sums.of_guests.of(host).of_network),
        };
        let mut fits = part.is_fair(budget, table + admitted(&|sums| sums.all));
        if account.is_guest {
            let part = Part {
                own: used(&|sums| sums.of_guests.of(host).own),
                of_network: used(&|sums| sums.of_guests.of(host).of_network),
            };
            fits &= part.is_fair(budget / GUEST_BUDGET_DIVISOR, used(&|sums| sums.guests));
        }
        if fits {
            self.pending.add(account, bytes);
        }
        fits
    }

    pub(super) fn finish(&mut self, account: Account, bytes: u64) {
        self.pending.subtract(account, bytes);
        self.recent.add(account, bytes);
    }

    /// Hands the answered requests to the count that begins now. Returns the budget.
    pub(super) fn begin_count(&mut self, room: u64) -> u64 {
        for (account, bytes) in std::mem::take(&mut self.recent).accounts() {
            self.in_count.add(account, bytes);
        }
        self.budget(room)
    }

    pub(super) fn end_count(&mut self, count: Count) {
        (self.count, self.in_count) = (count, Sums::default());
    }

    pub(super) fn report(&self, room: u64) -> pb::ReportTableUseResponse {
        let mut largest = self.count.reported.largest_first();
        // A machine could otherwise hide its use from the other nodes behind many addresses.
        let mut networks = Sums::default();
        for (account, bytes) in largest.split_off(largest.len().min(REPORTED_MAX)) {
            networks.add(Account { host: network(account.host), ..account }, bytes);
        }
        largest.extend(networks.largest_first().into_iter().take(REPORTED_MAX));
        let clients = largest
            .into_iter()
            .map(|(account, bytes)| pb::TableUse { host: account.host.to_string(), is_guest: account.is_guest, bytes })
            .collect();
        pb::ReportTableUseResponse { room_bytes: room, guest_bytes: self.count.reported.guests, clients }
    }

    /// Records a node's report. A node that did not answer keeps its memory limit, because it must
    /// load the table when it returns. Its sums are cleared, because its clients fail over.
    pub(crate) fn note_report(&mut self, node: &str, answer: Option<pb::ReportTableUseResponse>) {
        let Some(pb::ReportTableUseResponse { room_bytes, guest_bytes, clients }) = answer else {
            self.reports.entry(node.to_owned()).and_modify(|report| report.sums = Sums::default());
            return;
        };
        let mut sums = Sums::default();
        for pb::TableUse { host, is_guest, bytes } in clients {
            host.parse().into_iter().for_each(|host| sums.add(Account { is_guest, host }, bytes));
        }
        self.reports.insert(node.to_owned(), Report { room: room_bytes, sums: Sums { guests: guest_bytes, ..sums } });
    }

    /// Forgets the nodes that have left the cluster.
    pub(crate) fn keep_reports(&mut self, is_member: impl Fn(&str) -> bool) {
        self.reports.retain(|node, _| is_member(node));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ROOM: u64 = 100_000;

    fn account(last: u8, is_guest: bool) -> Account {
        Account { is_guest, host: [10, 0, 0, last].into() }
    }

    /// Lets a client take all that it may, and returns that amount.
    fn grab(ledger: &mut Ledger, room: u64, account: Account) -> u64 {
        (0..=room).find(|_| !ledger.try_begin(room, account, 1)).unwrap_or_default()
    }

    #[test]
    fn a_client_that_fills_its_part_through_one_node_is_refused_by_a_larger_one_too() {
        let (heavy, [mut small, mut large]) = (account(1, false), <[Ledger; 2]>::default());
        let taken = grab(&mut small, ROOM, heavy);
        assert_eq!(taken, 65_625);
        let mut count = Count::of_table(taken);
        count.add(heavy, taken, true);
        small.end_count(count);
        large.end_count(Count::of_table(taken));
        large.note_report("n1", Some(small.report(ROOM)));
        assert_eq!([heavy, account(1, true)].map(|account| grab(&mut large, 10 * ROOM, account)), [0, 0]);
        assert_eq!(grab(&mut large, 10 * ROOM, account(2, false)), 16_406);
    }

    #[test]
    fn guests_share_an_eighth_and_leave_the_rest() {
        let mut ledger = Ledger::default();
        let taken: Vec<u64> = (0..=255).map(|last| grab(&mut ledger, ROOM, account(last, true))).collect();
        assert_eq!((taken[0], taken.iter().sum()), (8203, ROOM / 8));
        assert!(grab(&mut ledger, ROOM, account(255, false)) > ROOM / 2);
    }

    #[test]
    fn a_count_frees_what_was_closed_but_not_what_is_pending() {
        let (mut ledger, client) = (Ledger::default(), account(1, false));
        assert!(ledger.try_begin(ROOM, client, 60_000) && ledger.try_begin(ROOM, client, 5000));
        ledger.finish(client, 60_000);
        assert!(ledger.needs_count(ROOM));
        ledger.begin_count(ROOM);
        assert!(!ledger.try_begin(ROOM, client, 1000));
        ledger.end_count(Count::of_table(0));
        assert_eq!(grab(&mut ledger, ROOM, client), 60_625);
    }
}
