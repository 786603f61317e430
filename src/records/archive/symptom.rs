//! The problems found in another program, as `run.json` stores them.

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

/// The kinds of problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum SymptomKind {
    /// The program never answered a request.
    Failed,
    /// A replica exited without being killed.
    Exited,
    /// A replica was sent a message before it had said hello.
    LateHello,
    /// The run failed a check, and no other problem explains that.
    FailedCheck,
    /// Puts that were answered `ok` are missing from a later leader's log.
    LostPuts,
    /// Keys and values never reach the followers.
    EmptyEntries,
    /// Followers delete entries that they have confirmed.
    ForgottenEntries,
    /// A get returned a value that an acknowledged put had replaced.
    OldValue,
    /// A put was answered `ok` before a majority had it.
    EarlyOk,
    /// A put is answered only when the next one is committed.
    LateAnswers,
    /// Puts queue, since each append has one entry.
    OneEntryAtATime,
    /// Puts died with the leader, which kept them until its timer fired.
    LostWaiting,
    /// Clients get `fail`, mostly while there is no leader.
    FailsWithoutLeader,
    /// Requests were never answered.
    Unanswered,
    /// An election begins though the leader lives.
    NeedlessElection,
    /// Requests are answered again, mostly by a new leader.
    AnsweredTwice,
    /// Replicas that do not lead send clients to each other.
    RedirectCircle,
    /// Candidates get into each other's way.
    ElectionStorm,
    /// There is no leader for a long time.
    NoLeader,
    /// The whole log goes out each time.
    WholeLog,
    /// Empty appends are refused, and only then entries go out.
    RefusalsFirst,
    /// Answers go to replicas that did not ask.
    AnswersToAll,
    /// Entries go out again before an answer can be back.
    HastyResends,
    /// Puts that came together go out one by one.
    OneByOne,
    /// Heartbeats go to those who have just had an append.
    BesideAppends,
    /// Messages bring nothing but a commit index.
    CommitAlone,
    /// Reads cost a round to everyone.
    ReadRounds,
    /// Heartbeats are more frequent than the election timeout asks for.
    FrequentHeartbeats,
    /// Some puts wait until a timer fires.
    WaitsForTimer,
    /// Most puts wait until a timer fires.
    MostWaitForTimer,
    /// Messages that are not part of Raft.
    OtherMessages,
}

impl SymptomKind {
    /// Its name in reports.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Its title in reports.
    pub const fn title(self) -> &'static str {
        match self {
            SymptomKind::Failed => "The program does not run",
            SymptomKind::Exited => "A replica exits by itself",
            SymptomKind::LateHello => "A replica says hello too late",
            SymptomKind::FailedCheck => "The run fails a check",
            SymptomKind::LostPuts => "Acknowledged puts are lost",
            SymptomKind::EmptyEntries => "Keys and values never reach the followers",
            SymptomKind::ForgottenEntries => "Followers delete entries that they have confirmed",
            SymptomKind::OldValue => "A get returned an old value",
            SymptomKind::EarlyOk => "Puts are acknowledged too early",
            SymptomKind::LateAnswers => "Puts are answered only after the next put",
            SymptomKind::OneEntryAtATime => "Puts queue: each append has one entry",
            SymptomKind::LostWaiting => "Puts are lost while they wait for a timer",
            SymptomKind::FailsWithoutLeader => "Clients get fail instead of a redirect",
            SymptomKind::Unanswered => "Requests are never answered",
            SymptomKind::NeedlessElection => "Elections start although the leader is alive",
            SymptomKind::AnsweredTwice => "Requests are answered twice",
            SymptomKind::RedirectCircle => "Clients are redirected in a circle",
            SymptomKind::ElectionStorm => "Candidates keep each other from winning",
            SymptomKind::NoLeader => "There is no leader for a long time",
            SymptomKind::WholeLog => "Each append has the whole log",
            SymptomKind::RefusalsFirst => "Entries are sent only after a refusal",
            SymptomKind::AnswersToAll => "Replies are sent to everyone",
            SymptomKind::HastyResends => "Entries are sent again too soon",
            SymptomKind::OneByOne => "One append for each put",
            SymptomKind::BesideAppends => "Heartbeats right after appends",
            SymptomKind::CommitAlone => "Extra messages for each commit",
            SymptomKind::ReadRounds => "Each get asks all followers",
            SymptomKind::FrequentHeartbeats => "Heartbeats are too frequent",
            SymptomKind::WaitsForTimer => "Some puts wait for a timer",
            SymptomKind::MostWaitForTimer => "Most puts wait for a timer",
            SymptomKind::OtherMessages => "Messages that are not part of Raft",
        }
    }

    /// The priority: programs that do not run, wrong answers, missing answers, then messages, then
    /// latency.
    pub const fn rank(self) -> u8 {
        match self {
            SymptomKind::Failed | SymptomKind::Exited => 0,
            SymptomKind::EmptyEntries | SymptomKind::ForgottenEntries | SymptomKind::LostPuts => 1,
            SymptomKind::OldValue => 2,
            SymptomKind::EarlyOk => 3,
            SymptomKind::LateAnswers
            | SymptomKind::LateHello
            | SymptomKind::FailedCheck
            | SymptomKind::OneEntryAtATime
            | SymptomKind::LostWaiting
            | SymptomKind::FailsWithoutLeader
            | SymptomKind::Unanswered
            | SymptomKind::NeedlessElection
            | SymptomKind::RedirectCircle
            | SymptomKind::ElectionStorm
            | SymptomKind::NoLeader
            | SymptomKind::WholeLog => 4,
            SymptomKind::AnsweredTwice | SymptomKind::MostWaitForTimer => 5,
            SymptomKind::WaitsForTimer => 7,
            _ => 6,
        }
    }

    /// Whether it can be why a run failed.
    pub const fn explains_failure(self) -> bool {
        self.rank() <= 4
    }

    /// Whether the problem is wasted messages.
    pub const fn is_waste(self) -> bool {
        self.rank() == 6
    }
}

/// Something that was found.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Symptom {
    /// What it is.
    pub disease: SymptomKind,
    /// What happens, and how often.
    pub what: String,
    /// An example, with time and replicas; a story if answers were wrong.
    pub example: Vec<String>,
    /// What to change in the program.
    pub change: String,
    /// How many messages between replicas that would save.
    pub saving: u64,
}
