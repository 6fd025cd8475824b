//! The counts of renames and deletions are published before a server can read an answer.

use std::sync::Arc;

use futures::{FutureExt as _, StreamExt as _, stream};
use lease::{
    Access, ActionEntry, Caching, Command, FileId, INTENTS_SINCE, Intent, IntentCommand, NameChange, Open, OpenId, Operation,
    Sequence, SessionId, Settlement,
};

use super::support::{LIFE, Log, feed, in_memory, open, server};
use crate::codec::entry::BatchWriter;
use crate::machine::{Machine, MachineConfig, Opened};
use crate::types::LogEntry;

/// Applies the entries as the start of a longer batch, and checks that server 1 can read answers.
fn apply_without_ending_the_batch<const N: usize>(machine: &mut Machine, entries: [LogEntry; N]) {
    let attachment = machine.attach(server(1), LIFE, 0).unwrap();
    // An attachment begins with the earlier answers.
    attachment.next().now_or_never().unwrap().unwrap();
    let entries = stream::iter(entries.map(|entry| Ok((entry, None)))).chain(stream::pending());
    assert!(machine.apply_ready(entries).now_or_never().is_none());
    assert!(attachment.next().now_or_never().is_some_and(|deliveries| deliveries.is_ok()));
}

fn intent_entry(log: &mut Log, command: IntentCommand) -> LogEntry {
    // Only the time and the request's id are taken from this entry.
    let asked = log.ask(1, Command::RenewServer);
    let mut writer = BatchWriter::new(None);
    assert!(writer.push(&ActionEntry::new(asked.at, asked.request, command.into())).unwrap());
    log.raw(writer.finish())
}

#[tokio::test]
async fn a_change_of_names_is_counted_before_its_answer_can_be_read() {
    let Opened { mut machine, progress, .. } = in_memory(MachineConfig::default()).await;
    let (mut log, counts) = (Log::new(), machine.intents.subscribe());
    feed(&mut machine, log.two_clients()).await.unwrap();
    let raise = ActionEntry { request: None, ..log.ask(2, Command::RaiseRules { level: INTENTS_SINCE }) };
    let raise = log.entry(None, &[raise]);

    let Open { file, name, .. } = open(1, 1, Caching::RWH);
    let intend = IntentCommand::Intend(Arc::new(Intent::new(file, name, FileId::from_u128(9), NameChange::Remove)));
    // The intent is the third request of server 1.
    let settle = IntentCommand::Settle { intent: Sequence::new(3), settlement: Settlement::Done };
    apply_without_ending_the_batch(&mut machine, [raise, intent_entry(&mut log, intend), intent_entry(&mut log, settle)]);
    assert_eq!(progress.borrow().rule_level, INTENTS_SINCE);
    assert_eq!(counts.borrow().name_changes, 1);
}

#[tokio::test]
async fn a_mark_for_deletion_is_counted_before_its_answer_can_be_read() {
    let Opened { mut machine, progress, .. } = in_memory(MachineConfig::default()).await;
    let mut log = Log::new();
    feed(&mut machine, log.two_clients()).await.unwrap();

    let opening = Command::Open(Open { access: Access(Access::DELETE), ..open(1, 1, Caching::RWH) });
    let mark =
        Command::Operate { session: SessionId::new(1), open: OpenId::new(1), operation: Operation::Dispose { delete: true } };
    let requests = [opening, mark].map(|command| log.ask(1, command));
    apply_without_ending_the_batch(&mut machine, requests.map(|request| log.entry(None, &[request])));
    assert_eq!(progress.borrow().deleting, 1);
}
