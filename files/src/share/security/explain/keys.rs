//! Names the key of a share that keeps a user out, or from writing.

use std::net::IpAddr;

use identity::{Sid, Token};
use policy::ShareSpec;

use super::Reason;

/// The reason for a list that takes a right from the user. None if the list lacks the user.
fn by_listing(key: &str, list: &[Sid], token: &Token) -> Option<Reason> {
    let entry = list.iter().find(|sid| token.is(sid.as_bytes()))?;
    Some(Reason::new("key", format!("The share's key {key} has")).naming([entry.clone()]))
}

/// None if the share lets the user connect with SMB.
pub(super) fn connect_refusal(share: &ShareSpec, token: &Token, address: Option<IpAddr>) -> Option<Reason> {
    if let Some(address) = address.filter(|address| !share.admits_host(Some(*address))) {
        return Some(Reason::new("key", format!("The share's key hosts has no network with {address}")));
    }
    if share.admits(token) {
        return None;
    }
    if !share.smb {
        return Some(Reason::new("key", "The share has smb=false, so only NFS clients can use it"));
    }
    if token.is_barred() {
        return Some(Reason::new("account", "The user has the uid of a disabled account"));
    }
    let admitted = || share.allow.iter().flatten().chain(&share.read).cloned();
    let left_out = || Reason::new("key", "The share's keys allow and read admit only").naming(admitted());
    Some(by_listing("deny", &share.deny, token).unwrap_or_else(left_out))
}

/// None if the share's keys let a connected user change files.
pub(super) fn write_refusal(share: &ShareSpec, token: &Token) -> Option<Reason> {
    if !share.is_read_only_for(token) {
        return None;
    }
    if share.read_only {
        return Some(Reason::new("key", "The share has read_only=true"));
    }
    let left_out = || Reason::new("key", "The share's key write has only").naming(share.write.iter().flatten().cloned());
    let listed = by_listing("read", &share.read, token).or_else(|| by_listing("deny_write", &share.deny_write, token));
    Some(listed.unwrap_or_else(left_out))
}
