//! Leader election (§5.2).
//!
//! - `inquiry`: a follower checks that its silent leader is really gone;
//! - `failover`: a closed or refused connection shortens that check;
//! - `voting`: pre-votes and votes, until a candidate becomes the leader.

pub(crate) mod failover;
pub(crate) mod inquiry;
pub(crate) mod voting;
