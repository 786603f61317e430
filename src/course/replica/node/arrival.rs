//! The inputs of a replica, and how a datagram becomes one.

use laconic_raft::message::{AppendReply, VoteReply};
use laconic_raft::{Member, Message, Term, Tuning};
use laconic_records::{Address, Garbage, Membership};

use crate::interface::Request;
use crate::wire::{BadRequest, Datagram, Payload, decode, decode_bad_request};

/// An input of a replica.
#[derive(Clone, Debug)]
pub enum Arrival {
    /// Its deadline has come.
    Wake,
    /// The kernel reported the queue of this replica's socket at the simulator, after all datagrams
    /// were sent (rule R27).
    Unread {
        /// The buffer space that unread datagrams use, in bytes. `None`: the kernel can never
        /// report it.
        bytes: Option<u64>,
    },
    /// New settings, which must have been checked.
    Retune(Box<Tuning>),
    /// A datagram from another replica.
    Peer {
        /// The sending replica.
        from: Member,
        /// The sender's running count of messages.
        number: u64,
        /// The message.
        message: Message,
    },
    /// A client's request.
    Request(Request),
    /// A client's request that cannot be served. It is answered `fail`, so that no request goes
    /// unanswered.
    BadRequest {
        /// All that is known of it.
        request: BadRequest,
        /// What is wrong with it.
        reason: Garbage,
        /// Length of the datagram, in bytes.
        bytes: usize,
    },
    /// An unusable datagram.
    Garbage {
        /// Why they cannot be used.
        reason: Garbage,
        /// Length of the datagram, in bytes.
        bytes: usize,
    },
}

/// A term and its leader, as the answer of another member names them.
pub type Named = (Term, Member);

/// The term and leader that a reply names in its header. Appends and pre-vote replies carry the
/// leader in the message itself.
pub fn named_by(members: &Membership, datagram: &Datagram) -> Option<Named> {
    match &datagram.payload {
        Payload::Peer { message: Message::AppendReply(AppendReply { term, .. }), .. }
        | Payload::Peer { message: Message::VoteReply(VoteReply { term, .. }), .. } => {
            members.member(datagram.leader).map(|leader| (*term, leader))
        }
        _ => None,
    }
}

impl Arrival {
    /// Like [`Arrival::of`], and also returns the leader that the datagram names.
    pub fn and_named(members: &Membership, bytes: &[u8]) -> (Arrival, Option<Named>) {
        let datagram = decode(members, bytes);
        let named = datagram.as_ref().ok().and_then(|datagram| named_by(members, datagram));
        (Arrival::of_decoded(members, bytes, datagram), named)
    }

    /// Classifies a datagram for the replica `members.me()`. Datagrams meant for the simulator
    /// count as garbage.
    pub fn of(members: &Membership, bytes: &[u8]) -> Arrival {
        Arrival::and_named(members, bytes).0
    }

    fn of_decoded(
        members: &Membership,
        bytes: &[u8],
        datagram: Result<Datagram, Garbage>,
    ) -> Arrival {
        let garbage = |reason| Arrival::Garbage { reason, bytes: bytes.len() };
        match datagram {
            Ok(Datagram { source, payload: Payload::Peer { number, message }, .. }) => {
                match members.member(source).filter(|from| *from != members.me()) {
                    Some(from) => Arrival::Peer { from, number, message },
                    None => garbage(Garbage::Stranger),
                }
            }
            Ok(Datagram {
                source, leader, payload: Payload::Request { mid, operation }, ..
            }) => {
                if may_be_client(members, source) {
                    Arrival::Request(Request { client: source, leader, mid, operation })
                } else {
                    garbage(Garbage::Contradiction)
                }
            }
            Ok(_) => garbage(Garbage::UnknownType),
            Err(reason) => {
                let refused = decode_bad_request(bytes);
                match refused.filter(|request| may_be_client(members, request.client)) {
                    Some(request) => Arrival::BadRequest { request, reason, bytes: bytes.len() },
                    None => garbage(reason),
                }
            }
        }
    }
}

/// Whether a client can have this ID. An answer to a member's ID, or to everyone, would reach no
/// client.
fn may_be_client(members: &Membership, address: Address) -> bool {
    address != Address::EVERYONE && members.member(address).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Answers go to the sender. A sender that cannot be a client gets none, not even `fail`.
    #[test]
    fn only_who_can_be_a_client_is_answered() {
        let members = Membership::new(Address(0), &[Address(1), Address(2)]).unwrap();
        let asks = |source: &str, rest: &str| {
            let text = format!(
                r#"{{"src": "{source}", "dst": "0000", "leader": "FFFF", "type": "put",
                    "MID": "m", "key": "k"{rest}}}"#
            );
            match Arrival::of(&members, text.as_bytes()) {
                Arrival::Request(request) => format!("serve {}", request.client),
                Arrival::BadRequest { request, .. } => format!("refuse {}", request.client),
                Arrival::Garbage { .. } => "nothing".to_owned(),
                other => panic!("{other:?}"),
            }
        };
        let (sound, bad) = (r#", "value": "v""#, "");
        assert_eq!([asks("0100", sound), asks("0100", bad)], ["serve 0100", "refuse 0100"]);
        for nobody in ["FFFF", "0000", "0001"] {
            assert_eq!([asks(nobody, sound), asks(nobody, bad)], ["nothing"; 2], "{nobody}");
        }
    }
}
