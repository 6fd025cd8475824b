//! Carries out a procedure of NFS 3 (RFC 1813, 3.3). Each module below has one kind of them.

mod acls;
mod data;
mod decode;
mod listing;
mod names;
mod queries;

use std::time::SystemTime;

use files::budget::Memory;
use files::posix::{FileType, Inode, InodeAttributes};
use files::{Audited, Caller};

use self::decode::Action;
pub(crate) use self::decode::Request;
use super::attributes;
use super::serving::{Attempt, Incoming, Task};
use crate::entries::stale;
use crate::onc;
use crate::session::DATA_BYTES_MAX;
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The nfsstat3 for a status. Most have the same number in both versions, and DELAY is JUKEBOX.
pub(super) fn code_of(status: Status) -> u32 {
    match status {
        Status::SYMLINK | Status::WRONG_TYPE | Status::BADNAME => Status::INVAL.0,
        status if status.0 <= Status::DELAY.0 => status.0,
        _ => Status::SERVERFAULT.0,
    }
}

impl Request {
    /// Returns the reply, and the memory that counts until it is sent. None if the client has to
    /// send the same request again.
    pub(super) async fn answer(&self, call: &Incoming) -> Option<(Vec<u8>, Option<Memory>)> {
        let mut memory = None;
        if let Action::Read { count: bytes, .. } | Action::List { bytes_max: bytes, .. } = self.action {
            let room = call.peer.memory.for_response(bytes.min(DATA_BYTES_MAX) as usize);
            memory = Some(call.peer.hurry.run_until_cancelled(room).await?);
        }
        let done = if self.action.changes() { self.serve_once(call).await } else { call.serve(self).await };
        let reply = match done {
            Ok(reply) => reply,
            Err(Status::DELAY) if self.needs_same_xid(call).await => return None,
            Err(status) => self.failure(call, status),
        };
        Some((reply, memory))
    }

    /// Carries a change out, or waits for its first try at this node and takes that reply.
    async fn serve_once(&self, call: &Incoming) -> Result<Vec<u8>> {
        let machine = call.machine_for(self)?;
        let replies = call.life.machines.replies.of(machine.address);
        let shared = replies.begin(call.hash);
        let mut is_first = false;
        let serve = async || {
            let reply = match call.serve(self).await {
                Err(Status::DELAY) => return Err(Status::DELAY),
                Err(status) => self.failure(call, status),
                Ok(reply) => reply,
            };
            is_first = true;
            Ok(reply)
        };
        let reply = shared.get_or_try_init(serve).await.cloned();
        if !is_first {
            replies.end(call.hash, shared);
        } else if let Some(hash) = replies.keep(call.hash, shared, &machine.budget, self.has_key()) {
            call.life.service.forget_request_later(hash);
        }
        let (used, budget) = call.life.shares.table_in_use();
        if self.has_key() && used > budget / 4 {
            for hash in call.life.machines.replies.shed() {
                call.life.service.forget_request_later(hash);
            }
        }
        reply
    }

    /// True if the client must not get JUKEBOX. It would try again with a new XID, and only the old
    /// one finds the change that this try may have made. During a drain it would also pause for nothing.
    async fn needs_same_xid(&self, call: &Incoming) -> bool {
        if call.peer.hurry.is_cancelled() {
            return true;
        }
        self.has_key() && call.life.service.knows_request(call.hash).await != Ok(false)
    }

    fn failure(&self, call: &Incoming, status: Status) -> Vec<u8> {
        tracing::debug!(client = %call.peer.client, request = self.action.name(), status = status.name(), "an NFS 3 request has failed");
        let mut out = onc::success(call.xid);
        out.u32(code_of(status));
        out.resize(out.len() + 4 * self.action.absent_attributes(), 0);
        out
    }
}

impl Task for Request {
    type Output = Vec<u8>;

    fn share(&self) -> Result<u64> {
        self.file.share().ok_or(Status::BADHANDLE)
    }

    fn has_key(&self) -> bool {
        self.action.changes() && !matches!(self.action, Action::Write { .. } | Action::Commit)
    }

    fn is_for_any_user(&self) -> bool {
        matches!(
            self.action,
            Action::GetAttributes | Action::GetAcls(_) | Action::Access(_) | Action::Space | Action::Limits | Action::PathLimits
        )
    }

    fn audited(&self, attempt: &Attempt<'_>) -> Audited {
        let mut audited = Audited { action: self.action.name(), path: attempt.path_of(self.file, self.action.entry()), to: None };
        if let Action::Rename { to, new, .. } | Action::Link { to, new } = &self.action {
            audited.to = Some(attempt.path_of(*to, Some(new)));
        }
        audited
    }

    async fn run(&self, attempt: &mut Attempt<'_>, caller: &mut Caller<'_>) -> Result<Vec<u8>> {
        let mut out = onc::success(attempt.call.xid);
        out.u32(Status::OK.0);
        let file = self.file;
        let mut reply = Reply { attempt, caller, out };
        match &self.action {
            Action::GetAttributes => Box::pin(reply.get_attributes(file)).await,
            Action::SetAttributes { settings, guard } => Box::pin(reply.set_attributes(file, *settings, *guard)).await,
            Action::GetAcls(wanted) => Box::pin(reply.get_acls(file, *wanted)).await,
            Action::SetAcls(acls) => Box::pin(reply.set_acls(file, acls)).await,
            Action::Lookup(name) => Box::pin(reply.look_up(file, name)).await,
            Action::Access(asked) => Box::pin(reply.access(file, *asked)).await,
            Action::ReadLink => Box::pin(reply.read_link(file)).await,
            Action::Read { offset, count } => Box::pin(reply.read(file, *offset, *count)).await,
            Action::Write { offset, is_stable, data } => Box::pin(reply.write(file, *offset, data.clone(), *is_stable)).await,
            Action::Commit => Box::pin(reply.commit(file)).await,
            Action::Create { name, how } => Box::pin(reply.create(file, name, *how)).await,
            Action::Make { name, kind, target, settings } => Box::pin(reply.make(file, name, *kind, target, *settings)).await,
            Action::MakeBadType => Err(Status::BADTYPE),
            Action::Remove { name, kind } => Box::pin(reply.remove(file, name, *kind)).await,
            Action::Rename { old, to, new } => Box::pin(reply.rename(file, old, *to, new)).await,
            Action::Link { to, new } => Box::pin(reply.link(file, *to, new)).await,
            Action::List { cookie, bytes_max, is_plus } => Box::pin(reply.list(file, *cookie, *bytes_max, *is_plus)).await,
            Action::Space => Box::pin(reply.space(file)).await,
            Action::Limits => Box::pin(reply.limits(file)).await,
            Action::PathLimits => Box::pin(reply.path_limits(file)).await,
        }?;
        Ok(reply.out)
    }
}

/// One try of a request, with its reply so far.
struct Reply<'a, 'v, 'c> {
    attempt: &'a mut Attempt<'v>,
    caller: &'a mut Caller<'c>,
    out: Vec<u8>,
}

impl Reply<'_, '_, '_> {
    fn share(&self) -> u64 {
        self.attempt.share.config().share.get()
    }

    async fn attributes(&mut self, inode: &Inode) -> Result<InodeAttributes> {
        let mut file = inode.attributes(self.caller).await.map_err(stale)?;
        // A client has one cache of a folder for all its users. A new ctime makes it drop that.
        if file.file_type == FileType::Folder
            && (inode.is_listed_per_user() || inode.has_lacked_snapshot_list(&self.caller.service))
        {
            file.stat.changed = SystemTime::now();
        }
        Ok(file)
    }

    /// The attributes with all that other clients have written, on which a client bases an open.
    async fn newest_attributes(&mut self, inode: &mut Inode) -> Result<InodeAttributes> {
        if inode.recall_cached_writes(self.caller).await? {
            inode.forget_lookup();
        }
        self.attributes(inode).await
    }

    fn append_attributes(&mut self, file: Option<&InodeAttributes>) {
        let share = self.share();
        attributes::encode_optional(&mut self.out, share, file);
    }

    /// Appends a post_op_attr after a change. The change stands even if the attributes cannot be
    /// read, and the client's next GETATTR gets that error.
    async fn append_fresh_attributes(&mut self, inode: &Inode) {
        let file = self.fresh_attributes(inode).await;
        self.append_attributes(file.as_ref());
    }

    async fn fresh_attributes(&mut self, inode: &Inode) -> Option<InodeAttributes> {
        let mut inode = inode.clone();
        inode.forget_lookup();
        // The inode of a special file keeps the attributes from before the change.
        let is_special = matches!(inode.file_type(), FileType::Special(_));
        if is_special { None } else { self.attributes(&inode).await.ok() }
    }

    /// Appends a wcc_data. It has no attributes from before the change, because the client would
    /// conclude that no other node has changed the file meanwhile.
    async fn append_wcc_data(&mut self, inode: &Inode) {
        self.out.flag(false);
        self.append_fresh_attributes(inode).await;
    }
}
