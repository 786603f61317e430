//! A fast path: tries the order of invocation as the linearization. That order respects real time,
//! so it is valid if each get returns the preceding put. Unanswered puts are assumed to have had no
//! effect.

use laconic_records::{AnswerKind, Text};
use rustc_hash::{FxHashMap, FxHashSet};

use super::operation::{Action, ClientOperation};

/// The keys whose operations the order of invocation does not explain.
pub(super) fn not_in_turn(operations: &[ClientOperation]) -> FxHashSet<&Text> {
    if operations.is_sorted_by_key(|operation| operation.invoked_at) {
        return unexplained(operations.iter());
    }
    let mut by_invocation: Vec<&ClientOperation> = operations.iter().collect();
    by_invocation.sort_by_key(|operation| operation.invoked_at);
    unexplained(by_invocation.into_iter())
}

/// The keys of which some get did not read what was put last before it.
fn unexplained<'a>(operations: impl Iterator<Item = &'a ClientOperation>) -> FxHashSet<&'a Text> {
    let mut held: FxHashMap<&Text, &str> = FxHashMap::default();
    let mut unclear = FxHashSet::default();
    for operation in operations {
        if !matches!(operation.answered, Some((_, AnswerKind::Ok))) {
            continue;
        }
        match &operation.action {
            Action::Put { value } => {
                held.insert(&operation.key, value);
            }
            Action::Get { value: Some(value) } => {
                // A key that was never put reads as the empty text.
                if held.get(&operation.key).copied().unwrap_or_default() != &**value {
                    unclear.insert(&operation.key);
                }
            }
            Action::Get { value: None } => {}
        }
    }
    unclear
}
