//! Clients keep a file of their own open through every fault.
//!
//! In the workload `handles` they lock and write it, and those of SMB rename it too. In `leased-writes` they write it under a lease.

use lease::Caching;
use smb_wire::wire::create::AccessMask;

use super::super::actor::{Actor, Answer, Expected, Failed, Route, is_missing, outcome};
use super::super::check::Rule;
use super::super::client::{Client, Protocol, RECORD_BYTES, record, version_in};
use super::super::event::{Outcome, What};
use super::super::pace::Steps;
use super::super::smb::{Opening, Smb};
use super::Work;

/// The answers that show if a lock or a name is still there.
const OF_LOCK_TESTS: Expected = &["RANGE_NOT_LOCKED", "DENIED"];
const OF_LOOKS: Expected = &["OBJECT_NAME_NOT_FOUND", "NOENT"];
/// The writes through one handle. A client makes more while a fault strikes.
const TURNS: u32 = 5;
const LEASE_HOLDERS: usize = 6;
/// A write under a lease is so long that a fault can meet it.
const LEASED_RECORDS: usize = 4096;

pub(super) async fn add_keepers(work: &mut Work) -> Answer {
    work.make_folders(&["kept"]).await?;
    for (protocol, node) in (0..work.world.nodes()).map(|node| (Protocol::Smb, node)).chain([(Protocol::Nfs, 0)]) {
        let client = work.client(protocol, "keeper", node, &[]);
        work.spawn("a client that keeps a handle", |steps| keep(steps, client));
    }
    Ok(())
}

async fn keep(mut steps: Steps, mut client: Client) {
    while steps.next_unqueued().await {
        client.drift_home();
        let prefix = format!("kept/{}.", client.actor().unique());
        steps.ended(&Box::pin(keep_one(&mut client, &prefix)).await);
        client.close().await;
    }
}

async fn keep_one(client: &mut Client, prefix: &str) -> Answer {
    let (mut path, begun) = (format!("{prefix}0"), client.actor().now());
    let (access, is_persistent) = (Opening::WRITE.access | AccessMask::DELETE, client.actor().world.is_available());
    // Only a persistent handle outlives its connection without a lease.
    let lease = if is_persistent && client.actor().one_in(3) { Caching::None } else { Caching::RWH };
    client.open(&path, Opening { access, lease, durable: true, ..Opening::CREATE }).await?;
    let hurries = is_persistent && client.as_smb().is_some();
    if let Some(smb) = client.as_smb().filter(|_| is_persistent) {
        smb.actor.note_test(Rule::Granted, &path, (!smb.is_persistent()).then(|| "gets no persistent handle".to_owned()));
    }
    client.actor().rest(0..100).await;
    client.set_lock(true).await?;
    for turn in 1.. {
        client.write_version(prefix).await?;
        // Now and then the client ends its connection itself: that of SMB in the middle of a rename.
        let moves = client.actor().one_in(3 * TURNS) && !client.actor().pacer().rushes();
        match client {
            Client::Smb(smb) => {
                path = format!("{prefix}{turn}");
                smb.cut_after = moves.then(|| smb.actor.draw_millis(0..12));
                smb.rename(&path, false).await?;
            }
            Client::Nfs(nfs) if moves => nfs.leave_node(),
            Client::Nfs(_) => {}
        }
        client.actor().pacer().dawdle(100..450, hurries).await;
        if turn >= TURNS && !(hurries && client.actor().pacer().rushes()) {
            break;
        }
    }
    client.actor().note(begun, &path, What::Named { there: true, outcome: Outcome::Done, tentative: false });
    test_lock(client, prefix).await?;
    if let Some(smb) = client.as_smb() {
        smb.flush_if_cache_at_risk().await?;
    }
    client.close().await;
    let begun = client.actor().now();
    client.actor().expected = OF_LOOKS;
    let opened = client.open(&path, Opening::READ).await;
    client.actor().expected = &[];
    if opened.is_ok() || is_missing(&opened) {
        client.actor().note(begun, &path, What::Looked { there: opened.is_ok() });
    }
    opened?;
    client.read_version(prefix, true).await?;
    client.close().await;
    client.remove(&path).await
}

/// An SMB server refuses to release a lock that is gone. An NFS server does not, so that client asks as another owner.
async fn test_lock(client: &mut Client, prefix: &str) -> Answer {
    let begun = client.actor().now();
    client.actor().expected = OF_LOCK_TESTS;
    let (has_reconnected, answer, refusal_means_kept) = match client {
        Client::Smb(smb) => (smb.has_reconnected(), smb.set_lock(false).await, false),
        Client::Nfs(nfs) => (nfs.has_reconnected(), nfs.test_lock().await, true),
    };
    client.actor().expected = &[];
    let kept = match answer {
        Ok(()) => !refusal_means_kept,
        Err(Failed::Refused(_) | Failed::RefusedRepeat(_)) => refusal_means_kept,
        Err(failed) => return Err(failed),
    };
    if has_reconnected || !kept {
        client.actor().note(begun, prefix, What::LockTested { kept });
    }
    Ok(())
}

/// Only a continuously available share has this workload, because its handles have to be persistent.
pub(super) async fn add_writers(work: &mut Work) -> Answer {
    if !work.world.is_available() {
        return Ok(());
    }
    work.make_folders(&["own"]).await?;
    for number in 0..LEASE_HOLDERS {
        let path = format!("own/{number}");
        work.make_file(&path, 1).await?;
        // The pool moves a client between two requests. One that roams loses its connection at any moment.
        let route = if number == 0 { Route::Pool } else { Route::Roams };
        let smb = Smb::new(Actor::new(&work.world, "smb-lease-holder", number, &[]).via(route));
        work.spawn("a writer with a lease", |steps| write_leased(steps, smb, path));
    }
    Ok(())
}

async fn write_leased(mut steps: Steps, mut smb: Smb, path: String) {
    while steps.next_unqueued().await {
        if smb.actor.goes_home() {
            smb.hang_up();
        }
        steps.ended(&Box::pin(write_under_one_lease(&mut smb, &path)).await);
        smb.close().await.ok();
    }
}

/// Nobody else uses the file, so the lease has no reason to break.
async fn write_under_one_lease(smb: &mut Smb, path: &str) -> Answer {
    smb.open(path, Opening { lease: Caching::RWH, durable: true, ..Opening::WRITE }).await?;
    let granted = smb.lease();
    for turn in 1.. {
        let (version, begun) = (smb.actor.unique(), smb.actor.now());
        let written = smb.write(0, &record(version).repeat(LEASED_RECORDS)).await;
        smb.actor.note(begun, path, What::Wrote { version, outcome: outcome(&written) });
        written?;
        smb.actor.pacer().dawdle(150..500, true).await;
        if smb.lease() != granted || (turn >= TURNS && !smb.actor.pacer().rushes()) {
            break;
        }
    }
    let begun = smb.actor.now();
    let version = version_in(&smb.read(0, RECORD_BYTES).await?);
    smb.actor.note(begun, path, What::Read { version, last: true });
    if smb.lease() != granted || smb.has_reconnected() {
        let problem = (smb.lease() != granted).then(|| format!("had the lease {granted}, and is left with {}", smb.lease()));
        smb.actor.note_test(Rule::OwnLease, path, problem);
    }
    Ok(())
}
