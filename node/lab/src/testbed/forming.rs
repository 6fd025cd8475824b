//! From a scene to a cluster that has a leader.

use std::time::Duration;

use tenure_common::exit::Failure;

use super::watch::{Leadership, formed};
use super::{Scene, Testbed};
use crate::timeline::{Mood, Timeline};

/// How long the nodes may take to find each other.
const FORM_WITHIN: Duration = Duration::from_secs(30);
/// How often other ports are tried when somebody took one before a node did.
const ATTEMPTS: usize = 3;

impl Testbed {
    /// Sets a stage, has it prepared, starts all nodes and waits until they have made a cluster of themselves. From the beginning on a panic leaves
    /// nothing behind.
    pub(crate) async fn form<T>(
        scene: &Scene,
        timeline: &Timeline,
        prepare: impl AsyncFn(&mut Testbed) -> Result<T, Failure>,
    ) -> Result<(Testbed, Leadership, T), Failure> {
        let mut attempt = 1;
        loop {
            let mut testbed = Testbed::set(scene)?;
            testbed.clear_on_panic();
            let prepared = prepare(&mut testbed).await?;
            match testbed.open(timeline).await {
                Ok(leader) => return Ok((testbed, leader, prepared)),
                Err(_) if attempt < ATTEMPTS && testbed.port_was_taken() => attempt += 1,
                Err(failure) => return Err(testbed.explained(failure)),
            }
        }
    }

    async fn open(&self, timeline: &Timeline) -> Result<Leadership, Failure> {
        let addresses = self.addresses();
        for (id, address) in &addresses {
            let process = self.start(*id)?;
            timeline.say(Mood::Plain, id, format!("starts on {address} (process {process}), with a store of its own"));
        }
        let formed = tokio::time::timeout(FORM_WITHIN, formed(self, &addresses));
        let leader = timeline.wait("the nodes find each other", None, formed).await;
        let leader = leader.map_err(|_| Failure::Refused(format!("no cluster formed within {} s", FORM_WITHIN.as_secs())))??;
        timeline.say(Mood::Good, leader.node, format!("leads in term {}: the cluster has formed itself", leader.term));
        Ok(leader)
    }

    /// Whether a node found its port taken, after it had been free when it was chosen.
    fn port_was_taken(&self) -> bool {
        self.log_tails().iter().any(|line| line.contains("cannot listen on"))
    }
}
