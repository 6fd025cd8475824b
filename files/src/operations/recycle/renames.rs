//! What recycle bins add to a rename or a link: bins stay in place, and a replaced file is kept.

use std::sync::Arc;

use policy::{BINS, ShareSpec, has_bins_in, may_be_parent_of_bins};
use storage::{ChangedFolders, Handle, Kind, Name, Named, Object, Permit, Relocation, SmbPath, is_deletion_name, numbered};

use super::{NAMES_MAX, put_into};
use crate::base::{Cost, Error, Event, Result};
use crate::operations::Caller;
use crate::operations::names::Entry;
use crate::share::Share;

/// True for the errors with which a file system says that it cannot keep a replaced file.
pub(crate) fn cannot_keep(error: storage::Error) -> bool {
    use storage::Error::{AccessDenied, DiskFull, NotSameDevice, Unsupported};
    matches!(error, AccessDenied | DiskFull | NotSameDevice | Unsupported)
}

fn warn_of_final(path: &SmbPath, error: storage::Error) {
    tracing::warn!(%path, %error, "a replaced file is gone for good, because it cannot go to the recycle bin");
}

impl Share {
    /// True if a rename goes on after this error, although the replaced file is then lost. Many
    /// programs save by such a rename, so a bin without room would otherwise stop them from saving.
    fn gives_up_replaced(&self, error: storage::Error) -> bool {
        let is_required = self.config().recycle.as_ref().is_some_and(|bins| bins.is_required);
        cannot_keep(error) && !is_required
    }

    /// Marks a file as doubtful that a client renames or links into a bin. A restore takes a file's
    /// path in the bin for its former path, so a client could otherwise choose any place in the
    /// share for the restored copy.
    pub(crate) async fn doubt_if_put_into_bin(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        entry: &Entry,
        planned: &Relocation,
    ) -> Result<()> {
        if let Entry::File(handle) = entry
            && handle.kind() == Kind::File
            && planned.to.path.parent().is_some_and(|folder| has_bins_in(&folder))
        {
            let handle = Arc::clone(handle);
            Box::pin(caller.run(self, Cost::Long, move || handle.set_doubtful(true))).await?;
        }
        Ok(())
    }

    /// Refuses to move the bins. Notes the name of a file that its client renames in order to
    /// delete it.
    pub(crate) async fn prepare_rename_for_bins(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        entry: &Entry,
        planned: &Relocation,
    ) -> Result<()> {
        let (Entry::File(handle), Some((old, folder))) = (entry, planned.from.path.names().split_last()) else { return Ok(()) };
        let (share, handle, old) = (Arc::clone(self), Arc::clone(handle), old.clone());
        if handle.kind() == Kind::Directory {
            let bins = Name::file(BINS)?;
            let is_named_recycle = may_be_parent_of_bins(&planned.from.path)
                && (1..=NAMES_MAX).any(|number| numbered(&bins, number).is_ok_and(|name| name.same(old.as_str())));
            let (from, to) = (planned.from.path.names(), planned.to.path.names());
            let loses_bins = |share: &ShareSpec| {
                // With `%U`, the node still finds the bins of a user's folder that has a new name.
                let still_fits_share = from.len() == to.len() && share.may_have_top_at_or_below(to);
                is_named_recycle && share.may_have_top(folder) || share.may_have_top_at_or_below(from) && !still_fits_share
            };
            let is_harmed = |share: &ShareSpec| share.recycle.is_some() && loses_bins(share);
            if !caller.service.settings.on_volume(self.volume.id(), is_harmed).is_empty() {
                return Err(storage::Error::AccessDenied.into());
            }
            // A folder that a client moves into a bin may have other users' folders in it.
            let to = planned.to.path.clone();
            let check = move || {
                let enters_bin =
                    share.volume.descriptors_toward(&to)?.iter().any(|folder| share.volume.bin_owner(folder).is_some());
                if enters_bin { Err(storage::Error::AccessDenied) } else { share.refuse_if_bin(&handle) }
            };
            return Ok(caller.run(self, Cost::Long, check).await?);
        }
        if !planned.to.path.file_name().is_some_and(is_deletion_name) || is_deletion_name(&old) {
            return Ok(());
        }
        match caller.run(self, Cost::Long, move || handle.note_former_name(&old)).await {
            // The deletion that follows fails in the same way, and decides what becomes of the
            // file.
            Err(error) if cannot_keep(error) => Ok(()),
            noted => Ok(noted?),
        }
    }

    /// Marks the file that a rename or a link is about to replace, as for a deletion. Returns that
    /// file.
    pub(crate) async fn mark_replaced(
        self: &Arc<Self>,
        caller: &mut Caller<'_>,
        planned: &Relocation,
    ) -> Result<Option<Arc<Handle>>> {
        let Some(id) = planned.replaces else { return Ok(None) };
        let (volume, path, is_exact) = (self.volume.clone(), planned.to.path.clone(), planned.posix);
        let open =
            move || if is_exact { volume.open_exact(&path) } else { Ok(Object::File(Box::new(volume.open_existing(&path)?))) };
        let replaced: Arc<Handle> = match caller.run(self, Cost::Long, open).await? {
            // The caller starts again from the names.
            other if other.id() != id => return Err(storage::Error::Exists.into()),
            Object::File(handle) if handle.kind() == Kind::File => handle.into(),
            Object::File(_) | Object::Special(_) => return Ok(None),
        };
        match self.mark_for_bin(caller, &replaced).await {
            Err(Error::File(error)) if self.gives_up_replaced(error) => {
                warn_of_final(&planned.to.path, error);
                Ok(None)
            }
            marked => marked.map(|()| Some(replaced)),
        }
    }

    /// Makes a change that replaces a marked file. The file first gets a hard link in its bin, so
    /// its name is never missing. It blocks.
    pub(crate) fn keeping_replaced(
        &self,
        replaced: Option<&Handle>,
        permit: Permit<'_>,
        change: impl FnOnce() -> storage::Result<ChangedFolders>,
    ) -> storage::Result<ChangedFolders> {
        let Some(file) = replaced else { return change() };
        let Some(bin) = file.marked_bin()? else { return change() };
        let (in_bin, link) = match put_into(&bin, file, &Named::File(file).link(), true, permit) {
            Err(error) if self.gives_up_replaced(error) => {
                warn_of_final(&file.path(), error);
                return change();
            }
            kept => kept?,
        };
        let changed = change();
        // A network file system may have made a change that it reports as failed.
        if changed.is_err() && file.has_other_names()? {
            self.volume.remove_exactly(Named::File(file), &link, permit)?;
        } else {
            file.note_kept_as(&link);
            self.changes.tell(&[Event::linked(link.path)]);
        }
        changed.map(|changed| in_bin.and(changed))
    }
}
