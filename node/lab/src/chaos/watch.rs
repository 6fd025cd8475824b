//! Who leads: every node is asked all the time, past whatever is done to the links between them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rpc::proto::v1::StatusRequest;
use rpc::proto::v1::admin_service_client::AdminServiceClient;
use tenure_common::exit::Failure;
use tokio_util::sync::CancellationToken;
use tonic::transport::Endpoint;

use super::Target;
use super::record::{Condition, Happened, Happenings};
use super::reigns::{Reign, Reigns};

/// How often each node is asked: the time without a leader is measured no finer than this.
const ASK_EVERY: Duration = Duration::from_millis(10);
/// The interval for nodes that serve files, which need the processor for their clients.
const ASK_SERVERS_EVERY: Duration = Duration::from_millis(50);
/// How long an answer may take.
const ANSWER_WITHIN: Duration = Duration::from_millis(200);
/// How long a node says nothing until it counts as down, where nobody here would know.
const DOWN_AFTER: Duration = Duration::from_millis(500);

/// The watch over a cluster.
#[derive(Debug, Clone)]
pub(super) struct Watch {
    happenings: Happenings,
    reigns: Arc<Mutex<Reigns>>,
    /// Whether it is to write down who is up: somebody else breaks the cluster.
    conditions: bool,
    interval: Duration,
}

impl Watch {
    /// Begins to ask, until `over`. Writes down who is up if `conditions` says that nobody else does.
    pub(super) fn begin(
        target: &Target,
        happenings: &Happenings,
        conditions: bool,
        over: &CancellationToken,
    ) -> Result<Watch, Failure> {
        let interval = if target.serves_files { ASK_SERVERS_EVERY } else { ASK_EVERY };
        let watch = Watch { happenings: happenings.clone(), reigns: Arc::default(), conditions, interval };
        for (node, address) in &target.addresses {
            let endpoint = Endpoint::from_shared(format!("http://{address}"))
                .map_err(|error| Failure::Usage(format!("{address} is not an address: {error}")))?;
            let endpoint = endpoint.connect_timeout(ANSWER_WITHIN).tcp_nodelay(true);
            let channel = target.dialer.as_ref().map_or_else(|| endpoint.connect_lazy(), |dialer| dialer.connect_lazy(&endpoint));
            let (watch, node, over) = (watch.clone(), *node, over.clone());
            tokio::spawn(async move { over.run_until_cancelled(watch.ask(node, AdminServiceClient::new(channel))).await });
        }
        Ok(watch)
    }

    async fn ask(&self, node: u64, mut admin: AdminServiceClient<tonic::transport::Channel>) {
        let recorder = &self.happenings.recorder;
        let (mut heard, mut up) = (recorder.now(), true);
        let is = |at, condition| self.happenings.add(at, Happened::Node { node, condition });
        loop {
            let answer = tokio::time::timeout(ANSWER_WITHIN, admin.status(StatusRequest {})).await;
            let now = recorder.now();
            if self.conditions && up && now.since(heard) > DOWN_AFTER {
                up = false;
                is(heard, Condition::Down);
            }
            if let Ok(Ok(answer)) = answer {
                let answer = answer.into_inner();
                if !up {
                    up = true;
                    is(now, Condition::Up);
                }
                heard = now;
                if answer.leader == Some(answer.node) {
                    self.reigns.lock().claimed(node, answer.term, now);
                }
            }
            tokio::time::sleep(self.interval).await;
        }
    }

    /// From this moment on a node can not lead, whatever it says.
    pub(super) fn fell(&self, node: u64, at: Instant) {
        self.reigns.lock().fell(node, self.happenings.recorder.at(at));
    }

    /// From now on it can again.
    pub(super) fn recovered(&self, node: u64) {
        self.reigns.lock().recovered(node);
    }

    /// Who leads, if anybody does.
    pub(super) fn leader(&self) -> Option<u64> {
        self.reigns.lock().leader()
    }

    /// Who led so far.
    pub(super) fn reigns_so_far(&self) -> Vec<Reign> {
        self.reigns.lock().all().to_vec()
    }
}
