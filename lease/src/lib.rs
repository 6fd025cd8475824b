#![doc = include_str!("../README.md")]

mod address;
mod caching;
pub mod case;
mod catalog;
mod command;
mod custody;
mod effect;
pub mod fields;
mod free;
mod id;
pub mod limits;
pub mod mutation;
mod oplock;
mod order;
mod outcome;
mod promise;
mod range;
mod settings;
mod time;

pub use address::{AddressOffer, Loan, address_from_bytes, address_to_bytes};
pub use caching::{Caching, HANDLE_CACHING, READ_CACHING, UnknownCaching, WRITE_CACHING};
pub use catalog::{CATALOG_CHANGE_BYTES_MAX, CATALOG_SINCE, Catalog, CatalogChange, CatalogKey, CatalogPiece, CatalogShares};
pub use command::{
    Access, AppInstance, AppInstanceVersion, Command, Delegation, Disposition, DurableRequest, Entry, ForeignAccess, LeaseRequest,
    LeaseRequestV2, NfsLock, NfsOwner, NfsUnlock, Open, Operation, Reconnect, Request, Share,
};
pub use custody::{
    CUSTODY_SINCE, Custodian, CustodyAction, CustodyChange, CustodyCommand, CustodyCounts, EarlyGrant, EarlyOpen, Folder,
    FolderStatus,
};
pub use effect::{Break, Effect, OplockBreak, Recall, Route};
pub use free::FreeUse;
pub use id::{
    AppInstanceId, ClientGuid, ConnectionId, CreateGuid, Epoch, FileId, FileKey, Generation, Incarnation, LeaseKey, NfsClient,
    NfsOwnerId, NodeId, NoticeNumber, OpenId, RequestId, Sequence, ServerId, SessionId, ShareId, VolumeId,
};
pub use oplock::{OPLOCK_LEVEL_LEASE, OplockLevel};
pub use order::Order;
pub use outcome::{CreateAction, Durable, Grant, GrantV2, Limit, OpenedAs, Outcome, Rejection};
pub use promise::{PROMISES_SINCE, Promises, Subject};
pub use range::{ByteRange, Lock, LockOwner, LockSequence, RangeLock, Unlock};
pub use settings::{Settings, ShareSettings};
pub use time::LogTime;

mod anew;
mod apply;
mod display;
mod invariants;
mod outstanding;
mod snapshot;
mod state;
#[cfg(test)]
mod tests;

pub use invariants::Violation;
pub use snapshot::{Group, Piece, Record, Records, RestoreError, StateHash, VALUE_BYTES_MAX, View};
pub use state::{
    BreakInfo, CachedWrites, ClientInfo, Counts, DelegationInfo, FAILOVER_SINCE, FileInfo, LASTING_SINCE, LastingOpen, LeaseInfo,
    LockInfo, MACS_SINCE, NFS_EVICTION_SINCE, NoSuchBreak, OpenInfo, OplockInfo, ParkedInfo, Period, RULE_LEVEL, SEED_SINCE,
    ServerInfo, State,
};
