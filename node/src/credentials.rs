//! A machine's folders of certificates, and the tokens with which it joins a cluster.

pub(crate) mod token;

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use rpc::Tls;

use crate::authority::CertificateFile;
use crate::exit::Failure;

/// Below a node's `tls` folder: the certificate that commands on its machine use.
pub(crate) const OPERATOR_FOLDER: &str = "operator";

/// Writes files into a folder, which only its owner can enter if it is new.
pub(crate) fn write(folder: &Path, files: &[CertificateFile]) -> Result<(), Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    made.map_err(|error| Failure::Refused(format!("cannot make {}: {error}", folder.display())))?;
    files.iter().try_for_each(|(name, text, mode)| {
        let path = folder.join(name);
        replace(&path, text.as_bytes(), *mode)
            .map_err(|error| Failure::Refused(format!("cannot write {}: {error}", path.display())))
    })
}

/// The certificates in the folder that `--tls` names, if it names one.
pub(crate) fn load_tls(folder: Option<&Path>) -> Result<Option<Tls>, Failure> {
    folder.map(Tls::load).transpose().map_err(|error| Failure::Usage(error.to_string()))
}

/// Writes a file durably and in one step, so that a reader finds the old one or the new one.
pub(crate) fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(bytes)?;
    file.as_file().set_permissions(std::fs::Permissions::from_mode(mode))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    std::fs::File::open(folder)?.sync_all()
}
