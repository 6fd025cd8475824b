//! With Windows permissions: the owners and the mode of a special file that belongs to the node's
//! user on the host.
//!
//! A node without root cannot give a file away, and a special file takes no extended attribute. So
//! each has a small file in `.tenure/owners`, which is named after its id.

use lease::FileId;

use crate::base::error::Result;
use crate::base::name::Name;
use crate::mount::folder::{open_if_there, remove_if_there};
use crate::mount::hidden_folder;
use crate::volume::Volume;

const FOLDER: &str = "owners";
/// What a damaged record stands for.
const CLOSED: SpecialRights = SpecialRights { uid: 0, gid: 0, mode: 0 };

/// It is stored as three little-endian numbers of 4 bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SpecialRights {
    pub(crate) uid: u32,
    pub(crate) gid: u32,
    pub(crate) mode: u32,
}

impl Volume {
    /// None if an older release or a program on the host has made the file.
    pub(crate) fn stored_special_rights(&self, id: FileId) -> Result<Option<SpecialRights>> {
        if let Some(live) = self.live() {
            return live.stored_special_rights(id);
        }
        if self.is_bare() {
            return Ok(None);
        }
        self.mount().refresh_name(self.hidden(), &Name::file(FOLDER)?);
        let Some(folder) = open_if_there(self.hidden(), FOLDER)? else { return Ok(None) };
        let name = id.to_string();
        self.mount().refresh_name(&folder, &Name::file(&name)?);
        let Some(bytes) = hidden_folder::read(&folder, &name)? else { return Ok(None) };
        let (&[uid, gid, mode], []) = bytes.as_chunks::<4>() else { return Ok(Some(CLOSED)) };
        let [uid, gid, mode] = [uid, gid, mode].map(u32::from_le_bytes);
        Ok(Some(SpecialRights { uid, gid, mode }))
    }

    pub(crate) fn store_special_rights(&self, id: FileId, rights: SpecialRights) -> Result<()> {
        let bytes = [rights.uid, rights.gid, rights.mode].map(u32::to_le_bytes);
        let folder = hidden_folder::directory(self.hidden(), FOLDER)?;
        hidden_folder::replace(&folder, &id.to_string(), bytes.as_flattened(), true)
    }

    /// A later special file can get the same id, and must not get these owners with it.
    pub(crate) fn forget_special_rights(&self, id: FileId) -> Result<()> {
        remove_if_there(self.hidden(), format!("{FOLDER}/{id}"))
    }
}
