//! LEASE_BREAK_ACK (MS-SMB2 3.3.5.22.2).

use super::Step;
use crate::caching::Caching;
use crate::id::{ClientGuid, Generation, LeaseKey, RequestId};
use crate::mutation::Mutation;
use crate::outcome::{Outcome, Rejection};
use crate::state::{Answer, HoldId};

impl Step<'_> {
    /// Refuses, or replies and lets the break go on to its next stage or end: the reply has to come before what follows (LS-102).
    pub(super) fn acknowledge(
        &mut self,
        id: RequestId,
        (client, key): (ClientGuid, LeaseKey),
        bits: u32,
        generation: Option<Generation>,
    ) -> Option<Answer> {
        let lease = HoldId::lease(client, key);
        let Some((file, hold)) = self.state.hold(lease) else {
            return Some(Err(Rejection::NoSuchLease));
        };
        let file = file.clone();
        let hold = hold.clone();
        let has_stranded_opens = self.note_answer_under(&file, lease);
        if has_stranded_opens && hold.breaking().is_none() {
            // The client answers a break that took nothing.
            return Some(Ok(Outcome::Acknowledged { state: hold.current() }));
        }
        let is_meant = generation.is_none_or(|meant| meant == hold.generation) || Mutation::StaleAcknowledgementCounts.is_on();
        let Some(breaking) = hold.breaking().filter(|_| is_meant) else {
            return Some(Err(Rejection::NotBreaking));
        };
        // The subset is one of bits, not of numbers: RH is less than RW as a number (LS-100).
        let may_keep = |state: &Caching| state.is_subset_of(breaking.requested()) || Mutation::ClientKeepsTooMuch.is_on();
        let Some(state) = Caching::from_bits(bits).filter(may_keep) else {
            self.repeat_ignored_break(&file, lease);
            return Some(Err(Rejection::AckExceedsTarget));
        };
        self.reply(id, Ok(Outcome::Acknowledged { state }));
        self.use_opens_under(&file, lease);
        self.restore_timeouts_under(&file, lease);
        self.come_to(&file, lease, state);
        self.close_unreconnectable(&file, lease, state);
        None
    }
}
