//! The parts of the catalog that a node keeps as files in its data folder, for its next start and for commands on its machine.

use std::io;
use std::path::Path;

use identity::domain::{DomainConfig, Keytab};
use prost::Message as _;
use tenure_catalog::{Kind, Record, key};

use crate::config::Config;
use crate::credentials::replace;

const FILES_IMPORTED: &str = "files-imported";
const KEYTAB: &str = "domain.keytab";
/// The record of the domain, without the keytab.
const DOMAIN: &str = "domain";
/// The addresses of the other members, one in each line.
const OTHER_MEMBERS: &str = "other-members";

/// The other members as the node has last noted them. None if the note cannot be read.
pub fn other_members(data: &Path) -> Option<Vec<String>> {
    Some(std::fs::read_to_string(data.join(OTHER_MEMBERS)).ok()?.lines().map(str::to_owned).collect())
}

pub fn note_other_members(data: &Path, addresses: &[String]) -> io::Result<()> {
    replace(&data.join(OTHER_MEMBERS), addresses.join("\n").as_bytes(), 0o644)
}

/// True if the node has seen that the catalog has replaced the shares, users and addresses in its files.
pub fn files_imported(data: &Path) -> bool {
    data.join(FILES_IMPORTED).exists()
}

pub fn note_files_imported(data: &Path) -> io::Result<()> {
    if files_imported(data) { Ok(()) } else { replace(&data.join(FILES_IMPORTED), b"", 0o600) }
}

/// Stores the catalog's domain, or removes the stored one.
pub fn store_domain(data: &Path, domain: Option<(&Record, &Keytab)>) -> io::Result<()> {
    let Some((domain, keytab)) = domain else {
        return [DOMAIN, KEYTAB].iter().map(|name| data.join(name)).filter(|path| path.exists()).try_for_each(std::fs::remove_file);
    };
    replace(&data.join(KEYTAB), keytab.bytes(), 0o600)?;
    replace(&data.join(DOMAIN), &domain.clone().without_secrets().into_message().encode_to_vec(), 0o600)
}

/// The stored domain. Its SID map is the one in the node's configuration.
pub fn domain(config: &Config) -> Option<DomainConfig> {
    let record = Record::decode(Kind::Domain, &std::fs::read(config.data.join(DOMAIN)).ok()?)?;
    Some(DomainConfig {
        keytab: config.data.join(KEYTAB),
        ntlm: record.flag(key::NTLM),
        sid_map: config.smb.as_ref().and_then(|smb| smb.domain.as_ref()?.sid_map.clone()),
        controllers: record.list("controllers").to_vec(),
        winbind: record.flag(key::WINBIND),
    })
}
