//! Grants delegations with OPEN, lets a client use them, and takes them back with DELEGRETURN (RFC 8881, 10.4, 18.6, 18.16).

use std::sync::Arc;
use std::time::Instant;

use files::posix::{FileType, Inode, InodeAttributes};
use files::{AccessMask, Caller, Open, Share};
use lease::{Delegation, FileKey};

use super::Compound;
use crate::attributes::OF_WRITES;
use crate::decode::{self, Claim, OnFile, Operation};
use crate::delegation::{Delegated, Stage};
use crate::entries::{name_of, regular, stale};
use crate::life;
use crate::state::{OpenKey, Other, Part, READ, StateId, WRITE};
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The values of share_access that say which delegation the client wants.
const WANT: u32 = 0xff00;
const WANT_READ: u32 = 0x100;
const WANT_NONE: u32 = 0x400;
const WANT_CANCEL: u32 = 0x500;

/// The delegation that an OPEN asks the table for.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wish {
    pub(super) other: Other,
    pub(super) kind: Delegation,
    pub(super) access: u32,
    pub(super) share: u64,
}

impl Compound {
    /// Decides whether an operation should get a delegation. [`end_wish`](Self::end_wish) has to follow.
    pub(super) fn begin_wish(&self, operation: &Operation, share: &Share) -> Option<Wish> {
        let (Operation::File(OnFile::Open(open)), Some((session, _))) = (operation, &self.session) else { return None };
        let (access, want, config) = (open.access & (READ | WRITE), open.access & WANT, share.config());
        let kind = if access == READ { Delegation::Read } else { Delegation::Write };
        let is_wanted = want < WANT_NONE && (want != WANT_READ || kind == Delegation::Read) && open.deny == 0;
        // Most new files are written once, so the return of a delegation would cost more than it saves.
        let is_useful = open.claim == Claim::Plain && (want != 0 || !open.create.as_ref().is_some_and(|how| how.guarded));
        let is_allowed =
            config.nfs_delegations && !self.is_at_version() && !self.life.contexts.has_ending_ticket(session.client.address());
        if !(is_wanted && is_useful && is_allowed && session.back.is_up()) {
            return None;
        }
        let mut states = session.client.states.lock();
        // Linux may be recovering its state after a revoked open. It would then drop a lock that it
        // caches under the new delegation.
        if states.has_lost_open() {
            return None;
        }
        let other = StateId::of_delegation(session.client.id);
        let delegations = &mut states.delegations;
        (delegations.has_room() && delegations.wanted.insert(other)).then(|| Wish {
            other,
            kind,
            access,
            share: config.share.get(),
        })
    }

    /// Watches the file of a delegation that the OPEN has told the client of. It returns any other.
    pub(super) async fn end_wish(&mut self, caller: &mut Caller<'_>) -> Result<()> {
        let (Some(wish), client) = (self.wish.take(), self.client()?) else { return Ok(()) };
        let is_told = client.states.lock().delegations.get(&wish.other).is_some_and(|found| found.stage == Stage::Held);
        if is_told && let Err(status) = self.start_watch(caller, wish.share).await {
            // The client has to learn of its open, so the OPEN succeeds.
            tracing::debug!(status = status.name(), "cannot watch a delegated file; the node recalls it");
        }
        let untold = {
            let delegations = &mut client.states.lock().delegations;
            delegations.wanted.remove(&wish.other);
            let is_untold = delegations.get(&wish.other).is_some_and(|found| found.stage == Stage::Granted);
            is_untold.then(|| delegations.remove(&wish.other)).flatten()
        };
        if let Some(untold) = untold {
            self.life.close_quietly(&client, untold.part).await;
        }
        Ok(())
    }

    /// Appends the open_delegation4 of an OPEN of the current file.
    pub(super) fn tell_delegation(&mut self, asked: &decode::Open) -> Result<()> {
        let (client, file) = (self.client()?, self.key()?);
        let delegations = &mut client.states.lock().delegations;
        let reclaimed = delegations.of_file(&file).filter(|_| asked.claim == Claim::Previous { with_delegation: true });
        let is_reclaimed = reclaimed.is_some();
        let other = reclaimed.map(|found| found.part.other).or(self.wish.map(|wish| wish.other));
        let Some(found) = other.and_then(|other| delegations.get(&other)).filter(|found| found.file == file) else {
            // A client that has said what it wants is told why: it wants none, has cancelled its wish, or the server has none.
            match asked.access & WANT {
                0 => self.out.u32(0),
                WANT_NONE => self.out.u32(3).u32(0),
                WANT_CANCEL => self.out.u32(3).u32(7),
                _ => self.out.u32(3).u32(2).flag(false),
            };
            return Ok(());
        };
        if !is_reclaimed {
            (found.stage, found.told_by) = (Stage::Held, self.session.as_ref().map(|(_, request)| *request));
        }
        found.id().encode(self.out.u32(if found.kind == Delegation::Read { 1 } else { 2 }));
        self.out.flag(found.stage == Stage::Recalled);
        if found.kind == Delegation::Write {
            // With no room for cached data the client writes it all at each close. So SMB listings,
            // which recall nothing, show the right size.
            self.out.u32(1).u64(0);
        }
        // An entry that allows nothing makes the client ask ACCESS for each user.
        self.out.u32(0).u32(0).u32(0).bytes(&[]);
        Ok(())
    }

    /// Notes the client's delegation of a file. A client has a cache for each share, so it has to return one that it has through another share.
    pub(super) fn delegated(&self, inode: Inode) -> Result<Inode> {
        let client = self.client()?;
        let held =
            client.states.lock().delegations.of_file(&inode.key()).map(|found| (found.part.id, found.part.other, found.part.share));
        match held {
            Some((_, other, share)) if share != inode.share.config().share.get() => {
                self.life.recall(&client, other, true);
                Err(Status::DELAY)
            }
            held => Ok(inode.under_delegation(held.map(|(open, ..)| open))),
        }
    }

    /// Has other clients write what they cache of these files under a delegation, if the `wanted`
    /// attributes depend on that. Returns true if the attributes have to be read again.
    pub(super) async fn recall_writers(&self, files: &[Option<InodeAttributes>], wanted: u128) -> Result<bool> {
        let export = self.current.as_ref().and_then(|current| current.export.as_ref());
        let config = export.map(|export| export.share.config());
        let Some(config) = config.filter(|_| wanted & OF_WRITES != 0 && !self.is_at_version()) else { return Ok(false) };
        let (client, regular) = (self.client()?, files.iter().flatten().filter(|file| file.file_type == FileType::File));
        let mut keys: Vec<FileKey> = regular.map(|file| FileKey { volume: config.volume, file: file.id, stream: None }).collect();
        {
            // An open of this client rules out another's write delegation.
            let states = client.states.lock();
            keys.retain(|key| states.of_file(key).next().is_none() && states.delegations.of_file(key).is_none());
        }
        Ok(self.life.service.recall_writers(client.id.in_table(), keys).await?)
    }

    /// The current file's attributes. Linux asks for them after each read, even under a delegation.
    pub(super) async fn stored_attributes(&mut self, caller: &mut Caller<'_>, share: u64) -> Result<InodeAttributes> {
        let (client, file) = (self.client()?, self.key()?);
        // The cache serves all users of the client, and some of them may not reach the file.
        let export = self.current()?.export.as_ref();
        let may_use_cache =
            export.is_some_and(|export| !export.share.is_above_homes() && export.share.config().lists_admit(&export.token));
        let steady = {
            let delegations = &client.states.lock().delegations;
            let steady = delegations.steady(&file, share).filter(|_| may_use_cache);
            if let Some(kept) = steady.and_then(|steady| delegations.attributes(steady)) {
                return Ok(kept);
            }
            steady
        };
        if steady.is_some() {
            // The node keeps these attributes, so they must not be older than `steady`.
            self.forget_lookups();
        }
        let attributes = self.inode(caller).await?.attributes(caller).await.map_err(stale)?;
        let delegations = &mut client.states.lock().delegations;
        if let Some(steady) = steady.filter(|steady| delegations.steady(&file, share) == Some(*steady)) {
            delegations.keep_attributes(steady, attributes);
        }
        Ok(attributes)
    }

    /// The open through which a request with the stateid of a delegation reads or writes.
    pub(super) async fn open_under(&self, caller: &mut Caller<'_>, inode: &Inode, id: StateId, access: u32) -> Result<Arc<Open>> {
        let (client, file) = (self.client()?, inode.key());
        let (kind, held) = client.states.lock().delegations.check(id, Some(&file)).map(|found| (found.kind, found.part.access))?;
        Status::OPENMODE.when(access == WRITE && kind == Delegation::Read)?;
        let keys: Vec<OpenKey> = client.states.lock().of_file(&file).map(|(key, _)| key.clone()).collect();
        let mut own = keys.iter().filter(|key| self.has_opened(&client, inode, key, access));
        if let Some(open) = own.find_map(|key| self.open_of(inode, key, access).ok().flatten()) {
            return Ok(open);
        }
        self.check_rights_under(caller, inode, id, access, held).await?;
        let delegations = &mut client.states.lock().delegations;
        let part = &mut delegations.check(id, Some(&file))?.part;
        let open = if let Some(open) = part.open.clone().filter(|open| open.share.is_current()) {
            open
        } else {
            let resumed = inode.resume(part.id, Part::rights(part.access | READ))?;
            resumed.charge_to(&client.machine);
            Arc::clone(part.open.insert(resumed))
        };
        delegations.in_use.insert(id.other, Instant::now());
        Ok(open)
    }

    /// Fails unless the user has this `access` now. A delegation is a cache, and keeps no right.
    /// `held` is the access of the OPEN that has brought the delegation.
    async fn check_rights_under(&self, caller: &mut Caller<'_>, inode: &Inode, id: StateId, access: u32, held: u32) -> Result<()> {
        let rights = inode.rights(caller).await.map_err(stale)?;
        let needs = [(READ, AccessMask::READ_DATA | AccessMask::EXECUTE), (WRITE, AccessMask::WRITE_DATA)];
        let lacking = access & needs.into_iter().filter(|(_, any)| !rights.intersects(*any)).map(|(bit, _)| bit).sum::<u32>();
        if lacking == 0 {
            return Ok(());
        }
        self.life.recall(&self.client()?, id.other, true);
        // A program may have opened the file before its own chmod. Its user could undo that anyway.
        Status::ACCESS.when(!rights.contains(AccessMask::WRITE_DAC) || lacking & !held != 0)
    }

    /// Records an open that the client has made by itself, before it returns its delegation.
    pub(super) async fn hand_in(&mut self, caller: &mut Caller<'_>, asked: &decode::Open, id: StateId) -> Result<()> {
        let (client, wanted) = (self.client()?, super::opens::modes(asked.access, asked.deny)?);
        Status::BAD_STATEID.when(!id.is_of_delegation())?;
        self.check_length(super::opens::REPLY_BYTES)?;
        let inode = match &asked.name {
            Some(name) => regular(self.folder(caller).await?.lookup(caller, name_of(name)?).await?)?,
            None => self.regular(caller).await?,
        };
        let file = inode.key();
        let (kind, held) = client.states.lock().delegations.check(id, Some(&file)).map(|found| (found.kind, found.part.access))?;
        let added = wanted.0 & !held;
        Status::INVAL.when(added & WRITE != 0 && kind == Delegation::Read)?;
        let mut part = None;
        if !client.states.lock().serves(&crate::state::open_key(file.clone(), &asked.owner), wanted) {
            self.check_rights_under(caller, &inode, id, wanted.0, held).await?;
            let name = client.states.lock().next_name(client.id, &asked.owner, Some(&file));
            let open = inode.open_delegated(caller, self.request(&client, name, wanted)).await?;
            part = Some(Part::of(open, name.0, wanted));
        }
        self.finish_open(asked, (inode, part), (false, 0))
    }

    pub(super) async fn return_delegation(&mut self, caller: &mut Caller<'_>, id: StateId) -> Result<()> {
        let (client, id) = (self.client()?, self.meant(id, false)?);
        let file: FileKey = self.key().map_err(|status| if status == Status::ISDIR { Status::BAD_STATEID } else { status })?;
        client.states.lock().check_lost(id)?;
        let Delegated { part, stage, .. } = {
            let delegations = &mut client.states.lock().delegations;
            delegations.check(id, Some(&file))?;
            delegations.remove(&id.other).ok_or(Status::BAD_STATEID)?
        };
        // If the node is lost before the table has this, the next node finds out at a recall that the client has no delegation.
        if stage == Stage::Held && part.open.is_none() && caller.service.close_unused_later(caller.session, part.id) {
            return Ok(());
        }
        life::close(caller, part).await.map_err(Status::of_failed_close)
    }
}
