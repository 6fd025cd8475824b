//! The checks of one node's fences, and of its changes that have landed late.

use std::collections::BTreeMap;

use rpc::proto::v1 as pb;

use super::{Finding, Verdict};
use crate::output::{printable, some_of};

pub(super) fn of_node(described: &pb::DescribeFencingResponse) -> Vec<Finding> {
    let mut alike: BTreeMap<(bool, &str, &str), Vec<String>> = BTreeMap::new();
    for share in &described.shares {
        alike.entry((share.protected, &share.how, &share.warning)).or_default().push(format!("'{}'", share.name));
    }
    let mut findings = Vec::new();
    let notice = |verdict, check, found: String| Finding::of_node(verdict, described.node, check, found.clone()).with_notice(found);
    for ((protected, how, warning), names) in alike {
        let names = some_of(names);
        findings.push(match (protected, warning) {
            (true, "") => notice(Verdict::Ok, "fence", format!("a fence protects {names}: {how}")),
            (true, _) => {
                notice(Verdict::Warning, "fence", format!("a fence protects {names}, but on n{} {warning}", described.node))
            }
            (false, _) => notice(
                Verdict::Warning,
                "fence",
                format!("no fence protects {names}, so the files of a lost machine wait for an operator: {how}"),
            ),
        });
    }
    for pb::LateChange { at, share, path, offset, length } in &described.late {
        let what = if *length == 0 { "a change".to_owned() } else { format!("a write of {length} bytes at offset {offset}") };
        let at = chrono::DateTime::from_timestamp((*at).cast_signed(), 0).unwrap_or_default();
        let found = format!("{what} has landed late in '{}' of '{share}', at {at}: check that file", printable(path));
        let nameless = format!("a change has landed late in '{share}': tenure doctor names the file");
        findings.push(notice(Verdict::Warning, "late write", found).in_public(nameless));
    }
    if let Some(more) = described.late_count.checked_sub(described.late.len() as u64).filter(|more| *more > 0) {
        findings.push(notice(
            Verdict::Warning,
            "late write",
            format!("the log of n{} has {more} more late changes", described.node),
        ));
    }
    findings
}
