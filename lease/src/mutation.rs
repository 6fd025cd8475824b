//! Bugs made on purpose. A simulation switches one of them on to see whether its checkers find it.
//!
//! There are none without the feature `mutations`: what asks for them is then compiled away.

/// A bug made on purpose.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutation {
    /// A break does not raise the epoch.
    EpochStaysInBreak,
    /// A new lease begins with an epoch of its own.
    EpochBeginsAnew,
    /// An acknowledgement of an earlier break counts.
    StaleAcknowledgementCounts,
    /// A client may keep more than it was told to.
    ClientKeepsTooMuch,
    /// A break that has several stages ends after the first.
    FirstStageIsLast,
    /// What has to wait for a break is done at once.
    WaitsForNobody,
    /// W is granted beside other opens.
    WritesBesideOthers,
    /// A client has half of its time to answer a break.
    HalfTheTime,
    /// The time to answer a break begins again when the client is told again.
    TimeBeginsAgain,
    /// A break that is not answered never ends.
    BreakNeverEnds,
    /// Who waits for a break is not tried again when it is over.
    WakesNobody,
    /// What was cancelled is carried out later.
    CancelledIsCarriedOut,
    /// What a request came to is not remembered.
    ForgetsAnswers,
    /// The opens of an SMB server stay when its life ends.
    DeadServerKeepsOpens,
    /// A snapshot says of leases that break that they are settled.
    SnapshotWithoutBreaks,
    /// The log says that entries are durable before they are written.
    AnswersBeforeDisk,
    /// The log is written, and not synced.
    SyncsNothing,
    /// A vote is not written to the log.
    ForgetsVote,
    /// Each leader has log time go on from its own clock.
    TimeOfOwnClock,
    /// Log time follows a clock that jumps.
    TimeCatchesUp,
    /// An SMB server that attaches to another node is not told there what it has missed.
    OwesNothing,
    /// An SMB server keeps its clients when its life may be over.
    FencesNobody,
    /// Free use stays that is in the way of what somebody is granted.
    FreeUseStays,
    /// Nobody waits until a server has confirmed that its free use has ended.
    FreeUseEndsUnheard,
    /// What is locked is used freely.
    FreeUseOfLocked,
    /// A server that is lost counts as one that has written nothing without asking.
    ForgetsFreeWrites,
    /// A server uses files freely for as long as it likes after the last answer.
    FreeUseWithoutContact,
    /// A server uses a file freely after it has confirmed that this has ended.
    FreeUseAfterItsEnd,
    /// The table decides a request while another server has its folder.
    WaitsForNoFolder,
    /// The table grants a lease on a lent folder.
    LeasesLentFolder,
    /// A rename does not recall the folder of its new name.
    RenamesIntoLentFolder,
    /// The table records an early open without its mark for deletion.
    RecordForgetsDeletion,
    /// A server returns a folder before its early answers are in the log.
    ReturnsBeforeRecording,
    /// A server's request to the log overtakes its early answers about the same file.
    OvertakesEarlyAnswers,
    /// A server answers early from a copy of the table that lacks its own last requests.
    TrustsOldTable,
    /// A server answers early long after its last contact with the cluster.
    CustodyWithoutContact,
    /// A server answers early however old its unrecorded answers are.
    UnrecordedForLong,
    /// A server keeps a client whose open is not in the log when the custody ends.
    KeepsUnrecordedClients,
    /// A server answers a change early although a client caches the folder.
    IgnoresFolderLeases,
    /// A client reclaims an open although another client has used the file.
    ForgetsUsedFiles,
    /// A client that leaves a living server cannot reclaim its open.
    ForgetsOrphanOfLiveServer,
    /// A server renames a file early through a durable open.
    RenamesThroughOrphan,
    /// The table decides a request before the holder has confirmed the recall.
    WaitsForNoHolder,
    /// The table promises a file that another server has open for writing.
    IgnoresWriters,
    /// An open for writing recalls no promise.
    WriterRecallsNothing,
    /// A new file does not recall the names of its folder.
    CreateKeepsNames,
    /// A rename does not recall the names of the folder that it moves the file to.
    RenameKeepsTarget,
    /// The table refuses an open because of one whose close was answered.
    RefusesForClosedOpen,
    /// A server confirms a recall before the table has the closes that the server has answered.
    ConfirmsBeforeClosing,
    /// A server uses a promise after its time.
    NeverExpires,
    /// A server uses a promise long after its last contact with the cluster.
    HoldsWithoutContact,
    /// A server treats a new promise as a renewal, although the old one had expired.
    BridgesGaps,
    /// A server keeps its promises when it may have missed a recall.
    SurvivesReattach,
    /// A failover ends an open as the client's own disconnect does.
    StrandsNothing,
    /// The table gives a lock to another client while its holder still reconnects other opens.
    LockGivesWay,
    /// The lease of an idle client runs out although that client is connected.
    IdleOpenExpires,
    /// A reconnect of an open that the table has closed finds nothing.
    ForgetsLostOpens,
    /// A client that has lost cached writes or locks gets its open back.
    HidesLostCache,
    /// A returning client is not told of the caching that it has lost while it was away.
    SkipsMissedBreaks,
    /// A client that reconnects lazily gets a lease that the table does not know.
    AnswersLazyClientEarly,
    /// A rival gets the file of an orphan before its client can reclaim it.
    AwaitsNoReclaims,
}

#[cfg(feature = "mutations")]
static CHOSEN: std::sync::OnceLock<Mutation> = std::sync::OnceLock::new();

impl Mutation {
    /// Those that the simulation of custody has to find.
    pub const OF_CUSTODY: [Mutation; 14] = [
        Mutation::WaitsForNoFolder,
        Mutation::LeasesLentFolder,
        Mutation::RenamesIntoLentFolder,
        Mutation::RecordForgetsDeletion,
        Mutation::ReturnsBeforeRecording,
        Mutation::OvertakesEarlyAnswers,
        Mutation::TrustsOldTable,
        Mutation::CustodyWithoutContact,
        Mutation::UnrecordedForLong,
        Mutation::KeepsUnrecordedClients,
        Mutation::IgnoresFolderLeases,
        Mutation::ForgetsUsedFiles,
        Mutation::ForgetsOrphanOfLiveServer,
        Mutation::RenamesThroughOrphan,
    ];

    /// Those that the simulation of promises has to find.
    pub const OF_PROMISES: [Mutation; 11] = [
        Mutation::WaitsForNoHolder,
        Mutation::IgnoresWriters,
        Mutation::WriterRecallsNothing,
        Mutation::CreateKeepsNames,
        Mutation::RenameKeepsTarget,
        Mutation::RefusesForClosedOpen,
        Mutation::ConfirmsBeforeClosing,
        Mutation::NeverExpires,
        Mutation::HoldsWithoutContact,
        Mutation::BridgesGaps,
        Mutation::SurvivesReattach,
    ];

    /// Those that the simulation of failovers has to find.
    pub const OF_FAILOVER: [Mutation; 8] = [
        Mutation::StrandsNothing,
        Mutation::LockGivesWay,
        Mutation::IdleOpenExpires,
        Mutation::ForgetsLostOpens,
        Mutation::HidesLostCache,
        Mutation::SkipsMissedBreaks,
        Mutation::AnswersLazyClientEarly,
        Mutation::AwaitsNoReclaims,
    ];

    /// Those that the simulation of whole clusters has to find.
    pub const ALL: [Mutation; 28] = [
        Mutation::EpochStaysInBreak,
        Mutation::EpochBeginsAnew,
        Mutation::StaleAcknowledgementCounts,
        Mutation::ClientKeepsTooMuch,
        Mutation::FirstStageIsLast,
        Mutation::WaitsForNobody,
        Mutation::WritesBesideOthers,
        Mutation::HalfTheTime,
        Mutation::TimeBeginsAgain,
        Mutation::BreakNeverEnds,
        Mutation::WakesNobody,
        Mutation::CancelledIsCarriedOut,
        Mutation::ForgetsAnswers,
        Mutation::DeadServerKeepsOpens,
        Mutation::SnapshotWithoutBreaks,
        Mutation::AnswersBeforeDisk,
        Mutation::SyncsNothing,
        Mutation::ForgetsVote,
        Mutation::TimeOfOwnClock,
        Mutation::TimeCatchesUp,
        Mutation::OwesNothing,
        Mutation::FencesNobody,
        Mutation::FreeUseStays,
        Mutation::FreeUseEndsUnheard,
        Mutation::FreeUseOfLocked,
        Mutation::ForgetsFreeWrites,
        Mutation::FreeUseWithoutContact,
        Mutation::FreeUseAfterItsEnd,
    ];

    /// Switches it on for as long as the process lives; the first that is chosen stays.
    #[cfg(feature = "mutations")]
    pub fn choose(self) {
        CHOSEN.get_or_init(|| self);
    }

    /// Whether it is switched on.
    #[cfg(feature = "mutations")]
    pub fn is_on(self) -> bool {
        CHOSEN.get() == Some(&self)
    }

    /// Whether it is switched on: never, in this build.
    #[cfg(not(feature = "mutations"))]
    pub const fn is_on(self) -> bool {
        false
    }
}
