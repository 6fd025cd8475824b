//! The workload `registers`: each writer has a record of a file, and watchers on all nodes read these records.

use std::ops::Range;

use lease::Caching;

use super::super::actor::{Answer, outcome};
use super::super::client::{Client, Protocol, RECORD_BYTES, version_in};
use super::super::event::{Outcome, What};
use super::super::pace::{LONG, MEDIUM, Poke, Steps};
use super::super::smb::Opening;
use super::{Probe, Work};

/// A file is so long that a node can read ahead in it.
const RECORDS: usize = 512;

/// A file whose writers have the records behind the first one.
#[derive(Clone)]
struct Register {
    path: &'static str,
    /// The protocol and the node of each writer.
    writers: &'static [(Protocol, usize)],
    pause: Range<u64>,
}

/// The rare writers let the watchers' nodes cache the file in between.
const REGISTERS: [Register; 5] = [
    Register { path: "data/all", writers: &[(Protocol::Smb, 0), (Protocol::Smb, 1), (Protocol::Nfs, 2)], pause: MEDIUM },
    Register { path: "data/smb", writers: &[(Protocol::Smb, 0)], pause: MEDIUM },
    Register { path: "data/nfs", writers: &[(Protocol::Nfs, 1)], pause: MEDIUM },
    Register { path: "data/rare-smb", writers: &[(Protocol::Smb, 2)], pause: LONG },
    Register { path: "data/rare-nfs", writers: &[(Protocol::Nfs, 0)], pause: LONG },
];

pub(super) async fn add(work: &mut Work) -> Answer {
    work.make_folders(&["data"]).await?;
    for (number, register) in REGISTERS.into_iter().enumerate() {
        let begun = work.setup.actor.now();
        let version = work.make_file(register.path, RECORDS).await?;
        let readers =
            if register.writers.len() > 1 { work.all_watchers("reader", &[]) } else { work.watchers("reader", number, &[]) };
        let poke = work.observe("a reader", readers, &register);
        for (slot, (protocol, node)) in register.writers.iter().enumerate() {
            work.setup.actor.note(begun, &register.key(slot), What::Wrote { version, outcome: Outcome::Done });
            let client = work.client(*protocol, "writer", *node, &[]);
            work.spawn("a writer", |steps| register.clone().write(steps, client, slot, poke.clone()));
        }
    }
    Ok(())
}

impl Register {
    /// What the history calls a writer's record.
    fn key(&self, slot: usize) -> String {
        format!("{}.#{slot}", self.path)
    }

    async fn write(self, mut steps: Steps, mut client: Client, slot: usize, poke: Poke) {
        while steps.next(self.pause.clone()).await {
            client.drift_home();
            let written = self.write_some(&mut client, slot, &poke).await;
            if written.is_err() || self.pause == LONG || client.actor().one_in(30) {
                client.close().await;
            }
            steps.ended(&written);
        }
        client.close().await;
    }

    async fn write_some(&self, client: &mut Client, slot: usize, poke: &Poke) -> Answer {
        if !client.is_open() {
            let durable = client.actor().world.is_available();
            let lease = if durable && client.actor().one_in(2) { Caching::RH } else { Caching::R };
            let lease = if !durable && client.actor().one_in(2) { Caching::None } else { lease };
            client.open(self.path, Opening { lease, durable, ..Opening::WRITE }).await?;
        }
        for _ in 0..if client.actor().one_in(3) { 3 } else { 1 } {
            let (version, begun) = (client.actor().unique(), client.actor().now());
            let written = client.write((slot as u64 + 1) * u64::from(RECORD_BYTES), version).await;
            client.actor().note(begun, &self.key(slot), What::Wrote { version, outcome: outcome(&written) });
            written?;
            poke.send();
        }
        Ok(())
    }
}

impl Probe for Register {
    async fn look(&self, client: &mut Client, last: bool) -> Answer {
        if !client.is_open() || client.actor().one_in(5) {
            client.open(self.path, Opening::READ).await?;
        }
        // Small reads in a row make the node read ahead.
        if client.actor().one_in(2) {
            client.read(0, RECORD_BYTES).await?;
        }
        let (begun, length) = (client.actor().now(), RECORD_BYTES * u32::try_from(self.writers.len()).unwrap_or_default());
        let bytes = client.read(RECORD_BYTES.into(), length).await?;
        let mut records = bytes.chunks(RECORD_BYTES as usize);
        for slot in 0..self.writers.len() {
            client.actor().note(begun, &self.key(slot), What::Read { version: records.next().and_then(version_in), last });
        }
        Ok(())
    }
}
