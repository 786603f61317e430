//! The members that the operator has asked for. The leader changes the core's configuration, one
//! step at a time, until it matches them.

use laconic_raft::Member as Rank;
use prost::Message;

use crate::api::Member;
use crate::error::Error;

/// The number of ranks in the core. A removed member's rank is reused only when all were used.
pub const RANKS: usize = 12;
/// The largest cluster.
pub const MOST_MEMBERS: usize = 9;
/// The lives reserved for each member that uses a rank.
const LIVES_PER_SEAT: u32 = 1 << 22;

/// The latest member with a given rank.
#[derive(Clone, PartialEq, Message)]
pub struct Seat {
    /// The member as clients see it.
    #[prost(message, required, tag = "1")]
    pub member: Member,
    /// Its first life; 0 for an initial member (rule R39).
    #[prost(uint32, tag = "2")]
    pub since: u32,
    /// The index of its removal; 0 while it is a member.
    #[prost(uint64, tag = "3")]
    pub removed_at: u64,
}

/// The members of a cluster.
#[derive(Clone, PartialEq, Message)]
pub struct Members {
    /// The seats that were ever used, by rank.
    #[prost(message, repeated, tag = "1")]
    pub seats: Vec<Seat>,
}

impl Members {
    /// The members of a new cluster, in the order of their ranks.
    pub fn initial(members: impl IntoIterator<Item = Member>) -> Members {
        Members {
            seats: members.into_iter().map(|member| Seat { member, ..Seat::default() }).collect(),
        }
    }

    /// All seats, including those of removed members.
    pub fn ranked(&self) -> impl Iterator<Item = (Rank, &Seat)> {
        (0..).map(Rank).zip(&self.seats)
    }

    /// The current members.
    pub fn current(&self) -> impl Iterator<Item = (Rank, &Member)> {
        self.ranked()
            .filter(|(_, seat)| seat.removed_at == 0)
            .map(|(rank, seat)| (rank, &seat.member))
    }

    /// The current member with this ID.
    ///
    /// # Errors
    /// If there is none.
    pub fn find(&self, id: u64) -> Result<(Rank, &Member), Error> {
        self.current().find(|(_, member)| member.id == id).ok_or(Error::MemberNotFound)
    }

    fn seat(&mut self, id: u64) -> Result<&mut Seat, Error> {
        let (rank, _) = self.find(id)?;
        Ok(&mut self.seats[rank.rank()])
    }

    fn check_urls(&self, new: &Member) -> Result<(), Error> {
        let others = self.current().filter(|(_, member)| member.id != new.id);
        let mut used = others.flat_map(|(_, member)| &member.peer_urls);
        if used.any(|url| new.peer_urls.contains(url)) { Err(Error::PeerUrlExists) } else { Ok(()) }
    }

    pub(super) fn add(&mut self, member: Member) -> Result<(), Error> {
        self.check_urls(&member)?;
        // Every new member starts as the core's only learner.
        if self.current().any(|(_, other)| other.is_learner) {
            return Err(Error::TooManyLearners);
        }
        if self.current().any(|(_, other)| other.name.is_empty()) {
            return Err(Error::NotEnoughStarted);
        }
        if self.current().count() == MOST_MEMBERS {
            return Err(Error::TooManyMembers);
        }
        if self.seats.len() < RANKS {
            self.seats.push(Seat { member, since: LIVES_PER_SEAT, removed_at: 0 });
            return Ok(());
        }
        let free = self.seats.iter_mut().filter(|seat| seat.removed_at > 0);
        let seat = free.min_by_key(|seat| seat.removed_at).ok_or(Error::TooManyMembers)?;
        let since = seat.since.checked_add(LIVES_PER_SEAT).ok_or(Error::TooManyMembers)?;
        *seat = Seat { member, since, removed_at: 0 };
        Ok(())
    }

    pub(super) fn update(&mut self, new: Member) -> Result<(), Error> {
        self.find(new.id)?;
        self.check_urls(&new)?;
        let member = &mut self.seat(new.id)?.member;
        if new.peer_urls.is_empty() {
            (member.name, member.client_urls) = (new.name, new.client_urls);
        } else {
            member.peer_urls = new.peer_urls;
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, id: u64, index: u64) -> Result<(), Error> {
        let remains =
            |other: &Member| other.id != id && !other.is_learner && !other.name.is_empty();
        if !self.current().any(|(_, other)| remains(other)) {
            return Err(Error::NotEnoughStarted);
        }
        self.seat(id)?.removed_at = index;
        Ok(())
    }

    pub(super) fn promote(&mut self, id: u64) -> Result<(), Error> {
        let was_learner = std::mem::take(&mut self.seat(id)?.member.is_learner);
        if was_learner { Ok(()) } else { Err(Error::NotLearner) }
    }
}
