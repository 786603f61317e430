//! The pools of the memory for unread answers, and one answer's permit in a pool.

use laconic_mvcc::admission::ConcurrencyLimit;

use crate::member::gate::{AdmissionTicket, Gate};

/// A response below this size needs no memory permit. The limit on streams bounds the number of
/// such responses.
pub const UNCOUNTED_RESPONSE_BYTES: usize = 16 << 10;

/// A part of the memory for unread responses. A pool admits responses until it is full, so the last
/// response may exceed its size. Otherwise a response that is larger than the pool could never be
/// sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryPool {
    index: usize,
    pub bytes: u64,
    max_response_bytes: u64,
}

/// The pool that is open to every answer.
pub const COMMON_POOL: MemoryPool =
    MemoryPool { index: 0, bytes: 192 << 20, max_response_bytes: u64::MAX };

/// The largest response that every pool takes.
pub const SMALL_RESPONSE_BYTES: u64 = 128 << 10;

/// The memory pools for unread responses. A response takes the first pool that has enough free
/// memory, so the later pools, which take only smaller responses, stay free for as long as
/// possible. A small response therefore never waits because much larger ones are read slowly.
pub const POOLS: [MemoryPool; 5] = [
    COMMON_POOL,
    // This pool is sized for one page of a paginated range read.
    MemoryPool { index: 1, bytes: 32 << 20, max_response_bytes: 16 << 20 },
    // This pool is sized for a response with the largest allowed value.
    MemoryPool { index: 2, bytes: 16 << 20, max_response_bytes: 2 << 20 },
    // This pool is sized for a batch of events for a watcher that is catching up.
    MemoryPool { index: 3, bytes: 8 << 20, max_response_bytes: 512 << 10 },
    // This pool is sized for a typical value, or one chunk of a backup.
    MemoryPool { index: 4, bytes: 8 << 20, max_response_bytes: SMALL_RESPONSE_BYTES },
];

/// The pools that are open to an answer with this many `bytes`.
pub fn pools_for(bytes: u64) -> impl Iterator<Item = MemoryPool> {
    POOLS.into_iter().filter(move |pool| bytes <= pool.max_response_bytes)
}

/// An admission gate for each memory pool.
pub struct PoolGates([Gate; POOLS.len()]);

impl PoolGates {
    pub fn for_member() -> PoolGates {
        PoolGates(POOLS.map(|pool| Gate::new(ConcurrencyLimit::fixed(pool.bytes))))
    }

    /// A connection may take a quarter of each pool, so one slow link delays no other client.
    pub fn for_connection() -> PoolGates {
        PoolGates(POOLS.map(|pool| Gate::new(ConcurrencyLimit::fixed(pool.bytes / 4))))
    }

    pub const fn of(&self, pool: MemoryPool) -> &Gate {
        &self.0[pool.index]
    }
}

/// The memory reserved for one response. It counts towards the limits of both the member and the
/// response's connection.
pub struct MemoryPermit {
    pub pool: MemoryPool,
    bytes: u64,
    member_ticket: Option<AdmissionTicket>,
    connection_ticket: Option<AdmissionTicket>,
}

impl MemoryPermit {
    /// Both tickets must have been admitted with a cost of `bytes`.
    pub const fn new(
        pool: MemoryPool,
        bytes: u64,
        in_member: AdmissionTicket,
        in_connection: AdmissionTicket,
    ) -> MemoryPermit {
        MemoryPermit {
            pool,
            bytes,
            member_ticket: Some(in_member),
            connection_ticket: Some(in_connection),
        }
    }

    pub const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn resize(&mut self, bytes: u64) {
        self.bytes = bytes;
        for ticket in self.member_ticket.iter_mut().chain(&mut self.connection_ticket) {
            ticket.set_cost(bytes);
        }
    }

    /// Stops counting this permit towards the member-wide memory limit.
    pub fn release_from_member(&mut self) {
        self.member_ticket = None;
    }

    /// Stops counting this permit towards its connection's limit, if it is in the common pool.
    /// Permits in the other pools keep counting, so that a single connection never fills those
    /// pools.
    pub fn release_from_connection(&mut self) {
        if self.pool == COMMON_POOL {
            self.connection_ticket = None;
        }
    }
}
