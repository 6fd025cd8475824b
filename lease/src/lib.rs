#![doc = include_str!("../README.md")]

mod action;
mod address;
mod caching;
pub mod case;
mod catalog;
mod command;
mod custody;
mod effect;
mod failover;
mod fencing;
pub mod fields;
mod free;
mod id;
mod intent;
mod levels;
pub mod limits;
pub mod mutation;
mod nfs;
#[doc(hidden)]
pub mod nfs3;
mod nlm;
mod oplock;
mod order;
mod outcome;
mod promise;
mod range;
mod settings;
mod time;
mod vocabulary;

pub use action::{Action, ActionEntry};
pub use address::{AddressOffer, Loan, address_from_bytes, address_to_bytes};
pub use caching::{Caching, HANDLE_CACHING, READ_CACHING, UnknownCaching, WRITE_CACHING};
pub use catalog::{CATALOG_CHANGE_BYTES_MAX, Catalog, CatalogChange, CatalogKey, CatalogPiece, CatalogShares};
pub use command::{
    Access, AppInstance, AppInstanceVersion, Command, Delegation, Disposition, DurableRequest, ForeignAccess, LeaseRequest,
    LeaseRequestV2, NfsLock, NfsOwner, NfsUnlock, Open, Operation, Reconnect, Request, Share,
};
#[doc(hidden)]
pub use custody::{Borrower, EarlyCommand, EarlyNames, SEALED_ID_BITS, Seal, StandingChange};
pub use custody::{
    Custodian, CustodyAction, CustodyChange, CustodyCommand, CustodyCounts, EarlyGrant, EarlyOpen, Folder, FolderStatus,
};
pub use effect::{Break, Effect, OplockBreak, Recall, Route};
#[doc(hidden)]
pub use failover::FailoverCommand;
#[doc(hidden)]
pub use fencing::{
    FenceOrder, FencePhase, Fencing, MOUNT_BYTES_MAX, MOUNTS_MAX, OPENS_PER_ORDER_MAX, Quarantine, Writes, WrittenOpen,
};
pub use free::FreeUse;
pub use id::{
    AppInstanceId, ClientGuid, ConnectionId, CreateGuid, Epoch, FileId, FileKey, Generation, Incarnation, LeaseKey, NfsClient,
    NfsOwnerId, NodeId, NoticeNumber, OpenId, RequestId, Sequence, ServerId, SessionId, ShareId, VolumeId,
};
#[doc(hidden)]
pub use intent::{Alteration, Aspect, EarlierTry, PlannedSpecial, RepeatCommand, RequestKey};
pub use intent::{Intent, IntentCommand, NameChange, NewName, Settlement};
#[doc(hidden)]
pub use levels::{ACL_TRANSITIONS_SINCE, FIRM_CUSTODY_SINCE};
pub use levels::{
    ALL_CHANGES_KEYED_SINCE, CATALOG_SINCE, INTENTS_SINCE, MANAGE_GIDS_SINCE, NLM_RECORDS_SINCE, PROMISES_SINCE, RULE_LEVEL,
    SERVING_SINCE,
};
pub use nfs::{NfsCommand, NfsRequest};
#[doc(hidden)]
pub use nlm::{NlmKey, NlmRecord, NlmStep};
pub use oplock::{OPLOCK_LEVEL_LEASE, OplockLevel};
pub use order::Order;
pub use outcome::{CreateAction, Durable, Grant, GrantV2, Limit, OpenedAs, Outcome, Rejection};
pub use promise::{Promises, Subject};
pub use range::{ByteRange, Lock, LockOwner, LockSequence, RangeLock, Unlock};
pub use settings::{Settings, ShareSettings};
#[doc(hidden)]
pub use state::LostMaker;
#[doc(hidden)]
pub use state::NlmLocks;
#[doc(hidden)]
pub use state::left_writes::LeftWrites;
#[doc(hidden)]
pub use state::{FileLimit, KeptOpen, LOCK_BYTES, OPEN_BYTES, OldHandle};
pub use time::LogTime;
#[doc(hidden)]
pub use vocabulary::{INTERNAL_OPTIONS, OPTION_BEHIND_LINK, OPTION_MAY_BE_ABANDONED, OPTION_NAMED_BY_LINK, OPTION_POSIX};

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
    BreakInfo, CachedWrites, ClientInfo, Counts, DelegationInfo, FileInfo, IntentCounts, LastingOpen, LeaseInfo, LockInfo,
    NoSuchBreak, OpenInfo, OplockInfo, ParkedInfo, Period, ServerInfo, State,
};
