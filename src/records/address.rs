//! The ID by which records, data directories and datagrams name a replica or a client.

use std::fmt;
use std::str::FromStr;

use laconic_raft::Member;

/// The address of the clients of a store's member with rank 0.
const FIRST_STORE_CLIENTS: u16 = 0xC000;

/// An ID as datagrams carry it: four hex digits. Each replica and each client has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address(pub u16);

impl Address {
    /// `FFFF` as a destination: every other replica.
    pub const EVERYONE: Address = Address(0xFFFF);
    /// `FFFF` as a leader: no leader is known.
    pub const UNKNOWN: Address = Address(0xFFFF);

    /// The address that all clients of a store's `member` share. They are too many for 16 bits.
    pub fn of_store_clients(member: Member) -> Address {
        Address(FIRST_STORE_CLIENTS + u16::from(member.0))
    }

    /// The member whose clients have this address in a store's records, if there is one.
    pub fn member_of_store_client(self) -> Option<Member> {
        let rank = self.0.checked_sub(FIRST_STORE_CLIENTS)?;
        u8::try_from(rank).ok().map(Member)
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04X}", self.0)
    }
}

/// Why a text is not an ID.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("an ID is four hex digits, not {0:?}")]
pub struct BadAddress(pub String);

impl FromStr for Address {
    type Err = BadAddress;
    fn from_str(text: &str) -> Result<Address, BadAddress> {
        if text.len() != 4 || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            return Err(BadAddress(text.to_owned()));
        }
        u16::from_str_radix(text, 16).map(Address).map_err(|_| BadAddress(text.to_owned()))
    }
}

impl serde::Serialize for Address {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(self)
    }
}

impl<'de> serde::Deserialize<'de> for Address {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Address, D::Error> {
        struct Visitor;
        impl serde::de::Visitor<'_> for Visitor {
            type Value = Address;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an ID of four hex digits")
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Address, E> {
                text.parse().map_err(E::custom)
            }
        }
        from.deserialize_str(Visitor)
    }
}
