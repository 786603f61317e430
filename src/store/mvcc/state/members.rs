//! The members that the operator has asked for. The leader changes the core's configuration, one
//! step at a time, until it matches them.

use laconic_raft::Member;
use prost::Message;

use crate::api::MemberInfo;
use crate::error::Error;

/// The number of ranks in the core. A removed member's rank is reused only when all were used.
pub const RANKS: usize = 12;
/// The largest cluster.
pub const MAX_MEMBERS: usize = 9;
/// The incarnations reserved for each member that uses a rank.
const INCARNATIONS_PER_SLOT: u32 = 1 << 22;

/// The latest member with a given rank.
#[derive(Clone, PartialEq, Message)]
pub struct MemberSlot {
    /// The member as clients see it.
    #[prost(message, required, tag = "1")]
    pub member: MemberInfo,
    /// The member's first incarnation (number of a start), or 0 for an initial member (rule R39).
    #[prost(uint32, tag = "2")]
    pub first_incarnation: u32,
    /// The log index of the member's removal, or 0 if it is still a member.
    #[prost(uint64, tag = "3")]
    pub removed_at: u64,
}

impl MemberSlot {
    /// Whether the slot's member was removed.
    pub const fn is_removed(&self) -> bool {
        self.removed_at > 0
    }
}

impl MemberInfo {
    /// Whether the member has ever started. As in etcd, a member announces its name when it does.
    pub fn has_started(&self) -> bool {
        !self.name.is_empty()
    }
}

/// The members of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Members {
    /// The slots that were ever used, by rank.
    #[prost(message, repeated, tag = "1")]
    pub slots: Vec<MemberSlot>,
}

impl Members {
    /// The members of a new cluster, in the order of their ranks.
    pub fn initial(members: impl IntoIterator<Item = MemberInfo>) -> Members {
        let slots =
            members.into_iter().map(|member| MemberSlot { member, ..MemberSlot::default() });
        Members { slots: slots.collect() }
    }

    /// All slots, including those of removed members.
    pub fn slots_by_rank(&self) -> impl Iterator<Item = (Member, &MemberSlot)> {
        (0..).map(Member).zip(&self.slots)
    }

    /// The current members.
    pub fn current(&self) -> impl Iterator<Item = (Member, &MemberInfo)> {
        self.slots_by_rank()
            .filter(|(_, slot)| !slot.is_removed())
            .map(|(rank, slot)| (rank, &slot.member))
    }

    /// The current member with this ID.
    ///
    /// # Errors
    /// If there is none.
    pub fn find(&self, id: u64) -> Result<(Member, &MemberInfo), Error> {
        self.current().find(|(_, member)| member.id == id).ok_or(Error::MemberNotFound)
    }

    fn member_slot_mut(&mut self, id: u64) -> Result<&mut MemberSlot, Error> {
        let (rank, _) = self.find(id)?;
        Ok(&mut self.slots[rank.rank()])
    }

    fn check_urls(&self, new: &MemberInfo) -> Result<(), Error> {
        let others = self.current().filter(|(_, member)| member.id != new.id);
        let mut used = others.flat_map(|(_, member)| &member.peer_urls);
        if used.any(|url| new.peer_urls.contains(url)) { Err(Error::PeerUrlExists) } else { Ok(()) }
    }

    pub(super) fn add(&mut self, member: MemberInfo) -> Result<(), Error> {
        self.check_urls(&member)?;
        // Every new member starts as the core's only learner.
        if self.current().any(|(_, other)| other.is_learner) {
            return Err(Error::TooManyLearners);
        }
        if self.current().any(|(_, other)| !other.has_started()) {
            return Err(Error::NotEnoughStarted);
        }
        if self.current().count() == MAX_MEMBERS {
            return Err(Error::TooManyMembers);
        }
        if self.slots.len() < RANKS {
            self.slots.push(MemberSlot {
                member,
                first_incarnation: INCARNATIONS_PER_SLOT,
                removed_at: 0,
            });
            return Ok(());
        }
        // The rank that has been free the longest is the least likely to be in any log. The new
        // member's incarnations follow all of the old one's, so no member confuses them (rule R39).
        let free = self.slots.iter_mut().filter(|slot| slot.is_removed());
        let slot = free.min_by_key(|slot| slot.removed_at).ok_or(Error::TooManyMembers)?;
        let since = slot
            .first_incarnation
            .checked_add(INCARNATIONS_PER_SLOT)
            .ok_or(Error::TooManyMembers)?;
        *slot = MemberSlot { member, first_incarnation: since, removed_at: 0 };
        Ok(())
    }

    pub(super) fn update(&mut self, new: MemberInfo) -> Result<(), Error> {
        self.find(new.id)?;
        self.check_urls(&new)?;
        let member = &mut self.member_slot_mut(new.id)?.member;
        if new.peer_urls.is_empty() {
            // Without peer URLs, this is a member that publishes its name and client URLs after a
            // start.
            member.name = new.name;
            member.client_urls = new.client_urls;
        } else {
            member.peer_urls = new.peer_urls;
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, id: u64, index: u64) -> Result<(), Error> {
        // Without a voter that runs, the cluster could never commit again.
        let is_running_voter = |member: &MemberInfo| !member.is_learner && member.has_started();
        if !self.current().any(|(_, other)| other.id != id && is_running_voter(other)) {
            return Err(Error::NotEnoughStarted);
        }
        self.member_slot_mut(id)?.removed_at = index;
        Ok(())
    }

    pub(super) fn promote(&mut self, id: u64) -> Result<(), Error> {
        let member = &mut self.member_slot_mut(id)?.member;
        if !member.is_learner {
            return Err(Error::NotLearner);
        }
        member.is_learner = false;
        Ok(())
    }
}
