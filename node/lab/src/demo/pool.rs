//! The pool address of the demonstration over SMB.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use pool::{self, PoolAddress};
use raft::types::NodeId;
use tenure_common::exit::Failure;
use tenure_common::pool::move_address;
use tenure_common::status::survey::survey;
use tenure_sdk::Admin;

use super::actors::within;
use crate::testbed::Testbed;
use crate::timeline::{Mood, Timeline};

const ANSWER_WITHIN: Duration = Duration::from_secs(5);
const RETRY: Duration = Duration::from_millis(100);

/// An address on loopback, if this process may manage one. Otherwise it says why not.
pub(super) fn choose(timeline: &Timeline) -> Option<PoolAddress> {
    let address =
        PoolAddress { ip: [127, rand::random_range(1..=254), rand::random(), 50].into(), prefix: 32, interface: "lo".to_owned() };
    let tell =
        |why: &String| timeline.tell(format!("There is no pool address here, so the client picks the next node itself: {why}."));
    pool::check(&address).inspect_err(tell).ok().map(|()| address)
}

/// Brings the address to a node, and returns where clients connect. A new cluster lends addresses after some seconds.
pub(super) async fn bring(timeline: &Timeline, testbed: &Testbed, ip: IpAddr, node: NodeId) -> Result<SocketAddr, Failure> {
    let cluster = Admin::new(testbed.addresses().values(), ANSWER_WITHIN);
    let brought = async {
        let all_offer = async || survey(&cluster, ANSWER_WITHIN).await.is_ok_and(|report| report.pool().problems().count() == 0);
        while !all_offer().await || move_address(&cluster, ip, node, ANSWER_WITHIN).await.is_err() {
            tokio::time::sleep(RETRY).await;
        }
    };
    timeline.wait("the cluster lends its pool address", None, within("a node to take the pool address", brought)).await?;
    timeline.say(Mood::Plain, node, format!("has the pool address {ip}, which is the only address that c1 knows"));
    Ok(SocketAddr::new(ip, testbed.smb()[&node].port()))
}
