//! The open file of the SMB client, and the CREATE that opens or reconnects it.

use lease::{Caching, CreateGuid, Epoch, LeaseKey};
use smb_wire::wire::FileId;
use smb_wire::wire::create::contexts::{DurableFlags, DurableReconnectV2, DurableRequestV2};
use smb_wire::wire::create::{
    AccessMask, CreateContexts, CreateDisposition, CreateOptions, CreateRequest, CreateResponse, FileAttributes, ShareAccess,
};
use smb_wire::wire::lease_context::{LeaseContext, LeaseContextV2, LeaseFlags};

use super::super::world::World;
use crate::history::Moment;

/// How long the cluster is asked to keep a handle for its absent client.
const KEEP_MILLIS: u32 = 120_000;

/// How a client opens a file.
#[derive(Debug, Clone, Copy)]
pub(in super::super) struct Opening {
    pub(in super::super) access: AccessMask,
    pub(in super::super) sharing: ShareAccess,
    pub(in super::super) disposition: CreateDisposition,
    pub(in super::super) options: CreateOptions,
    pub(in super::super) lease: Caching,
    /// Asks for a durable handle, which is persistent on a continuously available share.
    pub(in super::super) durable: bool,
}

impl Opening {
    pub(in super::super) const READ: Opening = Opening {
        access: AccessMask::READ_DATA.union(AccessMask::READ_ATTRIBUTES),
        sharing: ShareAccess::READ.union(ShareAccess::WRITE).union(ShareAccess::DELETE),
        disposition: CreateDisposition::Open,
        options: CreateOptions::NON_DIRECTORY_FILE,
        lease: Caching::None,
        durable: false,
    };
    pub(in super::super) const WRITE: Opening =
        Opening { access: Opening::READ.access.union(AccessMask::WRITE_DATA), ..Opening::READ };
    pub(in super::super) const CREATE: Opening = Opening { disposition: CreateDisposition::Create, ..Opening::WRITE };
    pub(in super::super) const FOLDER: Opening = Opening { options: CreateOptions::DIRECTORY_FILE, ..Opening::READ };
    /// Reads only attributes, so it meets no share mode.
    pub(in super::super) const LOOK: Opening = Opening { access: AccessMask::READ_ATTRIBUTES, ..Opening::READ };
    /// For a rename or a deletion. No other client can rename or delete the file beside this open.
    pub(in super::super) const DELETE: Opening =
        Opening { access: AccessMask::DELETE, sharing: ShareAccess::READ.union(ShareAccess::WRITE), ..Opening::READ };
}

/// The attributes of a file that the workloads change.
#[derive(Debug, Clone, Copy, Default)]
pub(in super::super) struct Facts {
    /// The creation time, as a FILETIME.
    pub(in super::super) created: u64,
    pub(in super::super) size: u64,
}

/// How far the client is with its file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Opening,
    Open,
    /// The open outlives its connection.
    Durable,
    /// The client has sent the CLOSE of a durable open, so a reconnect may fail.
    Closing,
}

#[derive(Debug)]
pub(super) struct File {
    pub(super) path: String,
    pub(super) opening: Opening,
    pub(super) phase: Phase,
    pub(super) id: FileId,
    /// Its CreateGuid and its lease key.
    pub(super) guid: u128,
    pub(super) opened: Moment,
    /// The bits of the lease that the server has granted, and those that its breaks have left. A break can overtake the grant.
    pub(super) granted: u32,
    pub(super) left: Option<u32>,
    pub(super) epoch: Epoch,
    pub(super) locked: bool,
    pub(super) lock_requests: u32,
    pub(super) reconnects: u32,
    pub(super) is_persistent: bool,
    /// A rename of the file waits for its answer.
    pub(super) is_renaming: bool,
    /// What the answer to the CREATE has said.
    pub(super) facts: Facts,
}

impl File {
    pub(super) fn new(path: &str, opening: Opening, opened: Moment) -> File {
        File {
            path: path.to_owned(),
            opening,
            phase: Phase::Opening,
            id: FileId::default(),
            guid: rand::random(),
            opened,
            granted: 0,
            left: None,
            epoch: Epoch::default(),
            locked: false,
            lock_requests: 0,
            reconnects: 0,
            is_persistent: false,
            is_renaming: false,
            facts: Facts::default(),
        }
    }

    pub(super) fn lease(&self) -> Caching {
        Caching::from_bits(self.granted & self.left.unwrap_or(u32::MAX)).unwrap_or_default()
    }

    /// The CREATE that opens the file, or that reconnects it.
    pub(super) fn request(&self, world: &World) -> CreateRequest<'static> {
        let Opening { access, sharing, disposition, options, lease, durable } = self.opening;
        let (key, create_guid) = (LeaseKey::from_u128(self.guid), CreateGuid::from_u128(self.guid));
        let v2 = Some(LeaseContextV2 { epoch: self.epoch, ..LeaseContextV2::default() });
        let lease = (lease != Caching::None).then(|| LeaseContext { key, state: lease.bits(), flags: LeaseFlags::empty(), v2 });
        let flags = if world.is_available() { DurableFlags::PERSISTENT } else { DurableFlags::empty() };
        let is_first = self.phase == Phase::Opening;
        let durable_v2 = (durable && is_first).then_some(DurableRequestV2 { timeout: KEEP_MILLIS, flags, create_guid });
        let durable_reconnect_v2 = (!is_first).then_some(DurableReconnectV2 { file_id: self.id, create_guid, flags });
        CreateRequest {
            oplock_level: if lease.is_some() { lease::OPLOCK_LEVEL_LEASE } else { 0 },
            impersonation_level: 2,
            desired_access: access,
            attributes: FileAttributes::empty(),
            share_access: sharing,
            disposition: Some(if is_first { disposition } else { CreateDisposition::Open }),
            options,
            name: world.smb_name(&self.path),
            contexts: CreateContexts { lease, durable_v2, durable_reconnect_v2, ..CreateContexts::default() },
        }
    }

    pub(super) fn take(&mut self, response: &CreateResponse) {
        let lease = response.contexts.lease.as_ref();
        (self.id, self.granted) = (response.file_id, lease.map_or(0, |lease| lease.state));
        self.epoch = lease.and_then(|lease| lease.v2.as_ref()).map_or(self.epoch, |v2| v2.epoch);
        if self.phase == Phase::Opening {
            self.facts = Facts { created: response.creation_time.0, size: response.end_of_file };
            self.is_persistent =
                response.contexts.durable_v2.is_some_and(|granted| granted.flags.contains(DurableFlags::PERSISTENT));
            self.phase = if response.contexts.durable_v2.is_some() { Phase::Durable } else { Phase::Open };
        }
    }
}
