//! The workload `streams`: a client opens a named stream and does not share deletion. Another deletes its file (MS-FSA 2.1.5.1.2.1).

use super::super::actor::{Actor, Answer, Expected, Failed};
use super::super::check::Rule;
use super::super::client::{Client, Protocol};
use super::super::pace::{MEDIUM, Steps};
use super::super::smb::{Opening, Smb};
use super::Work;

/// The statuses of a holder that comes after the deleter.
const TOO_LATE: Expected = &["OBJECT_NAME_NOT_FOUND", "SHARING_VIOLATION", "DELETE_PENDING"];
const IN_USE: Expected = &["SHARING_VIOLATION", "ACCESS"];

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["streams"]).await?;
    let holder = Smb::new(Actor::new(&work.world, "smb-stream-holder", 0, &[]));
    let deleters = [work.client(Protocol::Smb, "deleter", 1, IN_USE), work.client(Protocol::Nfs, "deleter", 2, IN_USE)];
    work.spawn("a holder of a stream", |steps| repeat(steps, holder, deleters));
    Ok(())
}

async fn repeat(mut steps: Steps, mut holder: Smb, mut deleters: [Client; 2]) {
    while steps.next(MEDIUM).await {
        let deleter = &mut deleters[usize::from(holder.actor.one_in(2))];
        deleter.drift_home();
        steps.ended(&Box::pin(race(&mut holder, deleter)).await);
    }
}

/// The deleter comes after the holder's open, or at the same moment.
async fn race(holder: &mut Smb, deleter: &mut Client) -> Answer {
    let path = format!("streams/{}.txt", holder.actor.unique());
    let (stream, opening) = (format!("{path}:notes"), Opening { sharing: Opening::DELETE.sharing, ..Opening::WRITE });
    holder.open(&stream, Opening::CREATE).await?;
    holder.close().await?;
    holder.actor.expected = TOO_LATE;
    let (opened, removed) = if holder.actor.one_in(2) {
        (holder.open(&stream, opening).await, deleter.remove(&path).await)
    } else {
        tokio::join!(holder.open(&stream, opening), deleter.remove(&path))
    };
    holder.actor.expected = &[];
    let is_refused = matches!(removed, Err(Failed::Refused(_)));
    if opened.is_ok() && is_refused {
        holder.actor.note_test(Rule::StreamDeleted, &path, None);
    }
    // The lock goes through the table, so it proves that the open has lasted.
    if opened.is_ok() && removed.is_ok() && holder.set_lock(true).await.is_ok() {
        let problem = format!("has a stream open, and {} has deleted the file", deleter.actor().name);
        holder.actor.note_test(Rule::StreamDeleted, &path, Some(problem));
    }
    holder.close().await.ok();
    if is_refused { deleter.remove(&path).await } else { removed }
}
