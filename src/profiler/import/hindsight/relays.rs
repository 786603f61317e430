//! Whether followers pass appends on to each other, as in a chain.

use laconic_raft::{Index, Kind, Member, Term};

use crate::log::{Line, messages};
use crate::message::SeenMessage;

/// How many appends that a replica got are remembered until it passes them on.
const REMEMBERED: usize = 8;

/// What an append with entries says, and who sent it.
type Got = (Member, Option<Term>, Option<Index>, Option<u32>);

/// Whether more than one append with entries in ten repeats what its sender has just got.
pub(super) fn are_a_rule(lines: &[Line], replicas: usize) -> bool {
    let mut got: Vec<Vec<Got>> = vec![Vec::new(); replicas];
    let (mut relays, mut all) = (0, 0);
    let with_entries = |message: &&SeenMessage| {
        message.kind == Some(Kind::Append) && message.entries.unwrap_or_default() > 0
    };
    for message in messages(lines).map(|(_, message)| message).filter(with_entries) {
        let SeenMessage { from, to, term, index, entries, .. } = *message;
        let is_same =
            |known: &Got| known.0 != to && (known.1, known.2, known.3) == (term, index, entries);
        all += 1;
        relays += usize::from(got[from.rank()].iter().any(is_same));
        if message.is_received() {
            let own = &mut got[to.rank()];
            own.truncate(REMEMBERED - 1);
            own.insert(0, (from, term, index, entries));
        }
    }
    relays * 10 > all
}
