//! Lets tests of a cluster's health pass on a machine whose disk is nearly full.
//!
//! The nodes keep their logs in the temporary folder. With under 3 % free there, they rightly call
//! their cluster degraded.

/// The margin above the nodes' limit of 3 % is for files that other tests have deleted meanwhile.
const NEARLY_FULL_BELOW_PERCENT: u64 = 5;

pub(crate) fn is_nearly_full() -> bool {
    let disk = rustix::fs::statvfs(std::env::temp_dir()).expect("the temporary folder exists");
    disk.f_bavail * 100 < disk.f_blocks * NEARLY_FULL_BELOW_PERCENT
}

/// The output of `tenure status` or of the status page, with the summaries that it would have on a
/// disk with room. On such a disk the text stays as it is.
pub(crate) fn as_with_room(text: &str) -> String {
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
