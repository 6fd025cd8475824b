//! The deny modes of NLM's SHARE, which the client of Windows sends at each open.
//!
//! Each is a lasting open in the table, so it binds the clients of all protocols. The machine's
//! reads and writes go through that open. Its [record](super::records) has the next node take it
//! over, even while the client is silent.

use files::posix::{FileType, Inode, OpenRequest};
use files::{AccessMask, Caller, PosixOpen, ShareAccess};
use lease::limits::DURABLE_TIMEOUT_MAX;
use lease::nfs3::deny_mode_name;
use lease::{LastingOpen, NfsOwner, NlmKey, NlmStep};

use super::Verdict;
use super::decode::Request;
use crate::entries::stale;
use crate::life::Life;
use crate::status::{Result, Status};
use crate::v3::machine::Machine;
use crate::v3::serving::Attempt;

/// The bits of an fsh_access, and of an fsh_mode.
const READING: u32 = 1;
const WRITING: u32 = 2;

/// The arguments of a SHARE.
#[derive(Debug, Clone, Copy)]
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

    fn is_that_of(self, open: &LastingOpen) -> bool {
        let both = READING | WRITING;
        open.access.0 & both == self.access & both && u32::from(!open.share.0) & both == self.denied & both
    }
}

impl Request {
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
        let key = NlmKey::new(&inode.key(), NfsOwner { client: self.host(call), owner: self.owner(call).in_boot(0) }, None);
        caller.service.note_owner(self.host(call).guid(), &call.peer.origin, false);
        match self.open_with(attempt, caller, &inode, key, mode).await {
            Err(Status::SHARE_DENIED) => Ok(Verdict::Denied),
            opened => opened,
        }
    }

    async fn open_with(
        &self,
        attempt: &Attempt<'_>,
        caller: &mut Caller<'_>,
        inode: &Inode,
        key: NlmKey,
        mode: DenyMode,
    ) -> Result<Verdict> {
        let life = &attempt.call.life;
        let request = mode.request(key);
        let is_stopped = life.nlm_followers.get(key).map(|follower| follower.stop.is_cancelled());
        let open = match (life.take_deny_mode_over(attempt.machine, key).await?.filter(|known| mode.is_that_of(known)), is_stopped)
        {
            (Some(_), Some(false)) => None,
            (Some(known), None) => Some(inode.resume(known.id, request.access)?),
            _ => {
                // A further SHARE of one owner replaces the first.
                life.close_deny_mode(attempt.machine, key).await?;
                attempt.machine.opens.retire_transient(&inode.key());
                Some(inode.open_transient(caller, request).await.map_err(stale)?)
            }
        };
        if !self.is_resumed && !caller.begin_nlm_record(key, &self.recorded(attempt.call)).await? {
            life.close_deny_mode(attempt.machine, key).await?;
            return Ok(Verdict::NoLocks);
        }
        if let Some(open) = open {
            attempt.keep_deny_mode(open, request.access, life.nlm_followers.follow(key, &attempt.machine.has_left));
        }
        Ok(Verdict::Granted)
    }
}

impl Life {
    /// The open of a deny mode, if the table has one. The machine's session here has it then.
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
