//! What an SMB server is told, from the wire: the client's side.

use std::sync::Arc;

use lease::{
    Break, Caching, ClientGuid, ConnectionId, CustodyChange, Effect, Epoch, FileKey, Folder, FreeUse, Generation, Incarnation,
    LeaseKey, LogTime, NoticeNumber, OpenId, OplockBreak, Outcome, Recall, Rejection, Route, ServerId, SessionId,
};

use super::answer::{answer_from, oplock_level_from};
use super::custody::change_from;
use super::delivery::delivery;
use super::ids::{client_guid, file_key, lease_key};
use crate::proto::v1 as pb;
use crate::proto::v1::delivery::What;
use crate::{DelegationRevoked, Deletion, Evicted, Notice, OplockRevoked, Revoked};

/// One delivery, understood.
#[derive(Debug)]
pub enum Told {
    /// A request is answered.
    Reply { sequence: u64, answer: Result<Outcome, Rejection> },
    /// A request waits.
    Parked { sequence: u64 },
    /// A break is to be passed on.
    Break(Break),
    /// A lease is gone.
    Revoked(Revoked),
    /// The break of an oplock is to be passed on.
    OplockBreak(OplockBreak),
    /// An oplock is gone.
    OplockRevoked(OplockRevoked),
    /// A delegation is to be recalled.
    Recall(Recall),
    /// A delegation is gone.
    DelegationRevoked(DelegationRevoked),
    /// A file is to be deleted.
    Delete(Deletion),
    /// A connection is to be dropped.
    Evicted(Evicted),
    /// An open may be used without asking.
    FreeUse { connection: ConnectionId, session: SessionId, open: OpenId, file: FileKey, free: FreeUse },
    /// Free use of a file has ended, or of all files.
    FreeUseEnds { file: Option<FileKey>, notice: NoticeNumber },
    /// A folder is lent or recalled.
    Custody((Folder, CustodyChange)),
    /// A request has no answer.
    Failure { sequence: u64, reason: pb::FailureReason, message: String },
}

/// What a delivery to this life of this server says; none if this client is too old to understand it, or the node makes no sense.
pub fn told(server: ServerId, incarnation: Incarnation, delivery: pb::Delivery) -> Option<Told> {
    Some(match delivery.what? {
        What::Reply(pb::Reply { sequence, result }) => Told::Reply { sequence, answer: answer_from(&result?)? },
        What::Parked(pb::Parked { sequence }) => Told::Parked { sequence },
        What::LeaseBreak(notice) => Told::Break(break_from(server, incarnation, notice)?),
        What::Revoked(pb::Revoked { connection, client, key, file, generation, notice }) => {
            let (client, key, file) = lease_of(&client, &key, file.as_ref())?;
            Told::Revoked(Revoked {
                connection: ConnectionId::new(connection),
                client,
                key,
                file,
                generation: Generation::new(generation),
                notice: NoticeNumber::new(notice),
            })
        }
        What::OplockBreak(notice) => Told::OplockBreak(oplock_break_from(server, incarnation, notice)?),
        What::OplockRevoked(pb::OplockRevoked { connection, session, open, file, generation, notice }) => {
            Told::OplockRevoked(OplockRevoked {
                connection: ConnectionId::new(connection),
                session: SessionId::new(session),
                open: OpenId::new(open),
                file: file_key(file.as_ref()).ok()?,
                generation: Generation::new(generation),
                notice: NoticeNumber::new(notice),
            })
        }
        What::Recall(recall) => Told::Recall(recall_from(server, incarnation, recall)?),
        What::DelegationRevoked(pb::DelegationRevoked { connection, session, open, file, generation, notice }) => {
            Told::DelegationRevoked(DelegationRevoked {
                connection: ConnectionId::new(connection),
                session: SessionId::new(session),
                open: OpenId::new(open),
                file: file_key(file.as_ref()).ok()?,
                generation: Generation::new(generation),
                notice: NoticeNumber::new(notice),
            })
        }
        What::Delete(pb::Delete { file, name }) => {
            Told::Delete(Deletion { file: file_key(file.as_ref()).ok()?, name: Arc::from(name) })
        }
        What::Evicted(pb::Evicted { connection, session, client }) => Told::Evicted(Evicted {
            connection: ConnectionId::new(connection),
            session: SessionId::new(session),
            client: client_guid(&client).ok()?,
        }),
        What::FreeUse(pb::FreeUse { connection, session, open, file, kind }) => Told::FreeUse {
            connection: ConnectionId::new(connection),
            session: SessionId::new(session),
            open: OpenId::new(open),
            file: file_key(file.as_ref()).ok()?,
            free: match pb::FreeUseKind::try_from(kind).ok()? {
                pb::FreeUseKind::Unspecified => return None,
                pb::FreeUseKind::Read => FreeUse::Read,
                pb::FreeUseKind::Write => FreeUse::Write,
            },
        },
        What::FreeUseEnds(pb::FreeUseEnds { file, notice }) => {
            let file = match file {
                None => None,
                Some(file) => Some(file_key(Some(&file)).ok()?),
            };
            Told::FreeUseEnds { file, notice: NoticeNumber::new(notice) }
        }
        What::Custody(custody) => Told::Custody(change_from(&custody)?),
        What::Failure(pb::Failure { sequence, reason, message }) => {
            Told::Failure { sequence, reason: pb::FailureReason::try_from(reason).ok()?, message }
        }
    })
}

/// The way back, for who knows the protocol files alone; none if they have no such thing.
pub fn notice_to(notice: &Notice) -> Option<pb::Delivery> {
    // The wire names neither the server nor its life: the stream is theirs.
    let (server, incarnation) = (ServerId::default(), Incarnation::default());
    let route = |connection| Route { server, incarnation, connection };
    let (index, effect) = match notice.clone() {
        Notice::Answer(delivery) => return Some(delivery),
        Notice::Attached(_) | Notice::Detached { .. } | Notice::Fenced => return None,
        Notice::Break { index, notice } => (index, Effect::Break(notice)),
        Notice::OplockBreak { index, notice } => (index, Effect::OplockBreak(notice)),
        Notice::Recall { index, recall } => (index, Effect::Recall(recall)),
        Notice::Revoked { index, revoked: Revoked { connection, client, key, file, generation, notice } } => {
            (index, Effect::Revoked { to: route(connection), client, key, file, generation, notice })
        }
        Notice::OplockRevoked { index, revoked: OplockRevoked { connection, session, open, file, generation, notice } } => {
            (index, Effect::OplockRevoked { to: route(connection), session, open, file, generation, notice })
        }
        Notice::DelegationRevoked { index, revoked: DelegationRevoked { connection, session, open, file, generation, notice } } => {
            (index, Effect::DelegationRevoked { to: route(connection), session, open, file, generation, notice })
        }
        Notice::Delete { index, deletion: Deletion { file, name } } => {
            (index, Effect::Delete { to: server, incarnation, file, name })
        }
        Notice::Evicted { index, evicted: Evicted { connection, session, client } } => {
            (index, Effect::Evicted { to: route(connection), session, client })
        }
    };
    Some(delivery(index, &effect))
}

/// A break.
fn break_from(server: ServerId, incarnation: Incarnation, wire: pb::Break) -> Option<Break> {
    let pb::Break { connection, client, key, file, name, current_state, new_state, epoch, ack_by_ms, generation, notice } = wire;
    let (client, key, file) = lease_of(&client, &key, file.as_ref())?;
    let epoch = match epoch {
        None => None,
        Some(number) => Some(Epoch::new(u16::try_from(number).ok()?)),
    };
    Some(Break {
        to: Route { server, incarnation, connection: ConnectionId::new(connection) },
        client,
        key,
        file,
        name: Arc::from(name),
        from: Caching::from_bits(current_state)?,
        into: Caching::from_bits(new_state)?,
        epoch,
        ack_by: ack_by_ms.map(LogTime::from_millis),
        generation: Generation::new(generation),
        notice: notice.map(NoticeNumber::new),
    })
}

/// The break of an oplock.
fn oplock_break_from(server: ServerId, incarnation: Incarnation, wire: pb::OplockBreak) -> Option<OplockBreak> {
    let pb::OplockBreak { connection, session, open, file, name, level, ack_by_ms, generation, notice } = wire;
    Some(OplockBreak {
        to: Route { server, incarnation, connection: ConnectionId::new(connection) },
        session: SessionId::new(session),
        open: OpenId::new(open),
        file: file_key(file.as_ref()).ok()?,
        name: Arc::from(name),
        into: oplock_level_from(level)?,
        ack_by: ack_by_ms.map(LogTime::from_millis),
        generation: Generation::new(generation),
        notice: notice.map(NoticeNumber::new),
    })
}

/// The recall of a delegation.
fn recall_from(server: ServerId, incarnation: Incarnation, wire: pb::Recall) -> Option<Recall> {
    let pb::Recall { connection, session, open, file, name, return_by_ms, generation } = wire;
    Some(Recall {
        to: Route { server, incarnation, connection: ConnectionId::new(connection) },
        session: SessionId::new(session),
        open: OpenId::new(open),
        file: file_key(file.as_ref()).ok()?,
        name: Arc::from(name),
        return_by: LogTime::from_millis(return_by_ms),
        generation: Generation::new(generation),
    })
}

/// Which lease, and on which file.
fn lease_of(client: &[u8], key: &[u8], file: Option<&pb::FileKey>) -> Option<(ClientGuid, LeaseKey, FileKey)> {
    Some((client_guid(client).ok()?, lease_key("key", key).ok()?, file_key(file).ok()?))
}
