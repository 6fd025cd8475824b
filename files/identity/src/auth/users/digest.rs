//! Digests by which two nodes compare their users.

use sha2::{Digest, Sha256};

use super::Users;

impl Users {
    /// Each user's name in capitals, with a digest of the password's hash, the SID and the groups.
    pub fn digests(&self) -> Vec<(String, u64)> {
        let digest = |mut account: super::Account| {
            let (name, hash) = (lease::case::fold(&account.name), self.find(&account.name)?.1);
            account.groups.sort_unstable();
            let text = format!("{name}:{}:{}", account.sid, account.groups.join(","));
            let digest = Sha256::new().chain_update(hash).chain_update(text).finalize();
            Some((name, u64::from_le_bytes(*digest.first_chunk()?)))
        };
        self.accounts().into_iter().filter_map(digest).collect()
    }
}
