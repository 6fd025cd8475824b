//! The model clients, and the state of their open files.

use std::collections::BTreeMap;

use lease::{
    Access, Caching, ClientGuid, ConnectionId, CreateGuid, DurableRequest, Epoch, FileId, FileKey, LeaseKey, LeaseRequest,
    LeaseRequestV2, OPTION_MAY_BE_ABANDONED, Open, OpenId, Seal, SessionId, Share, ShareId, VolumeId,
};

pub(crate) const FOLDER: FileId = FileId::from_u128(100);
pub(crate) const AVAILABLE_SHARE: ShareId = ShareId::new(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Linux on a default share. It reconnects an open only to read or write, and forgets it
    /// without a CLOSE.
    LazyLinux,
    /// Linux on a share with `early_answers`. It also reconnects all opens after its return, one
    /// after the other.
    Linux,
    /// It reconnects all opens before it uses any, and ignores their breaks until then.
    Mac,
    /// A Mac on a continuously available share: its opens are persistent, and have no lease.
    PersistentMac,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lock {
    None,
    /// Linux keeps a lock to itself while it caches writes.
    Cached,
    Sent,
}

/// A program's open file.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Handle {
    pub(crate) id: OpenId,
    /// The request that has opened it.
    pub(crate) request: Open,
    pub(crate) seal: Option<Seal>,
    /// False from a failover until its reconnect.
    pub(crate) is_connected: bool,
    pub(crate) caching: Caching,
    /// The version of the file that the client has cached, or on which its cached writes build.
    pub(crate) cached: Option<u64>,
    pub(crate) has_cached_writes: bool,
    pub(crate) lock: Lock,
    /// The client has stayed away for so long that the cluster may give the file to others.
    pub(crate) may_be_lost: bool,
    /// Another client has got what this handle excludes, so its next request has to fail.
    pub(crate) has_to_fail: bool,
    /// If its server has died before it has recorded the open: the time of that death.
    pub(crate) orphaned_at: Option<u64>,
}

impl Handle {
    pub(crate) fn create_guid(&self) -> Option<CreateGuid> {
        if let Some(DurableRequest::V2 { create_guid, .. }) = self.request.durable { Some(create_guid) } else { None }
    }

    pub(crate) fn excludes_writers(&self) -> bool {
        self.request.share.0 & Share::WRITE == 0
    }
}

/// A client's connection to a server.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Link {
    pub(crate) server: usize,
    pub(crate) connection: ConnectionId,
}

#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) kind: Kind,
    pub(crate) guid: ClientGuid,
    /// None while it is away.
    pub(crate) link: Option<Link>,
    /// Its present or its last session.
    pub(crate) session: Option<SessionId>,
    /// While it is away: when it comes back. Afterwards: when it reconnects its next open.
    pub(crate) acts_at: u64,
    /// By the numbers of their files.
    pub(crate) handles: BTreeMap<usize, Handle>,
}

pub(crate) fn file_key(file: usize) -> FileKey {
    FileKey { volume: VolumeId::new(1), file: FileId::from_u128(file as u128 + 1), stream: None }
}

/// Each client has one lease key for each file.
pub(crate) fn lease_key(file: usize) -> LeaseKey {
    LeaseKey::from_u128(file as u128 + 1)
}

impl Client {
    pub(crate) fn is_linux(&self) -> bool {
        matches!(self.kind, Kind::LazyLinux | Kind::Linux)
    }

    pub(crate) fn share(&self) -> ShareId {
        if self.kind == Kind::PersistentMac { AVAILABLE_SHARE } else { ShareId::default() }
    }

    pub(crate) fn session(&self) -> SessionId {
        self.session.expect("the client has logged on")
    }

    pub(crate) fn open_request(&self, file: usize, create_guid: CreateGuid, excludes_writers: bool) -> Open {
        let persistent = self.kind == Kind::PersistentMac;
        let durable = match self.kind {
            Kind::LazyLinux => DurableRequest::V1,
            Kind::Linux | Kind::Mac | Kind::PersistentMac => {
                DurableRequest::V2 { create_guid, timeout: std::time::Duration::ZERO, persistent }
            }
        };
        let v2 = Some(LeaseRequestV2 { epoch: Epoch::new(0), parent: None });
        Open {
            session: self.session(),
            file: file_key(file),
            name: format!("folder\\{file}").into(),
            parent: Some(FOLDER),
            share_id: self.share(),
            access: Access(Access::READ_DATA | Access::WRITE_DATA),
            share: Share(if excludes_writers { Share::READ } else { Share::READ | Share::WRITE | Share::DELETE }),
            options: if self.is_linux() { OPTION_MAY_BE_ABANDONED } else { 0 },
            lease: (!persistent).then_some(LeaseRequest { key: lease_key(file), state: Caching::RWH, v2 }),
            durable: Some(durable),
            ..Open::default()
        }
    }
}
