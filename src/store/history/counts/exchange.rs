//! Who sent a sampled request, and when it was answered. A profiler finds from that which clients
//! wait for their answers. No member can tell alone, because etcd's clients take turns at all
//! members.

use laconic_raft::Micros;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::prefix::prefixes;
use crate::served::{ServedRequest, Stage};

/// How many prefixes of a key name its resource, as in `/registry/pods/`.
const RESOURCE_DEPTH: usize = 2;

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
    pub(crate) fn of(served: &ServedRequest) -> Exchange {
        // The client may have its answer, and ask again, before the member notes that it is sent.
        let sending = served.stages.iter().find(|(stage, _)| *stage == Stage::Send);
        let took = Micros(served.tally.busy_us).since(sending.map_or(Micros(0), |it| it.1));
        let prefix = prefixes(&served.key).take(RESOURCE_DEPTH).last().unwrap_or_default();

        Exchange {
            took_us: took.0.try_into().unwrap_or(u32::MAX),
            connection: served.connection as u32,
            client: xxh3_64(served.client.as_bytes()) as u32,
            prefix: xxh3_64(prefix) as u32,
        }
    }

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
