//! The audit log of the shares: takes each event, and stores it in its share (docs/audit.md).

mod search;
mod store;

use policy::ShareSpec;

use super::Shares;
use crate::base::event_queue::AuditEvent;
use crate::operations::audit::{AUDIT_TARGET, Audited};

/// The client that has made a request.
#[derive(Debug, Clone, Copy)]
pub struct Author<'a> {
    /// Its user's name, or `uid 1000`.
    pub user: &'a str,
    /// Its address and port.
    pub address: &'a str,
    /// The [folder](crate::Share::home) at which its paths begin.
    pub home: Option<&'a str>,
}

impl Shares {
    /// Logs and stores an action, as far as the share's keys ask for that. `result` is `ok`, or
    /// the client's status.
    pub fn audit(&self, spec: &ShareSpec, audited: &Audited, author: Author<'_>, result: &str) {
        let Audited { action, path, to } = audited;
        let Author { user, address, home } = author;
        if spec.logs_audit {
            // Each name is a quoted field, so that no name can forge another line or field.
            let share = spec.name.as_str();
            tracing::info!(target: AUDIT_TARGET, action, user, address, share, home, path = path.as_str(), to = to.as_deref(), result);
        }
        // A client that only reads should cause no write.
        let is_connect = *action == "connect";
        if spec.audit_keep.is_none() || is_connect && result == "ok" {
            return;
        }
        let Some(slot) = self.with_id(spec.share.get()) else { return };
        let top = home.filter(|_| !is_connect).map_or_else(|| spec.fixed_top().join("\\"), str::to_owned);
        let in_volume =
            |path: &str| if top.is_empty() || path.is_empty() { [&top, path].concat() } else { format!("{top}\\{path}") };
        slot.registration.events.push(AuditEvent {
            action: (*action).to_owned(),
            result: result.to_owned(),
            user: user.to_owned(),
            address: address.to_owned(),
            path: in_volume(path),
            to: to.as_deref().map(in_volume).unwrap_or_default(),
            ..AuditEvent::default()
        });
    }
}
