//! READ, WRITE, COMMIT and SETATTR (RFC 8881, 18.22, 18.32, 18.3, 18.30).

use std::sync::Arc;

use bytes::Bytes;
use files::posix::{FileType, Inode, NewAttributes};
use files::{AccessMask, Caller, Error, FILE_BYTES_MAX, Open, Share, WriteAt};

use super::Compound;
use crate::attributes::{Fattr, MODE_UMASK};
use crate::entries::stale;
use crate::session::DATA_BYTES_MAX;
use crate::state::{OpenKey, Part, READ, StateId, WRITE};
use crate::status::{Result, Status};
use crate::xdr::{Writer, word};

const UNSTABLE: u32 = 0;
pub(crate) const FILE_SYNC: u32 = 2;

impl Compound {
    /// The open through which an owner has this access. The node opens the file of one that it has taken over.
    pub(super) fn open_of(&self, inode: &Inode, key: &OpenKey, access: u32) -> Result<Option<Arc<Open>>> {
        let (client, share) = (self.client()?, inode.share.config().share.get());
        let mut states = client.states.lock();
        let parts = &mut states.opens.get_mut(key).ok_or(Status::BAD_STATEID)?.parts;
        let Some(part) = parts.iter_mut().find(|part| part.access & access != 0 && part.share == share) else { return Ok(None) };
        if !part.open.as_ref().is_some_and(|open| open.share.is_current()) {
            part.open.insert(inode.resume(part.id, Part::rights(part.access))?).charge_to(&client.machine);
        }
        Ok(part.open.clone())
    }

    /// The open through which a request with this stateid reads or writes the current file.
    pub(super) async fn open_for(&mut self, caller: &mut Caller<'_>, id: StateId, access: u32) -> Result<Arc<Open>> {
        let (inode, id) = (self.regular(caller).await?, self.meant(id, false)?);
        if access == WRITE {
            inode.check_writable(&caller.token)?;
        }
        if id.is_of_delegation() {
            self.client()?.states.lock().check_lost(id)?;
            return self.open_under(caller, &inode, id, access).await;
        }
        let is_stateless = id.is_anonymous() || id.is_of_version() && self.is_at_version();
        if !is_stateless {
            let key = self.client()?.states.lock().check(id, &inode.key())?;
            if let Some(open) = self.open_of(&inode, &key, access)? {
                return self.check_opener_or_rights(caller, &inode, &key, access).await.map(|()| open);
            }
            // A client may read the rest of a page that it writes in part, if its user may read.
            Status::OPENMODE.when(access == WRITE)?;
        }
        let rights = if access == WRITE { AccessMask::WRITE_DATA } else { AccessMask::READ_DATA | AccessMask::EXECUTE };
        Ok(Arc::new(inode.without_open(caller, rights).await.map_err(stale)?))
    }

    pub(super) async fn read(&mut self, caller: &mut Caller<'_>, id: StateId, offset: u64, count: u32) -> Result<()> {
        let open = self.open_for(caller, id, READ).await?;
        let (offset, count) = (offset.min(FILE_BYTES_MAX), count.min(DATA_BYTES_MAX) as usize);
        self.check_length(8)?;
        let count = count.min(self.room().saturating_sub(8) & !3).max(count.min(1));
        // The data goes straight into the reply. The copy of its start stays in case the read fails.
        let at = self.out.flag(false).count(0).len();
        let mut reply = Vec::with_capacity(at + count + 512);
        reply.extend(&self.out);
        let (reply, read) = open.read(caller, offset, count, || reply).await.map_err(|error| refused(error, id))?;
        self.out = reply;
        let has_ended = read < count || offset + read as u64 >= open.stat(caller).await.map_err(stale)?.size;
        self.out.fixed(&[]).patch(at - 8, has_ended.into());
        self.out.patch(at - 4, word(read));
        Ok(())
    }

    pub(super) async fn write(
        &mut self,
        caller: &mut Caller<'_>,
        id: StateId,
        (offset, data): (u64, Bytes),
        stable: u32,
    ) -> Result<()> {
        let (open, count) = (self.open_for(caller, id, WRITE).await?, data.len());
        Status::INVAL.when(stable > FILE_SYNC)?;
        Status::FBIG.when(offset.saturating_add(count as u64) > FILE_BYTES_MAX)?;
        // Without an open, no descriptor would remain that reports a late error at COMMIT.
        let is_synced = stable != UNSTABLE || id.is_anonymous() || open.share.config().continuously_available;
        let verifier = self.life.verifier(&open.share);
        let written = open.write(caller, WriteAt::Offset(offset), data, is_synced).await;
        self.life.note_sync(&open.share, written).map_err(|error| refused(error, id))?;
        self.out.count(count).u32(if is_synced { FILE_SYNC } else { UNSTABLE }).u64(verifier);
        Ok(())
    }

    pub(super) async fn commit(&mut self, caller: &mut Caller<'_>, offset: u64, count: u32) -> Result<()> {
        let inode = self.regular(caller).await?;
        Status::INVAL.when(offset.checked_add(count.into()).is_none())?;
        let keys: Vec<OpenKey> = self.client()?.states.lock().of_file(&inode.key()).map(|(key, _)| key.clone()).collect();
        // Each owner has a descriptor of its own, and only that one may know of a failed write.
        let mut opens: Vec<_> = keys.iter().filter_map(|key| self.open_of(&inode, key, WRITE).ok().flatten()).collect();
        let delegated = self.client()?.states.lock().delegations.of_file(&inode.key()).and_then(|held| held.part.open.clone());
        opens.extend(delegated.filter(|open| open.share.is_current()));
        if opens.is_empty() {
            opens.push(Arc::new(inode.without_open(caller, AccessMask::FILE_ALL).await.map_err(stale)?));
        }
        let mut synced = Ok(());
        for open in opens {
            synced = synced.and(open.sync(caller).await);
        }
        self.life.note_sync(&inode.share, synced).map_err(stale)?;
        self.out.u64(self.life.verifier(&inode.share));
        Ok(())
    }

    pub(super) async fn set_attributes(&mut self, caller: &mut Caller<'_>, id: StateId, attributes: &Fattr) -> Result<()> {
        let mut inode = self.inode(caller).await?;
        Status::INVAL.when(attributes.mask & MODE_UMASK != 0)?;
        let (size, mut new) = to_set(&inode.share, attributes).await?;
        if let Some(size) = size {
            Status::INVAL.when(matches!(inode.file_type(), FileType::Special(_)))?;
            self.open_for(caller, id, WRITE).await?.set_end(caller, size).await.map_err(|error| refused(error, id))?;
            inode.forget_lookup();
            // The host has set that time, and the open's right to write is enough for it.
            new.written.take_if(|time| *time == files::posix::NewTime::Now);
        }
        inode.set(caller, new).await.map_err(stale)?;
        set_acl(caller, &inode, attributes).await?;
        self.note_changed();
        self.out.bitmap(attributes.mask);
        Ok(())
    }
}

/// The size and the other attributes to set, with the ids for the names of owners.
pub(super) async fn to_set(share: &Share, attributes: &Fattr) -> Result<(Option<u64>, NewAttributes)> {
    let mut names = Vec::new();
    let (size, mut new) = attributes.to_set(|name, is_user| {
        names.push((name.to_owned(), is_user));
        Some(0)
    })?;
    for (name, is_user) in names {
        let id = share.id_named(&name, is_user).await?.ok_or(Status::BADOWNER)?;
        *if is_user { &mut new.uid } else { &mut new.gid } = Some(id);
    }
    Ok((size, new))
}

/// Sets the ACL if these attributes have one.
pub(super) async fn set_acl(caller: &mut Caller<'_>, inode: &Inode, attributes: &Fattr) -> Result<()> {
    let Some(acl) = attributes.acl()? else { return Ok(()) };
    // An earlier step of this operation may have changed the owner or the mode.
    let mut inode = inode.clone();
    inode.forget_lookup();
    inode.set_acl(caller, &acl).await.map_err(refused_acl)
}

pub(super) fn refused_acl(error: Error) -> Status {
    match stale(error) {
        _ if error == Error::InvalidOwner => Status::BADOWNER,
        Status::NOTSUPP => Status::ATTRNOTSUPP,
        status => status,
    }
}

/// The result of a read or write that has failed. A deny mode refuses one without an open with LOCKED.
pub(super) fn refused(error: Error, id: StateId) -> Status {
    Some(stale(error)).filter(|status| *status != Status::SHARE_DENIED || !id.is_anonymous()).unwrap_or(Status::LOCKED)
}
