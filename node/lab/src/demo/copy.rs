//! The first part of the demonstration: a client copies a file to a share, and its node is killed halfway.

use std::time::Instant;

use lease::{ClientGuid, CreateGuid, LeaseKey};
use smb::client::{Client, Handle};
use smb_wire::wire::FileId;
use tenure_common::exit::Failure;

use super::smb::{connect, expect, failed, lease_of, opened};
use crate::testbed::watch::Leadership;
use crate::testbed::{SHARE, Testbed, cannot};
use crate::timeline::{Mood, Timeline, spoken};

const FILE: &str = "holiday.mp4";
const MIB: usize = 1 << 20;
const FILE_MIB: usize = 8;
/// The most that one credit allows a client to write.
const WRITE_BYTES: usize = 64 << 10;
const CLIENT: ClientGuid = ClientGuid::from_u128(1);

/// Copies the file through the leader and then through another node, and compares it on the disk.
pub(super) async fn play(timeline: &Timeline, testbed: &Testbed, leader: Leadership) -> Result<(), Failure> {
    let (nodes, first) = (testbed.smb(), leader.node);
    let second = *nodes.keys().find(|id| **id != first).expect("there are three nodes");
    let data: Vec<u8> = (0..=250).cycle().take(FILE_MIB * MIB).collect();
    let (key, guid, half) = (LeaseKey::from_u128(1), CreateGuid::from_u128(1), data.len() / 2);

    timeline.act("A file copy outlives its node");
    let mut client = connect(nodes[&first], CLIENT, None).await?;
    let before = opened(client.open(FILE, key, Handle::Kept(guid)).await, "the client's open")?;
    timeline.say(Mood::Plain, "laptop", format!("creates {FILE} on the share {SHARE} through {first}, with a lease to cache it"));
    write(&mut client, before.file_id, (0, &data[..half])).await?;
    timeline.say(Mood::Plain, "laptop", format!("has written {} of {FILE_MIB} MiB", half / MIB));
    testbed.kill(first)?;
    let killed = Instant::now();
    timeline.say(Mood::Bad, first, "is killed in the middle of the copy");
    let mut client = connect(nodes[&second], CLIENT, Some(client.session_id())).await?;
    let after = opened(client.open(FILE, key, Handle::Again(guid, before.file_id)).await, "the client's reconnect")?;
    timeline.say(Mood::Good, "laptop", format!("goes on through {second} after {}", spoken(killed.elapsed())));
    write(&mut client, after.file_id, (half, &data[half..])).await?;
    client.close(after.file_id).await.map_err(failed("the client's close"))?;
    timeline.say(Mood::Good, "laptop", format!("has written all {FILE_MIB} MiB, and closes the file"));

    let has_kept = after.file_id == before.file_id && lease_of(&after) == lease_of(&before);
    timeline.check(has_kept, "the laptop has kept its open file and its lease");
    let is_whole = std::fs::read(testbed.served()?.join(FILE)).map_err(|error| cannot("read the copy", &error))? == data;
    timeline.check(is_whole, format!("{FILE} on the disk equals the original"));
    expect(has_kept && is_whole, "the client has lost something with its node")
}

async fn write(client: &mut Client, file: FileId, (start, data): (usize, &[u8])) -> Result<(), Failure> {
    for (offset, piece) in (start as u64..).step_by(WRITE_BYTES).zip(data.chunks(WRITE_BYTES)) {
        client.write(file, offset, piece).await.map_err(failed("the client's write"))?;
    }
    Ok(())
}
