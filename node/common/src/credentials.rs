//! A machine's folders of certificates, and the tokens with which it joins a cluster.

pub mod token;

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt as _};
use std::path::Path;

use rpc::Tls;
use rpc::tls::is_trust_domain;
use tenure_catalog::authority::{Authority, CertificateFile};

use crate::config::CLUSTER_BYTES_MAX;
use crate::exit::Failure;

/// Writes files into a folder, which only its owner can enter if it is new.
pub fn write(folder: &Path, files: &[CertificateFile]) -> Result<(), Failure> {
    let made = DirBuilder::new().recursive(true).mode(0o700).create(folder);
    made.map_err(|error| Failure::Refused(format!("cannot make {}: {error}", folder.display())))?;
    files.iter().try_for_each(|(name, text, mode)| {
        let path = folder.join(name);
        replace(&path, text.as_bytes(), *mode)
            .map_err(|error| Failure::Refused(format!("cannot write {}: {error}", path.display())))
    })
}

/// The certificates in the folder that `--tls` names, if it names one.
pub fn load_tls(folder: Option<&Path>) -> Result<Option<Tls>, Failure> {
    folder.map(Tls::load).transpose().map_err(|error| Failure::Usage(error.to_string()))
}

/// Writes a file durably and in one step, so that a reader finds the old one or the new one.
pub fn replace(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let mut file = tempfile::NamedTempFile::new_in(folder)?;
    file.write_all(bytes)?;
    file.as_file().set_permissions(std::fs::Permissions::from_mode(mode))?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    std::fs::File::open(folder)?.sync_all()
}

impl From<rcgen::Error> for Failure {
    fn from(error: rcgen::Error) -> Failure {
        Failure::Refused(format!("cannot make a certificate: {error}"))
    }
}

/// Makes the authority of a cluster, or says why certificates cannot have this name.
pub fn new_authority(cluster: &str) -> Result<Authority, Failure> {
    if cluster.len() > CLUSTER_BYTES_MAX {
        return Err(Failure::Usage(format!(
            "--cluster has {} bytes, and a node accepts at most {CLUSTER_BYTES_MAX}",
            cluster.len()
        )));
    }
    if !is_trust_domain(cluster) {
        return Err(Failure::Usage(format!(
            "--cluster '{cluster}' may have only lower case letters, digits, '.', '-' and '_', because it is used in certificates"
        )));
    }
    Ok(Authority::new(cluster)?)
}
