//! Compares a diagnosis with the faults that were injected.

use laconic_doctor::{Diagnosis, Kind, Severity, Trouble};

use super::faults::{Fault, InjectedFault};
use super::recording::name_of;

/// The placeholder for the diagnosed cause of a fault that the diagnosis does not mention.
const NOT_NAMED: &str = "not named";

/// How good one diagnosis is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Grade {
    /// The diagnosis names the cause and the member of an injected fault, makes no false claim, and
    /// leaves no symptom unexplained.
    Right,
    /// The diagnosis makes no false claim, but it names no injected fault or leaves symptoms
    /// unexplained.
    Missed,
    /// The diagnosis names a cause or a member that belongs to no injected fault.
    Wrong,
}

/// The result of one run.
#[derive(Clone, Debug)]
pub struct GradedRun {
    /// Whether client requests failed or were slow.
    pub has_client_impact: bool,
    /// How good the diagnosis is.
    pub grade: Grade,
    /// Each fault, and the cause that was named for it. A wrong cause counts for the first fault.
    pub diagnosed_causes: Vec<(&'static str, &'static str)>,
}

/// The cause that `trouble` claims; `None` if it only states an effect.
fn cause_of(trouble: &Trouble) -> Option<&'static str> {
    Some(match trouble.kind {
        Kind::Unexplained
        | Kind::AdmissionGate
        | Kind::Unknown
        | Kind::NoLeader
        | Kind::LostMajority
        | Kind::ImpossibleGoal => {
            return None;
        }
        Kind::Crash | Kind::Restart | Kind::MissingMember => "down",
        Kind::PausedProcess | Kind::Pause => "CPU",
        Kind::SlowLeaderDisk | Kind::SlowFollowerDisk | Kind::StalledDisk => "disk",
        Kind::SlowApply => "apply",
        Kind::Partition | Kind::FlappingLink => "cut",
        Kind::DistantMember => "far",
        _ => "other",
    })
}

impl InjectedFault {
    fn is_cause(&self, trouble: &Trouble) -> bool {
        let cause = match self.fault {
            Fault::Crash | Fault::PowerLoss => "down",
            // The doctor cannot reach a member that is still paused, so it rightly reports that
            // member as down.
            Fault::Pause if trouble.kind == Kind::MissingMember => "down",
            Fault::Pause | Fault::Throttling => "CPU",
            Fault::DiskStall | Fault::SlowDisk => "disk",
            Fault::SlowApply => "apply",
            Fault::MemberCutOff | Fault::LinkCut | Fault::LinkCutOneWay => "cut",
            Fault::SilentConnection => "cut",
            Fault::Distance => "far",
        };
        let is_named = |host: &usize| trouble.members.contains(&name_of(*host));
        cause_of(trouble) == Some(cause) && self.hosts.iter().any(is_named)
    }
}

/// Whether the faults account for all that `trouble` claims.
fn is_true(trouble: &Trouble, injected: &[InjectedFault]) -> bool {
    let causes = Vec::from_iter(injected.iter().filter(|fault| fault.is_cause(trouble)));
    let is_faulty =
        |name: &str| causes.iter().flat_map(|it| &it.hosts).any(|it| name_of(*it) == name);
    // A link has two ends, and only one need be at fault.
    let is_link = matches!(cause_of(trouble), Some("cut" | "far"));
    !causes.is_empty() && (is_link || trouble.members.iter().all(|name| is_faulty(name)))
}

impl GradedRun {
    pub(super) fn of(
        injected: &[InjectedFault],
        diagnosis: &Diagnosis,
        has_client_impact: bool,
    ) -> GradedRun {
        let claims = || diagnosis.troubles.iter().filter(|trouble| cause_of(trouble).is_some());
        let wrong = claims().find(|it| it.severity > Severity::Note && !is_true(it, injected));
        let lacks_cause = |it: &Trouble| matches!(it.kind, Kind::Unexplained | Kind::AdmissionGate);
        let is_explained = claims().any(|trouble| is_true(trouble, injected))
            && !diagnosis.troubles.iter().any(lacks_cause);
        let mut diagnosed_causes = Vec::from_iter(injected.iter().map(|fault| {
            let named = claims().find(|trouble| fault.is_cause(trouble)).and_then(cause_of);
            (fault.fault.name(), named.unwrap_or(NOT_NAMED))
        }));
        if let Some((first, wrong)) = diagnosed_causes.first_mut().zip(wrong) {
            first.1 = if cause_of(wrong) == Some(first.1) { "wrong member" } else { "wrong cause" };
        }
        let grade = match wrong {
            Some(_) => Grade::Wrong,
            None if is_explained => Grade::Right,
            None => Grade::Missed,
        };
        GradedRun { has_client_impact, grade, diagnosed_causes }
    }
}
