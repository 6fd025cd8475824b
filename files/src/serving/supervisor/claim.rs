//! Keeps two clusters from serving one folder, where neither would know the other's leases.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use storage::{Claim, Claims, ClaimsVersion};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::{LOOK_EVERY, Supervisor, in_turn};
use crate::serving::folder::Folder;
use crate::serving::slot::State;
use crate::serving::{Shares, Slot, pace};

/// A cluster that has not answered for so long counts as gone.
const ANSWER_WITHIN: Duration = Duration::from_secs(4);
/// The time for an answer on a cluster file system, where two mounts can block each other for 5 s.
/// It also applies to a cluster that has marked itself as slow.
const SLOW_ANSWER_WITHIN: Duration = Duration::from_secs(15);

/// This node's cluster, as one that wants a folder.
#[derive(Debug, Clone)]
pub(super) struct Claimant {
    name: String,
    /// How long another cluster may take to answer.
    patience: Duration,
    /// Without a majority a node neither asks nor answers. It may be the last one of a lost
    /// cluster.
    has_majority: bool,
}

/// Another cluster whose claim this node has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Rival {
    /// The node has not asked that cluster yet.
    Unasked(String),
    /// The node has asked at this time whether that cluster is still there.
    Asked(String, Instant),
    /// That cluster has answered. A later silence may be only a restart or an outage, so the node
    /// does not ask again.
    Serving(String),
}

impl Rival {
    pub(super) fn problem(&self) -> String {
        match self {
            Rival::Unasked(other) | Rival::Asked(other, _) => {
                format!("the node has yet to learn whether the cluster {other} still serves its folder")
            }
            Rival::Serving(other) => format!(
                "another cluster serves its folder, and two would overwrite each other's files. If that one has stopped for good, \
                 delete .tenure/clusters/serves-{other} in the folder"
            ),
        }
    }
}

fn other_than(claims: &Claims, own: &str) -> Option<String> {
    claims.clusters(Claim::Serves).filter(|cluster| *cluster != own).min().map(str::to_owned)
}

/// Takes one step towards serving a folder. Returns the cluster that is still in the way. It
/// blocks.
fn acquire(share: &Path, own: &Claimant, known: Option<Rival>) -> storage::Result<Option<Rival>> {
    let mut claims = match Claims::of(share) {
        // No cluster has claimed the folder. A full share is served, so that clients can delete
        // files.
        Err(storage::Error::DiskFull) => return Ok(None),
        claims => claims?,
    };
    let Some(other) = other_than(&claims, &own.name) else { return take_unclaimed(claims, &own.name).map(|()| None) };
    let patience = if claims.is_slow(&other) { SLOW_ANSWER_WITHIN } else { own.patience };
    Ok(Some(match known {
        Some(Rival::Serving(known)) if known == other => Rival::Serving(other),
        _ if !own.has_majority => Rival::Unasked(other),
        Some(Rival::Asked(asked, _)) if asked == other && !claims.has(Claim::Asks, &own.name) => Rival::Serving(other),
        Some(Rival::Asked(asked, since)) if asked == other && since.elapsed() < patience => Rival::Asked(other, since),
        Some(Rival::Asked(asked, _)) if asked == other => {
            tracing::info!(folder = %share.display(), cluster = other, "this cluster takes a folder over from one that does not answer");
            claims.remove(Claim::Serves, &other)?;
            return acquire(share, own, None);
        }
        Some(_) | None => match claims.add(Claim::Asks, &own.name) {
            // The node cannot ask, so the operator has to decide.
            Err(storage::Error::DiskFull) => Rival::Serving(other),
            asked => asked.map(|()| Rival::Asked(other, Instant::now()))?,
        },
    }))
}

/// Claims a folder that no other cluster has claimed.
fn take_unclaimed(mut claims: Claims, own: &str) -> storage::Result<()> {
    if claims.has(Claim::Serves, own) {
        return Ok(());
    }
    match claims.add(Claim::Serves, own) {
        Ok(()) | Err(storage::Error::DiskFull) => {}
        Err(error) => return Err(error),
    }
    if other_than(&claims, own).is_some() {
        // Two clusters have come at once. The node tries again at its next look.
        return claims.remove(Claim::Serves, own).and(Err(storage::Error::Busy));
    }
    if claims.has(Claim::Asks, own) { claims.remove(Claim::Asks, own) } else { Ok(()) }
}

/// Answers the clusters that ask for a served folder. Returns the one that has taken it. It blocks.
fn defend(share: &Path, own: &Claimant) -> storage::Result<Option<Rival>> {
    let claims = Claims::of(share)?;
    match (claims.has(Claim::Serves, &own.name), other_than(&claims, &own.name)) {
        (false, Some(other)) => return Ok(Some(Rival::Serving(other))),
        _ if !own.has_majority => return Ok(None),
        (false, None) => return take_unclaimed(claims, &own.name).map(|()| None),
        // Two clusters have missed each other's claims. Both let the smaller name win.
        (true, Some(other)) if other < own.name => {
            return claims.remove(Claim::Serves, &own.name).map(|()| Some(Rival::Unasked(other)));
        }
        (true, _) => {}
    }
    for other in claims.clusters(Claim::Asks).filter(|cluster| *cluster != own.name) {
        tracing::warn!(folder = %share.display(), cluster = other, "another cluster wants to serve a folder of this one, and is refused");
        claims.remove(Claim::Asks, other)?;
    }
    Ok(None)
}

fn has_majority(shares: &Shares) -> bool {
    shares.service().is_some_and(|service| service.allows())
}

/// Defends a served folder until another cluster has it. It runs beside the supervisor's looks,
/// because a probe can take longer than the other cluster waits.
pub(super) async fn until_taken(shares: &Shares, slot: &Slot, volume: &storage::Volume, own: Claimant, turns: &Semaphore) -> Rival {
    let mut seen = Seen::default();
    // Each share begins with another number, so that the idle ones take turns.
    let mut round = slot.config().share.get();
    loop {
        sleep(LOOK_EVERY).await;
        round = round.wrapping_add(1);
        let idle_rounds = shares.idle_claims_seconds();
        let may_skip_unchanged = pace::is_idle(volume) && seen.is_settled && (seen.allows_pause || idle_rounds == 1);
        if may_skip_unchanged && !round.is_multiple_of(idle_rounds) {
            continue;
        }
        let own = Claimant { has_majority: has_majority(shares), ..own.clone() };
        let check = ClaimsCheck {
            path: slot.config().path.clone(),
            volume: volume.clone(),
            own,
            wants_pause: idle_rounds > 1,
            may_skip_unchanged,
        };
        let before = seen;
        seen = match in_turn(turns, || slot.supervisor_thread.run(move || check.read(before))).await {
            Ok(Reading::Taken(rival)) => return rival,
            Ok(Reading::Kept(now)) => now,
            Err(error) => {
                tracing::debug!(share = slot.config().name, %error, "cannot read which cluster serves the folder");
                Seen::default()
            }
        };
        if !seen.is_settled {
            // The claims have changed or cannot be read. The path may lead to another folder, so
            // the node goes back to full checks.
            volume.note_use();
        }
    }
}

/// The result of the node's last read of the files that say which cluster serves a share.
#[derive(Debug, Clone, Copy, Default)]
struct Seen {
    version: Option<ClaimsVersion>,
    /// Two reads in a row have found this version. One read is not enough, because two changes in
    /// one tick of the storage's clock have the same ctime.
    is_settled: bool,
    /// Other clusters wait 15 s for this one, so the node may read the claims less often.
    allows_pause: bool,
}

enum Reading {
    Kept(Seen),
    Taken(Rival),
}

/// One read of a served share's claims.
struct ClaimsCheck {
    path: PathBuf,
    volume: storage::Volume,
    own: Claimant,
    /// The node has so many shares that it reads the claims of idle ones seldom.
    wants_pause: bool,
    /// The share is idle, so the node lists the claims only if their version has changed.
    may_skip_unchanged: bool,
}

impl ClaimsCheck {
    /// The call blocks.
    fn read(&self, before: Seen) -> storage::Result<Reading> {
        let version = match ClaimsVersion::of(&self.path, self.volume.mount()) {
            Err(storage::Error::NotFound) => None,
            version => version?,
        };
        if self.may_skip_unchanged && version.is_some() && version == before.version {
            return Ok(Reading::Kept(before));
        }
        // The node must write nothing into the mount point of a file system that is gone.
        if !self.volume.is_at(&self.path)? {
            return Ok(Reading::Kept(Seen::default()));
        }
        if let Some(rival) = defend(&self.path, &self.own)? {
            return Ok(Reading::Taken(rival));
        }
        let is_unchanged = version == before.version;
        let is_remote = self.own.patience >= SLOW_ANSWER_WITHIN;
        let mut allows_pause = is_remote || is_unchanged && before.allows_pause;
        if self.wants_pause && !allows_pause {
            let mut claims = Claims::of(&self.path)?;
            if !claims.is_slow(&self.own.name) {
                claims.mark_as_slow(&self.own.name)?;
            }
            allows_pause = true;
        }
        // Without a majority the node has left other clusters' questions unanswered.
        Ok(Reading::Kept(Seen { version, is_settled: is_unchanged && self.own.has_majority, allows_pause }))
    }
}

impl Supervisor<'_> {
    /// Claims a folder for this cluster. If the node must not serve it, this reports why and
    /// returns false.
    pub(super) async fn claim(&mut self, folder: &Folder) -> storage::Result<bool> {
        let Some((name, running)) =
            self.shares.settings.source.get().and_then(|source| source.cluster()).zip(self.shares.running.get())
        else {
            return Ok(true);
        };
        // The seed tells two clusters of one name apart.
        let Ok(Ok(seed)) = timeout(LOOK_EVERY, running.near.seed()).await else {
            self.report_waiting("the node waits for its cluster to start".to_owned());
            return Ok(false);
        };
        let patience = if folder.abilities.remote { SLOW_ANSWER_WITHIN } else { ANSWER_WITHIN };
        self.claimant = Some(Claimant { name: format!("{name}-{:x}", seed.map_or(0, u64::from)), patience, has_majority: false });
        self.renew_claim().await
    }

    /// Takes the next step of an earlier [`claim`](Self::claim).
    pub(super) async fn renew_claim(&mut self) -> storage::Result<bool> {
        let Some(own) = self.claimant.clone() else { return Ok(true) };
        let (own, known) = (Claimant { has_majority: has_majority(self.shares), ..own }, self.rival.clone());
        self.rival = self.on_path(move |path| acquire(path, &own, known)).await?;
        let Some(rival) = &self.rival else { return Ok(true) };
        self.report_waiting(rival.problem());
        Ok(false)
    }

    pub(super) fn report_waiting(&mut self, why: String) {
        let (undecided, established) = (!matches!(self.rival, Some(Rival::Serving(_))), self.slot.state.borrow().established);
        self.report(State { undecided, established, problems: vec![why], ..State::default() });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(name: &str, has_majority: bool) -> Claimant {
        Claimant { name: name.to_owned(), patience: Duration::ZERO, has_majority }
    }

    #[test]
    fn a_folder_passes_only_from_a_cluster_that_does_not_answer() {
        let folder = tempfile::tempdir().expect("a folder");
        let (share, serving) = (folder.path(), |cluster: &str| Some(Rival::Serving(cluster.to_owned())));
        let (old, new, survivor) = (cluster("old", true), cluster("new", true), cluster("old", false));
        assert_eq!(acquire(share, &old, None), Ok(None));
        let asked = acquire(share, &new, None).expect("asked");
        assert_eq!(defend(share, &old), Ok(None));
        assert_eq!(acquire(share, &new, asked), Ok(serving("old")));
        assert_eq!(acquire(share, &new, serving("old")), Ok(serving("old")));

        // After a restart the node asks again. By then the other cluster has lost its majority.
        let asked = acquire(share, &new, None).expect("asked");
        assert_eq!(defend(share, &survivor), Ok(None));
        assert_eq!(acquire(share, &new, asked), Ok(None));
        assert_eq!(defend(share, &survivor), Ok(serving("new")));
        assert_eq!(acquire(share, &survivor, None), Ok(Some(Rival::Unasked("new".to_owned()))));

        Claims::of(share).and_then(|mut claims| claims.add(Claim::Serves, "old")).expect("a second claim");
        assert_eq!([defend(share, &new), defend(share, &old)], [Ok(None), Ok(Some(Rival::Unasked("new".to_owned())))]);
    }
}
