//! Random requests. They share a few keys and leases, so that they conflict.

use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::frame::Query;

use crate::cluster::Cluster;
use crate::judge::{Call, Sender};
use crate::watching::Watch;

const KEYS: &[u8] = b"abcdef";
const LEASES: u64 = 3;
const WATCHES: u64 = 3;
pub const LONGEST_TTL: u64 = 5;

/// A put of one fixed key.
pub fn put() -> Call {
    put_of(0)
}

/// A put of the fixed key, with a value of this size.
pub fn put_of(bytes: u64) -> Call {
    let value = vec![b'v'; bytes as usize].into();
    let put = PutRequest { key: "a".into(), value, ..PutRequest::default() };
    Call::Write(Write::Keys(Request::Put(put).into()))
}

/// A read of the fixed key.
pub fn get() -> Call {
    Call::Read(Request::Range(RangeRequest { key: "a".into(), ..RangeRequest::default() }))
}

/// A renewal of a lease, as the server makes it.
pub const fn renewal(lease: i64, has_users: bool) -> Call {
    if has_users { Call::CheckedRenewal(lease) } else { Call::Query(Query::Renew(lease)) }
}

impl Cluster {
    /// Sends one request or a burst.
    pub fn send_requests(&mut self) {
        for _ in 0..if self.one_in(16) { 12 } else { 1 } {
            let Some(host) = self.any_running() else { return };
            let id = 1 + self.number(LEASES);
            let call = match self.number(24) {
                0..=4 => Call::Read(self.range()),
                5..=8 => renewal(id, self.has_users),
                9 => Call::Query(Query::TimeToLive(id)),
                10 | 11 => {
                    let ttl = 2 + self.number(LONGEST_TTL - 1);
                    Call::Write(Write::Grant(LeaseGrantRequest { id, ttl }))
                }
                12 if self.one_in(3) => Call::Write(Write::Revoke(id)),
                12 => Call::Write(Write::Compact(self.revision())),
                13 if self.one_in(50) => Call::Write(Write::Keys(self.deep_transaction().into())),
                13..=16 => Call::Write(Write::Keys(self.transaction().into())),
                17 if self.one_in(2) => Call::Write(Write::Keys(self.put_of_old_value().into())),
                _ => Call::Write(Write::Keys(self.operation().into())),
            };
            let sender = self.any_sender();
            self.ask_as(host, call, sender);
        }
    }

    /// Sets or removes a size limit on a prefix, or turns on the overdraft for such limits. A limit
    /// is small, so that it refuses many puts.
    pub fn change_limit(&mut self) {
        let Some(host) = self.any_running() else { return };
        // Turning on the overdraft changes how later entries are checked against the limits, so a
        // run covers both rules.
        if self.one_in(8) {
            return self.ask_as(host, Call::Write(Write::BeginOverdraft(())), Sender::Member);
        }
        let prefix = self.key();
        let max_bytes = 70 * self.random.below(5);
        let limit = Limit { prefix, max_bytes, writes_per_second: 0 };
        *self.counts.entry("limits changed").or_default() += 1;
        let sender = self.any_sender();
        self.ask_as(host, Call::Write(Write::Limit(limit)), sender);
    }

    /// Lets one watcher read, usually from the same member as before.
    pub fn read_watch(&mut self) {
        let place = self.number(WATCHES) as usize;
        while self.watches.len() <= place {
            let key = self.key();
            let range_end = self.end();
            let start_revision = self.revision().max(1);
            let request = WatchCreateRequest {
                key,
                range_end,
                start_revision,
                prev_kv: true,
                ..Default::default()
            };
            self.watches.push(Watch { request, stream: None });
        }
        let before = self.watches[place].stream.as_ref().map(|((host, _), _)| *host);
        let host = before.filter(|_| !self.one_in(5)).or(self.any_running()).unwrap_or(0);
        if let Some(process) = &self.hosts[host].process {
            let server = (host, self.hosts[host].starts);
            let keys = &process.node.state().keys;
            if !keys.lost_versions().is_empty() {
                // This member cannot reach the members that have good copies of a damaged value.
                // The client will try another member.
                return;
            }
            let events =
                self.watches[place].read(server, &process.watch_index, keys, &self.judge.model);
            *self.counts.entry("watch events").or_default() += events;
        }
    }

    fn number(&mut self, bound: u64) -> i64 {
        self.random.below(bound) as i64
    }

    fn key(&mut self) -> Bytes {
        KEYS[self.number(KEYS.len() as u64) as usize..][..1].into()
    }

    fn end(&mut self) -> Bytes {
        ["", "g", "\0"][self.number(3) as usize].into()
    }

    /// A revision near the current one. It may be negative, compacted or in the future.
    fn revision(&mut self) -> i64 {
        self.judge.model.latest().revision + 1 - self.number(12)
    }

    fn range(&mut self) -> Request {
        let key = self.key();
        let range_end = self.end();
        let limit = self.number(4);
        let revision = self.revision() * self.number(2);
        Request::Range(RangeRequest { key, range_end, limit, revision, ..RangeRequest::default() })
    }

    fn operation(&mut self) -> Request {
        let key = self.key();
        let prev_kv = self.one_in(2);
        if self.one_in(5) {
            let range_end = if self.one_in(2) { self.key() } else { Bytes::new() };
            return Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv });
        }
        let copies = match self.number(100) {
            0 => ((self.setup.max_value_bytes / 5) >> self.number(4)).max(1) as usize,
            1..=5 => 200,
            _ => 1,
        };
        let value = self.number(100_000).to_string().repeat(copies).into();
        let lease = self.number(LEASES + 1) * self.number(2);
        Request::Put(PutRequest { key, value, lease, prev_kv, ..PutRequest::default() })
    }

    /// A put that keeps the key's old value (`ignore_value`), so that its log entry contains no
    /// value.
    fn put_of_old_value(&mut self) -> Request {
        Request::Put(PutRequest { key: self.key(), ignore_value: true, ..PutRequest::default() })
    }

    /// One operation, nested as deep as etcd allows.
    fn deep_transaction(&mut self) -> Request {
        (0..=self.number(128)).fold(self.operation(), |inner, _| {
            Request::Txn(TxnRequest { success: vec![inner.into()], ..TxnRequest::default() })
        })
    }

    fn transaction(&mut self) -> Request {
        let compare = Compare {
            result: self.number(4) as i32,
            target: self.number(4) as i32,
            key: self.key(),
            version: self.number(3),
            create_revision: self.revision(),
            mod_revision: self.revision(),
            value: self.number(100_000).to_string().into(),
            ..Compare::default()
        };
        let [success, failure] = [3, 2].map(|length| {
            let draw = |_| if self.one_in(3) { self.range() } else { self.operation() }.into();
            (0..length).map(draw).collect()
        });
        let txn = Request::Txn(TxnRequest { compare: vec![compare], success, failure });
        if txn.check(usize::MAX).is_ok() { txn } else { self.transaction() }
    }
}
