//! Coverage marks for the rare branches of the core. They never affect a decision.
//!
//! A fault campaign counts the runs that reach each mark, which shows what it has tested. Branches
//! that emit an event need no mark in the code, because the campaign reads them from the records.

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
    /// A member's own promise postponed its election (rule R7).
    CandidacyPutOffByPromise,
    /// A candidacy dropped the long election timeout that its leader had advised (rule R29).
    StatedTimeoutDropped,
    /// A new term shortened the long timeout of a follower that was not a watcher (rule R30).
    StatedWaitEnded,
    /// A candidacy began without pre-votes.
    CampaignWithoutPreVote,
    /// A candidate repeated its requests.
    CampaignAskedAgain,
    /// A candidate was not answered often enough, and waits for the next election timeout.
    CampaignGaveUpAsking,
    /// A repeated election did not retry, because no new member had replied.
    RepeatedCandidacyEnded,
    /// A grant came after the last request, and the others were asked again.
    AskedAgainAfterLateYes,
    /// A pre-vote was refused because a promise was in force (rule R7).
    PreVoteRefusedByPromise,
    /// A pre-vote was refused because its term is no higher than the own.
    PreVoteRefusedByTerm,
    /// A pre-vote was refused because the own log is longer (§5.4.1).
    PreVoteRefusedByLog,
    /// This pre-candidate had priority over a simultaneous one (rule R25).
    PreVoteRefusedByTurn,
    /// A pre-candidate granted another's pre-vote, and let it try first (rule R25).
    PreCandidateYielded,
    /// A member with a longer log started an election at once (rule R18).
    StoodAtOnce,
    /// A member with a longer log started an election in its turn (rule R25).
    StoodInTurn,
    /// A vote was refused because of a promise, before any term was looked at (rule R7).
    VoteRefusedByPromise,
    /// A vote was refused because this member has voted for another candidate.
    VoteRefusedAsGiven,
    /// A vote was refused because the term has a leader.
    VoteRefusedForLeader,
    /// A vote was refused because the own log is longer (§5.4.1).
    VoteRefusedByLog,
    /// A candidate of a lower term was answered with the current term (rule R7).
    VoteOfLowerTerm,
    /// The same vote was asked for and given again (rule R21).
    VoteRepeated,
    /// A refusal stopped the retries of a pre-candidate.
    PreCandidateWaited,
    /// An answer to a candidacy that is over was dropped.
    AnswerToOldCampaign,
    /// A vote carried a higher commit index than the candidate knew (rule R3).
    VoteHintUsed,
    /// After a refused vote the others were asked at once.
    OthersAskedForVotes,
    /// Too many refused: the candidate tries again soon (rule R25).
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
    /// An old copy of an append ended no candidacy (rule R21).
    CampaignOutlivedOldCopy,
    // Inquiries.
    /// A silent leader was asked whether it is alive (rule R28).
    LeaderAsked,
    /// A leader that was given up was asked once more before a further candidacy (rule R28).
    LeaderAskedOnceMore,
    /// A silent leader answered and was kept (rule R28).
    LeaderKept,
    /// A leader left its inquiries unanswered and was given up.
    LeaderGivenUp,
    /// A leader answered an inquiry or a pre-vote with an append.
    LifeShown,
    /// A member that had long been silent was sent what it lacks when it asked (rule R28).
    BacklogSentWithLife,
    /// The presumed leader replied that it had stepped down.
    LeaderDenied,
    /// A pre-vote was answered only after the own leader had been asked.
    PreVoteAnsweredLate,
    /// A pre-vote was refused before the own leader had been asked, since it would be in any case.
    PreVoteRefusedEarly,
    /// A refusal of a later term named a leader, who was asked (rule R28).
    LeaderNamed,
    /// A pre-vote that waited was refused because the leader answered.
    PreVoteRefusedForLeader,
    /// The leader was given up, and the answers waited for the end of the promise (rule R7).
    PreVoteHeldByPromise,
    /// No waiting pre-candidate could win, so this member started an election (rule R18).
    StoodForOthers,
    /// A client waited, and the leader was asked because of it.
    LeaderAskedForClient,
    /// A leader without contact to a quorum learned that a client waits (rule R6).
    QuorumAskedForClient,
    // A follower and its log.
    /// An append was refused: the log has no such entry before it.
    AppendRefused,
    /// An append of a lower term was answered with the own term (rule R7).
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
    /// A hop relayed an append (rule R14).
    AppendRelayed,
    /// A copy of an append was not passed on again (rule R14).
    CopyNotPassedOn,
    /// The last of a chain acknowledged for several (rule R14).
    ChainAcknowledged,
    /// A refusal told of hops that had accepted before (rule R14).
    ChainBroken,
    /// Several acknowledgements were merged (rule R13).
    AcknowledgementsShared,
    /// A new term came before a shared acknowledgement was sent.
    AcknowledgementDropped,
    // A leader and its followers.
    /// A leader committed entries of earlier terms, by one of its own (§5.4.2).
    OldTermCommitted,
    /// A quorum holds entries of an earlier term alone, which are not counted (figure 8).
    OldTermNotCounted,
    /// An answer to a leadership that is over was dropped.
    AnswerToOldLeadership,
    /// A follower's log agrees where its hint says.
    HintShowedAgreement,
    /// A hint showed no agreement, and the leader looks further down.
    HintShowedNone,
    /// A refusal that was not new was ignored (rule R13).
    OldRefusalIgnored,
    /// A reply was overdue, so the leader resent.
    AnswerOverdue,
    /// An append that went along a chain was not answered in time (rule R16).
    RelayOverdue,
    /// A follower was silent to a direct message (rule R16).
    FollowerSuspected,
    /// A new leader suspected its silent predecessor (rule R16).
    SuspectedFromTheBeginning,
    /// A suspect answered.
    SuspectTrusted,
    /// A suspect answered, so the other suspects were asked, too (rule R16).
    OtherSuspectsAsked,
    /// A silent follower was left alone until the next heartbeat, because nothing needed it.
    SilenceAccepted,
    /// One more follower was brought in for a silent one.
    SubstituteSent,
    /// A batch went to others because its quorum had shrunk.
    QuorumWidened,
    /// The oldest batch was sent again because too few followers are healthy.
    OldestResent,
    /// A leader without a quorum asked fewer suspects than were due (rule R16).
    SuspectsAskedInTurn,
    /// A member was suspected sooner because another one had just been (rule R16).
    SuspicionsCameTogether,
    /// A timeout was treated as loss, not as a crash.
    SilenceTakenForLoss,
    /// A chain fell apart into direct sends because much is lost (rule R16).
    ChainFellApart,
    /// Too few followers were healthy for a batch.
    BatchWithoutQuorum,
    /// A backlog went out before the batch that it leaves no room for.
    BacklogSentFirst,
    /// An append was cut by its bytes (rule R19).
    AppendCutByBytes,
    /// The pipeline was full: a put waits for a commit.
    WindowFull,
    /// A follower that lags was sent what it lacks.
    LaggardSentEntries,
    /// A slow follower was left out of a quorum (rule R26).
    SlowLeftOut,
    /// A heartbeat asked a suspect whether it is alive.
    SuspectProbed,
    /// A message for the commit index alone was sent (`eager_commit`).
    CommitTold,
    /// All watchers had one heartbeat in a chain (rule R30).
    WatchersBeat,
    /// A watcher that fell silent was replaced (rule R30).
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
    /// Reads that waited were released by a round.
    ReadsReleasedByRound,
    /// Reads that waited were released by a lease.
    ReadsReleasedByLease,
    /// A batch on its way served as the round for reads.
    RoundSharedWithBatch,
    /// A broken chain was sent again as a chain (rule R32).
    ChainSentAgain,
    /// A hop answered for the rest of a route that it knew to hold the entries (rule R32).
    AcknowledgementRepeated,
    /// Too few followers were healthy for the reads' round: everyone was asked.
    RoundWithoutQuorum,
    // Disks.
    /// A member objected to an outdated disk (rule R43).
    OldDiskObjectedTo,
    // Settings.
    /// The settings were replaced.
    Retuned,
    /// The settings were replaced while this replica led.
    RetunedWhileLeading,
    /// The settings were replaced while a promise longer than the new one was in force (rule R7).
    RetunedUnderPromise,
}

impl Mark {
    /// The mark's name in tables.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// A set of marks.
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
