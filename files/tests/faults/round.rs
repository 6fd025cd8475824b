//! Plays one round on the cluster, and checks its history.

use std::collections::BTreeSet;
use std::thread;
use std::time::Duration;

use crate::client::{Client, DISCONNECTED};
use crate::cluster::Cluster;
use crate::history::{Answer, Exchange, Request};
use crate::model::{self, NAMES};
use crate::nfs::NO_OPEN;
use crate::plan::{Fault, Plan, Script, Sight};
use crate::storage::{Call, Effect, Trap};
use crate::{NODES, happens_within, wait_until};

/// The start of each message about a history that is wrong, as opposed to one about a test that cannot go on.
pub(crate) const WRONG: &str = "the history is wrong: ";
/// How long a call hangs at most. The other nodes may be waiting for a lock of its node.
const HANG_MAX: Duration = Duration::from_millis(300);
/// The same for a pause. It is longer than the life of a node, so the node's locks end.
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// Plays a round. Returns what it has seen, which is nothing unless its fault has happened. Panics if the history is wrong.
pub(crate) fn play(cluster: &mut Cluster, plan: &Plan) -> Vec<Sight> {
    let Plan { share, victim, fault, at: (call, after), .. } = *plan;
    cluster.history.clear();
    cluster.history.note(format!("{share:?}"));
    for folder in &plan.folders {
        cluster.storage.add_folder(share.name, folder);
    }
    let mut clients: Vec<_> = (0..NODES).map(|node| Some(cluster.client(node, share.name, plan.nfs[node]))).collect();
    clients.iter_mut().flatten().for_each(Client::connect);
    run(&mut clients, &plan.before);
    let begun = cluster.history.note(format!("fault of n{}: {fault:?} at {call:?} number {}", victim + 1, after + 1));
    let happened = strike(cluster, &mut clients, plan);
    cluster.storage.set_full(false);
    cluster.history.note(if happened { "the fault is over" } else { "the fault has not happened" }.to_owned());
    run(&mut clients, &plan.after);
    if plan.reads_agree {
        check_reads_agree(plan, &cluster.history.exchanges());
    }
    run(&mut clients, &(0..NODES).map(|node| (node, Request::Close)).collect());
    for client in clients.iter_mut().flatten() {
        plan.folders.iter().for_each(|folder| read_folder(client, folder));
    }
    let exchanges = cluster.history.exchanges();
    if let Some(wrong) = model::first_impossible(&exchanges) {
        panic!("{WRONG}no order of the requests explains line {}: {:?} -> {:?}", wrong.answered, wrong.request, wrong.answer);
    }
    if happened {
        check_errors(plan, &exchanges, begun);
    }
    check_opens_last(&exchanges);
    assert!(!cluster.has_panicked(), "a node has panicked");
    let later: Vec<_> = exchanges.iter().filter(|it| it.node == victim && it.asked > begun).collect();
    Sight::all().filter(|sight| happened && sight.may_come_in(plan) && shows(&later, *sight)).collect()
}

/// True if the victim's exchanges since the start of the fault show this.
fn shows(later: &[&Exchange], sight: Sight) -> bool {
    let mut through_file = later.iter().filter(|exchange| exchange.open == later[0].open);
    let is_error = |answer: &Answer| matches!(answer, Answer::Failed(why) if why != DISCONNECTED && why != NO_OPEN);
    match sight {
        Sight::Fault(_) => true,
        Sight::FailedCommit => through_file.any(|it| it.request == Request::Flush && is_error(&it.answer)),
        Sight::FailedClose => through_file.any(|it| it.request == Request::Close && is_error(&it.answer)),
        Sight::TakeOver => through_file.skip(1).any(|it| matches!(it.answer, Answer::Data(_))),
    }
}

/// Checks that each NFS client has kept its open until it has asked to close it, whatever has happened to its node.
fn check_opens_last(exchanges: &[Exchange]) {
    for lost in exchanges.iter().filter(|it| matches!(&it.answer, Answer::Failed(why) if why == NO_OPEN)) {
        let was_closed = exchanges.iter().any(|it| it.open == lost.open && it.asked < lost.asked && it.request.closes());
        assert!(was_closed, "{WRONG}line {} shows that an NFS client has lost its open", lost.answered);
    }
}

/// Checks that the struck request has replaced no file that an SMB client has open.
fn check_reads_agree(plan: &Plan, exchanges: &[Exchange]) {
    let has_replaced = exchanges.iter().any(|it| it.request == plan.struck && it.answer == Answer::Done);
    let mut reads = exchanges.iter().rev().filter(|it| it.request == Request::Read).map(|it| &it.answer);
    assert!(!has_replaced || reads.next() == reads.next(), "{WRONG}a client has a file open that was replaced");
}

fn run(clients: &mut [Option<Client>], script: &Script) {
    for (node, request) in script {
        clients[*node].as_mut().expect("only the victim's client is busy").ask(request);
    }
}

/// Has the victim's request meet the fault, and runs the other clients' requests. Returns true if the fault has happened.
fn strike(cluster: &mut Cluster, clients: &mut [Option<Client>], plan: &Plan) -> bool {
    let Plan { victim: node, fault, at: (call, after), .. } = *plan;
    match fault {
        Fault::Late | Fault::LateAndFull => {
            cluster.storage.fail_late(node, call);
            cluster.storage.set_full(fault == Fault::LateAndFull);
        }
        Fault::Fail => cluster.storage.set_trap(Trap { node, call, after, effect: Effect::Fail }),
        Fault::Full => cluster.storage.set_trap(Trap { node, call, after, effect: Effect::Fill }),
        Fault::KillAfter => cluster.storage.set_trap(Trap { node, call, after, effect: Effect::HoldAnswer }),
        Fault::Hang | Fault::Kill | Fault::Pause => cluster.storage.set_trap(Trap { node, call, after, effect: Effect::Hold }),
    }
    let kills = matches!(fault, Fault::Kill | Fault::KillAfter);
    let mut victim = clients[node].take().expect("no client is busy");
    let happened = thread::scope(|scope| {
        let struck = scope.spawn(|| victim.ask(&plan.struck));
        wait_until("the request is answered or held", || struck.is_finished() || cluster.storage.is_holding());
        let (happened, held) = (cluster.storage.remove_trap(), cluster.storage.is_holding());
        if held && kills {
            cluster.kill(node);
            cluster.start(node);
        } else if held && fault == Fault::Pause {
            cluster.pause(node);
            cluster.storage.release();
        }
        let rivals = scope.spawn(|| run(clients, &plan.meanwhile));
        if held && !kills {
            happens_within(if fault == Fault::Pause { PAUSE_MAX } else { HANG_MAX }, || rivals.is_finished());
            cluster.history.note(format!("n{} goes on", node + 1));
            cluster.resume(node);
            cluster.storage.release();
        }
        happened
    });
    clients[node] = Some(victim);
    happened
}

/// Has a client list a folder and read its files. The faults are over, so the node has to answer soon.
fn read_folder(client: &mut Client, folder: &str) {
    let mut listed = Vec::new();
    wait_until("the node lists a folder", || {
        let Some(Answer::Names(names)) = client.ask(&Request::List(folder.to_owned())) else { return false };
        listed = names;
        true
    });
    let known: BTreeSet<_> = listed.iter().map(|name| name.to_lowercase()).filter(|name| NAMES.contains(&name.as_str())).collect();
    assert!(known.len() == listed.len(), "{WRONG}a folder has a name twice, or one that no client has made: {listed:?}");
    for name in listed {
        wait_until("the node reads a file", || {
            client.ask(&Request::Open(format!("{folder}\\{name}"))) == Some(Answer::NotFound)
                || matches!(client.ask(&Request::Read), Some(Answer::Data(_)))
        });
    }
    client.ask(&Request::Close);
}

/// Checks that the error which the storage has reported after the line `begun` has reached the victim's client.
fn check_errors(plan: &Plan, exchanges: &[Exchange], begun: usize) {
    let (earlier, later): (Vec<_>, Vec<_>) = exchanges.iter().filter(|it| it.node == plan.victim).partition(|it| it.asked < begun);
    let has_failed = |exchange: &&Exchange| matches!(exchange.answer, Answer::Failed(_) | Answer::NotFound);
    let Some(struck) = later.iter().find(|exchange| exchange.request == plan.struck) else { return };
    let call = plan.at.0;
    let through_file: Vec<_> = later.iter().copied().filter(|exchange| exchange.open == struck.open).collect();
    match plan.fault {
        Fault::Fail if call.changes() => {
            assert!(struck.answer != Answer::Done, "{WRONG}line {} hides the error of a {call:?}", struck.answered);
        }
        // The storage reports such an error only if the client's last write has reached it.
        Fault::Late | Fault::LateAndFull if earlier.last().is_some_and(|write| write.answer == Answer::Done) => {
            // The program of an NFS client would never learn of an error that only a READ or GETATTR has reported.
            // It need not if each write was synced before its answer, because then none can be lost.
            let needs_commit = plan.nfs[plan.victim] && !plan.share.syncs_each_write;
            let counts = |request: &Request| !needs_commit || !matches!(request, Request::Read | Request::Size);
            assert!(
                through_file.iter().any(|exchange| has_failed(exchange) && counts(&exchange.request)),
                "{WRONG}no answer has the error that the storage has reported at a {call:?}"
            );
        }
        Fault::Fail
        | Fault::Late
        | Fault::LateAndFull
        | Fault::Hang
        | Fault::Full
        | Fault::Kill
        | Fault::KillAfter
        | Fault::Pause => return,
    }
    // The storage may have discarded any answered write that was not synced.
    if call == Call::Sync && !plan.share.syncs_each_write {
        let flushed = through_file.iter().find(|exchange| exchange.request == Request::Flush && !has_failed(exchange));
        assert!(flushed.is_none(), "{WRONG}line {} answers a flush after a failed sync", flushed.map_or(0, |flush| flush.answered));
    }
}
