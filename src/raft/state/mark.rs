//! Coverage marks for the rare branches of the core. They never affect a decision.
//!
//! A fault campaign (a search for bugs by deterministic simulation) counts the runs that reach each
//! mark, which shows what it has tested. Branches that emit an event need no mark in the code,
//! because the campaign reads them from the records.

use strum::{EnumCount, EnumString, IntoStaticStr, VariantArray};

/// A rare branch of the core, or a rare combination of branches.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    EnumCount,
    EnumString,
    IntoStaticStr,
    VariantArray,
)]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Mark {
    // Elections.
    /// A member postponed its election because it had promised its leader not to campaign
    /// (rule R7).
    CandidacyPutOffByPromise,
    /// A member that started an election went back to its own election timeout, from the longer one
    /// that its leader had advised (rule R29).
    StatedTimeoutDropped,
    /// A new term shortened the long election timeout of a follower that got no idle heartbeats
    /// (rule R30).
    StatedWaitEnded,
    /// A candidacy began without pre-votes.
    CampaignWithoutPreVote,
    /// A candidate repeated its requests.
    CampaignAskedAgain,
    /// A candidate was not answered often enough, and waits for the next election timeout.
    CampaignGaveUpAsking,
    /// A repeated election did not retry, because no new member had replied.
    RepeatedCandidacyEnded,
    /// A pre-vote was granted after the last retry, so the other voters were asked again.
    AskedAgainAfterLateYes,
    /// A pre-vote was refused because the voter had promised its leader not to vote (rule R7).
    PreVoteRefusedByPromise,
    /// A pre-vote was refused because its term is no higher than the voter's.
    PreVoteRefusedByTerm,
    /// A pre-vote was refused because the voter's log is more up to date (§5.4.1).
    PreVoteRefusedByLog,
    /// This pre-candidate had priority over a simultaneous one (rule R25).
    PreVoteRefusedByTurn,
    /// A pre-candidate granted another's pre-vote, and let it try first (rule R25).
    PreCandidateYielded,
    /// A member with a longer log started an election at once (rule R18).
    StoodAtOnce,
    /// A member with a longer log started an election in its turn (rule R25).
    StoodInTurn,
    /// A vote was refused, before the terms were compared, because the voter had promised its
    /// leader not to vote (rule R7).
    VoteRefusedByPromise,
    /// A vote was refused because this member has voted for another candidate.
    VoteRefusedAsGiven,
    /// A vote was refused because the term has a leader.
    VoteRefusedForLeader,
    /// A vote was refused because the voter's log is more up to date (§5.4.1).
    VoteRefusedByLog,
    /// A candidate of a lower term was answered with the current term (rule R7).
    VoteOfLowerTerm,
    /// The same vote was asked for and given again (rule R21).
    VoteRepeated,
    /// A refusal stopped the retries of a pre-candidate.
    PreCandidateWaited,
    /// An answer to a candidacy that is over was dropped.
    AnswerToOldCampaign,
    /// A vote reply carried a higher commit index than the candidate knew (rule R3).
    VoteHintUsed,
    /// After a refused vote the others were asked at once.
    OthersAskedForVotes,
    /// Too many voters refused for the candidate to win, so it tries again soon (rule R25).
    SplitVoteGivenUp,
    /// A replica was elected a second time.
    ElectedTwice,
    /// A new leader held entries that are not known to be committed.
    ElectedWithBacklog,
    /// A leader stepped down because of a higher term (§5.1).
    DeposedByTerm,
    /// A leader stepped down because no quorum answered (check-quorum).
    DeposedByQuorum,
    /// A leader transferred leadership (rule R38).
    OfficeHandedOver,
    /// A member with a new disk became the learner (rule R39).
    LearnerBegun,
    /// A learner was promoted to a voter (rule R40).
    LearnerTakenIn,
    /// A member was removed (rule R41).
    MemberLetGo,
    /// A replica was deposed a second time.
    DeposedTwice,
    /// Reads that waited were released at a step-down (rule R2).
    ReadsReleasedAtStepDown,
    /// A candidacy ended because a leader was heard (rule R21).
    CampaignEndedByLeader,
    /// A delayed duplicate of an append did not end a candidacy (rule R21).
    CampaignOutlivedOldCopy,
    // Checks that the leader is alive (inquiries).
    /// A silent leader was asked whether it is alive (rule R28).
    LeaderAsked,
    /// A leader that was presumed dead was asked once more before another election (rule R28).
    LeaderAskedOnceMore,
    /// A silent leader answered and was kept (rule R28).
    LeaderKept,
    /// A leader did not answer a follower's liveness checks, and was presumed dead.
    LeaderGivenUp,
    /// A leader answered a liveness check or a pre-vote with an append.
    LifeShown,
    /// A member that had long been silent checked on its leader, and got its missing entries with
    /// the reply (rule R28).
    BacklogSentWithLife,
    /// The presumed leader replied that it had stepped down.
    LeaderDenied,
    /// A voter answered a pre-vote only after it had checked whether its leader is alive.
    PreVoteAnsweredLate,
    /// A voter refused a pre-vote without checking on its leader first, because it would refuse in
    /// any case.
    PreVoteRefusedEarly,
    /// A refused pre-vote named a leader, and this member adopted that leader (rule R28).
    LeaderNamed,
    /// A pre-vote that waited was refused because the leader answered.
    PreVoteRefusedForLeader,
    /// The leader was presumed dead, but the replies to pre-votes waited until this member's
    /// promise not to vote had expired (rule R7).
    PreVoteHeldByPromise,
    /// No waiting pre-candidate could win, so this member started an election (rule R18).
    StoodForOthers,
    /// A follower checked that its leader is alive because a client was waiting.
    LeaderAskedForClient,
    /// A leader without contact to a quorum learned that a client waits (rule R6).
    QuorumAskedForClient,
    // A follower and its log.
    /// An append was refused: the log has no such entry before it.
    AppendRefused,
    /// An append of a lower term was answered with the receiver's term (rule R7).
    AppendOfLowerTerm,
    /// Entries were cut off at a conflict of terms (rule R12).
    LogTruncated,
    /// An append began below the commit index.
    AppendBelowCommit,
    /// Some of an append's entries were in the log already.
    AppendPartlyKnown,
    /// All of an append's entries were in the log already.
    AppendRepeated,
    /// The leader's commit index lay beyond what its append had checked (rule R11).
    CommitHeldBack,
    /// An append of a round that was not new was accepted (rule R21).
    OldRoundAccepted,
    /// A follower relayed an append to the next one in a chain (rule R14).
    AppendRelayed,
    /// A duplicate of an append was not relayed a second time (rule R14).
    CopyNotPassedOn,
    /// The last follower of a chain acknowledged an append for several followers (rule R14).
    ChainAcknowledged,
    /// A follower in a chain rejected an append that earlier followers had accepted (rule R14).
    ChainBroken,
    /// Several acknowledgements were merged (rule R13).
    AcknowledgementsShared,
    /// A new term came before a shared acknowledgement was sent.
    AcknowledgementDropped,
    // A leader and its followers.
    /// A leader committed entries of earlier terms by committing an entry of its own term (§5.4.2).
    OldTermCommitted,
    /// A quorum held uncommitted entries of an earlier term only, so the leader could not commit
    /// them yet (figure 8).
    OldTermNotCounted,
    /// A reply to an append was dropped because the receiver no longer leads.
    AnswerToOldLeadership,
    /// A follower's conflict hint showed an index at which the logs match.
    HintShowedAgreement,
    /// A follower's conflict hint showed no match, so the leader probed further back.
    HintShowedNone,
    /// The leader ignored a rejected append, because it had already handled that conflict (rule
    /// R13).
    OldRefusalIgnored,
    /// A reply was overdue, so the leader resent.
    AnswerOverdue,
    /// An append that was relayed from follower to follower has timed out (rule R16).
    RelayOverdue,
    /// A follower was silent to a direct message (rule R16).
    FollowerSuspected,
    /// A new leader suspected its silent predecessor (rule R16).
    SuspectedFromTheBeginning,
    /// A follower that was suspected to be down replied.
    SuspectTrusted,
    /// One unresponsive follower replied again, so the leader probed the others too (rule R16).
    OtherSuspectsAsked,
    /// A silent follower was left alone until the next heartbeat, because nothing needed it.
    SilenceAccepted,
    /// A batch went to one more follower in place of a silent one.
    SubstituteSent,
    /// A batch was sent to further followers, because too few of its first receivers still replied.
    QuorumWidened,
    /// The oldest batch was sent again because too few followers are healthy.
    OldestResent,
    /// A leader without a quorum probed only some of the unresponsive followers that were due
    /// (rule R16).
    SuspectsAskedInTurn,
    /// A follower was suspected to be down after fewer timeouts than usual, because another
    /// follower had just been suspected (rule R16).
    SuspicionsCameTogether,
    /// A timeout was treated as loss, not as a crash.
    SilenceTakenForLoss,
    /// The leader sent a batch directly instead of along a chain, because many messages are lost
    /// (rule R16).
    ChainFellApart,
    /// Too few followers were healthy for a batch.
    BatchWithoutQuorum,
    /// A follower's missing entries were sent first, because the new batch did not fit into the
    /// same append.
    BacklogSentFirst,
    /// An append was shortened to respect the size limit (rule R19).
    AppendCutByBytes,
    /// The pipeline was full: a put waits for a commit.
    WindowFull,
    /// A follower that lags was sent what it lacks.
    LaggardSentEntries,
    /// A slow follower was left out of a quorum (rule R26).
    SlowLeftOut,
    /// A heartbeat probed a follower that is suspected to be down.
    SuspectProbed,
    /// A message for the commit index alone was sent (`eager_commit`).
    CommitTold,
    /// One heartbeat was relayed along all followers that get idle heartbeats (rule R30).
    WatchersBeat,
    /// A follower that got idle heartbeats fell silent, and was replaced (rule R30).
    WatcherReplaced,
    /// The idle heartbeats moved on to another follower (rule R30).
    WatcherRelieved,
    // Reads and leases.
    /// A read was answered under the lease.
    ReadUnderLease,
    /// A read came when the lease had lapsed.
    LeaseLapsed,
    /// A read came before the term's first entry was committed.
    ReadBeforeOpening,
    /// Waiting reads were released after a quorum confirmed the leader.
    ReadsReleasedByRound,
    /// Reads that waited were released by a lease.
    ReadsReleasedByLease,
    /// The acknowledgements of a batch also confirmed leadership for reads.
    RoundSharedWithBatch,
    /// A broken chain was sent again as a chain (rule R32).
    ChainSentAgain,
    /// A follower acknowledged for the rest of a chain, which it knew to hold the entries
    /// (rule R32).
    AcknowledgementRepeated,
    /// Too few followers were healthy to confirm leadership for reads, so all were asked.
    RoundWithoutQuorum,
    // Disks.
    /// A member reported that a starting peer's disk is outdated (rule R43).
    OldDiskObjectedTo,
    // Settings.
    /// The settings were replaced.
    Retuned,
    /// The settings were replaced while this replica led.
    RetunedWhileLeading,
    /// The settings were replaced while a promise not to vote that is longer than the new setting
    /// was in force (rule R7).
    RetunedUnderPromise,
}

impl Mark {
    /// The mark's name in tables.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A set of coverage marks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Marks(u128);

// A set is one word of bits.
const _: () = assert!(Mark::COUNT <= 128);

impl Marks {
    /// Adds `mark`.
    pub const fn add(&mut self, mark: Mark) {
        self.0 |= 1 << mark as u8;
    }

    /// Adds `mark` if `happened`.
    pub const fn add_if(&mut self, happened: bool, mark: Mark) {
        self.0 |= (happened as u128) << mark as u8;
    }

    /// Adds all of `other`.
    pub const fn join(&mut self, other: Marks) {
        self.0 |= other.0;
    }

    /// Whether `mark` is in the set.
    pub const fn contains(self, mark: Mark) -> bool {
        self.0 >> mark as u8 & 1 == 1
    }

    /// The marks, in their order.
    pub fn iter(self) -> impl Iterator<Item = Mark> {
        Mark::VARIANTS.iter().copied().filter(move |mark| self.contains(*mark))
    }
}
