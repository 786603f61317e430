//! The path of an append along a chain.

use std::fmt;

use crate::types::{MAX_RANKS, Member, MemberSet};

/// The most followers on a route: enough for a quorum of 21 replicas.
pub const MAX_HOPS: usize = 10;

/// How many bits a hop takes up in a route.
const HOP_BITS: usize = 6;

/// The members that an append still has to visit, its receiver first (rule R14). It is empty only
/// in a datagram to everyone.
///
/// The route is packed into one number because every append copies it. Each hop is its rank plus
/// one, starting at the lowest bits.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Route(u64);

const _: () = assert!(MAX_HOPS * HOP_BITS <= 64 && MAX_RANKS < 1 << HOP_BITS);

impl Route {
    /// The empty route of a broadcast.
    pub const EVERYONE: Route = Route(0);

    /// The route straight to `member`, without a relay.
    pub fn direct(member: Member) -> Route {
        Route::through(&[member]).unwrap_or(Route::EVERYONE)
    }

    /// Through `members` in this order; `None` if there are too many or one occurs twice.
    pub fn through(members: &[Member]) -> Option<Route> {
        if members.len() > MAX_HOPS {
            return None;
        }
        let mut visited = MemberSet::EMPTY;
        let mut route = Route::EVERYONE;
        for (place, member) in members.iter().enumerate() {
            if member.rank() >= MAX_RANKS || visited.contains(*member) {
                return None;
            }
            visited.insert(*member);
            route.0 |= (member.rank() as u64 + 1) << (place * HOP_BITS);
        }
        Some(route)
    }

    /// The hops in order.
    pub fn iter(self) -> impl ExactSizeIterator<Item = Member> {
        (0..self.len()).map(move |place| {
            let hop = (self.0 >> (place * HOP_BITS)) % (1 << HOP_BITS);
            Member(hop as u8 - 1)
        })
    }

    /// The first member on the route.
    pub fn first(self) -> Option<Member> {
        self.iter().next()
    }

    /// How many hops are left.
    pub const fn len(self) -> usize {
        (u64::BITS - self.0.leading_zeros()).div_ceil(HOP_BITS as u32) as usize
    }

    /// Whether the route has no hops, as in a datagram to everyone.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The route without its first hop.
    pub const fn rest(self) -> Route {
        Route(self.0 >> HOP_BITS)
    }

    /// The hops as a set.
    pub fn members(self) -> MemberSet {
        self.iter().collect()
    }
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
