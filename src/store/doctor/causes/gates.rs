//! Names the admission gate at which slow requests have waited (rule R87).

use std::collections::BTreeSet;

use laconic_history::Wait;

use super::groups::Group;
use crate::model::advice::Advice;
use crate::model::context::Context;
use crate::model::kind::Kind;
use crate::model::phrases::list;
use crate::model::symptoms::Symptom;

/// The members at which most of the slow requests among `symptoms` have waited for admission.
fn members_with_full_gates(symptoms: &[Symptom]) -> BTreeSet<u8> {
    let queued = symptoms.iter().filter(|symptom| symptom.main_wait == Wait::Queue);
    let queued_requests: u64 = queued.clone().map(|symptom| symptom.slow_requests).sum();
    let slow_requests: u64 = symptoms.iter().map(|symptom| symptom.slow_requests).sum();
    let are_most = 2 * queued_requests > slow_requests;
    queued.filter(|_| are_most).map(|symptom| symptom.member).collect()
}

/// Adds the gate to each trouble whose requests have mostly waited there. If nothing explains why
/// the gate was full, the gate itself is the trouble.
pub fn blame(context: &Context, Group { suspects, symptoms, .. }: &mut Group) {
    let suspect = &mut suspects[0];
    let ranks = members_with_full_gates(symptoms);
    // A write that the leader holds back for its batch waits in the same stage.
    if ranks.is_empty() || suspect.kind == Kind::LongBatchWait || context.etcd().is_some() {
        return;
    }

    let names = Vec::from_iter(ranks.iter().map(|rank| context.name(*rank)));
    let words = format!(
        "Requests waited mostly at an admission gate of {}, which limits the work in progress.",
        list(names.clone())
    );
    suspect.description = match suspect.kind {
        Kind::Unexplained => format!("{words} No disk, link or CPU was found to be full."),
        // A gate admits more requests on a longer link, so distance alone should fill no gate.
        Kind::DistantMember => format!("{words} {}", suspect.description),
        _ => return suspect.add_sentence(&words),
    };
    suspect.kind = Kind::AdmissionGate;
    suspect.culprit = names.into();
    suspect.members = ranks.into_iter().collect();
    suspect.advice = Advice::from([
        "Spread the clients over all members, because each member has gates of its own.",
        "If the requests are large, send them to the leader, or make them smaller.",
    ]);
}
