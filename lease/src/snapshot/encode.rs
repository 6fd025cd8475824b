//! Parts of the state to records. Every type is taken apart exhaustively, so that a new field can not be forgotten.

pub(super) mod addresses;
pub(crate) mod answer;
pub(super) mod fencing;
mod foreign;
pub(super) mod free;
pub(super) mod handle;
pub(super) mod intent;
pub(super) mod lock;
pub(super) mod nlm;
pub(super) mod parked;
pub(super) mod settings;
pub(super) mod stranded;

use prost::Message;

use super::key::{self, Place};
use super::wire;
use crate::catalog::CatalogKey;
use crate::custody::Folder;
use crate::effect::Route;
use crate::id::{Epoch, FileKey, LeaseKey, NoticeNumber, OpenId, Sequence, ServerId, SessionId, ShareId};
use crate::mutation::Mutation;
use crate::nlm::{NlmKey, NlmRecord};
use crate::promise::Subject;
use crate::settings::{Settings, ShareSettings};
use crate::state::{
    Answer, Breaking, Client, Connection, Custody, Deleter, Deleting, File, Firm, FirmStage, Granted, Handle, Hold, HoldV2, Keyed,
    Lapses, LockRecord, Locks, Meta, News, Notice, OpenRecord, Parked, Period, Promise, Replays, Returning, Server, Session,
    Standing, Under,
};
use crate::state::{FenceRecord, FenceSlot};
use crate::time::LogTime;

/// A part of the state that is one record.
#[derive(Debug, Clone, Copy)]
pub(crate) enum RecordOf<'a> {
    Meta(&'a Meta, &'a Settings),
    Share(ShareId, &'a ShareSettings),
    /// One part of a record of the catalog, with its number.
    Catalog(CatalogKey, u64, &'a [u8]),
    Intent(u64, &'a Granted),
    Fence((ServerId, FenceSlot), &'a FenceRecord),
    Nlm(NlmKey, &'a NlmRecord),
    Period(Period, LogTime),
    Custody(Folder, &'a Custody),
    Server(ServerId, &'a Server),
    Answer(ServerId, Sequence, &'a Answer),
    Returning(ServerId, NoticeNumber, &'a Returning),
    Promise(ServerId, Subject, Promise),
    Client(&'a Client),
    Session(&'a Session),
    File(&'a File),
    Open(&'a FileKey, &'a OpenRecord),
    Hold(&'a FileKey, &'a Hold),
    Parked(&'a FileKey, &'a Parked),
    Lock(&'a FileKey, &'a LockRecord),
    Replays(&'a FileKey, OpenId, &'a Replays),
    Handle(&'a FileKey, OpenId, &'a Handle),
}

impl<'a> RecordOf<'a> {
    /// A record of the catalog, in parts that fit into a value.
    pub(crate) fn of_catalog(key: CatalogKey, value: &'a [u8]) -> impl Iterator<Item = RecordOf<'a>> {
        (0..).zip(value.chunks(super::VALUE_BYTES_MAX)).map(move |(number, part)| RecordOf::Catalog(key, number, part))
    }

    /// Appends the key.
    pub(crate) fn write_key(&self, out: &mut Vec<u8>) {
        match self {
            RecordOf::Meta(..) | RecordOf::Intent(..) | RecordOf::Fence(..) | RecordOf::Nlm(..) => {
                super::Group::Meta.write_prefix(out);
            }
            RecordOf::Share(share, _) => key::write_share(*share, out),
            RecordOf::Catalog(key, ..) => key.bucket().group().write_prefix(out),
            RecordOf::Custody(folder, _) => super::Group::Custody(*folder).write_prefix(out),
            RecordOf::Period(period, _) => key::write_period(*period, out),
            RecordOf::Server(server, _)
            | RecordOf::Answer(server, ..)
            | RecordOf::Returning(server, ..)
            | RecordOf::Promise(server, ..) => {
                key::write_server(*server, out);
            }
            RecordOf::Client(client) => key::write_client(*client.key(), out),
            RecordOf::Session(session) => key::write_session(session.id, out),
            RecordOf::File(file) => key::write_file(file.key(), out),
            RecordOf::Open(file, _)
            | RecordOf::Hold(file, _)
            | RecordOf::Parked(file, _)
            | RecordOf::Lock(file, _)
            | RecordOf::Replays(file, ..)
            | RecordOf::Handle(file, ..) => key::write_file(file, out),
        }
        let place = match self {
            RecordOf::Meta(..)
            | RecordOf::Share(..)
            | RecordOf::Period(..)
            | RecordOf::Custody(..)
            | RecordOf::Server(..)
            | RecordOf::Client(_)
            | RecordOf::Session(_)
            | RecordOf::File(_) => Place::Head,
            RecordOf::Catalog(key, number, _) => Place::Catalog(*key, *number),
            RecordOf::Intent(number, _) => Place::Intent(*number),
            RecordOf::Fence((server, slot), _) => Place::Fence(*server, *slot),
            RecordOf::Nlm(key, _) => Place::Nlm(*key),
            RecordOf::Answer(_, sequence, _) => Place::Answer(*sequence),
            RecordOf::Returning(_, number, _) => Place::Returning(*number),
            RecordOf::Promise(_, subject, _) => Place::Promise(*subject),
            RecordOf::Open(_, open) => Place::Open(open.id),
            RecordOf::Hold(_, hold) => Place::Hold(hold.id),
            RecordOf::Parked(_, parked) => Place::Parked(parked.ticket),
            RecordOf::Lock(_, lock) => Place::Lock(lock.number),
            RecordOf::Replays(_, open, _) => Place::Replays(*open),
            RecordOf::Handle(_, open, _) => Place::Handle(*open),
        };
        place.write(out);
    }

    /// Appends the value.
    pub(crate) fn write_value(&self, out: &mut Vec<u8>) {
        match self {
            RecordOf::Meta(part, settings) => write(&settings::meta(part, settings), out),
            RecordOf::Share(_, part) => write(&settings::share(part), out),
            RecordOf::Catalog(_, _, part) => out.extend_from_slice(part),
            RecordOf::Intent(_, part) => write(&intent::encode(part), out),
            RecordOf::Fence(_, part) => write(&fencing::encode(part), out),
            RecordOf::Nlm(_, part) => write(&nlm::encode(part), out),
            RecordOf::Custody(_, part) => write(&custody(part), out),
            RecordOf::Period(_, until) => write(&foreign::period(*until), out),
            RecordOf::Server(_, part) => write(&server(part), out),
            RecordOf::Answer(_, _, part) => write(&answer::encode(part), out),
            RecordOf::Returning(_, _, part) => write(&free::returning(part), out),
            RecordOf::Promise(_, _, part) => write(&free::promise(*part), out),
            RecordOf::Client(part) => write(&client(part), out),
            RecordOf::Session(part) => write(&session(part), out),
            RecordOf::File(part) => write(&file(part), out),
            RecordOf::Open(_, part) => write(&open(part), out),
            RecordOf::Hold(_, part) => write(&hold(part), out),
            RecordOf::Parked(_, part) => write(&parked::encode(part), out),
            RecordOf::Lock(_, part) => write(&lock::encode(part), out),
            RecordOf::Replays(_, _, part) => write(&lock::replays(part), out),
            RecordOf::Handle(_, _, part) => write(&handle::handle(part), out),
        }
    }

    /// The record.
    pub(crate) fn record(&self) -> super::Record {
        let (mut key, mut value) = (Vec::with_capacity(64), Vec::with_capacity(96));
        self.write_key(&mut key);
        self.write_value(&mut value);
        super::Record { key, value }
    }
}

/// The settings of a share as the value of its record.
pub(crate) fn share_to_bytes(share: &ShareSettings) -> Vec<u8> {
    settings::share(share).encode_to_vec()
}

fn write(message: &impl Message, out: &mut Vec<u8>) {
    message.encode(out).expect("a Vec has room for every message");
}

/// Two halves of sixteen bytes.
pub(super) fn guid(bytes: [u8; 16]) -> wire::Guid {
    let number = u128::from_be_bytes(bytes);
    let low = u64::try_from(number & u128::from(u64::MAX)).expect("the low half has 64 bits");
    let high = u64::try_from(number >> 64).expect("the high half has 64 bits");
    wire::Guid { high, low }
}

/// Whole milliseconds; a duration of the state is never anything else.
fn millis(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn server(part: &Server) -> wire::Server {
    let Server {
        incarnation,
        ttl,
        until,
        floor,
        notices,
        uses_freely,
        uses_intents,
        strands_opens,
        node_removed,
        addresses,
        returning: _,
        promises: _,
        answers: _,
    } = part;
    wire::Server {
        version: wire::VERSION,
        incarnation: incarnation.get(),
        ttl: millis(*ttl),
        until: until.map(LogTime::as_millis),
        floor: floor.get(),
        notices: notices.get(),
        uses_freely: *uses_freely,
        uses_intents: *uses_intents,
        strands_opens: *strands_opens,
        node_removed: *node_removed,
        addresses: addresses::to_wire(addresses),
    }
}

fn custody(Custody { server, incarnation, first_open, recorded, until, firm }: &Custody) -> wire::Custody {
    wire::Custody {
        version: wire::VERSION,
        server: server.get(),
        incarnation: incarnation.get(),
        first_open: first_open.get(),
        recorded: recorded.clone(),
        until: until.map(LogTime::as_millis),
        firm: firm.clone().map(firm_custody),
    }
}

fn firm_custody(part: Firm) -> wire::Firm {
    let Firm { path, for_changes, stage, has_orphans, used, has_lost_writes, clients, awaits_reclaims, has_rivals, repeat_guard } =
        part;
    let guids = |clients: Vec<crate::ClientGuid>| clients.into_iter().map(|client| guid(client.to_bytes())).collect();
    wire::Firm {
        path: path.to_string(),
        for_changes,
        stage: match stage {
            FirmStage::Lent => 0,
            FirmStage::Overdue => 1,
            FirmStage::Ended => 2,
        },
        has_orphans,
        used,
        has_lost_writes,
        clients: guids(clients),
        awaits_reclaims,
        has_rivals,
        guarded_clients: guids(repeat_guard.clients),
        given_names: repeat_guard.given_names,
        removed_names: repeat_guard.removed_names,
    }
}

fn route(part: Route) -> wire::Route {
    let Route { server, incarnation, connection } = part;
    wire::Route { server: server.get(), incarnation: incarnation.get(), connection: connection.get() }
}

fn client(part: &Client) -> wire::Client {
    let connections =
        part.connections().iter().map(|&Connection { route: to, deaf }| wire::Connection { route: Some(route(to)), deaf });
    let lapses = part.lapses().map(|Lapses { count, barred, until }| wire::Lapses { count, barred, until: until.as_millis() });
    wire::Client {
        version: wire::VERSION,
        connections: connections.collect(),
        lapses,
        reconnected_at: part.reconnected_at.as_millis(),
        lost_opens: part.lost_opens().map(stranded::lost_opens),
    }
}

fn session(part: &Session) -> wire::Session {
    let Session { id: _, client, route: to, user, evicted } = part;
    let user = user.as_deref().map(str::to_owned);
    let client = Some(guid(client.to_bytes()));
    wire::Session { version: wire::VERSION, client, route: Some(route(*to)), user, evicted: *evicted }
}

fn file(part: &File) -> wire::File {
    wire::File {
        version: wire::VERSION,
        name: part.name().as_ref().to_owned(),
        directory: part.directory(),
        deleting: part.deleting().map(deleting),
        allocation: part.locks().map_or(0, Locks::allocation),
    }
}

fn deleting(part: &Deleting) -> wire::Deleting {
    let (parent_key, owed, by) = match part {
        Deleting::Pending { parent_key } => (*parent_key, false, None),
        Deleting::Owed { by: Deleter::NextServer } => (None, true, None),
        Deleting::Owed { by: Deleter::Server(by) } => (None, true, Some(by.get())),
    };
    wire::Deleting { key: parent_key.map(|key| guid(key.to_bytes())), owed, by }
}

fn open(part: &OpenRecord) -> wire::Open {
    let OpenRecord {
        id: _,
        session,
        client,
        under,
        access,
        share,
        parent,
        parent_key,
        modified,
        resized,
        delete_on_close,
        nfs,
        share_id,
        free: may,
        unseen,
    } = *part;
    wire::Open {
        version: wire::VERSION,
        session: session.map_or(0, SessionId::get),
        client: Some(guid(client.to_bytes())),
        key: part.key().map(|key| guid(key.to_bytes())),
        access: access.0,
        share: u32::from(share.0),
        oplock: under == Under::Oplock,
        parent: parent.map(|parent| guid(parent.to_bytes())),
        parent_key: parent_key.map(|key| guid(key.to_bytes())),
        modified,
        resized,
        delete_on_close,
        delegation: under == Under::Delegation,
        nfs,
        share_id: share_id.get(),
        free: free::number(may),
        unseen,
    }
}

fn hold(part: &Hold) -> wire::Hold {
    let Hold { id: _, standing, generation, v2: only_v2, notice: owed, since, opens: _ } = part;
    let (current, breaking) = match standing {
        Standing::Settled(state) => (*state, None),
        Standing::Breaking(running) if Mutation::SnapshotWithoutBreaks.is_on() => (running.current(), None),
        Standing::Breaking(running) => (running.current(), Some(breaking(running))),
    };
    wire::Hold {
        version: wire::VERSION,
        current: current.bits(),
        breaking,
        generation: generation.get(),
        v2: only_v2.map(|HoldV2 { epoch, parent }| v2(epoch, parent)),
        notice: owed.as_ref().map(|owed| notice(owed)),
        since: since.as_millis(),
    }
}

fn breaking(part: &Breaking) -> wire::Breaking {
    wire::Breaking {
        requested: part.requested().bits(),
        required: part.required().bits(),
        ack_by: part.ack_by().map_or(0, LogTime::as_millis),
        ordinal: part.ordinal(),
    }
}

pub(super) fn v2(epoch: Epoch, parent: Option<LeaseKey>) -> wire::V2 {
    wire::V2 { epoch: u32::from(epoch.get()), parent: parent.map(|key| guid(key.to_bytes())) }
}

fn notice(part: &Notice) -> wire::Notice {
    let Notice { to, number, generation, news } = part;
    let (revoked, epoch) = match news {
        News::Broken { epoch } => (false, epoch.map(|epoch| u32::from(epoch.get()))),
        News::Revoked => (true, None),
    };
    wire::Notice { to: Some(route(*to)), number: number.get(), generation: generation.get(), revoked, epoch }
}
