//! The reasons to drop a datagram or to refuse a request.

use serde::Serialize;
use strum::{IntoStaticStr, VariantArray};

/// Why a datagram was dropped, or a request in it refused.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, Serialize, VariantArray, IntoStaticStr, thiserror::Error,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[repr(u8)]
pub enum Garbage {
    /// Longer than UDP allows.
    #[error("longer than a datagram can be")]
    Oversized = 0,
    /// Not a JSON object, or a value has the wrong type.
    #[error("not a valid JSON message")]
    Malformed = 1,
    /// A key that the datagram's type needs is missing.
    #[error("a key is missing")]
    MissingKey = 2,
    /// The sender, or a replica that it names, is no member.
    #[error("names a replica that is not a member")]
    Stranger = 3,
    /// A replica does not accept this type.
    #[error("unknown type")]
    UnknownType = 4,
    /// A value that no correct replica sends.
    #[error("contradicts itself")]
    Contradiction = 5,
    /// A put that no append can carry.
    #[error("a put too long for an append")]
    LongCommand = 6,
    /// A get whose value, under its MID, no datagram can carry.
    #[error("a get whose answer is longer than a datagram can be")]
    LongAnswer = 7,
    /// A request that arrived while the queue was full (rule R33).
    #[error("too many requests wait")]
    Overload = 8,
}

impl Garbage {
    /// The reason's name in records.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether this is the reason to refuse a sound request, not to drop a datagram.
    pub const fn is_of_sound_request(self) -> bool {
        matches!(self, Garbage::LongCommand | Garbage::LongAnswer | Garbage::Overload)
    }

    /// Every reason.
    pub const ALL: [Garbage; Garbage::VARIANTS.len()] = *Garbage::VARIANTS.first_chunk().unwrap();
}
