//! Aligns the members' clocks from their messages.

use std::collections::{BTreeMap, HashMap};

use laconic_raft::Member;
use laconic_records::{Fact, Record};

/// The offset to add to each member's times to convert them to the clock of one reference member.
/// `guesses` come from the members' own wall clocks, and are kept for a member that exchanged no
/// messages.
///
/// The fastest message in each direction is assumed to take equally long. So the error is at most
/// half a round trip, and no message between two aligned members arrives before it was sent.
pub fn offsets(records: &[Record], guesses: &BTreeMap<Member, i64>) -> BTreeMap<Member, i64> {
    let sent_at: HashMap<(Member, u64), u64> = records
        .iter()
        .filter_map(|record| match record.fact {
            Fact::Sent { number, .. } => Some(((record.source, number), record.at.0)),
            _ => None,
        })
        .collect();
    // For each direction: the number of messages, and the smallest difference of the two clocks.
    let mut links = BTreeMap::<(Member, Member), (u64, i64)>::new();
    for record in records {
        if let Fact::Received { from, number, .. } = record.fact
            && let Some(sent_at) = sent_at.get(&(from, number))
        {
            let (count, least) = links.entry((from, record.source)).or_insert((0, i64::MAX));
            *count += 1;
            *least = (record.at.0 as i64 - *sent_at as i64).min(*least);
        }
    }
    let mut offsets = BTreeMap::new();
    for (&member, &guess) in guesses {
        offsets.entry(member).or_insert(guess);
        while let Some((next, offset)) = next_to_align(&links, &offsets) {
            offsets.insert(next, offset);
        }
    }
    offsets
}

/// A member that is not aligned yet but talks to one that is, and its offset. The busiest link is
/// chosen, because it has most likely carried a message without delay.
fn next_to_align(
    links: &BTreeMap<(Member, Member), (u64, i64)>,
    offsets: &BTreeMap<Member, i64>,
) -> Option<(Member, i64)> {
    let to_unaligned = links.iter().filter(|((_, to), _)| !offsets.contains_key(to));
    let candidates = to_unaligned.filter_map(|(&(from, to), (count, there))| {
        let (_, back) = links.get(&(to, from))?;
        Some((*count, to, offsets.get(&from)? - (there - back) / 2))
    });
    candidates.max().map(|(_, member, offset)| (member, offset))
}
