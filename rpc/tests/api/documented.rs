//! The Rust names that the manual shows, beside those in the examples. Programs rely on them, so a
//! change that makes this file fail to compile needs a step in `docs/release-notes.md`.

use std::time::Duration;

use raft::Coordinator;
use tenure_sdk::lease::{ActionEntry, Command, CreateGuid, Effect, Open, Operation, Rejection, State};
use tenure_sdk::tls::Tls;
use tenure_sdk::{CallError, Notice, Server, ServerOptions, StandingIntent};

const _: fn(&mut State, &ActionEntry) -> Vec<Effect> = State::apply_action;
const _: fn(Open, u32) -> Open = Open::with_options_of_client;
const _: fn(Open, CreateGuid, Duration) -> Open = Open::lasting;
const _: [fn(Open) -> Open; 2] = [Open::with_long_timeout, Open::renaming_as_posix];

/// Names each function without calling it.
macro_rules! functions {
    ($($function:path),* $(,)?) => {
        const _: () = { $(let _ = $function;)* };
    };
}

functions!(
    Coordinator::start,
    State::outstanding,
    State::rule_level,
    State::set_member,
    StandingIntent::settle,
    Tls::load,
    Tls::dialer
);
functions!(
    Server::start,
    Server::start_session_as,
    Server::end_session,
    Server::disconnect,
    Server::fence,
    Server::open,
    Server::begin_open,
    Server::reconnect,
    Server::operate,
    Server::begin_operation,
    Server::begin_lock,
    Server::begin_intent,
    Server::standing_intent,
    Server::foreign_access,
    Server::acknowledge_bits,
    Server::acknowledge_oplock,
    Server::undeliverable,
    Server::close,
    Server::report_deleted,
);

const _: fn(Notice) -> bool = |notice| {
    matches!(
        notice,
        Notice::Break { .. }
            | Notice::OplockBreak { .. }
            | Notice::Revoked { .. }
            | Notice::Delete { .. }
            | Notice::Evicted { .. }
            | Notice::Fenced
    )
};
const _: fn(CallError) -> bool = |error| {
    matches!(
        error,
        CallError::Fenced
            | CallError::Invalid(_)
            | CallError::Unavailable(_)
            | CallError::Rejected(
                Rejection::BeingDeleted
                    | Rejection::FileLockConflict
                    | Rejection::NoSuchDurableOpen
                    | Rejection::StaleIncarnation { .. }
            )
    )
};
const _: fn(Command) -> bool = |command| {
    matches!(
        command,
        Command::DeclareGrace { .. } | Command::EndGrace { .. } | Command::MakeResilient { .. } | Command::ForeignAccess(_)
    )
};
const _: fn(Operation) -> bool = |operation| matches!(operation, Operation::Write { range: None });
const _: fn(Open) -> bool = |open| open.parent.is_some() && open.durable.is_some() && open.only_replay && open.reclaim;
const _: fn(ServerOptions) -> bool = |options| options.dialer.is_some();
