//! Membership changes, one voter at a time (dissertation §4.1).
//!
//! - `requests`: a member asks to join, or asks for a removal;
//! - `changes`: the leader carries out these requests, and transfers leadership.

mod changes;
pub(crate) mod requests;
