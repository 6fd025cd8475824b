//! The public keys of the operators who are connected.
//!
//! [`Caller`] is an exhaustive public type, and cannot get a field for its key. All copies of one
//! connection's caller share the allocation of its roles, so that identifies the connection here.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::tls::{Caller, Role};

struct Connected {
    roles: Weak<[Role]>,
    key: Vec<u8>,
}

static CONNECTED: Mutex<Vec<Connected>> = Mutex::new(Vec::new());

pub(super) fn note(roles: &Arc<[Role]>, key: Vec<u8>) {
    if roles.contains(&Role::Admin) {
        let mut all = CONNECTED.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|known| known.roles.strong_count() > 0);
        all.push(Connected { roles: Arc::downgrade(roles), key });
    }
}

/// The key with which an operator has connected. None for any other caller, and without TLS.
pub fn operator_key(caller: &Caller) -> Option<Vec<u8>> {
    let (roles, all) = (Arc::downgrade(caller.roles.as_ref()?), CONNECTED.lock().unwrap_or_else(PoisonError::into_inner));
    all.iter().find(|known| known.roles.ptr_eq(&roles)).map(|known| known.key.clone())
}
