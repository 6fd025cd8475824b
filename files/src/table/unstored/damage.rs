//! Tells operators which files may have lost answered writes, and which opens clients have lost.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use lease::{OpenId, VolumeId};

/// The most files that `tenure doctor` names. The log has all damaged files.
const NAMED_MAX: usize = 20;
/// The most lost opens that the node remembers. Linux asks for one again at each call of its
/// program.
const LOST_OPENS_MAX: usize = 1024;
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
    /// The opens that clients have asked for in vain, newest first.
    lost_opens: VecDeque<LostOpen>,
}

#[derive(Debug)]
struct LostOpen {
    at: Instant,
    open: OpenId,
    volume: VolumeId,
    /// None if neither the table nor the client's request has named the file.
    path: Option<Arc<str>>,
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

    /// Logs a lost open, once.
    pub(crate) fn note_lost_open(&mut self, open: OpenId, (volume, share): (VolumeId, &str), path: Option<&str>) {
        if self.lost_opens.iter().any(|lost| lost.open == open && (lost.path.is_some() || path.is_none())) {
            return;
        }
        tracing::error!(share, path, %open, "a client has lost an open file in a failover; its program gets an error");
        self.lost_opens.push_front(LostOpen { at: Instant::now(), open, volume, path: path.map(Arc::from) });
        self.lost_opens.truncate(LOST_OPENS_MAX);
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
        let lost_opens = self.lost_opens.iter().filter(|lost| lost.volume == volume && lost.at.elapsed() < NAMED_FOR);
        let lost_open = |lost: &LostOpen| {
            let minutes = lost.at.elapsed().as_secs() / 60;
            let path = lost.path.as_ref()?;
            Some(format!("a client has lost its open of '{path}' in a failover, and was told {minutes} min ago: check that file"))
        };
        named.map(warning).chain(lost_opens.filter_map(lost_open).take(NAMED_MAX)).collect()
    }
}
