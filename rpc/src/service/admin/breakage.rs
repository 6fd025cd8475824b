//! A node that breaks itself when an operator wants to see whether the cluster holds.

use std::time::Duration;

use tonic::Status;

use super::audit::AuditedCommand;
use crate::convert::BadField;
use crate::proto::v1 as pb;
use crate::server::ServeOptions;

/// The longest time that a node stands still.
const PAUSE_MILLIS_MAX: u64 = 60_000;

/// What a node does to itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Breakage {
    /// It ends at once.
    Kill,
    /// It stops in order, and so that it is started again.
    Restart,
    /// It stands still for so long.
    Pause(Duration),
}

/// Has the node break itself if it has consented, or only says whether it would.
pub(super) fn ask(options: &ServeOptions, request: pb::BreakNodeRequest) -> Result<pb::BreakNodeResponse, Status> {
    let pb::BreakNodeRequest { node, fault, for_ms, only_ask } = request;
    let own = options.node;
    if node != own.get() {
        return Err(Status::failed_precondition(format!("this node is {own}: send the request to the target node")));
    }
    let (breakage, what) = match pb::NodeFault::try_from(fault) {
        Ok(pb::NodeFault::Kill) => (Breakage::Kill, format!("kill {own}")),
        Ok(pb::NodeFault::Restart) => (Breakage::Restart, format!("restart {own}")),
        Ok(pb::NodeFault::Pause) if (1..=PAUSE_MILLIS_MAX).contains(&for_ms) => {
            (Breakage::Pause(Duration::from_millis(for_ms)), format!("pause {own} for {for_ms} ms"))
        }
        Ok(pb::NodeFault::Pause) => {
            return Err(BadField::new("for_ms", format!("must be from 1 to {PAUSE_MILLIS_MAX}, got {for_ms}")).into());
        }
        Ok(pb::NodeFault::Unspecified) | Err(_) => return Err(BadField::new("fault", format!("unknown value {fault}")).into()),
    };
    let begun = begin(options, breakage, only_ask);
    if !only_ask {
        let asked = AuditedCommand::new(&options.events, "")?;
        match &begun {
            Ok(()) => asked.done(&what, None),
            Err(refusal) => asked.failed(&what, refusal),
        }
    }
    begun.map(|()| pb::BreakNodeResponse {})
}

fn begin(options: &ServeOptions, breakage: Breakage, only_ask: bool) -> Result<(), Status> {
    let Some(breaker) = &options.breaker else {
        return Err(Status::failed_precondition(
            "this node has not consented: chaos_may_break_this_node is not set in its configuration",
        ));
    };
    if matches!(breakage, Breakage::Pause(_)) && std::process::id() == 1 {
        return Err(Status::failed_precondition("this node is the first process of its container, so it cannot pause itself"));
    }
    if only_ask {
        return Ok(());
    }
    breaker.try_send(breakage).map_err(|_| Status::failed_precondition("a fault is already being injected into this node"))
}
