//! The model servers: their requests, their early answers and their ends.

use std::time::Duration;

use lease::{
    Action, Borrower, Command, CustodyCommand, EarlyOpen, FailoverCommand, Folder, Incarnation, NoticeNumber, Open, OpenId,
    Request, RequestId, Seal, Sequence, ServerId,
};

use crate::client::{FOLDER, file_key};
use crate::world::World;

const TTL: Duration = Duration::from_secs(600);

#[derive(Debug, Default)]
pub(crate) struct Server {
    pub(crate) incarnation: u64,
    pub(crate) sequence: u64,
    pub(crate) is_running: bool,
    /// After a kill: when the cluster notices it, and the server starts again.
    pub(crate) restarts_at: u64,
    pub(crate) notices_seen: NoticeNumber,
    /// The table waits for a request that confirms a notice.
    pub(crate) owes_confirmation: bool,
    /// The id of the next early open, while the server has the folder.
    pub(crate) next_early_id: Option<OpenId>,
    pub(crate) has_to_return_folder: bool,
    pub(crate) unrecorded: Vec<EarlyOpen>,
}

impl Server {
    pub(crate) fn next_request(&mut self, number: usize) -> Request {
        self.sequence += 1;
        self.owes_confirmation = false;
        let id = RequestId {
            server: ServerId::new(number as u64 + 1),
            incarnation: Incarnation::new(self.incarnation),
            sequence: Sequence::new(self.sequence),
        };
        // At most one request is parked, and it is never this far behind.
        Request { id, floor: Sequence::new(self.sequence.saturating_sub(10_000)), notices_seen: self.notices_seen }
    }
}

impl World {
    pub(crate) fn start_server(&mut self, server: usize) {
        let incarnation = self.servers[server].incarnation + 1;
        self.servers[server] = Server { incarnation, is_running: true, ..Server::default() };
        self.call(server, Command::StartServer { ttl: TTL }).unwrap();
        self.call(server, Command::AcceptFreeUse).unwrap();
        self.call(server, Action::Failover(FailoverCommand::Accept)).unwrap();
    }

    /// Does what a server does by itself. With `renews` it also renews its registration.
    pub(crate) fn tend_server(&mut self, server: usize, renews: bool) {
        if !self.servers[server].is_running {
            if self.now >= self.servers[server].restarts_at {
                self.call(server, Command::ServerDied { removed: [].into() }).unwrap();
                self.start_server(server);
            }
            return;
        }
        if self.servers[server].has_to_return_folder || self.rng.percent(20) {
            self.record_early_opens(server);
        }
        if std::mem::take(&mut self.servers[server].has_to_return_folder) {
            self.servers[server].next_early_id = None;
            self.call(server, Command::Custody(CustodyCommand::Return(Folder::beside(&file_key(0), FOLDER)))).unwrap();
        }
        if renews || self.servers[server].owes_confirmation {
            self.call(server, Command::RenewServer).unwrap();
        }
    }

    pub(crate) fn record_early_opens(&mut self, server: usize) {
        for early in std::mem::take(&mut self.servers[server].unrecorded) {
            self.call(server, Command::Custody(CustodyCommand::Record(Box::new(early)))).unwrap();
        }
    }

    /// Grants an open without the log, if the table allows that.
    pub(crate) fn open_early(&mut self, server: usize, open: &Open) -> Option<(OpenId, Seal)> {
        self.record_early_opens(server);
        if let Some(request) = self.state.borrow_request_for(open, &Borrower::new(ServerId::new(server as u64 + 1))) {
            self.call(server, Action::Early(request)).ok()?;
        }
        let lender = &mut self.servers[server];
        let id = lender.next_early_id.filter(|_| !lender.has_to_return_folder)?;
        let seal = self.state.early_grant(open)?.sealer()?(id);
        lender.next_early_id = Some(OpenId::new(id.get() + 1));
        lender.unrecorded.push(EarlyOpen { id, folder: FOLDER, open: open.clone(), written: true, deleting: false });
        Some((id, seal))
    }

    pub(crate) fn drain(&mut self, server: usize) {
        self.mark("drains");
        self.record_early_opens(server);
        for client in self.clients_of(server) {
            let link = self.leave(client);
            self.call(server, Action::Failover(FailoverCommand::HandOver(link.connection))).unwrap();
        }
    }

    /// The cluster notices the kill within three seconds, so some clients are back before that.
    pub(crate) fn kill(&mut self, server: usize) {
        self.mark("kills");
        self.servers[server].is_running = false;
        self.servers[server].restarts_at = self.now + self.rng.below(3000);
        let orphans = std::mem::take(&mut self.servers[server].unrecorded);
        for client in self.clients_of(server) {
            self.leave(client);
            for handle in
                self.clients[client].handles.values_mut().filter(|handle| orphans.iter().any(|early| early.id == handle.id))
            {
                handle.orphaned_at = Some(self.now);
            }
        }
    }

    fn clients_of(&self, server: usize) -> Vec<usize> {
        (0..self.clients.len()).filter(|client| self.clients[*client].link.is_some_and(|link| link.server == server)).collect()
    }
}
