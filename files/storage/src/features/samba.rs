//! The metadata that Samba keeps with files. Access lists and attributes are read in place, and commands convert the rest.

mod apple;
mod export;
mod host_attributes;
mod import;
mod restore;
mod walk;

use crate::volume::Volume;

pub use self::export::ForSamba;
pub use self::restore::{Backup, FileUser};
pub use self::walk::Visited;

/// The prefix and the suffix of a stream's attribute, as the module `streams_xattr` names it.
const STREAM_XATTR: (&str, &str) = ("user.DosStream.", ":$DATA");
/// A file has this attribute once its metadata is converted, so that a second run brings back nothing that a client has deleted.
const CONVERTED_XATTR: &str = "user.tenure.converted";

/// An extended attribute of a client: its name and its value.
pub type ClientAttribute = (Vec<u8>, Vec<u8>);

/// The options of Samba's modules that decide where metadata is.
#[derive(Debug, Clone, Copy, Default)]
pub struct Formats {
    /// A resource fork is the file `._NAME`, and no ordinary stream.
    pub fork_file: bool,
    /// Finder info is in Netatalk's attribute, and no ordinary stream.
    pub netatalk: bool,
    /// Names on the host have the characters that Macs send as U+F020 to U+F027.
    pub native_names: bool,
}

impl Volume {
    /// The name that clients see of an attribute of the host. None if the attribute is Samba's or Tenure's own.
    fn client_attribute<'a>(&self, name: &'a [u8]) -> Option<&'a [u8]> {
        let own =
            ["tenure.", "DOSATTRIB", "DosStream.", "DosStreamExt.", "SAMBA_PAI", "SAMBA_STREAMS", "org.netatalk.Metadata", "NTACL"];
        let is_acl = self.acl_attribute().is_some_and(|acl| acl.as_bytes() == name);
        name.strip_prefix(b"user.").filter(|name| !is_acl && !own.iter().any(|own| name.starts_with(own.as_bytes())))
    }
}
