//! Gives the changes of NFS 4 their keys (docs/inside-failover.md). After a failover a client
//! sends its unanswered requests again in their old slots, and then in a new session under new
//! numbers.

use std::collections::BTreeMap;

use bytes::Bytes;
use files::budget::Charged;
use lease::{NfsRequest, RequestKey};
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

use crate::attributes::{ACL, SIZE};
use crate::client::ClientId;
use crate::credential::Credential;
use crate::decode::{OnFile, OnXattr, Operation, Sequence};
use crate::handle::FileHandle;
use crate::op::Op;
use crate::xdr::Writer;

/// The name under which the table remembers an operation. None if it changes nothing, or only data.
pub(crate) fn request_of(
    client: ClientId,
    sender: &Credential,
    operation: &Operation,
    (saved, current): (Option<FileHandle>, FileHandle),
) -> Option<NfsRequest> {
    let Operation::File(operation) = operation else { return None };
    let none = &Bytes::new();
    #[expect(clippy::wildcard_enum_match_arm, reason = "no other operation changes a name or an attribute")]
    let (op, saved, arguments) = match operation {
        OnFile::Create { name, target, .. } => (Op::Create, None, [name, target]),
        OnFile::Link(name) => (Op::Link, saved, [name, none]),
        // Linux chooses a new verifier for each try. Only a file of the first try gets the ACL.
        OnFile::Open(open) if open.create.as_ref().is_some_and(|how| how.guarded || how.attributes.mask & (ACL | SIZE) != 0) => {
            (Op::Open, None, [open.name.as_ref()?, none])
        }
        OnFile::Remove(name) => (Op::Remove, None, [name, none]),
        OnFile::Rename(old, new) => (Op::Rename, saved, [old, new]),
        OnFile::SetAttributes(_, attributes) => (Op::SetAttr, None, [&attributes.values, none]),
        OnFile::Xattr(OnXattr::Set { name, value, .. }) => (Op::SetXattr, None, [name, value.as_ref().unwrap_or(none)]),
        _ => return None,
    };
    let (mut head, mut hash) = (Vec::new(), Xxh3::new());
    head.u32(op.code()).fixed(&client.boot()).bytes(&saved.map(FileHandle::encode).unwrap_or_default()).bytes(&current.encode());
    for part in [head.count(arguments[0].len()).as_slice(), arguments[0], arguments[1]] {
        hash.update(part);
    }
    Some(NfsRequest::new(client.in_table(), sender.tied_to_user(hash.digest())))
}

/// The number under which the table finds the changes of a compound. A client that has got no reply
/// sends the compound again with the same session, slot and sequence number (RFC 8881, 2.10.6.2).
pub(crate) fn slot_of(sent_as: Sequence) -> u64 {
    xxh3_64_with_seed(&sent_as.session, u64::from(sent_as.slot) << u32::BITS | u64::from(sent_as.number))
}

pub(crate) fn key_of(request: NfsRequest, sent_as: Sequence) -> RequestKey {
    RequestKey { client: request.client.guid(), hash: request.hash, slot: slot_of(sent_as), session: None }
}

/// A client's last change in each slot, whose reply may not have reached it.
#[derive(Debug, Default)]
pub(crate) struct Unconfirmed(BTreeMap<u32, (Sequence, Charged)>);

impl Unconfirmed {
    /// The record of another session that this replaces stays in the table until it expires.
    pub(crate) fn add(&mut self, sent_as: Sequence, charged: Charged) {
        self.0.insert(sent_as.slot, (sent_as, charged));
    }

    /// The record that the table can forget, because the client uses its slot for a new request.
    pub(crate) fn confirmed_by(&mut self, new: Sequence) -> Option<u64> {
        let (last, _) = self.0.remove(&new.slot)?;
        (last.session == new.session).then(|| slot_of(last))
    }

    /// All records, for a client that has ended.
    pub(crate) fn take_all(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.0).into_values().map(|(sent_as, _)| slot_of(sent_as)).collect()
    }
}
