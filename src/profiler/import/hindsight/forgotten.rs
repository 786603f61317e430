//! Entries that followers had confirmed and then lacked.

use super::leaderships::Leadership;
use crate::symptoms::{Symptom, SymptomKind, seconds, symptom};

/// The finding, if that happened more than by chance.
pub(super) fn finding(leaderships: &[Leadership]) -> Option<Symptom> {
    let all = || leaderships.iter().flat_map(|led| &led.forgotten);
    let (times, example) = (all().count(), all().next()?);
    if times < 3 {
        return None;
    }
    let change = "Each time it had been sent an append without entries in between, which begins \
                  earlier in the log. Such an append must not delete anything. Delete entries only \
                  if one in the append has the same index and another term.";
    let what = format!(
        "{times} times a follower refused an append because it lacked the entry that it had \
             confirmed last. A majority may have counted on that entry, so a put that was answered \
             ok can be lost."
    );
    let (by, index) = (example.by, example.index);
    let [confirmed, refused] = [example.confirmed_at, example.refused_at].map(seconds);
    let example =
        format!("{by} confirmed entry {index} at {confirmed} and lacked it at {refused}.");
    Some(symptom(SymptomKind::ForgottenEntries, what, &[example], change))
}
