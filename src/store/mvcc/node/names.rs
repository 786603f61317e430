//! The identifiers of clients and requests in the records. A record identifies a client by a 16-bit
//! address. The store has too many clients for that, so all clients of one member share an address.

use laconic_raft::Member;
use laconic_records::Address;

use crate::command::{Origin, RequestId};

/// The address of the clients of `member`.
pub(super) fn client_address(member: Member) -> Address {
    Address::of_store_clients(member)
}

/// A number for a request that differs between members, and between the starts of one member.
pub(super) fn request_number(origin: Origin, request: RequestId) -> u64 {
    let member = u64::from(origin.member.0) << 56;
    let incarnation = u64::from(origin.incarnation as u16) << 40;
    member ^ incarnation ^ request
}
