//! Tells operators which files may have lost answered writes.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{OpenId, VolumeId};

/// The most files that `tenure doctor` names. The log has all damaged files.
const NAMED_MAX: usize = 20;
/// How long `tenure doctor` names a damaged file.
const NAMED_FOR: Duration = Duration::from_secs(24 * 3600);

/// The damaged opens that this node has heard of since its start.
#[derive(Debug, Default)]
pub(crate) struct Damage {
    pub(crate) count: u64,
    /// The opens that the node has logged, and that the table may still have.
    logged: BTreeSet<OpenId>,
    /// The files that `tenure doctor` names, newest first.
    named: VecDeque<(Instant, VolumeId, Arc<str>)>,
}

impl Damage {
    /// Logs a damaged open, once.
    pub(crate) fn note(&mut self, open: OpenId, (volume, share): (VolumeId, &str), path: &Arc<str>) {
        if self.logged.insert(open) {
            tracing::error!(share, %path, %open, "answered writes to a file may be lost; its client gets an error");
            self.count += 1;
            self.named.push_front((Instant::now(), volume, Arc::clone(path)));
            self.named.truncate(NAMED_MAX);
        }
    }

    /// Forgets the opens that the table no longer has.
    pub(crate) fn keep_only(&mut self, opens: &BTreeSet<OpenId>) {
        self.logged.retain(|open| opens.contains(open));
    }

    /// A warning for each recently damaged file of a volume.
    pub(crate) fn warnings(&self, volume: VolumeId) -> Vec<String> {
        let named = self.named.iter().filter(|(at, of, _)| *of == volume && at.elapsed() < NAMED_FOR);
        let warning = |(at, _, path): &(Instant, _, Arc<str>)| {
            let minutes = at.elapsed().as_secs() / 60;
            format!("answered writes to '{path}' may have been lost {minutes} min ago: check that file")
        };
        named.map(warning).collect()
    }
}
