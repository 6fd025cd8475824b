//! How a client uses its session, as operators see it.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use files::SessionTraffic;

#[derive(Debug)]
pub(crate) struct Usage {
    begun: Instant,
    ticket_user: OnceLock<String>,
    /// The client was told to encrypt all its requests.
    told_to_encrypt: AtomicBool,
    encrypts: AtomicBool,
    signs: AtomicBool,
    pub(crate) traffic: Arc<SessionTraffic>,
}

impl Default for Usage {
    fn default() -> Usage {
        let (ticket_user, told_to_encrypt, encrypts, signs, traffic) = Default::default();
        Usage { begun: Instant::now(), ticket_user, told_to_encrypt, encrypts, signs, traffic }
    }
}

impl Usage {
    pub(crate) fn note_logon(&self, ticket_user: Option<String>, told_to_encrypt: bool) {
        if let Some(name) = ticket_user {
            self.ticket_user.get_or_init(|| name);
        }
        self.told_to_encrypt.store(told_to_encrypt, Relaxed);
    }

    /// Notes how a request for a file was protected, or has to be.
    pub(crate) fn note_request(&self, signed: bool, sealed: bool) {
        for (flag, is) in [(&self.signs, signed), (&self.encrypts, sealed)] {
            if is && !flag.load(Relaxed) {
                flag.store(true, Relaxed);
            }
        }
    }

    /// The name of a user of the domain.
    pub(crate) fn ticket_user(&self) -> Option<&str> {
        self.ticket_user.get().map(String::as_str)
    }

    pub(crate) fn is_told_to_encrypt(&self) -> bool {
        self.told_to_encrypt.load(Relaxed)
    }

    pub(crate) fn encrypts(&self) -> bool {
        self.is_told_to_encrypt() || self.encrypts.load(Relaxed)
    }

    pub(crate) fn signs(&self) -> bool {
        self.signs.load(Relaxed)
    }

    pub(crate) fn age(&self) -> Duration {
        self.begun.elapsed()
    }
}
