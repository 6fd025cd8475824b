//! What a client asks for when it opens a file, and the checks that need no lease table (MS-FSA 2.1.5.1).

use lease::{AppInstance, CreateGuid, DurableRequest, LeaseRequest, OplockLevel};
use smb_files::Error::{AccessDenied, InvalidParameter, IsDirectory, NotDirectory};
use smb_files::{Attributes, Kind, SmbPath, Stat};
use smb_logon::Token;

use crate::error::{Error, Result};
use crate::rules::ShareSpec;
use crate::security::Descriptor;
use crate::terms::{AccessMask, CreateDisposition, CreateOptions, FullEa, ShareAccess};

/// Rights that change something, and are refused on a share that is read only.
const ACCESS_CHANGES: AccessMask = AccessMask::from_bits_retain(0x000D_0156);

/// What a client asks for when it opens a file.
#[derive(Debug, Clone)]
pub struct Wanted {
    /// From the top of the share.
    pub path: SmbPath,
    /// The rights. MAXIMUM_ALLOWED adds all that the user can get.
    pub desired: AccessMask,
    /// What other opens may do meanwhile.
    pub share_access: ShareAccess,
    /// Whether the file has to exist, is created or is emptied.
    pub disposition: CreateDisposition,
    /// The kind of file, deletion on close, and others.
    pub options: CreateOptions,
    /// The attributes of a new or emptied file.
    pub attributes: Attributes,
    /// The bytes to reserve for it.
    pub allocation: Option<u64>,
    /// Its extended attributes.
    pub extended: Vec<FullEa>,
    /// The security descriptor of a new file, in the self-relative form.
    pub security: Option<Vec<u8>>,
    /// The client wants [`Created::maximal`](crate::Created::maximal) for a new file too.
    pub tells_maximal: bool,
    /// The lease that it wants.
    pub lease: Option<LeaseRequest>,
    /// The client can cache folders.
    pub directory_leases: bool,
    /// The oplock that it wants.
    pub oplock: OplockLevel,
    /// The open is to outlive its connection. Only a continuously available share makes it persistent.
    pub durable: Option<DurableRequest>,
    /// The application whose earlier opens this one replaces.
    pub app: Option<AppInstance>,
    /// The client may have sent this request before.
    pub replay: bool,
    /// The client follows POSIX.
    pub posix: Option<PosixOpen>,
}

/// The parts of an open that only an NFS client asks for.
#[derive(Debug, Clone, Copy, Default)]
pub struct PosixOpen {
    /// The mode of a new file, in place of the share's masks.
    pub mode: Option<u32>,
    /// The verifier of an exclusive creation. A repeated request opens the file that has it.
    pub verifier: Option<[u8; 16]>,
    /// The name and the lease time of a [lasting open](lease::Open::lasting).
    pub lasting: Option<(CreateGuid, std::time::Duration)>,
}

impl Wanted {
    /// An open that shares everything and caches nothing.
    pub fn new(path: SmbPath, desired: AccessMask, disposition: CreateDisposition) -> Wanted {
        let (options, attributes, allocation, extended, security, tells_maximal) = Default::default();
        let (lease, directory_leases, oplock, durable, app, replay) = Default::default();
        let share_access = ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE;
        Wanted {
            path,
            desired,
            share_access,
            disposition,
            options,
            attributes,
            allocation,
            extended,
            security,
            tells_maximal,
            lease,
            directory_leases,
            oplock,
            durable,
            app,
            replay,
            posix: None,
        }
    }

    /// What the client calls the open, to find it again by that.
    pub fn create_guid(&self) -> Option<CreateGuid> {
        match self.durable {
            Some(DurableRequest::V2 { create_guid, .. }) => Some(create_guid),
            Some(DurableRequest::V1) | None => None,
        }
    }

    /// The same for a persistent open. Its client replays the request at another node if this one is lost.
    pub(super) fn persistent(&self) -> Option<CreateGuid> {
        self.create_guid().filter(|_| matches!(self.durable, Some(DurableRequest::V2 { persistent: true, .. })))
    }

    /// Whether data that is there goes.
    pub(super) fn overwrites(&self) -> bool {
        matches!(self.disposition, CreateDisposition::Supersede | CreateDisposition::Overwrite | CreateDisposition::OverwriteIf)
    }

    /// Checks the request against the user and the share, in the order of Windows. Generic rights become the specific ones.
    pub(super) fn checked(mut self, share: &ShareSpec, token: &Token) -> Result<Wanted> {
        if self.desired.contains(AccessMask::ACCESS_SYSTEM_SECURITY) && !token.is_administrator() {
            return Err(Error::NotPrivileged);
        }
        self.desired = self.desired.mapped();
        let may_delete = self.desired.intersects(AccessMask::DELETE | AccessMask::MAXIMUM_ALLOWED);
        if self.desired.is_empty()
            || share.is_read_only_for(token) && (self.desired.intersects(ACCESS_CHANGES) || self.overwrites())
            || self.options.contains(CreateOptions::DELETE_ON_CLOSE) && !may_delete
        {
            return Err(AccessDenied.into());
        }
        if let Some(bytes) = &self.security {
            let asked = Descriptor::asked(bytes).ok_or(Error::InvalidDescriptor)?;
            if asked.owner().is_some_and(|owner| !token.may_assign(owner)) {
                return Err(Error::InvalidOwner);
            }
            if asked.logs() && !token.is_administrator() {
                return Err(Error::NotPrivileged);
            }
        }
        if let Some(DurableRequest::V2 { persistent, .. }) = &mut self.durable {
            *persistent &= share.continuously_available;
        }
        Ok(self)
    }

    /// Whether a file with these attributes may be opened so (MS-FSA 2.1.5.1.2.1).
    pub(super) fn allowed_on(&self, found: &Stat) -> Result<()> {
        let (directory, wants_directory) = (found.kind == Kind::Directory, self.options.contains(CreateOptions::DIRECTORY_FILE));
        if directory && self.options.contains(CreateOptions::NON_DIRECTORY_FILE) {
            return Err(IsDirectory.into());
        }
        if !directory && wants_directory {
            return Err(NotDirectory.into());
        }
        if directory && self.overwrites() {
            return Err(if wants_directory { InvalidParameter } else { IsDirectory }.into());
        }
        let read_only = found.attributes.contains(Attributes::READONLY);
        let changes = AccessMask::WRITE_DATA | AccessMask::APPEND_DATA;
        if read_only && !directory && (self.desired.intersects(changes) || self.overwrites()) {
            return Err(AccessDenied.into());
        }
        if read_only && self.options.contains(CreateOptions::DELETE_ON_CLOSE) {
            return Err(Error::CannotDelete);
        }
        // Who overwrites a hidden or a system file has to say that it stays so.
        let kept = [Attributes::HIDDEN, Attributes::SYSTEM];
        if self.overwrites() && kept.iter().any(|kept| found.attributes.contains(*kept) && !self.attributes.contains(*kept)) {
            return Err(AccessDenied.into());
        }
        Ok(())
    }
}
