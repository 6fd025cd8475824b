//! Finds the first try of a request that its client repeats (docs/inside-failover.md).

use std::sync::Arc;

use super::{Granted, Phase, Role, State};
use crate::id::FileKey;
use crate::intent::{EarlierTry, Intent, NameChange, RequestKey};
use crate::levels::ALL_CHANGES_KEYED_SINCE;
use crate::outcome::Rejection;

impl State {
    /// The record that a request with this key repeats. A request with several steps has a record
    /// for each, and its repeat takes them in their order.
    pub(crate) fn repeated_by(&self, key: RequestKey) -> Option<(u64, &Granted)> {
        let is_repeated = |(_, granted): &(u64, &Granted)| {
            let Some(first) = granted.intent.key.filter(|first| first.client == key.client) else { return false };
            // A client sends no request twice in one SMB session.
            let is_resent = granted.is_claimed || first.session.is_some_and(|session| !self.knows_session(session));
            // The end of the session has closed the request's open, so the mark was never set.
            is_resent && !matches!(granted.phase, Phase::Deleting(_))
        };
        let mut records = self.intents_with(key.hash, Role::Keyed).filter(is_repeated);
        if self.rule_level() >= ALL_CHANGES_KEYED_SINCE { records.next() } else { records.last() }
    }

    /// None if the request is new, or if its first try has changed nothing.
    #[doc(hidden)]
    pub fn earlier_try(&self, key: RequestKey) -> Option<EarlierTry> {
        let (_, granted) = self.repeated_by(key)?;
        // The table records a delete-on-close when the open ends. The file keeps its name until a
        // server has deleted it.
        let awaits_deletion = granted.intent.change == NameChange::Remove && self.owes_deletion(&granted.intent.file);
        Some(if granted.is_only_kept() && !awaits_deletion { EarlierTry::Done } else { EarlierTry::Undecided })
    }

    /// The intent of the try that [`earlier_try`](State::earlier_try) reports.
    pub fn intent_of_earlier_try(&self, key: RequestKey) -> Option<&Arc<Intent>> {
        self.repeated_by(key).map(|(_, granted)| &granted.intent)
    }

    /// True while a compound of Linux or a Mac is on its way to delete the file.
    pub(crate) fn is_being_deleted_by_path(&self, file: &FileKey) -> bool {
        let is_under_way =
            |granted: &Granted| matches!(granted.phase, Phase::Deleting(_)) && self.check_session_of(&granted.intent).is_ok();
        self.rule_level() >= ALL_CHANGES_KEYED_SINCE && self.intents_about(file).any(|(_, granted)| is_under_way(granted))
    }

    /// Refuses the request of an SMB session that has ended, because its client may have repeated
    /// the request in its next session.
    pub(crate) fn check_session_of(&self, intent: &Intent) -> Result<(), Rejection> {
        let has_ended = intent.key.and_then(|key| key.session).is_some_and(|session| !self.knows_session(session));
        if has_ended { Err(Rejection::NoSuchSession) } else { Ok(()) }
    }

    /// True if the table has the record of a request that came in this slot.
    #[doc(hidden)]
    pub fn has_request_in(&self, slot: u64) -> bool {
        self.intents_with(slot, Role::InSlot).next().is_some()
    }
}
