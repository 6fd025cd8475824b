//! Editors write a new file and rename it over a document, while other clients open and read the document.

use std::ops::Range;
use std::sync::Arc;

use lease::Caching;

use super::super::actor::{Answer, Expected, Failed, World, is_missing, outcome};
use super::super::client::{Client, Protocol, RECORD_BYTES, version_in};
use super::super::event::What;
use super::super::smb::Opening;
use super::Work;

pub(super) const DOCUMENTS: [&str; 3] = ["saves/smb", "saves/mixed", "saves/nfs"];

/// The statuses of a rename over a document that is open.
const IN_USE: Expected = &["ACCESS_DENIED", "ACCESS"];
/// Nothing may refuse a rename over a document that only NFS clients use.
const NONE: Expected = &[];
/// The history has a rule of its own for a missing document. An NFS client loses a file that another client has replaced.
const OF_READERS: Expected = &["OBJECT_NAME_NOT_FOUND", "NOENT", "STALE"];
/// How often an editor tries to replace a document that is open.
const ATTEMPTS: usize = 10;

pub(super) fn begin(work: &mut Work, world: &Arc<World>) {
    let (smb, nfs) = (Protocol::Smb, Protocol::Nfs);
    let editors = [(0, smb, 0, IN_USE), (1, nfs, 1, IN_USE), (1, smb, 2, IN_USE), (2, nfs, 0, NONE), (2, nfs, 2, NONE)];
    for (document, protocol, node, expected) in editors {
        let pause = if document == 2 { 0..150 } else { 100..400 };
        work.spawn("an editor", Box::pin(edit(Client::new(world, protocol, "editor", node, expected), DOCUMENTS[document], pause)));
    }
    for (document, protocol, node) in [(0, smb, 1), (0, smb, 2), (1, smb, 0), (1, nfs, 2), (2, nfs, 1)] {
        work.spawn("a viewer", Box::pin(view(Client::new(world, protocol, "viewer", node, OF_READERS), DOCUMENTS[document])));
    }
}

async fn edit(mut client: Client, document: &'static str, pause: Range<u64>) {
    while client.rest(pause.clone()).await {
        let version = client.actor().unique();
        let draft = format!("{document}.{version}.tmp");
        let written = async { client.open(&draft, Opening::CREATE).await.and(client.write(0, version).await) }.await;
        client.close().await;
        if written.is_ok() && matches!(save(&mut client, &draft, document, version).await, Err(Failed::Refused(_))) {
            let _recorded = client.remove(&draft).await;
        }
    }
}

async fn save(client: &mut Client, draft: &str, document: &str, version: u64) -> Answer {
    let mut attempt = 1;
    loop {
        let begun = client.actor().now();
        let renamed = client.rename(draft, document, true).await;
        client.actor().note(begun, document, What::Wrote { version, outcome: outcome(&renamed) });
        if !matches!(renamed, Err(Failed::Refused(_))) || attempt == ATTEMPTS || !client.actor().rest(10..60).await {
            return renamed;
        }
        attempt += 1;
    }
}

async fn view(mut client: Client, document: &'static str) {
    while client.rest(50..400).await {
        let _recorded = view_once(&mut client, document).await;
        client.close().await;
    }
}

async fn view_once(client: &mut Client, document: &str) -> Answer {
    let lease = if client.actor().one_in(2) { Caching::RH } else { Caching::None };
    let begun = client.actor().now();
    let opening = client.open(document, Opening { lease, ..Opening::READ }).await;
    let opened = client.actor().now();
    if opening.is_ok() || is_missing(&opening) {
        client.actor().note(begun, document, What::Sought { found: opening.is_ok() });
    }
    opening?;
    // The open chooses the file, so the read counts from its beginning.
    let version = version_in(&client.read(0, RECORD_BYTES).await?);
    client.actor().note(begun, document, What::Read { version, last: false });
    let (Some(smb), Some(version)) = (client.as_smb(), version) else { return Ok(()) };
    let time = smb.actor.draw_millis(0..150);
    smb.wait_for_break(if smb.lease().handles() { Caching::handles } else { |_| true }, time).await;
    let sent = smb.actor.now();
    smb.read(0, RECORD_BYTES).await?;
    smb.actor.note_between((opened, sent), document, What::KeptOpen { version });
    Ok(())
}
