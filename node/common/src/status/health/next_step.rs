//! The operator's next step after each kind of finding.

use super::{Finding, Trouble, Verdict};

/// The next step after a node has stopped answering.
pub const AFTER_A_LOSS: &str =
    "Start its machine and its service tenure, and it catches up by itself. If its disk is lost, replace the node (docs/nodes.md).";

/// None if all is in order, or if the finding's own sentence has the step.
pub(super) fn of(finding: &Finding) -> Option<String> {
    if finding.verdict == Verdict::Ok {
        return None;
    }
    if finding.check == "serves" && finding.notice.is_some() {
        return Some(format!("When your work on it is done, run tenure node resume {}.", finding.subject));
    }
    let step = match &finding.trouble {
        Some((trouble, _)) => of_trouble(*trouble, finding.verdict),
        None => of_check(finding.check),
    };
    step.map(str::to_owned)
}

fn of_trouble(trouble: Trouble, verdict: Verdict) -> Option<&'static str> {
    match trouble {
        Trouble::Down => Some(AFTER_A_LOSS),
        Trouble::OutOfReach => Some("Start its machine and its service tenure, or mend the network to it."),
        Trouble::Incomplete => Some("Look again in a minute. If this stays, read that node's log."),
        Trouble::BadMount => Some("Drain that node, and mend its mount (docs/mounts.md)."),
        Trouble::Unserved => Some("Mend the folder or its mount, or change the share. The node tries again by itself."),
        Trouble::AddressUnheld => Some("Start or resume a node, or mend what keeps the nodes from taking the address."),
        Trouble::Hangs => Some("Check the storage and that node's mount. Drain the node if others still serve the share."),
        Trouble::Fence if verdict == Verdict::Warning => {
            Some("This normally ends by itself. If it stays, check that node's mount.")
        }
        Trouble::Domain => Some("Run tenure domain check, which tests each step of a logon."),
        Trouble::Full => of_check("share space"),
        Trouble::LogDiskFull => of_check("disk space"),
        Trouble::CertificateExpired => of_check("certificate"),
        Trouble::AwaitsRuleLevel | Trouble::OnlyOnDrained | Trouble::Fence => None,
    }
}

fn of_check(check: &str) -> Option<&'static str> {
    match check {
        "share" => Some("Mend that on the node's machine, or in the share's keys."),
        "share space" => Some("Delete files or snapshots, or give the share more space."),
        "disk space" => Some("Make room on that disk, because a node stops when it cannot write its log."),
        "certificate" => Some("Renew it (docs/tls.md)."),
        "address" => Some("Check the nodes' interfaces and shares (docs/addresses.md)."),
        "fence" => Some("Set the fence up as in docs/fencing.md."),
        _ => None,
    }
}
