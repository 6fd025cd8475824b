//! Checks a CREATE, and limits it to what its kind of client may get. It needs no file (MS-SMB2
//! 3.3.5.9, MS-FSA 2.1.5.1).

use std::time::Duration;

use files::{Attributes, SmbPath, Wanted};
use lease::{AppInstance, AppInstanceVersion, DurableRequest, LeaseRequest, OPLOCK_LEVEL_LEASE, OplockLevel};

use crate::handler::{extended, malformed, names};
use crate::request::Context;
use crate::wire::create::contexts::DurableFlags;
use crate::wire::create::{AccessMask, CreateDisposition, CreateOptions, CreateRequest, IMPERSONATION_LEVEL_MAX};
use crate::wire::negotiate::{Capabilities, Dialect};
use crate::wire::{HeaderFlags, NtStatus, posix};

/// Rights that exist (MS-SMB2 2.2.13.1.1).
const ACCESS_VALID: u32 = 0xF31F_01FF;
/// Attributes that a client may ask for: FILE_ATTRIBUTE_VALID_FLAGS of Windows 10 (MS-FSCC 2.6). A file keeps only some of them.
const ATTRIBUTES_VALID: u32 = 0x005A_FFB7;
/// The mode of a new file whose repeated CREATE has lost its own.
const PRIVATE_MODE: u32 = 0o600;
/// Options about data, which a folder has not.
const NOT_OF_FOLDERS: CreateOptions = CreateOptions::SEQUENTIAL_ONLY
    .union(CreateOptions::RANDOM_ACCESS)
    .union(CreateOptions::NO_INTERMEDIATE_BUFFERING)
    .union(CreateOptions::NO_EA_KNOWLEDGE);

/// Checks a request. The order is that in which Windows answers, where a request is wrong in more than one way.
pub(super) fn check(context: &Context, request: &CreateRequest<'_>) -> Result<Wanted, NtStatus> {
    let options = request.options;
    if request.impersonation_level > IMPERSONATION_LEVEL_MAX {
        return Err(NtStatus::BAD_IMPERSONATION_LEVEL);
    }
    let desired = desired_access(request)?;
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
    let (path, disposition, options) = target(request, context.posix)?;
    let durable = durable(context, request);
    let extended = request.contexts.extended_attributes.map(extended::parse).transpose()?.unwrap_or_default();
    if !extended.is_empty() && options.contains(CreateOptions::NO_EA_KNOWLEDGE) {
        return Err(NtStatus::ACCESS_DENIED);
    }
    let (lease, oplock) = caching(context, request)?;
    let app = request.contexts.app_instance_id.filter(|_| context.connection.is_3x()).map(|id| {
        let version = request.contexts.app_instance_version.as_ref();
        AppInstance { id, version: version.map(|version| AppInstanceVersion { high: version.high, low: version.low }) }
    });
    let wanted = Wanted {
        permissions: None,
        posix: None,
        path,
        desired,
        share_access: request.share_access,
        disposition,
        options,
        attributes: Attributes::new(request.attributes.bits()),
        allocation: request.contexts.allocation_size,
        extended,
        security: request.contexts.security_descriptor.map(<[u8]>::to_vec),
        tells_maximal: request.contexts.maximal_access.is_some(),
        lease,
        directory_leases: context.connection.has_capability(Capabilities::DIRECTORY_LEASING),
        oplock,
        durable,
        app,
        replay: context.header.flags.contains(HeaderFlags::REPLAY),
    };
    with_client_traits(wanted, context, request)
}

/// Adds the POSIX extensions and the habits of Linux to an open, as far as its client has them.
pub(super) fn with_client_traits(wanted: Wanted, context: &Context, request: &CreateRequest<'_>) -> Result<Wanted, NtStatus> {
    let wanted = if is_of_linux(context, request) { wanted.may_be_abandoned() } else { wanted };
    let Some(mode) = posix::requested_mode(&request.contexts).map_err(malformed)?.filter(|_| context.posix) else {
        return Ok(wanted);
    };
    // Without a mode Linux sends 0xFFFF, or 0 when it expects the file to exist.
    let is_given = mode < 0xFFFF && (mode != 0 || wanted.disposition == CreateDisposition::Create);
    // Linux 6.12 drops the mode when it repeats the creation of a file. The program may have asked
    // for a private one, so the share's masks must not decide.
    let has_lost_mode =
        mode >= 0xFFFF && wanted.options.contains(CreateOptions::NON_DIRECTORY_FILE) && context.is_of_returned_linux();
    let mode = if has_lost_mode { Some(PRIVATE_MODE) } else { is_given.then_some(mode & 0o7777) };
    Ok(wanted.with_posix_extensions(mode))
}

/// True if the request comes from Linux' SMB client. With `vers=3.0` or `2.1` only its contexts
/// show that: beside a durable open Linux asks for the file's id, and Windows and Macs for the
/// maximal access.
pub(super) fn is_of_linux(context: &Context, request: &CreateRequest<'_>) -> bool {
    let contexts = &request.contexts;
    let reconnects = contexts.durable_reconnect.is_some() || contexts.durable_reconnect_v2.is_some();
    let wants_durable = reconnects || contexts.durable || contexts.durable_v2.is_some();
    let has_its_contexts = wants_durable && contexts.on_disk_id && contexts.maximal_access.is_none();
    context.connection.has_negotiated_posix() || has_its_contexts
}

pub(super) fn desired_access(request: &CreateRequest<'_>) -> Result<AccessMask, NtStatus> {
    let mut desired = request.desired_access;
    if request.options.contains(CreateOptions::NO_INTERMEDIATE_BUFFERING) {
        desired.remove(AccessMask::APPEND_DATA);
    }
    if desired.is_empty() || desired.bits() & !ACCESS_VALID != 0 {
        return Err(NtStatus::ACCESS_DENIED);
    }
    Ok(desired)
}

/// The path, with the disposition and the options that follow from its form (MS-FSA 2.1.5.1, phases 1 and 7).
fn target(request: &CreateRequest<'_>, is_posix: bool) -> Result<(SmbPath, CreateDisposition, CreateOptions), NtStatus> {
    let (disposition, options) = (request.disposition.ok_or(NtStatus::INVALID_PARAMETER)?, request.options);
    let wants_folder = options.contains(CreateOptions::DIRECTORY_FILE);
    let keeps_data = matches!(disposition, CreateDisposition::Open | CreateDisposition::OpenIf | CreateDisposition::Create);
    if wants_folder && (!keeps_data || options.intersects(NOT_OF_FOLDERS)) {
        return Err(NtStatus::INVALID_PARAMETER);
    }
    if is_posix {
        return Ok((names::path_for(&request.name, true)?, disposition, options));
    }
    let (path, names_folder) = names::path_to_open(&request.name)?;
    if request.name.ends_with(names::SEPARATORS) && options.contains(CreateOptions::NON_DIRECTORY_FILE) {
        return Err(NtStatus::OBJECT_NAME_INVALID);
    }
    if path.stream().is_some() && wants_folder {
        // A stream of data is no directory, whatever it is of.
        return Err(NtStatus::NOT_A_DIRECTORY);
    }
    if !names_folder {
        return Ok((path, disposition, options));
    }
    // A folder cannot be overwritten, so these two make a new one or collide.
    let only_creates = matches!(disposition, CreateDisposition::Supersede | CreateDisposition::OverwriteIf);
    let options = options.difference(CreateOptions::NON_DIRECTORY_FILE) | CreateOptions::DIRECTORY_FILE;
    Ok((path, if only_creates { CreateDisposition::Create } else { disposition }, options))
}

/// The lease or the oplock that is asked for, as far as the dialect has it (MS-SMB2 3.3.5.9.8, 3.3.5.9.11).
fn caching(context: &Context, request: &CreateRequest<'_>) -> Result<(Option<LeaseRequest>, OplockLevel), NtStatus> {
    let negotiated = context.connection.negotiated().ok_or(NtStatus::INVALID_PARAMETER)?;
    let leases = negotiated.dialect >= Dialect::SMB_2_1;
    if request.oplock_level == OPLOCK_LEVEL_LEASE {
        return Ok((request.contexts.lease.filter(|_| leases).map(|lease| lease.request()), OplockLevel::None));
    }
    if context.is_linux() {
        // No break of an oplock reaches Linux after a failover, so it would lose its cached locks.
        return Ok((None, OplockLevel::None));
    }
    // A level that does not exist asks for nothing.
    Ok((None, OplockLevel::from_byte(request.oplock_level).unwrap_or_default()))
}

/// The durable handle that is asked for (MS-SMB2 3.3.5.9.6, 3.3.5.9.10).
fn durable(context: &Context, request: &CreateRequest<'_>) -> Option<DurableRequest> {
    let contexts = &request.contexts;
    let Some(v2) = contexts.durable_v2.filter(|_| context.connection.is_3x()) else {
        return contexts.durable.then_some(DurableRequest::V1);
    };
    let persistent = v2.flags.contains(DurableFlags::PERSISTENT);
    Some(DurableRequest::V2 { create_guid: v2.create_guid, timeout: Duration::from_millis(v2.timeout.into()), persistent })
}
