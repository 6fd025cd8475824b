//! What a CREATE asks for, checked as far as nothing but the request is needed (MS-SMB2 3.3.5.9, MS-FSA 2.1.5.1).

use std::time::Duration;

use lease::{AppInstance, AppInstanceVersion, CreateGuid, DurableRequest, LeaseRequest, OPLOCK_LEVEL_LEASE, OplockLevel};
use smb_files::{self as files, Attributes, SmbPath};

use crate::connection::Context;
use crate::handler::{extended, names};
use crate::security::{Descriptor, Token};
use crate::share::Share;
use crate::wire::create::contexts::DurableFlags;
use crate::wire::create::{
    AccessMask, CreateDisposition, CreateOptions, CreateRequest, FileAttributes, IMPERSONATION_LEVEL_MAX, ShareAccess,
};
use crate::wire::info::ea::FullEa;
use crate::wire::negotiate::Dialect;
use crate::wire::{HeaderFlags, NtStatus};

/// Rights that exist (MS-SMB2 2.2.13.1.1).
const ACCESS_VALID: u32 = 0xF31F_01FF;
/// Attributes that a client may ask for: FILE_ATTRIBUTE_VALID_FLAGS of Windows 10 (MS-FSCC 2.6). A file keeps only some of them.
const ATTRIBUTES_VALID: u32 = 0x005A_FFB7;
/// Rights that change something, and are refused on a share that is read only.
const ACCESS_CHANGES: AccessMask = AccessMask::from_bits_retain(0x000D_0156);

/// What a CREATE asks for.
#[derive(Debug, Clone)]
pub(super) struct Wanted {
    pub(super) path: SmbPath,
    /// What the client wants, maybe among others all that it can get (MAXIMUM_ALLOWED).
    pub(super) desired: AccessMask,
    /// What the open gets: known when the file is.
    pub(super) access: AccessMask,
    pub(super) share_access: ShareAccess,
    pub(super) disposition: CreateDisposition,
    pub(super) options: CreateOptions,
    pub(super) attributes: Attributes,
    pub(super) allocation: Option<u64>,
    pub(super) extended: Vec<FullEa>,
    /// What a new file is to keep of who may do what with it.
    pub(super) security: Option<Descriptor>,
    /// Whether the client asks what it could get.
    pub(super) tells_maximal: bool,
    pub(super) lease: Option<LeaseRequest>,
    pub(super) oplock: OplockLevel,
    pub(super) durable: Option<DurableRequest>,
    pub(super) app: Option<AppInstance>,
    pub(super) replay: bool,
}

impl Wanted {
    /// What the CREATE is called, if it is for a persistent handle: its client repeats it at another node if this one is lost.
    pub(super) fn persistent(&self) -> Option<CreateGuid> {
        match self.durable {
            Some(DurableRequest::V2 { create_guid, persistent: true, .. }) => Some(create_guid),
            Some(DurableRequest::V1 | DurableRequest::V2 { .. }) | None => None,
        }
    }

    /// What the client calls the open, to find it again by that.
    pub(super) fn create_guid(&self) -> Option<CreateGuid> {
        match self.durable {
            Some(DurableRequest::V2 { create_guid, .. }) => Some(create_guid),
            Some(DurableRequest::V1) | None => None,
        }
    }

    /// Whether data that is there goes.
    pub(super) fn overwrites(&self) -> bool {
        matches!(self.disposition, CreateDisposition::Supersede | CreateDisposition::Overwrite | CreateDisposition::OverwriteIf)
    }
}

/// Checks a request. The order is that in which Windows answers, where a request is wrong in more than one way.
pub(super) fn check(context: &Context, request: &CreateRequest<'_>, share: &Share, token: &Token) -> Result<Wanted, NtStatus> {
    let options = request.options;
    if request.impersonation_level > IMPERSONATION_LEVEL_MAX {
        return Err(NtStatus::BAD_IMPERSONATION_LEVEL);
    }
    if request.desired_access.bits() & !ACCESS_VALID != 0 {
        return Err(NtStatus::ACCESS_DENIED);
    }
    if request.share_access.bits() > 7 || request.attributes.bits() & !ATTRIBUTES_VALID != 0 {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    if options.intersects(CreateOptions::OPEN_BY_FILE_ID | CreateOptions::RESERVE_OPFILTER | CreateOptions::CREATE_TREE_CONNECTION)
    {
        return Err(NtStatus::NOT_SUPPORTED);
    }
    if options.bits() >> 24 != 0 || options.contains(CreateOptions::DIRECTORY_FILE | CreateOptions::NON_DIRECTORY_FILE) {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    let disposition = request.disposition.ok_or(NtStatus::INVALID_PARAMETER)?;
    let durable = durable(context, request, share);
    let path = names::path_to_open(&request.name)?;
    if path.stream().is_some() && options.contains(CreateOptions::DIRECTORY_FILE) {
        // A stream of data is no directory, whatever it is of (MS-FSA 2.1.5.1).
        return Err(NtStatus::NOT_A_DIRECTORY);
    }
    if request.contexts.timewarp.is_some() {
        return Err(NtStatus::OBJECT_NAME_NOT_FOUND);
    }
    let extended = request.contexts.extended_attributes.map(extended::parse).transpose()?.unwrap_or_default();
    if !extended.is_empty() && options.contains(CreateOptions::NO_EA_KNOWLEDGE) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let desired = desired(request.desired_access, share, token)?;
    if options.contains(CreateOptions::DELETE_ON_CLOSE) && !desired.intersects(AccessMask::DELETE | AccessMask::MAXIMUM_ALLOWED) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let (lease, oplock) = caching(context, request)?;
    let app = request.contexts.app_instance_id.map(|id| {
        let version = request.contexts.app_instance_version.as_ref();
        AppInstance { id, version: version.map(|version| AppInstanceVersion { high: version.high, low: version.low }) }
    });
    Ok(Wanted {
        path,
        desired,
        access: desired.difference(AccessMask::MAXIMUM_ALLOWED),
        share_access: request.share_access,
        disposition,
        options,
        attributes: attributes(request.attributes),
        allocation: request.contexts.allocation_size,
        extended,
        security: request.contexts.security_descriptor.map(|asked| descriptor(asked, token)).transpose()?,
        tells_maximal: request.contexts.maximal_access.is_some(),
        lease,
        oplock,
        durable,
        app,
        replay: context.header.flags.contains(HeaderFlags::REPLAY),
    })
}

fn attributes(asked: FileAttributes) -> Attributes {
    Attributes::new(asked.bits())
}

/// The rights that are wanted, as far as the share allows them.
fn desired(asked: AccessMask, share: &Share, token: &Token) -> Result<AccessMask, NtStatus> {
    if asked.is_empty() {
        return Err(NtStatus::ACCESS_DENIED);
    }
    if asked.contains(AccessMask::ACCESS_SYSTEM_SECURITY) && !token.is_administrator() {
        return Err(NtStatus::PRIVILEGE_NOT_HELD);
    }
    let desired = asked.mapped();
    if share.config.read_only && desired.intersects(ACCESS_CHANGES) { Err(NtStatus::ACCESS_DENIED) } else { Ok(desired) }
}

/// The security descriptor that a new file is to have, if the client may give it to one.
fn descriptor(asked: &[u8], token: &Token) -> Result<Descriptor, NtStatus> {
    let asked = Descriptor::asked(asked).ok_or(NtStatus::INVALID_SECURITY_DESCR)?;
    if asked.owner().is_some_and(|owner| !token.may_assign(owner)) {
        return Err(NtStatus::INVALID_OWNER);
    }
    if asked.logs() && !token.is_administrator() { Err(NtStatus::PRIVILEGE_NOT_HELD) } else { Ok(asked) }
}

/// The lease or the oplock that is asked for, as far as the dialect has it (MS-SMB2 3.3.5.9.8, 3.3.5.9.11).
fn caching(context: &Context, request: &CreateRequest<'_>) -> Result<(Option<LeaseRequest>, OplockLevel), NtStatus> {
    let negotiated = context.connection.negotiated().ok_or(NtStatus::INVALID_PARAMETER)?;
    let leases = negotiated.dialect >= Dialect::SMB_2_1;
    if request.oplock_level == OPLOCK_LEVEL_LEASE {
        return Ok((request.contexts.lease.filter(|_| leases).map(|lease| lease.request()), OplockLevel::None));
    }
    // A level that does not exist asks for nothing.
    Ok((None, OplockLevel::from_byte(request.oplock_level).unwrap_or_default()))
}

/// The durable handle that is asked for (MS-SMB2 3.3.5.9.6, 3.3.5.9.10).
fn durable(context: &Context, request: &CreateRequest<'_>, share: &Share) -> Option<DurableRequest> {
    let contexts = &request.contexts;
    let Some(v2) = contexts.durable_v2.filter(|_| context.connection.is_3x()) else {
        return contexts.durable.then_some(DurableRequest::V1);
    };
    let persistent = v2.flags.contains(DurableFlags::PERSISTENT) && share.config.continuously_available;
    Some(DurableRequest::V2 { create_guid: v2.create_guid, timeout: Duration::from_millis(v2.timeout.into()), persistent })
}

/// Whether a file with these attributes may be opened so (MS-FSA 2.1.5.1.2.1).
pub(super) fn allowed_on(found: &files::Stat, wanted: &Wanted) -> Result<(), NtStatus> {
    let directory = found.kind == files::Kind::Directory;
    if directory && wanted.options.contains(CreateOptions::NON_DIRECTORY_FILE) {
        return Err(NtStatus::FILE_IS_A_DIRECTORY);
    }
    if !directory && wanted.options.contains(CreateOptions::DIRECTORY_FILE) {
        return Err(NtStatus::NOT_A_DIRECTORY);
    }
    if directory && wanted.overwrites() {
        return Err(if wanted.options.contains(CreateOptions::DIRECTORY_FILE) {
            NtStatus::INVALID_PARAMETER
        } else {
            NtStatus::FILE_IS_A_DIRECTORY
        });
    }
    let read_only = found.attributes.contains(Attributes::READONLY);
    let changes = AccessMask::WRITE_DATA | AccessMask::APPEND_DATA;
    if read_only && !directory && (wanted.desired.intersects(changes) || wanted.overwrites()) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    if read_only && wanted.options.contains(CreateOptions::DELETE_ON_CLOSE) {
        return Err(NtStatus::CANNOT_DELETE);
    }
    // Who overwrites a hidden or a system file has to say that it stays so.
    let kept = [Attributes::HIDDEN, Attributes::SYSTEM];
    if wanted.overwrites() && kept.iter().any(|kept| found.attributes.contains(*kept) && !wanted.attributes.contains(*kept)) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    Ok(())
}
