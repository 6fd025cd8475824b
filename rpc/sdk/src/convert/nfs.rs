//! Locks of NFS and NLM, delegations, and grace periods.

use std::time::Duration;

use lease::limits::GRACE_MAX;
use lease::{
    Command, CreateGuid, NfsClient, NfsCommand, NfsLock, NfsOwner, NfsOwnerId, NfsRequest, NfsUnlock, RangeLock, VolumeId,
};

use super::answer::{delegation_from, delegation_to};
use super::command::session_id;
use super::field::BadField;
use super::ids::{bytes16, file_id, file_key, file_key_to, name};
use super::lock::{lock_entry_to, range_from, range_to};
use crate::proto::v1 as pb;
use crate::proto::v1::intent_request::Command as Wire;

/// LOCK.
pub(crate) fn nfs_lock_from(lock: &pb::NfsLock) -> Result<NfsLock, BadField> {
    let pb::NfsLock { file, name: path, owner, lock, wait, reclaim, allocation } = lock;
    let pb::RangeLock { range, exclusive } = lock.ok_or_else(|| BadField::missing("lock"))?;
    let range = range.ok_or_else(|| BadField::missing("lock.range"))?;
    Ok(NfsLock {
        file: file_key(file.as_ref())?,
        name: name("name", path)?,
        owner: owner_from(owner.as_ref())?,
        lock: RangeLock { range: range_from(range), exclusive },
        wait: *wait,
        reclaim: *reclaim,
        allocation: *allocation,
    })
}

/// LOCK, for the wire.
pub fn nfs_lock_to(lock: &NfsLock) -> pb::NfsLock {
    let NfsLock { file, name, owner, lock, wait, reclaim, allocation } = lock;
    pb::NfsLock {
        file: Some(file_key_to(file)),
        name: name.as_ref().to_owned(),
        owner: Some(owner_to(*owner)),
        lock: Some(lock_entry_to(*lock)),
        wait: *wait,
        reclaim: *reclaim,
        allocation: *allocation,
    }
}

/// LOCKU.
pub(crate) fn nfs_unlock_from(unlock: &pb::NfsUnlock) -> Result<NfsUnlock, BadField> {
    let pb::NfsUnlock { file, owner, range } = unlock;
    let range = range.ok_or_else(|| BadField::missing("range"))?;
    Ok(NfsUnlock { file: file_key(file.as_ref())?, owner: owner_from(owner.as_ref())?, range: range_from(range) })
}

/// LOCKU, for the wire.
pub(crate) fn nfs_unlock_to(unlock: &NfsUnlock) -> pb::NfsUnlock {
    let NfsUnlock { file, owner, range } = unlock;
    pb::NfsUnlock { file: Some(file_key_to(file)), owner: Some(owner_to(*owner)), range: Some(range_to(*range)) }
}

fn owner_from(owner: Option<&pb::NfsOwner>) -> Result<NfsOwner, BadField> {
    let pb::NfsOwner { client, owner } = owner.ok_or_else(|| BadField::missing("owner"))?;
    Ok(NfsOwner { client: nfs_client("owner.client", client)?, owner: bytes16("owner.owner", owner).map(NfsOwnerId::from_bytes)? })
}

fn owner_to(owner: NfsOwner) -> pb::NfsOwner {
    let NfsOwner { client, owner } = owner;
    pb::NfsOwner { client: client.to_bytes().to_vec(), owner: owner.to_bytes().to_vec() }
}

/// A client of NFS.
pub(crate) fn nfs_client(field: &'static str, client: &[u8]) -> Result<NfsClient, BadField> {
    bytes16(field, client).map(NfsClient::from_bytes)
}

/// A grace period.
pub(crate) fn grace_from(grace: pb::DeclareGrace) -> Result<Command, BadField> {
    let pb::DeclareGrace { volume, duration_ms } = grace;
    let duration = Duration::from_millis(u64::from(duration_ms));
    if duration.is_zero() || duration > GRACE_MAX {
        let most = GRACE_MAX.as_millis();
        return Err(BadField::new("duration_ms", format!("must be from 1 to {most}, got {duration_ms}")));
    }
    Ok(Command::DeclareGrace { volume: VolumeId::new(volume), duration })
}

pub(super) fn nfs_request_from(pb::NfsRequest { client, hash }: &pb::NfsRequest) -> Result<NfsRequest, BadField> {
    Ok(NfsRequest::new(nfs_client("client", client)?, *hash))
}

pub(super) fn nfs_request_to(request: NfsRequest) -> pb::NfsRequest {
    pb::NfsRequest { client: request.client.to_bytes().to_vec(), hash: request.hash }
}

pub(super) fn delegate_from(pb::Delegate { session, beside, name, delegation }: &pb::Delegate) -> Result<NfsCommand, BadField> {
    let kind = pb::Delegation::try_from(*delegation).ok().and_then(delegation_from);
    Ok(NfsCommand::Delegate {
        session: session_id(*session)?,
        beside: bytes16("beside", beside).map(CreateGuid::from_bytes)?,
        name: bytes16("name", name).map(CreateGuid::from_bytes)?,
        delegation: kind.ok_or_else(|| BadField::new("delegation", format!("must be 1 or 2, got {delegation}")))?,
    })
}

pub(super) fn pass_locks_from(pb::PassLocks { file, from, to }: &pb::PassLocks) -> Result<NfsCommand, BadField> {
    let to = bytes16("to", to).map(NfsOwnerId::from_bytes)?;
    Ok(NfsCommand::PassLocks { file: file_key(file.as_ref())?, from: owner_from(from.as_ref())?, to })
}

pub(super) fn made_from(pb::Made { request, file }: &pb::Made) -> Result<NfsCommand, BadField> {
    let request = nfs_request_from(request.as_ref().ok_or_else(|| BadField::missing("request"))?)?;
    Ok(NfsCommand::Made { request, file: file_id("file", file)? })
}

pub(super) fn nlm_from(bytes: &[u8]) -> Result<NfsCommand, BadField> {
    let command = NfsCommand::from_bytes(bytes).filter(|command| matches!(command, NfsCommand::Nlm { .. }));
    command.ok_or_else(|| BadField::new("nlm", "is no step that this node knows"))
}

/// The command for the wire. None if this version of the SDK does not know it.
pub(crate) fn nfs_command_to(command: &NfsCommand) -> Option<Wire> {
    Some(match command {
        NfsCommand::Delegate { session, beside, name, delegation } => Wire::Delegate(pb::Delegate {
            session: session.get(),
            beside: beside.to_bytes().to_vec(),
            name: name.to_bytes().to_vec(),
            delegation: delegation_to(Some(*delegation)).into(),
        }),
        NfsCommand::PassLocks { file, from, to } => Wire::PassLocks(pb::PassLocks {
            file: Some(file_key_to(file)),
            from: Some(owner_to(*from)),
            to: to.to_bytes().to_vec(),
        }),
        NfsCommand::Made { request, file } => {
            Wire::Made(pb::Made { request: Some(nfs_request_to(*request)), file: file.to_bytes().to_vec() })
        }
        NfsCommand::Forget(request) => Wire::Forget(nfs_request_to(*request)),
        NfsCommand::Nlm { .. } => Wire::Nlm(command.to_bytes()),
        _ => return None,
    })
}
