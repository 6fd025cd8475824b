//! What a client asks for when it opens a file, and the checks that need no lease table (MS-FSA 2.1.5.1).

use identity::Token;
use lease::{AppInstance, CreateGuid, DurableRequest, LeaseRequest, OplockLevel};
use policy::{Descriptor, ShareSpec};
use storage::Error::{AccessDenied, Exists, InvalidName, InvalidParameter, IsDirectory, NotDirectory};
use storage::{Attributes, Kind, NewFile, SmbPath, Stat};

use crate::base::{AccessMask, CreateDisposition, CreateOptions, Error, FullEa, Result, ShareAccess};

/// Rights that change something, and are refused on a share that is read only.
const ACCESS_CHANGES: AccessMask = AccessMask::from_bits_retain(0x000D_0156);

/// The table keeps these two among an open's options, so that a reconnect gets them back.
pub(crate) const POSIX_EXTENSIONS: CreateOptions = CreateOptions::from_bits_retain(lease::OPTION_POSIX);
pub(super) const MAY_BE_ABANDONED: CreateOptions = CreateOptions::from_bits_retain(lease::OPTION_MAY_BE_ABANDONED);

/// What a client asks for when it opens a file.
#[derive(Debug, Clone, Default)]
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
    /// The exact permissions of a new file. Only the node sets this, for a restore.
    pub permissions: Option<Box<NewFile>>,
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

/// The parts of an open that only a POSIX client asks for.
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
        let share_access = ShareAccess::READ | ShareAccess::WRITE | ShareAccess::DELETE;
        Wanted { path, desired, share_access, disposition, ..Wanted::default() }
    }

    /// The open of an SMB client with the POSIX extensions. A new file gets the `mode`.
    #[must_use]
    pub fn with_posix_extensions(self, mode: Option<u32>) -> Wanted {
        // Linux asks for READONLY beside a mode without w, and no chmod would clear it again.
        let attributes = Attributes::new(self.attributes.bits() & !Attributes::READONLY.bits());
        Wanted {
            posix: Some(PosixOpen { mode, ..PosixOpen::default() }),
            options: self.options | POSIX_EXTENSIONS,
            attributes,
            ..self
        }
    }

    /// The open of a client that drops handles without closing them.
    #[must_use]
    pub fn may_be_abandoned(self) -> Wanted {
        Wanted { options: self.options | MAY_BE_ABANDONED, ..self }
    }

    pub(crate) fn has_posix_extensions(&self) -> bool {
        self.options.contains(POSIX_EXTENSIONS)
    }

    pub(super) fn is_of_nfs(&self) -> bool {
        self.posix.is_some() && !self.has_posix_extensions()
    }

    pub(crate) fn case(&self) -> storage::Case {
        if self.posix.is_some() { storage::Case::Exact } else { storage::Case::Ignored }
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
        let deletes = self.options.contains(CreateOptions::DELETE_ON_CLOSE);
        let changes = self.desired.intersects(ACCESS_CHANGES) || self.overwrites() || deletes;
        if self.desired.is_empty() || share.is_read_only_for(token) && changes {
            return Err(AccessDenied.into());
        }
        if deletes && !self.desired.intersects(AccessMask::DELETE | AccessMask::MAXIMUM_ALLOWED) {
            return Err(InvalidParameter.into());
        }
        if let Some(bytes) = &self.security {
            let asked = Descriptor::asked(bytes).ok_or(Error::InvalidDescriptor)?;
            if asked.creation_by_numbers().is_none() && asked.owner().is_some_and(|owner| !token.may_assign(owner)) {
                return Err(Error::InvalidOwner);
            }
            if (asked.logs() || asked.is_of_bin()) && !token.is_administrator() {
                return Err(Error::NotPrivileged);
            }
        }
        if let Some(DurableRequest::V2 { persistent, .. }) = &mut self.durable {
            *persistent &= share.continuously_available;
        }
        Ok(self)
    }

    /// Fails if the name or the options ask for another kind than the existing file has. That comes before a collision (MS-FSA 2.1.5.1).
    pub(super) fn check_kind(&self, found: Kind) -> Result<()> {
        let (wants_file, wants_directory) =
            (self.options.contains(CreateOptions::NON_DIRECTORY_FILE), self.options.contains(CreateOptions::DIRECTORY_FILE));
        match found {
            Kind::Directory if wants_file && (self.posix.is_none() || self.disposition != CreateDisposition::Create) => {
                Err(IsDirectory.into())
            }
            Kind::File if wants_directory && self.disposition != CreateDisposition::Create => Err(NotDirectory.into()),
            Kind::File if !wants_directory && self.path.has_trailing_separator() => Err(InvalidName.into()),
            Kind::File | Kind::Directory => Ok(()),
        }
    }

    /// Checks the request against the kind and the attributes of an existing file (MS-FSA 2.1.5.1.2).
    pub(super) fn allowed_on(&self, found: &Stat) -> Result<()> {
        self.check_kind(found.kind)?;
        if found.kind == Kind::Directory && self.overwrites() {
            let of_smb = if self.path.is_root() { AccessDenied } else { Exists };
            return Err(if self.posix.is_some() { IsDirectory } else { of_smb }.into());
        }
        // A client that overwrites a hidden or a system file has to say that it stays so.
        let is_lost = |kept| found.attributes.contains(kept) && !self.attributes.contains(kept) && !self.has_posix_extensions();
        if self.overwrites() && self.path.stream_name().is_none() && (is_lost(Attributes::HIDDEN) || is_lost(Attributes::SYSTEM)) {
            return Err(AccessDenied.into());
        }
        Ok(())
    }

    /// Checks the request against the attribute READONLY. It protects the streams of a file, but not those of a folder (MS-FSA 2.1.5.1.2.1).
    pub(super) fn check_read_only(&self, file: Kind, attributes: Attributes, writes: bool) -> Result<()> {
        if !attributes.contains(Attributes::READONLY) {
            return Ok(());
        }
        if file == Kind::File && (writes || self.desired.intersects(AccessMask::WRITE_DATA | AccessMask::APPEND_DATA)) {
            return Err(AccessDenied.into());
        }
        if self.options.contains(CreateOptions::DELETE_ON_CLOSE) {
            return Err(Error::CannotDelete);
        }
        Ok(())
    }
}
