//! The demonstration of NFS: a write through one node breaks the lease that an SMB client has through another.

use std::time::Instant;

use lease::{Caching, ClientGuid, LeaseKey};
use nfs::DemoClient;
use smb::client::{ClientError, Handle};
use tenure_common::exit::Failure;

use super::actors::within;
use super::smb::{connect, expect, failed, lease_of, opened};
use crate::testbed::{SHARE, Testbed, cannot};
use crate::timeline::{Mood, Timeline, spoken};

const FILE: &str = "notes.txt";
const CACHED: &[u8] = b"SMB wrote this";
const WRITTEN: &[u8] = b"NFS";
const BOTH: &[u8] = b"NFS wrote this";

/// Plays it all.
pub(super) async fn play(timeline: &Timeline, testbed: &Testbed) -> Result<(), Failure> {
    testbed.export(SHARE, &testbed.served()?, &[]).await?;
    let (smb, nfs) = (testbed.smb().pop_first(), testbed.nfs().pop_last());
    let ((home, smb), (other, nfs)) = smb.zip(nfs).expect("there are three nodes");
    timeline.say(Mood::Plain, home, format!("serves the share {SHARE} with SMB on {smb}"));
    timeline.say(Mood::Plain, other, format!("serves the same share with NFSv4.1 on {nfs}"));

    timeline.act("An NFS write breaks an SMB lease");
    let mut c1 = connect(smb, ClientGuid::from_u128(1), None).await?;
    let file = opened(c1.open(FILE, LeaseKey::from_u128(1), Handle::Plain).await, "c1's open")?;
    timeline.say(
        Mood::Good,
        "c1",
        format!("opens {FILE} with SMB: granted {}, so it keeps its write in its cache", lease_of(&file).0),
    );
    let mut c2 = within("the NFS server", DemoClient::connect(nfs)).await?.map_err(|error| cannot("connect with NFS", &error))?;
    timeline.say(Mood::Plain, "c2", format!("opens {FILE} with NFS, to write its first three bytes: has to wait for c1"));
    let begun = Instant::now();
    let broken = async {
        loop {
            let notice = c1.next_break().await?;
            let [from, into] = [notice.current, notice.new].map(|state| Caching::from_bits(state).unwrap_or_default());
            if from.writes() {
                c1.write(file.file_id, 0, CACHED).await?;
                timeline.say(Mood::Plain, "c1", "writes its cache back");
            }
            c1.acknowledge(&notice).await?;
            timeline.say(
                Mood::Plain,
                "c1",
                format!(
                    "comes down from {from} to {}",
                    if into == Caching::None { "no caching".to_owned() } else { into.to_string() }
                ),
            );
            if into == Caching::None {
                return Ok::<_, ClientError>(());
            }
        }
    };
    let (written, broken) = within("the breaks", async { tokio::join!(c2.write(SHARE, FILE, WRITTEN), broken) }).await?;
    written.map_err(|error| cannot("write with NFS", &error)).and(broken.map_err(failed("c1's break")))?;
    timeline.say(Mood::Good, "c2", format!("has written and closed the file after {}", spoken(begun.elapsed())));

    timeline.act("What was checked");
    let has_both = c1.read(file.file_id, 0, 64).await.map_err(failed("c1's read"))? == BOTH;
    timeline.check(has_both, "c1 reads the bytes of c2 on top of its own");
    expect(has_both, "a write was lost")
}
