//! The keys of the computer account, with the names that they stand under.

use std::collections::BTreeSet;
use std::fmt;

use super::Secret;
use crate::auth::kerberos::{KeytabEntry, read_keytab};

/// A keytab with at least one AES key.
#[derive(Clone, PartialEq, Eq)]
pub struct Keytab {
    bytes: Vec<u8>,
    pub(super) entries: Vec<KeytabEntry>,
}

impl fmt::Debug for Keytab {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Keys stay out of logs.
        f.debug_tuple("Keytab").field(&self.account()).finish()
    }
}

impl Keytab {
    /// The error says what is wrong with the bytes.
    pub fn read(bytes: Vec<u8>) -> Result<Keytab, String> {
        Ok(Keytab { entries: read_keytab(&bytes)?, bytes })
    }

    /// As a file has it.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The principal of the computer account, as `NAS$@EXAMPLE.NET`. Without one in the keytab, its first principal.
    pub fn account(&self) -> String {
        let principals = self.entries.iter().map(|entry| &entry.principal);
        principals.min_by_key(|principal| !principal.contains("$@")).cloned().unwrap_or_default()
    }

    /// The realm of the computer account.
    pub fn realm(&self) -> String {
        self.account().rsplit('@').next().unwrap_or_default().to_owned()
    }

    /// The principals that clients of SMB ask tickets for.
    pub(super) fn services(&self) -> BTreeSet<String> {
        let is_of_smb = |principal: &String| ["cifs/", "host/"].iter().any(|class| principal.to_lowercase().starts_with(class));
        self.entries.iter().map(|entry| entry.principal.clone()).filter(is_of_smb).collect()
    }

    /// All its keys.
    pub fn secret(&self) -> Secret {
        Secret::of_keys(self.entries.iter().map(|entry| (entry.key.kind() as u16, entry.key.as_bytes().to_vec())))
    }
}
