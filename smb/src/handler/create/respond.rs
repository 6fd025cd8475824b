//! The response to a CREATE (MS-SMB2 2.2.14).

use files::{Created, index_number};
use lease::OPLOCK_LEVEL_LEASE;

use crate::server_identity::Identity;
use crate::wire::create::contexts::DurableFlags;
use crate::wire::create::response::{DurableResponseV2, MaximalAccess, OnDiskId};
use crate::wire::create::{CreateAction, CreateContexts, CreateResponse, FileAttributes, ResponseContexts};
use crate::wire::lease_context::LeaseContext;
use crate::wire::{FileId, FileTime, NtStatus};

pub(super) fn response(created: &Created, asked: &CreateContexts<'_>, identity: Identity) -> CreateResponse {
    let Created { open, action, lease, oplock, durable, stat, maximal } = created;
    let contexts = ResponseContexts {
        lease: lease.as_ref().map(LeaseContext::response),
        durable: durable.is_some_and(|durable| !durable.v2),
        durable_v2: durable.filter(|durable| durable.v2).map(|durable| DurableResponseV2 {
            timeout: u32::try_from(durable.timeout.as_millis()).unwrap_or(u32::MAX),
            flags: if durable.persistent { DurableFlags::PERSISTENT } else { DurableFlags::empty() },
        }),
        maximal_access: asked.maximal_access.is_some().then_some(MaximalAccess { status: NtStatus::SUCCESS, access: *maximal }),
        on_disk_id: asked
            .on_disk_id
            .then(|| OnDiskId { file: index_number(open.key.file), volume: identity.serial_number(open.key.volume) }),
    };
    CreateResponse {
        oplock_level: if lease.is_some() { OPLOCK_LEVEL_LEASE } else { oplock.to_byte() },
        reparse_point: files::reparse_tag(stat).is_some(),
        action: *action,
        creation_time: FileTime::from_system(stat.created),
        last_access_time: FileTime::from_system(stat.accessed),
        last_write_time: FileTime::from_system(stat.written),
        change_time: FileTime::from_system(stat.changed),
        allocation_size: stat.allocated,
        end_of_file: stat.size,
        attributes: FileAttributes::from_bits_retain(stat.attributes.bits()),
        file_id: identity.sealed_id(open.id, open.seal),
        contexts,
    }
}

/// A response without attributes, for a pipe or for a file that is gone.
pub(in crate::handler) fn without_file(file_id: FileId) -> CreateResponse {
    CreateResponse {
        oplock_level: 0,
        reparse_point: false,
        action: CreateAction::Opened,
        creation_time: FileTime::default(),
        last_access_time: FileTime::default(),
        last_write_time: FileTime::default(),
        change_time: FileTime::default(),
        allocation_size: 0,
        end_of_file: 0,
        attributes: FileAttributes::NORMAL,
        file_id,
        contexts: ResponseContexts::default(),
    }
}
