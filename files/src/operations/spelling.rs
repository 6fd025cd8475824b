//! Translates between the names and ids that one client uses and those of the host.

use std::sync::Arc;

use lease::FileId;
use storage::Handle;

use super::Caller;
use crate::base::{Cost, Name, SmbPath};
use crate::share::Share;

impl Share {
    /// The path in the volume for one that this client has named, in the host's spelling.
    pub(crate) async fn spelled(&self, caller: &mut Caller<'_>, path: SmbPath) -> storage::Result<SmbPath> {
        let (path, volume) = (self.in_volume(path), self.volume.clone());
        if caller.request.needs.posix_extensions && path.names().iter().any(Name::may_stand_for_another) {
            return caller.run(self, Cost::Short, move || volume.respelled_for_posix(path)).await;
        }
        if !caller.request.needs.composes_accents || path.names().iter().all(|name| name.as_str().is_ascii()) {
            return Ok(path);
        }
        caller.run(self, Cost::Short, move || volume.respelled(path)).await
    }

    /// The id that SMB clients see of a file of this share.
    pub(crate) async fn shown_id(&self, caller: &mut Caller<'_>, file: &Arc<Handle>) -> storage::Result<FileId> {
        let Some(version) = &self.view.version else { return Ok(file.id()) };
        let by_path = version.id_of(&file.path());
        let snapshot = version.seconds.cast_unsigned();
        let file = Arc::clone(file);
        Ok(caller.run(self.live(), Cost::Long, move || file.hard_link_id(snapshot)).await?.unwrap_or(by_path))
    }
}
