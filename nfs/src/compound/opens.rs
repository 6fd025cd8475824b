//! OPEN, OPEN_DOWNGRADE and CLOSE, and the operations on stateids alone (RFC 8881, 18.2, 18.16, 18.18, 18.38, 18.48).

use std::sync::Arc;

use files::posix::{FileType, Inode, NewAttributes, OpenRequest};
use files::{AccessMask, Caller, CreateAction, Error, FileError, Name, PosixOpen, ShareAccess};
use lease::{ByteRange, Rejection};

use super::Compound;
use super::data::{set_acl, to_set};
use super::names::initial_mode;
use super::places::Export;
use crate::attributes::SIZE;
use crate::client::Client;
use crate::decode::{self, Creation};
use crate::entries::{name_of, regular, was_made_before};
use crate::life;
use crate::state::{OpenKey, Other, Part, READ, StateId, WRITE, open_key};
use crate::status::{Result, Status};
use crate::xdr::Writer;

/// The bits of share_access that say which delegation the client wants.
const WANTS: u32 = 0x3_ff00;
/// How often an OPEN looks its name up while other clients keep replacing the file.
const OPEN_TRIES_MAX: usize = 8;
/// The flags in the result of OPEN.
const POSIX_LOCKS: u32 = 4;
const MAY_NOTIFY_LOCK: u32 = 0x20;
/// The longest result of OPEN.
pub(super) const REPLY_BYTES: usize = 112;

/// The access and the deny mode of a request.
pub(super) fn modes(access: u32, deny: u32) -> Result<(u32, u32)> {
    let access = access & !WANTS;
    Status::INVAL.when(access == 0 || (access | deny) > (READ | WRITE)).map(|()| (access, deny))
}

impl Compound {
    /// The stateid that the client means. CLOSE and OPEN_DOWNGRADE check the sequence number of the current one, and the others do not.
    pub(super) fn meant(&mut self, id: StateId, exact: bool) -> Result<StateId> {
        if id != StateId::CURRENT {
            return Ok(id);
        }
        let current = self.current()?.state.ok_or(Status::BAD_STATEID)?;
        Ok(if exact { current } else { StateId { number: 0, ..current } })
    }

    /// Appends the stateid that an operation returns.
    pub(super) fn tell_state(&mut self, id: StateId) -> Result<()> {
        id.encode(&mut self.out);
        self.current().map(|current| current.state = Some(id))
    }

    pub(super) fn request(&self, client: &Client, (other, number): (Other, u8), (access, deny): (u32, u32)) -> OpenRequest {
        let lasting = Some((client.id.name_of_open(&other, number), self.life.config.lease_time));
        let share_access = ShareAccess::from_bits_retain(!deny & (READ | WRITE)) | ShareAccess::DELETE;
        OpenRequest { access: Part::rights(access), share_access, posix: PosixOpen { lasting, ..PosixOpen::default() } }
    }

    pub(super) async fn open(&mut self, caller: &mut Caller<'_>, asked: decode::Open) -> Result<()> {
        for _ in 0..OPEN_TRIES_MAX {
            match self.try_open(caller, &asked).await {
                Ok(true) => return Ok(()),
                Ok(false) => Status::STALE.when(asked.name.is_none())?,
                Err(status) => return Err(status),
            }
        }
        Err(Status::DELAY)
    }

    /// Gives a client the open that the table has kept for it. The node has taken that over with the client's session.
    ///
    /// That also works after RECLAIM_COMPLETE, which a Mac sends before its reclaims. RFC 8881,
    /// 18.51.3 forbids it to protect other clients, but the table has given the open to none of
    /// them.
    pub(super) fn reclaim_open(&mut self, asked: &decode::Open) -> Result<()> {
        let (client, wanted, key) = (self.client()?, modes(asked.access, asked.deny)?, open_key(self.key()?, &asked.owner));
        let id = {
            let mut states = client.states.lock();
            let state = states.opens.get_mut(&key).ok_or(Status::NO_GRACE)?;
            let held = state.modes();
            Status::RECLAIM_BAD.when(held != (held.0 | wanted.0, held.1 | wanted.1))?;
            state.open_again()
        };
        self.tell_state(id)?;
        self.tell_opened(asked, (false, 0))
    }

    /// False if the file is gone since it was found. Its name may have another file by now, so NOENT would be wrong, and Linux would cache that.
    async fn try_open(&mut self, caller: &mut Caller<'_>, asked: &decode::Open) -> Result<bool> {
        let (client, wanted) = (self.client()?, modes(asked.access, asked.deny)?);
        let (size, new) = match (&asked.create, self.current()?.export.clone()) {
            (Some(how), Some(export)) => to_set(&export.share, &how.attributes).await?,
            _ => Default::default(),
        };
        // RFC 8881, 18.51.3. It delays only this client, and only until that has said that it reclaims nothing.
        Status::GRACE.when(!client.has_completed_reclaim.load(std::sync::atomic::Ordering::Relaxed))?;
        // The client must learn of an open that the table has granted.
        self.check_length(REPLY_BYTES)?;
        let mut created = None;
        let mut inode = if let Some(name) = &asked.name {
            let (folder, name) = (self.folder(caller).await?, name_of(name)?);
            let is_made_before = was_made_before(caller).await?;
            match (folder.look_for(caller, &name).await?, &asked.create) {
                (Some(found), None | Some(Creation { guarded: false, .. })) if !is_made_before => {
                    match regular(found)?.record(caller).await {
                        Err(Error::File(FileError::NotFound)) => return Ok(false),
                        recorded => recorded?,
                    }
                }
                // Linux would cache NOENT, and then no longer find `.snapshot`.
                (_, None) => return Err(folder.snapshot_list(caller, &name).await?.map_or(Status::NOENT, |_| Status::ISDIR)),
                (found, Some(how)) => {
                    let initial_mode = initial_mode(caller, &folder, FileType::File, new.mode, &how.attributes).await?;
                    let made = Box::pin(self.make(caller, (&folder, &name, found), (asked, how), initial_mode)).await?;
                    created = Some((made.1, made.2));
                    made.0
                }
            }
        } else {
            Status::INVAL.when(asked.create.is_some())?;
            self.regular(caller).await?
        };
        let is_new = created.as_ref().is_some_and(|(_, is_new)| *is_new);
        let may_have_made = created.is_some();
        let part = match created {
            Some((part, _)) => part,
            None => match self.further_part(caller, &inode, &asked.owner, wanted).await {
                Err(Status::NOENT) => return Ok(false),
                part => part?,
            },
        };
        // The open may have waited for other clients to write what they had cached.
        inode.forget_lookup();
        // An OPEN changes a file that was there only by emptying it.
        let (size, new) = if is_new {
            (size.filter(|size| *size > 0), NewAttributes { mode: None, ..new })
        } else {
            (size.filter(|size| *size == 0), NewAttributes::default())
        };
        let how = asked.create.as_ref().filter(|_| is_new);
        let prepared = async { prepare(caller, &self.delegated(inode.clone())?, part.as_ref(), (size, new, how)).await };
        if let Err(status) = prepared.await {
            return close_all(caller, part.into_iter().collect()).await.and(Err(status));
        }
        let set = if is_new { u128::MAX } else { size.map_or(0, |_| SIZE) };
        self.finish_open(asked, (inode, part), (may_have_made, set)).map(|()| true)
    }

    /// Makes a file and opens it. Returns the file, its open unless the owner has one, and true if this request has made the file.
    async fn make(
        &self,
        caller: &mut Caller<'_>,
        (folder, name, found): (&Inode, &Name, Option<Inode>),
        (asked, how): (&decode::Open, &Creation),
        permissions: Option<u32>,
    ) -> Result<(Inode, Option<Part>, bool)> {
        let (client, wanted) = (self.client()?, modes(asked.access, asked.deny)?);
        // Another client may choose the same verifier.
        let own = |verifier: u64| {
            (u128::from(client.id.number >> 8) << 64 | u128::from(self.credential.tied_to_user(verifier))).to_be_bytes()
        };
        let verifier = how.verifier.map(own);
        // The lookup for an open would refuse a special file with another error.
        Status::EXIST.when(found.as_ref().is_some_and(|found| found.file_type() != FileType::File))?;
        let name_of_open = client.states.lock().next_name(client.id, &asked.owner, None);
        let mut request = self.request(&client, name_of_open, wanted);
        (request.posix.mode, request.posix.verifier) = (permissions, verifier);
        let is_held = |found: &Inode| client.states.lock().serves(&open_key(found.key(), &asked.owner), wanted);
        let made = match (folder.create(caller, name, how.guarded, request).await, found) {
            // The file is the request's own, and the open of its first try is in the way.
            (Err(Error::Rejected(Rejection::SharingViolation)), Some(found)) if is_held(&found) => return Ok((found, None, true)),
            (made, _) => made?,
        };
        let (inode, is_new) = (made.open.inode_in(&folder.share), made.action == CreateAction::Created || how.guarded);
        let part = Part::of(made.open, name_of_open.0, wanted);
        match inode {
            Some(inode) => Ok((inode, Some(part), is_new)),
            None => close_all(caller, vec![part]).await.and(Err(Status::DELAY)),
        }
    }

    /// Records an open, makes its file the current one, and appends the results.
    pub(super) fn finish_open(
        &mut self,
        asked: &decode::Open,
        (inode, part): (Inode, Option<Part>),
        changes: (bool, u128),
    ) -> Result<()> {
        let client = self.client()?;
        let id = match part {
            Some(part) => {
                let user = self.current()?.export.as_ref().map(Export::user);
                client.states.lock().add(inode.key(), Part { opener: Some(Arc::clone(&self.credential)), user, ..part }).advance()
            }
            None => client.states.lock().opens.get_mut(&open_key(inode.key(), &asked.owner)).ok_or(Status::DELAY)?.open_again(),
        };
        self.enter(inode)?;
        self.tell_state(id)?;
        self.tell_opened(asked, changes)
    }

    /// Appends the part of the reply to OPEN that follows the stateid. The reply lists an attribute
    /// as set only if the client has asked for it and the mask `set` has it.
    pub(super) fn tell_opened(&mut self, asked: &decode::Open, (has_changed_folder, set): (bool, u128)) -> Result<()> {
        let flags = POSIX_LOCKS | if self.calls_back_for_locks() { MAY_NOTIFY_LOCK } else { 0 };
        if has_changed_folder {
            self.tell_change(true);
        } else {
            self.out.flag(false).u64(0).u64(0);
        }
        self.out.u32(flags).bitmap(asked.create.as_ref().map_or(0, |how| how.attributes.mask & set));
        self.tell_delegation(asked)
    }

    /// Opens a file in the table, unless its owner has it open with these modes already.
    async fn further_part(
        &self,
        caller: &mut Caller<'_>,
        inode: &Inode,
        owner: &[u8],
        (access, deny): (u32, u32),
    ) -> Result<Option<Part>> {
        let (client, key) = (self.client()?, open_key(inode.key(), owner));
        if access & WRITE != 0 {
            inode.check_writable(&caller.token)?;
        }
        let is_held = client.states.lock().serves(&key, (access, deny));
        if is_held && inode.rights(caller).await?.contains(Part::rights(access)) {
            return Ok(None);
        }
        let name = client.states.lock().next_name(client.id, owner, Some(&key.0));
        let request = self.request(&client, name, (access, deny));
        let open = match inode.open(caller, request).await {
            // A client has to read a program in order to run it.
            Err(Error::File(FileError::AccessDenied))
                if access == READ && inode.rights(caller).await?.contains(AccessMask::EXECUTE) =>
            {
                inode.open(caller, OpenRequest { access: AccessMask::EXECUTE, ..request }).await
            }
            opened => opened,
        };
        Ok(Some(Part::of(open?, name.0, (access, deny))))
    }

    /// The open state that a stateid of an open names.
    fn open_state(&mut self, id: StateId) -> Result<OpenKey> {
        let (id, file) = (
            self.meant(id, true)?,
            self.key().map_err(|status| if status == Status::ISDIR { Status::BAD_STATEID } else { status })?,
        );
        Status::BAD_STATEID.when(id.is_of_locks())?;
        self.client()?.states.lock().check(id, &file)
    }

    pub(super) async fn downgrade(&mut self, caller: &mut Caller<'_>, id: StateId, (access, deny): (u32, u32)) -> Result<()> {
        let (client, key, wanted) = (self.client()?, self.open_state(id)?, modes(access, deny)?);
        let mut state = client.states.lock().opens.get(&key).cloned().ok_or(Status::BAD_STATEID)?;
        let (held, fits) = (state.modes(), |part: &Part| (part.access | wanted.0, part.deny | wanted.1) == wanted);
        Status::INVAL.when(held != (held.0 | wanted.0, held.1 | wanted.1))?;
        let opener = self.current()?.export.as_ref().map(|export| Arc::clone(&export.credential));
        let user = state.parts.iter().find_map(|part| part.user.clone());
        state.parts.retain(fits);
        let mut is_covered = state.modes() == wanted && state.parts.iter().any(|part| part.other == state.other);
        if !is_covered {
            let name = (state.other, client.states.lock().next_part());
            let request = self.request(&client, name, wanted);
            let narrower = async { Ok(self.inode(caller).await?.open(caller, request).await?) };
            match narrower.await {
                Ok(open) => {
                    client.states.lock().add(key.0.clone(), Part { opener, user, ..Part::of(open, name.0, wanted) });
                    is_covered = true;
                }
                // The file is deleted, its permissions have changed, or the owner's own deny mode is in the way. The wider open stays until CLOSE.
                Err(Status::NOENT | Status::ACCESS | Status::ROFS | Status::SHARE_DENIED) => {}
                Err(status) => return Err(status),
            }
        }
        let gone = client.states.lock().take_parts(&key, |part| is_covered && !fits(part));
        let id = client.states.lock().opens.get_mut(&key).ok_or(Status::BAD_STATEID)?.advance();
        close_all(caller, gone).await.and_then(|()| self.tell_state(id))
    }

    pub(super) async fn close(&mut self, caller: &mut Caller<'_>, id: StateId) -> Result<()> {
        let (client, key) = (self.client()?, self.open_state(id)?);
        // The table frees the locks with the client's last open of the file.
        let is_last = client.states.lock().of_file(&key.0).count() == 1;
        let locks = if is_last { Vec::new() } else { client.states.lock().locks_under(&key) };
        for id in locks {
            self.life.service.unlock_range(key.0.clone(), client.owner(id.lock_owner()), ByteRange::new(0, u64::MAX)).await?;
        }
        client.waits.lock().cancel_under(&key);
        let requested = self.meant(id, true)?.other;
        let mut parts = client.states.lock().take_parts(&key, |_| true);
        // The open that the request names closes last, so that a repeat still finds the others.
        parts.sort_by_key(|part| part.other == requested);
        // The descriptor has to be closed before the reply, because a network file system reports failed writes then.
        self.current()?.inode = None;
        close_all(caller, parts).await?;
        StateId::INVALID.encode(&mut self.out);
        self.current().map(|current| current.state = None)
    }

    pub(super) fn test_states(&mut self, ids: &[StateId]) -> Result<()> {
        let client = self.client()?;
        let mut states = client.states.lock();
        self.out.count(ids.len());
        for id in ids {
            let checked = states.check_lost(*id).and_then(|()| {
                if id.is_of_version() {
                    Ok(())
                } else if id.is_of_delegation() {
                    states.delegations.check(*id, None).map(drop)
                } else {
                    states.file_of(*id).and_then(|file| states.check(*id, &file)).map(drop)
                }
            });
            self.out.u32(checked.err().unwrap_or(Status::OK).0);
        }
        Ok(())
    }

    pub(super) async fn free_state(&mut self, id: StateId) -> Result<()> {
        let (client, id) = (self.client()?, self.meant(id, false)?);
        if id.is_of_version() || client.states.lock().lost.remove(&id.other).is_some() {
            return Ok(());
        }
        if id.is_of_delegation() {
            let revoked = {
                let delegations = &mut client.states.lock().delegations;
                Status::LOCKS_HELD.when(delegations.get(&id.other).is_some_and(|held| !held.is_revoked()))?;
                delegations.remove(&id.other).ok_or(Status::BAD_STATEID)?
            };
            self.life.close_quietly(&client, revoked.part).await;
            return Ok(());
        }
        let file = client.states.lock().file_of(id)?;
        client.states.lock().check(id, &file)?;
        Status::LOCKS_HELD
            .when(!id.is_of_locks() || self.life.service.has_locks(file.clone(), client.owner(id.lock_owner())).await?)?;
        // A LOCK of the same owner may have advanced the stateid meanwhile.
        let mut states = client.states.lock();
        states.check(id, &file)?;
        states.free_locks(id, &file, true);
        Ok(())
    }
}

/// Sets the attributes that an OPEN brings.
async fn prepare(
    caller: &mut Caller<'_>,
    inode: &Inode,
    part: Option<&Part>,
    (size, new, how): (Option<u64>, NewAttributes, Option<&Creation>),
) -> Result<()> {
    if let Some(size) = size {
        match part.filter(|part| part.access & WRITE != 0).and_then(|part| part.open.as_ref()) {
            Some(open) => open.set_end(caller, size).await?,
            None => inode.without_open(caller, AccessMask::WRITE_DATA).await?.set_end(caller, size).await?,
        }
    }
    inode.set(caller, new).await?;
    let Some(how) = how else { return Ok(()) };
    set_acl(caller, inode, &how.attributes).await
}

/// Closes the opens in their order, and returns the first error. If the table does not answer,
/// the client closes the rest in its next session.
async fn close_all(caller: &mut Caller<'_>, parts: Vec<Part>) -> Result<()> {
    let mut closed = Ok(());
    for part in parts {
        match life::close(caller, part).await.map_err(Status::of_failed_close) {
            Err(Status::BADSESSION) if closed.is_ok() => return Err(Status::BADSESSION),
            result => closed = closed.and(result),
        }
    }
    closed
}
