//! Bugs made on purpose. The file service's test under faults switches one of them on to see whether its model clients find it.
//!
//! There are none without the feature `mutations`: what asks for them is then compiled away.

/// A bug made on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutation {
    /// The close of a handle drops the error that close(2) reports.
    DropsErrorAtClose,
    /// A write drops the error that close(2) reports when the node hands the write over.
    DropsErrorAtWrite,
    /// A handle forgets that a sync has failed.
    ForgetsFailedSync,
    /// A handle forgets the error of a sync that was made to refresh the file.
    ForgetsErrorOfRefresh,
    /// A write is answered before the mount has handed it over.
    PublishesNothing,
    /// A read uses the pages that the kernel has cached.
    KeepsCachedPages,
    /// A read uses the size and the contents that a FUSE daemon has cached.
    TrustsDaemon,
    /// A lookup uses a name that a FUSE daemon has cached, although another node has renamed the file.
    TrustsCachedName,
    /// A node locks a folder with `flock` alone, which does not reach other nodes.
    LocksOnlyLocally,
    /// A node uses what it has cached after the promise has ended.
    CachesAfterRecall,
    /// A node keeps what it has read ahead when it writes the file itself.
    KeepsReadAhead,
    /// A node does not add a name to its cache that it has made itself.
    ForgetsOwnName,
}

#[cfg(feature = "mutations")]
static CHOSEN: std::sync::OnceLock<Mutation> = std::sync::OnceLock::new();

#[cfg(feature = "mutations")]
impl Mutation {
    /// The test has to find each of these.
    pub const ALL: [Mutation; 12] = [
        Mutation::DropsErrorAtClose,
        Mutation::DropsErrorAtWrite,
        Mutation::ForgetsFailedSync,
        Mutation::ForgetsErrorOfRefresh,
        Mutation::PublishesNothing,
        Mutation::KeepsCachedPages,
        Mutation::TrustsDaemon,
        Mutation::TrustsCachedName,
        Mutation::LocksOnlyLocally,
        Mutation::CachesAfterRecall,
        Mutation::KeepsReadAhead,
        Mutation::ForgetsOwnName,
    ];

    /// Switches it on for as long as the process lives; the first that is chosen stays.
    pub fn choose(self) {
        CHOSEN.get_or_init(|| self);
    }
}

impl Mutation {
    /// Whether it is switched on.
    pub(crate) fn is_on(self) -> bool {
        #[cfg(feature = "mutations")]
        let chosen = CHOSEN.get().copied();
        #[cfg(not(feature = "mutations"))]
        let chosen = None;
        chosen == Some(self)
    }
}
