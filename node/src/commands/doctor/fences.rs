//! The checks of `tenure doctor` that concern fences.

use std::collections::BTreeMap;

use rpc::proto::v1 as pb;

use super::{Finding, Verdict, finding};
use crate::output::printable;

/// Shares that a line names.
const NAMED_MAX: usize = 5;

/// The findings of `doctor` for one node: the fence of each share, and the changes that have landed late.
pub(crate) fn of_node(described: &pb::DescribeFencingResponse) -> Vec<Finding> {
    let mut alike: BTreeMap<(bool, &str, &str), Vec<&str>> = BTreeMap::new();
    for share in &described.shares {
        alike.entry((share.protected, &share.how, &share.warning)).or_default().push(&share.name);
    }
    let mut findings = Vec::new();
    let mut say = |verdict, check, found| findings.push(finding(verdict, described.node, check, found));
    for ((protected, how, warning), names) in alike {
        let more =
            names.len().checked_sub(NAMED_MAX).filter(|more| *more > 0).map(|more| format!(" and {more} more")).unwrap_or_default();
        let names = format!("'{}'{more}", names[..names.len().min(NAMED_MAX)].join("', '"));
        match (protected, warning) {
            (true, "") => say(Verdict::Ok, "fence", format!("a fence protects {names}: {how}")),
            (true, _) => say(Verdict::Warning, "fence", format!("a fence protects {names}, but {warning}")),
            (false, _) => say(
                Verdict::Warning,
                "fence",
                format!("no fence protects {names}, so a write of a lost machine can land late: {how}"),
            ),
        }
    }
    for pb::LateChange { at, share, path, offset, length } in &described.late {
        let what = if *length == 0 { "a change".to_owned() } else { format!("a write of {length} bytes at offset {offset}") };
        let at = chrono::DateTime::from_timestamp((*at).cast_signed(), 0).unwrap_or_default();
        say(
            Verdict::Warning,
            "late write",
            format!("{what} has landed late in '{}' of '{share}', at {at}: check that file", printable(path)),
        );
    }
    if let Some(more) = described.late_count.checked_sub(described.late.len() as u64).filter(|more| *more > 0) {
        say(Verdict::Warning, "late write", format!("the node's log has {more} more"));
    }
    findings
}
