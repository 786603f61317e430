//! Asks all other members for their terms, because this member has lost its own (rule R67).

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use laconic_common::failure::REPLACE_MEMBER_ADVICE;
use laconic_mvcc::disk::TermBound;
use laconic_mvcc::state::{MemberSlot, Members};

use crate::flags::Flags;
use crate::member::identity::Identity;
use crate::peers::stalemate::{self, LogEnd, MemberLog, PeerStatus};
use crate::peers::{DialledConnection, Hello, dial, failed_start_notice};
use crate::security::tls::Tls;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A wait of this length may need the operator. The other members are reminded this often.
const WARN_AFTER: Duration = Duration::from_secs(15);

/// The other members' replies so far to the question for their terms.
struct TermReplies<'a> {
    identity: &'a Identity,
    /// The members that have ever run, by rank.
    slots: BTreeMap<u32, MemberSlot>,
    /// The last reply of each member ID. A member that is just stopping reports no status.
    peer_statuses: BTreeMap<u64, Option<PeerStatus>>,
    term_bound: Option<TermBound>,
}

impl TermReplies<'_> {
    /// Merges `members` into the known members. The list may be older or newer than earlier ones.
    fn merge_members(&mut self, members: &Members) {
        for (rank, slot) in members.slots_by_rank() {
            let known = self.slots.entry(rank.0.into()).or_default();
            if (slot.first_incarnation, slot.is_removed())
                >= (known.first_incarnation, known.is_removed())
            {
                known.clone_from(slot);
            }
        }
    }

    /// The current members other than this one, with their ranks.
    fn other_members(&self) -> Vec<(u32, MemberSlot)> {
        let mut others = Vec::from_iter(self.slots.clone());
        others.retain(|(rank, slot)| {
            *rank != self.identity.rank && !slot.is_removed() && slot.member.has_started()
        });
        others
    }

    /// The names of the members that have never answered.
    fn missing_members(&self) -> Vec<String> {
        let members = self.other_members().into_iter().map(|(_, slot)| slot.member);
        members.filter(|it| !self.peer_statuses.contains_key(&it.id)).map(|it| it.name).collect()
    }

    /// Asks each other member. Those that have answered are asked again, because they may remove a
    /// member that is missing.
    async fn ask(&mut self, hello: &Hello, tls: Option<&Tls>) {
        for (_, MemberSlot { member, .. }) in self.other_members() {
            let Ok(DialledConnection { hello_response, .. }) =
                dial(&member.peer_urls, tls, hello).await
            else {
                continue;
            };
            let is_expected = hello_response.cluster_id == self.identity.cluster_id
                && hello_response.member_id == member.id
                && self.identity.origin.conflict_with(hello_response.origin).is_none();
            if let Some(term_bound) = hello_response.term_bound.filter(|_| is_expected) {
                self.term_bound = Some(term_bound.merge(self.term_bound.unwrap_or_default()));
                self.peer_statuses.insert(member.id, hello_response.peer_status);
                self.merge_members(&hello_response.members);
            }
        }
    }

    /// The advice for the operator, if each missing member has lost its term too and waits in the
    /// same way. This member has the name `own_name`, and its log ends at `own_end`.
    fn advice(&self, own_name: &str, own_end: LogEnd) -> Option<String> {
        let peer_statuses = || self.peer_statuses.values().flatten();
        let id = self.identity.member_id;
        let mut parties =
            vec![MemberLog { name: own_name.into(), id, log_end: own_end, is_waiting: true }];
        for (rank, MemberSlot { member, .. }) in self.other_members() {
            let (log_end, is_waiting) = match self.peer_statuses.get(&member.id) {
                Some(peer_status) => (peer_status.as_ref()?.end, false),
                None => {
                    (*peer_statuses().find_map(|peer_status| peer_status.waiting.get(&rank))?, true)
                }
            };
            parties.push(MemberLog { name: member.name, id: member.id, log_end, is_waiting });
        }
        // Sort, so that all members give the same advice.
        parties.sort_by(|one, other| one.name.cmp(&other.name));
        Some(stalemate::advice(&parties, peer_statuses().any(|peer_status| peer_status.has_leader)))
    }
}

/// Collects the terms of all other members. It waits for each, because any of them may be the only
/// one that knows of this member's last vote. Returns `None` if there is no other member. The
/// readable part of this member's log ends at `end`.
pub async fn ask_all_for_terms(
    flags: &Flags,
    tls: Option<&Tls>,
    identity: &Identity,
    end: LogEnd,
) -> Option<TermBound> {
    let mut answers = TermReplies {
        identity,
        slots: BTreeMap::new(),
        peer_statuses: BTreeMap::new(),
        term_bound: None,
    };
    answers.merge_members(&identity.known_members);
    let name = flags.name.clone();
    let mut hello = Hello { rank: identity.rank, name, waits_at: Some(end), ..Hello::default() };
    let mut logged = None;
    let mut remind_at = Instant::now() + WARN_AFTER;
    loop {
        answers.ask(&hello, tls).await;
        hello.lifecycle_notice.clear();
        let missing = answers.missing_members();
        if missing.is_empty() {
            return answers.term_bound;
        }
        let advice = answers.advice(&flags.name, end);
        let is_news = advice.is_some() && advice != logged;
        if is_news || Instant::now() >= remind_at {
            let line = advice.unwrap_or_else(|| still_waiting(&missing, end));
            if logged.as_ref() != Some(&line) {
                tracing::error!("{line}");
            }
            hello.lifecycle_notice = failed_start_notice(&line);
            logged = Some(line);
            remind_at = Instant::now() + WARN_AFTER;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn still_waiting(missing: &[String], end: LogEnd) -> String {
    format!(
        "still waiting for {}: start and upgrade them, or remove those that are gone. If they wait \
         in the same way, {REPLACE_MEMBER_ADVICE}. This member's log ends at {end}",
        missing.join(", ")
    )
}
