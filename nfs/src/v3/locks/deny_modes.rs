//! The deny modes of NLM's SHARE, which the client of Windows sends at each open.
//!
//! Each is a lasting open in the table, so it binds the clients of all protocols. The machine's
//! reads and writes go through that open. Its [record](super::records) lets the next node take the
//! open over without a request from the client.

use std::sync::Arc;

use files::posix::{FileType, Inode, OpenRequest};
use files::{AccessMask, Caller, Open, PosixOpen, ShareAccess};
use lease::limits::DURABLE_TIMEOUT_MAX;
use lease::nfs3::deny_mode_name;
use lease::{FileKey, LastingOpen, NfsOwner, NlmKey, NlmStep};

use super::Verdict;
use super::decode::Request;
use crate::entries::stale;
use crate::life::Life;
use crate::status::{Result, Status};
use crate::v3::machine::Machine;
use crate::v3::serving::{Attempt, Incoming};

/// The bits of an fsh_access, and of an fsh_mode.
const READING: u32 = 1;
const WRITING: u32 = 2;

/// The arguments of a SHARE.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct DenyMode {
    pub(super) denied: u32,
    pub(super) access: u32,
}

impl DenyMode {
    fn request(self, key: NlmKey) -> OpenRequest {
        let mut access = AccessMask::empty();
        access.set(AccessMask::READ_DATA, self.access & READING != 0);
        access.set(AccessMask::WRITE_DATA, self.access & WRITING != 0);
        let mut share_access = ShareAccess::DELETE;
        share_access.set(ShareAccess::READ, self.denied & READING == 0);
        share_access.set(ShareAccess::WRITE, self.denied & WRITING == 0);
        let lasting = Some((deny_mode_name(key), DURABLE_TIMEOUT_MAX));
        OpenRequest { access, share_access, posix: PosixOpen { lasting, ..PosixOpen::default() } }
    }

    fn of(open: &LastingOpen) -> DenyMode {
        DenyMode { denied: u32::from(!open.share.0), access: open.access.0 }.known_bits()
    }

    fn known_bits(self) -> DenyMode {
        DenyMode { denied: self.denied & (READING | WRITING), access: self.access & (READING | WRITING) }
    }
}

impl Request {
    pub(super) fn key_of_deny_mode(&self, call: &Incoming, file: &FileKey) -> NlmKey {
        NlmKey::new(file, NfsOwner { client: self.host(call), owner: self.owner(call).in_boot(0) }, None)
    }

    pub(super) async fn deny(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>, mode: DenyMode) -> Result<Verdict> {
        let inode = attempt.inode(caller, self.file).await?;
        // As on Windows, an open that neither reads nor writes is in nobody's way.
        if inode.file_type() != FileType::File || mode.access & (READING | WRITING) == 0 {
            return Ok(Verdict::Granted);
        }
        if !caller.service.keeps_nlm_records().await? {
            return Ok(if mode.denied == 0 { Verdict::Granted } else { Verdict::NoLocks });
        }
        for kind in [READING, WRITING].into_iter().filter(|kind| mode.access & kind != 0) {
            inode.require_data_access(caller, kind == WRITING).await.map_err(stale)?;
        }
        let call = attempt.call;
        let key = self.key_of_deny_mode(call, &inode.key());
        caller.service.note_owner(self.host(call).guid(), &call.peer.origin, false);
        let known = call.life.take_deny_mode_over(attempt.machine, key).await?;
        let former = known.as_ref().map(DenyMode::of);
        let same = known.filter(|_| former == Some(mode.known_bits()));
        let open = match open_with(attempt, caller, &inode, key, mode, same).await {
            Err(Status::SHARE_DENIED) => {
                // The client goes on relying on the deny mode that it has failed to replace.
                if let Some(former) = former {
                    let open = open_with(attempt, caller, &inode, key, former, None).await?;
                    keep(attempt, key, former, open);
                }
                return Ok(Verdict::Denied);
            }
            opened => opened?,
        };
        if !self.is_resumed && !caller.begin_nlm_record(key, &self.recorded(call)).await? {
            call.life.close_deny_mode(attempt.machine, key).await?;
            return Ok(Verdict::NoLocks);
        }
        keep(attempt, key, mode, open);
        Ok(Verdict::Granted)
    }
}

/// Opens a file under a deny mode, unless the table has that open as `known`. None if a task of
/// this node keeps the open already.
async fn open_with(
    attempt: &Attempt<'_>,
    caller: &mut Caller<'_>,
    inode: &Inode,
    key: NlmKey,
    mode: DenyMode,
    known: Option<LastingOpen>,
) -> Result<Option<Arc<Open>>> {
    let life = &attempt.call.life;
    let request = mode.request(key);
    let is_stopped = life.nlm_followers.get(key).map(|follower| follower.stop.is_cancelled());
    match (known, is_stopped) {
        (Some(_), Some(false)) => Ok(None),
        (Some(known), None) => Ok(Some(inode.resume(known.id, request.access)?)),
        _ => {
            // A further SHARE of one owner replaces the first.
            life.close_deny_mode(attempt.machine, key).await?;
            attempt.machine.opens.retire_transient(&inode.key());
            inode.open_transient(caller, request).await.map(Some).map_err(stale)
        }
    }
}

fn keep(attempt: &Attempt<'_>, key: NlmKey, mode: DenyMode, open: Option<Arc<Open>>) {
    if let Some(open) = open {
        let following = attempt.call.life.nlm_followers.follow(key, &attempt.machine.has_left);
        attempt.keep_deny_mode(open, mode.request(key).access, following);
    }
}

impl Life {
    /// Finds the open of a deny mode in the table, and moves it to the machine's session at this node.
    async fn take_deny_mode_over(&self, machine: &Machine, key: NlmKey) -> Result<Option<LastingOpen>> {
        let session = self.session_of(machine).await?;
        let name = deny_mode_name(key);
        let Some(open) = self.service.holdings(machine.id.guid(), (name, name), None).await?.opens.pop() else { return Ok(None) };
        if open.session != Some(session) {
            self.service.take_over(session, &open).await?;
        }
        Ok(Some(open))
    }

    /// Ends a deny mode for an operator. None if the table has not answered.
    pub(in crate::v3) async fn end_deny_mode(&self, key: NlmKey) -> Option<()> {
        let ended = self.service.change_nlm_record(key, NlmStep::End).await;
        ended.inspect_err(|error| tracing::warn!(%key, %error, "cannot end a deny mode of an NFS 3 client")).ok()?;
        self.nlm_followers.get(key).inspect(|follower| follower.stop.cancel());
        Some(())
    }

    /// Closes the open of a deny mode, also if another node has made it.
    pub(super) async fn close_deny_mode(&self, machine: &Machine, key: NlmKey) -> Result<()> {
        if let Some(follower) = self.nlm_followers.get(key) {
            follower.stop.cancel();
            follower.ended.cancelled().await;
        }
        match self.take_deny_mode_over(machine, key).await? {
            Some(open) => Ok(self.service.close_unused(self.session_of(machine).await?, open.id).await?),
            None => Ok(()),
        }
    }
}
