//! Writes each command and its outcome to the audit log (target `audit`) of the node that was
//! asked.

use tonic::Status;

use crate::convert::BadField;
use crate::events::{EventKind, Events};
use crate::limits::REASON_BYTES_MAX;
use crate::server::access;

/// An operator's command with its reason, for the audit log and the events.
#[derive(Debug)]
pub struct AuditedCommand<'a> {
    events: &'a Events,
    reason: &'a str,
}

impl<'a> AuditedCommand<'a> {
    /// Fails if the reason is too long.
    pub fn new(events: &'a Events, reason: &'a str) -> Result<AuditedCommand<'a>, BadField> {
        if reason.len() > REASON_BYTES_MAX {
            return Err(BadField::new("reason", format!("must have at most {REASON_BYTES_MAX} bytes, got {}", reason.len())));
        }
        Ok(AuditedCommand { events, reason })
    }

    /// Logs the start of a slow command, which may take effect even if the node ends first.
    #[doc(hidden)]
    pub fn begun(&self, what: &str) {
        let caller = access::caller();
        tracing::info!(target: "audit", what, from = caller.place(), who = access::caller_name(), reason = self.reason, "an operator has started a command");
    }

    /// It was carried out.
    pub fn done(&self, what: &str, index: Option<u64>) {
        let caller = access::caller();
        tracing::info!(target: "audit", what, from = caller.place(), who = access::caller_name(), reason = self.reason, index, "an operator's command");
        self.events.tell(EventKind::Operator, self.sentence(what, ""));
    }

    /// It may still be carried out, or was refused.
    pub fn failed(&self, what: &str, why: &Status) {
        let (caller, why) = (access::caller(), why.message());
        tracing::warn!(target: "audit", what, from = caller.place(), who = access::caller_name(), reason = self.reason, why, "an operator's command that failed");
        self.events.tell(EventKind::Operator, self.sentence(what, &format!(" failed: {why}")));
    }

    fn sentence(&self, what: &str, outcome: &str) -> String {
        let reason = if self.reason.is_empty() { String::new() } else { format!(" ({})", self.reason) };
        format!("operator: {what}{outcome}{reason}")
    }
}
