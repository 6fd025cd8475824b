//! The authenticators that this node has accepted and that are not too old yet (RFC 4120, section 3.2.3).

use std::collections::BTreeSet;

use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::{KerberosError, SKEW_MAX};

/// More than three thousand logons a second.
const REMEMBERED_MAX: usize = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Replays(Mutex<BTreeSet<(u64, [u8; 32])>>);

impl Replays {
    /// Refuses an authenticator that has come before. Times are in seconds since 1970.
    pub(super) fn admit(&self, authenticator: &[u8], made: u64, now: u64) -> Result<(), KerberosError> {
        let mut seen = self.0.lock();
        while seen.first().is_some_and(|(made, _)| made + SKEW_MAX < now) {
            seen.pop_first();
        }
        if seen.len() < REMEMBERED_MAX && seen.insert((made, Sha256::digest(authenticator).into())) {
            Ok(())
        } else {
            Err(KerberosError::Replay)
        }
    }
}
