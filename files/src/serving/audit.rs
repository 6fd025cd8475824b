//! The audit log of the shares: takes each event, and stores it in its share (docs/audit.md).

mod search;
mod store;

use std::path::PathBuf;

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
    /// Names the local folder in which events outlive a killed process. It has to come before the
    /// shares are served.
    #[must_use]
    pub fn with_audit_spool(mut self, folder: PathBuf) -> Shares {
        self.audit_spool = Some(folder);
        self
    }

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
        // The share stores no successful connect, because a client that only reads would then
        // cause writes to the storage.
        let is_connect = *action == "connect";
        if spec.audit_keep.is_none() || is_connect && result == "ok" {
            return;
        }
        let Some(slot) = self.with_id(spec.share.get()) else { return };
        if slot.served_now().is_some_and(|share| share.volume.is_read_only()) {
            return;
        }
        let top = match home {
            Some(home) if !is_connect => home.to_owned(),
            Some(_) | None => spec.fixed_top().join("\\"),
        };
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
