//! A durable open can move to another server while its first server has the file's promise.

use std::time::Duration;

use lease::{
    Access, ActionEntry, Caching, ClientGuid, Command, ConnectionId, CreateGuid, DurableRequest, Effect, FileId, FileKey, FreeUse,
    Incarnation, LeaseKey, LeaseRequest, LogTime, NoticeNumber, Open, Operation, Outcome, PROMISES_SINCE, Reconnect, Request,
    RequestId, Sequence, ServerId, SessionId, Share, State, Subject, VolumeId,
};

#[derive(Default)]
struct Table {
    state: State,
    sequence: u64,
}

impl Table {
    fn ask(&mut self, server: u64, command: Command) -> Vec<Effect> {
        self.sequence += 1;
        let id =
            RequestId { server: ServerId::new(server), incarnation: Incarnation::new(1), sequence: Sequence::new(self.sequence) };
        let request = Some(Request { id, floor: Sequence::new(1), notices_seen: NoticeNumber::new(0) });
        self.state.apply_action(&ActionEntry::new(LogTime::ZERO, request, command.into()))
    }

    fn outcome(&mut self, server: u64, command: Command) -> Outcome {
        let effects = self.ask(server, command);
        let reply =
            effects.iter().find_map(|effect| if let Effect::Reply { outcome, .. } = effect { outcome.clone().ok() } else { None });
        reply.unwrap_or_else(|| panic!("{effects:?}"))
    }

    fn start(&mut self, server: u64) -> SessionId {
        self.outcome(server, Command::StartServer { ttl: Duration::from_secs(5) });
        self.outcome(server, Command::AcceptFreeUse);
        let (client, connection) = (ClientGuid::from_u128(1), ConnectionId::new(server));
        let start = Command::StartSession { client, connection, user: Some("user".into()), previous: None, id: None };
        let Outcome::SessionStarted { session } = self.outcome(server, start) else { panic!("no session") };
        session
    }
}

#[test]
fn the_new_server_recalls_the_promise_before_it_writes() {
    let mut table = Table::default();
    drop(table.state.apply_action(&ActionEntry::new(LogTime::ZERO, None, Command::RaiseRules { level: PROMISES_SINCE }.into())));
    let (first, second) = (table.start(1), table.start(2));
    let file = FileKey { volume: VolumeId::new(1), file: FileId::from_u128(1), stream: None };
    let (create_guid, lease) =
        (CreateGuid::from_u128(1), Some(LeaseRequest { key: LeaseKey::from_u128(1), state: Caching::RWH, v2: None }));
    let durable = Some(DurableRequest::V2 { create_guid, timeout: Duration::ZERO, persistent: false });
    let open = Open { session: first, file: file.clone(), access: Access(3), share: Share(7), lease, durable, ..Open::default() };
    let Outcome::Opened { open, .. } = table.outcome(1, Command::Open(open)) else { panic!("no open") };
    table.outcome(1, Subject::file(&file).request());
    table.outcome(1, Command::Disconnect { connection: ConnectionId::new(1) });
    let (session, create_guid) = (second, Some(create_guid));
    let reconnect = Reconnect { session, open: Some(open), file: Some(file.clone()), create_guid, persistent: false, lease };
    table.outcome(2, Command::Reconnect(reconnect));

    let read = table.ask(2, Command::Operate { session, open, operation: Operation::Read { range: None } });
    assert!(!read.iter().any(|effect| matches!(effect, Effect::FreeUse { free: FreeUse::Write, .. })), "{read:?}");
    let write = table.ask(2, Command::Operate { session, open, operation: Operation::Write { range: None } });
    let recall = Some(Subject::file(&file).key());
    assert!(matches!(&write[..], [Effect::FreeUseEnds { file, .. }, Effect::Parked { .. }] if *file == recall), "{write:?}");
}
