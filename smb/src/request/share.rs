//! Checks each request against its share's settings, counts it, and writes its lines of the audit log.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use files::waits::Waits;
use files::{Audited, Author, ClientOfShare, Fault, Share, ShareSpec};

use super::Context;
use crate::wire::{Command, HeaderFlags, NtStatus};

impl Context {
    /// The share of files that the request is for.
    pub(crate) fn share(&mut self) -> Option<Arc<Share>> {
        use Command::{Cancel, Echo, Logoff, Negotiate, OplockBreak, SessionSetup, TreeConnect};
        // The acknowledgement of a break belongs to no share, and other clients wait for it.
        if matches!(self.header.command, Negotiate | SessionSetup | Logoff | TreeConnect | Echo | Cancel | OplockBreak) {
            return None;
        }
        self.tree().ok()?.share().ok().cloned()
    }

    /// Checks the request against the present settings of the server and of its share (MS-SMB2 3.3.5.2.9, 3.3.5.2.11).
    pub(crate) fn check_settings(&self, share: Option<&Share>) -> Result<(), NtStatus> {
        let Some(session) = self.session.as_ref().filter(|_| self.header.command != Command::SessionSetup) else { return Ok(()) };
        let sealed = self.compound.sealed.is_some();
        if !sealed && (session.usage.is_told_to_encrypt() || self.life.shares.server_rules().encrypt) {
            return Err(NtStatus::ACCESS_DENIED);
        }
        let Some((share, tree)) = share.zip(self.tree.as_ref()) else { return Ok(()) };
        if share.is_removed() {
            return Err(NtStatus::NETWORK_NAME_DELETED);
        }
        session.usage.note_request(self.header.flags.contains(HeaderFlags::SIGNED), sealed);
        if sealed && !tree.encrypts.load(Ordering::Relaxed) {
            tree.encrypts.store(true, Ordering::Relaxed);
        }
        let config = share.config();
        let admitted = self.connection.origin.may_enter(&config, &session.token());
        if admitted && (sealed || !config.encrypt) { Ok(()) } else { Err(NtStatus::ACCESS_DENIED) }
    }

    /// Has the client try again after an error that a fence has caused. FLUSH and CLOSE keep theirs, because answered writes may be lost.
    pub(crate) fn as_outage(&self, share: &Share, status: NtStatus) -> NtStatus {
        let is_missing = [NtStatus::OBJECT_NAME_NOT_FOUND, NtStatus::OBJECT_PATH_NOT_FOUND].contains(&status);
        let is_of_fence = status == NtStatus::UNEXPECTED_IO_ERROR && share.is_cut_off(&self.life.service)
            || is_missing && share.may_miss_files(&self.life.service);
        let can_be_repeated = !matches!(self.header.command, Command::Flush | Command::Close);
        if is_of_fence && can_be_repeated { NtStatus::FILE_NOT_AVAILABLE } else { status }
    }

    /// Counts the answered request, and writes its lines of the audit log.
    pub(crate) fn record(&mut self, share: &Share, status: NtStatus, (took, waits): (Duration, Waits)) {
        let (command, fault) = (self.header.command, fault(status));
        let took = (!matches!(command, Command::ChangeNotify | Command::Lock)).then_some(took);
        share.traffic().count(took, fault);
        if let Some((session, took)) = self.session.as_ref().zip(took) {
            let client =
                ClientOfShare { share: share.traffic(), user: session.user_name(), address: self.connection.origin.address };
            session.usage.traffic.count(client, took, waits);
        }
        let refused = fault == Some(Fault::Denied);
        if refused && self.audited.is_empty() && share.config().audits() {
            let open = self.compound.related.open.and_then(|open| self.session.as_ref()?.open(open));
            self.audited.push(Audited {
                action: action(command),
                path: open.map(|open| open.path().to_string()).unwrap_or_default(),
                to: None,
            });
        }
        for audited in std::mem::take(&mut self.audited) {
            if refused || audited.action != Audited::OPEN {
                self.log_audited(&share.config(), share.home().as_deref(), &audited, status);
            }
        }
    }

    /// Drops the lines of a try that the handler makes again.
    pub(crate) fn forget_audited(&mut self) {
        self.audited.clear();
    }

    /// Writes one line of the audit log.
    pub(crate) fn log_audited(&self, share: &ShareSpec, home: Option<&str>, audited: &Audited, status: NtStatus) {
        let user = self.session.as_ref().map_or("", |session| session.user_name());
        let result = if status == NtStatus::SUCCESS { "ok".into() } else { std::borrow::Cow::from(status.to_string()) };
        self.life.shares.audit(share, audited, Author { user, address: &self.connection.peer, home }, &result);
    }
}

/// The kind of a failure. None for a success or a warning.
fn fault(status: NtStatus) -> Option<Fault> {
    match status {
        NtStatus::ACCESS_DENIED | NtStatus::PRIVILEGE_NOT_HELD | NtStatus::CANNOT_DELETE | NtStatus::MEDIA_WRITE_PROTECTED => {
            Some(Fault::Denied)
        }
        status if crate::ntstatus::is_of_storage(status) => Some(Fault::Storage),
        status => status.is_error().then_some(Fault::Other),
    }
}

/// The action in the audit log for a request that was refused before the file service has named one.
fn action(command: Command) -> &'static str {
    let actions = [
        (Command::Create, Audited::OPEN),
        (Command::Read, "read"),
        (Command::Write, "write"),
        (Command::Flush, "write"),
        (Command::QueryDirectory, "list"),
        (Command::ChangeNotify, "watch"),
        (Command::QueryInfo, "query"),
        (Command::SetInfo, "set"),
        (Command::Lock, "lock"),
    ];
    actions.into_iter().find(|(known, _)| *known == command).map_or("other", |(_, action)| action)
}
