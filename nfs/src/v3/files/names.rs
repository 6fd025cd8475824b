//! The procedures that change a folder: CREATE, MKDIR, SYMLINK, MKNOD, REMOVE, RMDIR, RENAME and LINK.

use files::posix::{FileType, Inode, NewAttributes, SpecialKind};
use files::{Error, FileError, Kind, Name};
use xxhash_rust::xxh3::xxh3_128_with_seed;

use super::Reply;
use super::decode::Creation;
use crate::entries::{self, NewEntry, name_of};
use crate::handle::FileHandle;
use crate::status::{Result, Status};
use crate::v3::attributes::{Settings, encoded_handle};
use crate::v3::opens::Use;
use crate::xdr::Writer;

/// The mode of an exclusively created file, until its client sets the real one.
const PRIVATE_MODE: u32 = 0o600;

/// The name of a new entry. Each folder has `.` and `..` already.
fn new_name(name: &[u8]) -> Result<Name> {
    Status::EXIST.when(name == b"." || name == b"..")?;
    name_of(name)
}

impl Reply<'_, '_, '_> {
    /// A folder in which the request changes a name.
    async fn changed_folder(&mut self, folder: FileHandle) -> Result<Inode> {
        let folder = self.attempt.folder(self.caller, folder).await?;
        Status::ROFS.when(folder.version_id().is_some())?;
        Ok(folder)
    }

    /// Appends the results of all procedures that make an entry.
    async fn append_made(&mut self, made: &Inode, folder: &Inode) -> Result<()> {
        self.out.flag(true).bytes(&encoded_handle(FileHandle::of(made))?);
        self.append_fresh_attributes(made).await;
        self.append_wcc_data(folder).await;
        Ok(())
    }

    /// The mark by which a repeat knows the file of its first try. Another client or user may choose
    /// the same verifier, so the mark depends on both.
    fn mark_for(&self, how: Creation) -> [u8; 16] {
        let call = self.attempt.call;
        let verifier = if let Creation::Exclusive(verifier) = how { verifier } else { call.hash };
        let sender = [&call.request().client.to_bytes()[..], &call.credential.claimed_uid().to_be_bytes()].concat();
        xxh3_128_with_seed(&sender, verifier).to_be_bytes()
    }

    pub(super) async fn create(&mut self, folder: FileHandle, name: &[u8], how: Creation) -> Result<()> {
        let folder = self.changed_folder(folder).await?;
        let name = new_name(name)?;
        let mark = self.mark_for(how);
        let settings = match how {
            Creation::Unchecked(settings) | Creation::Guarded(settings) => settings,
            Creation::Exclusive(_) => {
                Settings { size: None, others: NewAttributes { mode: Some(PRIVATE_MODE), ..NewAttributes::default() } }
            }
        };
        let is_made_before = entries::was_made_before(self.caller).await?;
        let takes_existing = matches!(how, Creation::Unchecked(_)) && !is_made_before;
        if let Some(found) = folder.look_for(self.caller, &name).await? {
            Status::EXIST.when(found.file_type() != FileType::File)?;
            if takes_existing {
                return self.take_existing(found, &folder, settings.size).await;
            }
        }
        let mut request = Use::Writing.request();
        request.posix.mode = settings.others.mode;
        request.posix.verifier = Some(mark);
        let open = match folder.create(self.caller, &name, true, request).await {
            // Another client has made the file since the lookup, and the next try takes it.
            Err(Error::File(FileError::Exists)) if takes_existing => return Err(Status::DELAY),
            created => created?.open,
        };
        let open = self.attempt.keep_open(&open.key.clone(), open);
        let mut made = open.inode_in(&self.attempt.share).ok_or(Status::DELAY)?;
        let size = settings.size.filter(|size| *size > 0);
        self.apply(&mut made, Settings { size, others: NewAttributes { mode: None, ..settings.others } }).await?;
        self.append_made(&made, &folder).await
    }

    /// An unchecked creation changes only the size of a file that was there, as open(2) does.
    async fn take_existing(&mut self, found: Inode, folder: &Inode, size: Option<u64>) -> Result<()> {
        let taken = async {
            let mut found = found.record(self.caller).await?;
            self.apply(&mut found, Settings { size, ..Settings::default() }).await?;
            found.recall_cached_writes(self.caller).await?;
            self.append_made(&found, folder).await
        };
        // The file may have lost its name meanwhile, and the next try makes a new one.
        taken.await.map_err(|status| if matches!(status, Status::NOENT | Status::STALE) { Status::DELAY } else { status })
    }

    pub(super) async fn make(
        &mut self,
        folder: FileHandle,
        name: &[u8],
        kind: Option<SpecialKind>,
        target: &[u8],
        settings: Settings,
    ) -> Result<()> {
        let folder = self.changed_folder(folder).await?;
        let name = new_name(name)?;
        let entry = NewEntry { kind, target };
        entry.check()?;
        // The client has applied its umask already.
        let initial_mode = folder.mode_for_new(self.caller, entry.file_type(), settings.others.mode, 0).await?;
        let made = entries::make(self.caller, &folder, name, entry, initial_mode).await?;
        made.set(self.caller, NewAttributes { mode: entry.later_mode(initial_mode), ..settings.others }).await?;
        self.append_made(&made, &folder).await
    }

    pub(super) async fn remove(&mut self, folder: FileHandle, name: &[u8], kind: Kind) -> Result<()> {
        let folder = self.changed_folder(folder).await?;
        entries::remove(self.caller, &folder, &name_of(name)?, Some(kind)).await?;
        self.append_wcc_data(&folder).await;
        Ok(())
    }

    pub(super) async fn rename(&mut self, from: FileHandle, old: &[u8], to: FileHandle, new: &[u8]) -> Result<()> {
        let source = self.changed_folder(from).await?;
        let target = if to == from { source.clone() } else { self.changed_folder(to).await? };
        entries::rename(self.caller, &source, &name_of(old)?, &target, &name_of(new)?).await?;
        let first = self.out.len();
        self.append_wcc_data(&source).await;
        if to == from {
            self.out.extend_from_within(first..);
        } else {
            self.append_wcc_data(&target).await;
        }
        Ok(())
    }

    pub(super) async fn link(&mut self, file: FileHandle, folder: FileHandle, name: &[u8]) -> Result<()> {
        let file = self.attempt.inode(self.caller, file).await?;
        let folder = self.changed_folder(folder).await?;
        entries::link(self.caller, &file, &folder, new_name(name)?).await?;
        self.append_fresh_attributes(&file).await;
        self.append_wcc_data(&folder).await;
        Ok(())
    }
}
