//! Who sent a sampled request, and when it was answered. A profiler finds from that which clients
//! wait for their answers. No member can tell alone, because etcd's clients take turns at all
//! members.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};

/// The sender and the duration of one request. In JSON it is a list of its four numbers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "[u32; 4]", into = "[u32; 4]")]
pub struct Exchange {
    /// The time from the request's arrival until its answer was ready, in microseconds.
    pub took_us: u32,
    /// A number that differs between the connections of one member.
    pub connection: u32,
    /// A hash of the client's name.
    pub client: u32,
    /// A hash of a short prefix of the request's key.
    pub prefix: u32,
}

impl Exchange {
    /// The time from the request's arrival until its answer was ready.
    pub fn took(self) -> Micros {
        Micros(self.took_us.into())
    }
}

impl From<[u32; 4]> for Exchange {
    fn from([took_us, connection, client, prefix]: [u32; 4]) -> Exchange {
        Exchange { took_us, connection, client, prefix }
    }
}

impl From<Exchange> for [u32; 4] {
    fn from(Exchange { took_us, connection, client, prefix }: Exchange) -> [u32; 4] {
        [took_us, connection, client, prefix]
    }
}
