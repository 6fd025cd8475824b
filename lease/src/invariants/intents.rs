//! Invariants of intents.

use super::{Violation, violated};
use crate::state::{Phase, State};

/// An intent stands only while a server can end it, and is in doubt only for a time.
pub(super) fn intents_end(state: &State) -> Result<(), Violation> {
    state.intent_records().try_for_each(|(number, granted)| {
        let has_owner = match granted.request {
            Some(request) => state.is_current(request.server, request.incarnation),
            None => state.owes_deletion(&granted.intent.file),
        };
        let ends = match granted.phase {
            Phase::Young(until) => has_owner && until > state.now(),
            Phase::Standing => has_owner,
            Phase::InDoubt(until) | Phase::Done(until) | Phase::Deleting(until) => until > state.now(),
        };
        if ends && number <= state.meta().breaks { Ok(()) } else { violated("intents_end", &granted.intent) }
    })
}
