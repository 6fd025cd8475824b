//! The workload `appends`: clients append to one file under a byte-range lock, and to another under an open that shares nothing.

use smb_wire::wire::create::ShareAccess;

use super::super::actor::{Answer, Expected, Failed, again};
use super::super::client::{Client, Protocol, RECORD_BYTES, version_in};
use super::super::event::What;
use super::super::pace::{MEDIUM, Steps};
use super::super::smb::Opening;
use super::Work;

const LOCKED: &str = "logs/locked";
const UNSHARED: &str = "logs/unshared";
const LOCK_TAKEN: Expected = &["LOCK_NOT_GRANTED", "DENIED"];
const IN_USE: Expected = &["SHARING_VIOLATION", "SHARE_DENIED"];

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["logs"]).await?;
    for (path, sharing, expected) in [(LOCKED, Opening::WRITE.sharing, LOCK_TAKEN), (UNSHARED, ShareAccess::empty(), IN_USE)] {
        work.make_file(path, 1).await?;
        for node in 0..work.world.nodes() {
            // One SMB client of each file has a plain handle on every kind of share.
            let opening = Opening { sharing, durable: work.world.is_available() && node != 2, ..Opening::WRITE };
            let client = work.client(Protocol::alternating(node), "appender", node, expected);
            let reader = Client::watcher(&work.world, Protocol::alternating(node + 1), "last", node, &[]);
            work.spawn("a client that appends", |steps| repeat(steps, Appender { client, path, opening }, reader));
        }
    }
    Ok(())
}

struct Appender {
    client: Client,
    path: &'static str,
    opening: Opening,
}

async fn repeat(mut steps: Steps, mut appender: Appender, mut reader: Client) {
    while steps.next(MEDIUM).await {
        appender.client.drift_home();
        let answer = appender.step().await;
        if !matches!(answer, Ok(()) | Err(Failed::Refused(_))) || appender.client.actor().one_in(8) {
            appender.client.close().await;
        }
        steps.ended(&answer);
    }
    appender.client.close().await;
    steps.settled().await;
    while again(read_all(&mut reader, appender.path).await).await {}
    reader.close().await;
}

impl Appender {
    async fn step(&mut self) -> Answer {
        if !self.client.is_open() {
            self.client.open(self.path, self.opening).await?;
        }
        if self.path == UNSHARED {
            return self.append().await;
        }
        for _ in 0..3 {
            match self.client.as_smb() {
                Some(smb) if rand::random() => smb.wait_for_lock().await?,
                _ => self.client.set_lock(true).await?,
            }
            self.append().await?;
        }
        Ok(())
    }

    /// Appends a record, and lets go. The client surely is the holder from the grant until it sends its last request that succeeds.
    async fn append(&mut self) -> Answer {
        let Appender { client, path, .. } = self;
        let granted = client.actor().now();
        let place = client.size().await?.div_ceil(RECORD_BYTES.into());
        // The holder dawdles before a fault, so that its lock has to outlast a node.
        let pause = if client.actor().pacer().rushes() { 600..800 } else { 0..50 };
        client.actor().rest(pause).await;
        let (version, sent) = (client.actor().unique(), client.actor().now());
        client.write(place * u64::from(RECORD_BYTES), version).await?;
        client.actor().note(sent, path, What::Appended { place: usize::try_from(place).unwrap_or(usize::MAX), version });
        let releasing = client.actor().now();
        let expected = std::mem::take(&mut client.actor().expected);
        let released = if *path == LOCKED { client.set_lock(false).await } else { client.try_close().await };
        client.actor().expected = expected;
        client.actor().note_between((granted, if released.is_ok() { releasing } else { sent }), path, What::Held);
        released
    }
}

/// Reads all records of a file.
async fn read_all(client: &mut Client, path: &str) -> Answer {
    let (begun, mut bytes) = (client.actor().now(), Vec::new());
    client.open(path, Opening::READ).await?;
    loop {
        let piece = client.read(bytes.len() as u64, 32 * 1024).await?;
        if piece.is_empty() {
            let versions = bytes.chunks(RECORD_BYTES as usize).map(version_in).collect();
            client.actor().note(begun, path, What::Contents { versions });
            return Ok(());
        }
        bytes.extend(piece);
    }
}
