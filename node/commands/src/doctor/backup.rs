//! The age of the catalog's backups in the shares.

use std::collections::BTreeMap;
use std::time::Duration;

use rpc::proto::v1 as pb;
use tenure_catalog::quoted;
use tenure_common::output::roughly;
use tenure_common::status::health::{Finding, Verdict};

/// One finding for each share, from the reports of all nodes. `now` is in seconds since 1970.
pub(super) fn check(reports: &[pb::CatalogBackup], now: u64) -> Vec<Finding> {
    let mut by_share: BTreeMap<&str, Vec<&pb::CatalogBackup>> = BTreeMap::new();
    for report in reports {
        by_share.entry(&report.share).or_default().push(report);
    }
    by_share.into_iter().map(|(share, reports)| judge(share, &reports, now)).collect()
}

/// One node writes the backup, and the others see it only at their next look. So one node that
/// finds it current is enough.
fn judge(share: &str, reports: &[&pb::CatalogBackup], now: u64) -> Finding {
    let share = quoted(share);
    let written = reports.iter().filter_map(|report| report.unix_seconds).max();
    let age = written.map(|written| roughly(Duration::from_secs(now.saturating_sub(written))));
    let found = match age {
        Some(age) if reports.iter().any(|report| report.is_current) => {
            let found = format!("the backup of the catalog in {share} is {age} old, and has all changes");
            return Finding::of_cluster(Verdict::Ok, "backup", found);
        }
        Some(age) => format!("the backup of the catalog in {share} is {age} old, and lacks changes"),
        None => format!("no node finds a backup of the catalog in {share}"),
    };
    match reports.iter().find(|report| !report.problem.is_empty()) {
        Some(report) => Finding::of_cluster(Verdict::Warning, "backup", format!("{found}: {}", report.problem)),
        None => Finding::of_cluster(Verdict::Warning, "backup", found),
    }
}
