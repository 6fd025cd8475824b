//! Lets tests of a cluster's health pass on a machine whose disk is nearly full.
//!
//! The nodes keep their logs in the temporary folder. With under 3 % free there, they rightly call
//! their cluster degraded.

/// Nodes report a full disk below 3 %. This limit is higher, because other tests may have freed
/// space since a node measured it.
const NEARLY_FULL_BELOW_PERCENT: u64 = 5;

pub(crate) fn is_nearly_full() -> bool {
    let disk = rustix::fs::statvfs(std::env::temp_dir()).expect("the temporary folder exists");
    disk.f_bavail * 100 < disk.f_blocks * NEARLY_FULL_BELOW_PERCENT
}

/// If the disk is nearly full, removes that reason from each summary of the status in a text. A
/// summary with no other reason becomes `Healthy`.
pub(crate) fn without_full_disk(text: &str) -> String {
    let mut text = text.to_owned();
    if !is_nearly_full() {
        return text;
    }
    for reason in [", a share is full (", ", the log's disk is full on "] {
        while let Some(start) = text.find(reason) {
            let length = text[start..].find(": ").expect("a colon ends the reasons");
            text.replace_range(start..start + length, "");
        }
    }
    text.replace("Degraded: ", "Healthy: ")
}

/// True if the disk is nearly full, and a table of findings, as of `tenure doctor`, calls only that BAD.
pub(crate) fn is_only_fault_in(findings: &str) -> bool {
    let faults: Vec<&str> = findings.lines().filter(|line| line.starts_with("BAD")).collect();
    is_nearly_full() && !faults.is_empty() && faults.iter().all(|fault| fault.contains("disk space"))
}
