//! What is due by now, in the order in which it fell due.

use super::Step;
use crate::caching::Caching;
use crate::state::{Deadline, HoldId, News, Standing};

impl Step<'_> {
    /// Lets everything expire that is due. What that sets free goes on before the next thing expires, as it would have in time.
    pub(super) fn expire(&mut self) {
        let now = self.state.now();
        while let Some((at, deadline)) = self.state.index().deadlines.first().copied() {
            if at > now {
                return;
            }
            match deadline {
                Deadline::Server(server) => {
                    self.quarantine_incarnation(server);
                    self.lose_life(server, true);
                }
                Deadline::Return(server, number) => self.forget_return(server, number),
                Deadline::Custody(folder) => self.age_custody(folder),
                Deadline::Promise(server, subject) => self.state.set_promise(server, subject, None),
                Deadline::Intent(number) => self.age_intent(number),
                Deadline::Break(hold) => self.revoke(hold),
                Deadline::Open(open) => self.scavenge(open),
                Deadline::Client(client) => self.state.set_lapses(client, None),
                Deadline::LostOpens(client) => self.age_lost_opens(client),
                Deadline::Period(period) => self.state.set_period(period, None),
            }
            self.resume();
        }
    }

    /// A break was not acknowledged in time: nothing is left of the lease, whatever the client was asked for, but its opens stay
    /// (MS-SMB2 3.3.6.5, LS-112, LS-113).
    pub(super) fn revoke(&mut self, id: HoldId) {
        let file = self.state.hold(id).expect("the deadline of a break is that of a hold").0.clone();
        let is_stranded = self.state.file(&file).is_some_and(|record| record.are_all_stranded_under(id, |_| true));
        self.lose_cache_under(&file, id);
        // The hold ends with its last open.
        let Some(mut hold) = self.state.hold(id).map(|(_, hold)| hold.clone()) else { return };
        hold.standing = Standing::Settled(Caching::None);
        if let Some(to) = self.state.file(&file).and_then(|record| self.state.route_of(record, id)) {
            self.number_notice(&mut hold, to, News::Revoked);
            self.tell_notice(&file, &hold);
        }
        let client = self.state.file(&file).and_then(|record| record.client_under(id));
        self.state.put_hold(&file, hold);
        if let HoldId::Delegation(open) = id
            && self.state.file(&file).is_some_and(|record| record.is_lasting_delegation(id))
        {
            self.empty_revoked(&file, open);
        }
        self.wake.insert(file.clone());
        if is_stranded {
            // The client was away or has forgotten the lease, so it has not ignored the break.
            self.tell_end_of_lease(&file, id);
        } else if let Some(client) = client {
            self.lapse(client);
        }
    }
}
