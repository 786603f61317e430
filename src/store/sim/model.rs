//! The reference model: the simplest store that can answer the workload, with a full copy of the
//! keys for each revision. It shares only message types with the real store.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::{Caller, Command, Lease, Write};
use laconic_mvcc::state::Outcome;
use laconic_raft::Index;

use crate::model_users::{Map, Users, covers};

/// The state after one log entry.
#[derive(Clone, Default)]
pub struct StateAtIndex {
    pub revision: i64,
    pub compacted: i64,
    pub leases: BTreeMap<i64, Lease>,
    pub users: Rc<Users>,
    /// The bytes that each limited prefix may hold.
    pub limits: BTreeMap<Bytes, u64>,
    pub has_overdraft: bool,
    /// For each limited prefix whose last put exceeded the limit: the first revision of such a put.
    pub over_limit_since: BTreeMap<Bytes, i64>,
    /// The overdraft that each over-limit prefix has used, in bytes, since it exceeded its limit or
    /// since the last compaction.
    pub used_overdraft: BTreeMap<Bytes, u64>,
}

pub struct Model {
    /// All keys at each revision, indexed by the revision.
    pub keys: Vec<Map>,
    /// The state after each log entry, indexed by the log index.
    pub states: Vec<StateAtIndex>,
}

fn select(keys: &Map, start: &Bytes, end: &Bytes) -> Vec<KeyValue> {
    keys.values().filter(|found| covers(&found.key, start, end)).cloned().collect()
}

fn comparison_holds(keys: &Map, compare: &Compare) -> bool {
    let found = keys.get(&compare.key).cloned().unwrap_or_default();
    let order = match compare.target {
        compare_target::VERSION => found.version.cmp(&compare.version),
        compare_target::CREATE => found.create_revision.cmp(&compare.create_revision),
        compare_target::VALUE if found.version == 0 => return false,
        compare_target::VALUE => found.value.cmp(&compare.value),
        _ => found.mod_revision.cmp(&compare.mod_revision),
    };
    [order.is_eq(), order.is_gt(), order.is_lt(), order.is_ne()][compare.result as usize]
}

const fn cost(key: &[u8], value: &[u8]) -> u64 {
    (key.len() + value.len()) as u64 + 36
}

/// How much of its prefix's overdraft a new version of `key` uses, if its size is `bytes`. Only
/// clear growth over the key's current version in `keys` counts.
fn overdraft_used_by(keys: &Map, key: &Bytes, bytes: u64) -> u64 {
    let old = keys.get(key).map_or(0, |old| cost(key, &old.value));
    bytes.saturating_sub(old + (old / 4).min(256))
}

/// The most that any branch of `op` adds under `prefix`. `part` gives the amount that one put
/// counts for, from its key and its size.
fn most_added(keys: &Map, prefix: &[u8], op: &RequestOp, part: &dyn Fn(&Bytes, u64) -> u64) -> u64 {
    match &op.request {
        Some(Request::Put(put)) if put.key.starts_with(prefix) => {
            let kept = keys.get(&put.key).map(|old| &old.value);
            let value = if put.ignore_value { kept } else { Some(&put.value) };
            value.map_or(0, |value| part(&put.key, cost(&put.key, value)))
        }
        Some(Request::Txn(txn)) => {
            let sum =
                |ops: &[RequestOp]| ops.iter().map(|op| most_added(keys, prefix, op, part)).sum();
            u64::max(sum(&txn.success), sum(&txn.failure))
        }
        _ => 0,
    }
}

impl Default for Model {
    fn default() -> Model {
        let first = StateAtIndex { revision: 1, compacted: -1, ..StateAtIndex::default() };
        Model { keys: vec![Map::new(); 2], states: vec![first] }
    }
}

impl Model {
    pub fn latest(&self) -> &StateAtIndex {
        &self.states[self.states.len() - 1]
    }

    /// Applies the next entry, and returns its expected result. Returns `None` for an entry without
    /// a write, and for a permitted change of members or alarms, which the model does not cover.
    pub fn apply(&mut self, command: &Command) -> Option<Result<Outcome, Error>> {
        let mut point = self.latest().clone();
        let mut keys = self.keys[point.revision as usize].clone();
        let result = command.write.as_ref().and_then(|write| {
            match point.users.check_write(command.caller.as_deref(), write, &keys) {
                Ok(()) => self.change(&mut point, &mut keys, write),
                Err(denial) => Some(Err(denial)),
            }
        });
        if matches!(result, Some(Ok(_))) && self.keys.last() != Some(&keys) {
            self.keys.push(keys);
            point.revision += 1;
            self.note_full_prefixes(&mut point);
        }
        let done = Outcome::Done(point.revision);
        self.states.push(point);
        Some(result?.map(|response| response.map_or(done, |it| Outcome::Keys(it.into()))))
    }

    fn change(
        &self,
        point: &mut StateAtIndex,
        keys: &mut Map,
        write: &Write,
    ) -> Option<Result<Option<Response>, Error>> {
        Some(match *write {
            Write::Limit(Limit { ref prefix, max_bytes, .. }) => {
                point.limits.insert(prefix.clone(), max_bytes);
                point.limits.retain(|_, max_bytes| *max_bytes > 0);
                point.over_limit_since.retain(|prefix, _| point.limits.contains_key(prefix));
                point.used_overdraft.retain(|prefix, _| point.limits.contains_key(prefix));
                Ok(None)
            }
            Write::BeginOverdraft(()) => {
                point.has_overdraft = true;
                Ok(None)
            }
            Write::Keys(ref op) if self.exceeds_limit(point, keys, op) => Err(Error::PrefixFull),
            Write::Keys(ref op) => self.run(point, keys, op.request.as_ref()?).map(Some),
            Write::Compact(revision) if revision <= point.compacted => Err(Error::Compacted),
            Write::Compact(revision) if revision > point.revision => Err(Error::FutureRevision),
            Write::Compact(revision) => {
                point.compacted = revision;
                point.used_overdraft.clear();
                Ok(None)
            }
            Write::Grant(ref new) if point.leases.contains_key(&new.id) => Err(Error::LeaseExists),
            Write::Grant(LeaseGrantRequest { id, ttl }) => {
                point.leases.insert(id, Lease { id, ttl, granted: self.states.len() as Index });
                Ok(None)
            }
            Write::Expire(lease) if point.leases.get(&lease.id) != Some(&lease) => {
                Err(Error::LeaseNotFound)
            }
            Write::Revoke(id) | Write::Expire(Lease { id, .. }) => {
                keys.retain(|_, found| found.lease != id);
                point.leases.remove(&id).map(|_| None).ok_or(Error::LeaseNotFound)
            }
            Write::Auth(ref write) => {
                let mut users = Users::clone(&point.users);
                let result = users.change(write.change.clone()?);
                if result.is_ok() {
                    point.users = Rc::new(users);
                }
                result.map(|()| None)
            }
            _ => return None,
        })
    }

    /// The size of all versions under `prefix` that can be read at `point`.
    pub fn bytes_under(&self, point: &StateAtIndex, prefix: &[u8]) -> u64 {
        let readable = &self.keys[point.compacted.max(0) as usize..=point.revision as usize];
        let versions =
            readable.iter().flat_map(Map::values).filter(|it| it.key.starts_with(prefix));
        let distinct = BTreeMap::from_iter(versions.map(|it| ((&it.key, it.mod_revision), it)));
        distinct.values().map(|it| cost(&it.key, &it.value)).sum()
    }

    fn exceeds_limit(&self, point: &StateAtIndex, keys: &Map, op: &RequestOp) -> bool {
        point.limits.iter().any(|(prefix, max_bytes)| {
            let added = most_added(keys, prefix, op, &|_, bytes| bytes);
            let is_full = added > 0 && self.bytes_under(point, prefix) + added > *max_bytes;
            let pool = point.used_overdraft.get(prefix).unwrap_or(&0)
                + most_added(keys, prefix, op, &|key, bytes| overdraft_used_by(keys, key, bytes));
            let has_overdraft = point.has_overdraft && pool <= 16 << 10;
            is_full && !(has_overdraft && self.is_in_overdraft(point, prefix, op))
        })
    }

    fn is_in_overdraft(&self, point: &StateAtIndex, prefix: &[u8], op: &RequestOp) -> bool {
        let put = match &op.request {
            Some(Request::Put(put)) if put.key.starts_with(prefix) => put,
            Some(Request::Txn(txn)) => {
                let mut parts = txn.success.iter().chain(&txn.failure);
                return parts.all(|op| self.is_in_overdraft(point, prefix, op));
            }
            _ => return true,
        };
        let keys = &self.keys[point.revision as usize];
        let is_small =
            most_added(keys, prefix, op, &|key, bytes| overdraft_used_by(keys, key, bytes))
                <= 1_024;
        let version = |revision: i64| self.keys[revision as usize].get(&put.key);
        let full_from = point.over_limit_since.get(prefix).copied().unwrap_or(i64::MAX);
        let revisions = full_from.max(point.compacted + 1)..=point.revision;
        let updates =
            revisions.filter(|at| version(at - 1).is_some() && version(at - 1) != version(*at));
        is_small && if keys.contains_key(&put.key) { updates.count() < 4 } else { put.lease != 0 }
    }

    fn note_full_prefixes(&self, point: &mut StateAtIndex) {
        let revision = point.revision;
        let [.., before, after] = &self.keys[..] else { unreachable!("the first revision is 1") };
        for (prefix, max_bytes) in point.limits.clone() {
            if let Some(drawn) = point.used_overdraft.get_mut(&prefix) {
                let refunds = |old: &&KeyValue| {
                    let is_deleted =
                        after.get(&old.key).is_none_or(|new| new.create_revision == revision);
                    let is_older = old.create_revision < point.over_limit_since[&prefix];
                    old.key.starts_with(&prefix) && is_deleted && is_older
                };
                for old in before.values().filter(refunds) {
                    *drawn = drawn.saturating_sub(cost(&old.key, &old.value).min(1_024));
                }
            }
            let is_put =
                |it: &&KeyValue| it.mod_revision == revision && it.key.starts_with(&prefix);
            let puts = Vec::from_iter(after.values().filter(is_put));
            if puts.is_empty() {
                continue;
            }
            if point.has_overdraft && self.bytes_under(point, &prefix) > max_bytes {
                let bytes = puts
                    .iter()
                    .map(|it| overdraft_used_by(before, &it.key, cost(&it.key, &it.value)));
                *point.used_overdraft.entry(prefix.clone()).or_default() += bytes.sum::<u64>();
                point.over_limit_since.entry(prefix).or_insert(revision);
            } else {
                point.used_overdraft.remove(&prefix);
                point.over_limit_since.remove(&prefix);
            }
        }
    }

    /// The answer to a read after the entry at `index`.
    pub fn read(
        &self,
        index: Index,
        caller: Option<&Caller>,
        request: &Request,
    ) -> Result<Response, Error> {
        let point = &self.states[index as usize];
        point.users.check_read(caller, request)?;
        self.run(point, &mut self.keys[point.revision as usize].clone(), request)
    }

    fn run(
        &self,
        point: &StateAtIndex,
        keys: &mut Map,
        request: &Request,
    ) -> Result<Response, Error> {
        let header = |keys: &Map| {
            let revision = point.revision + i64::from(*keys != self.keys[point.revision as usize]);
            Some(ResponseHeader { revision, ..ResponseHeader::default() })
        };
        Ok(match request {
            Request::Range(range) => {
                let source = match range.revision {
                    ..=0 => &*keys,
                    at if at > point.revision => return Err(Error::FutureRevision),
                    at if at < point.compacted => return Err(Error::Compacted),
                    at => &self.keys[at as usize],
                };
                let mut kvs = select(source, &range.key, &range.range_end);
                let count = kvs.len() as i64;
                let more = (1..count).contains(&range.limit);
                kvs.truncate(if more { range.limit } else { count } as usize);
                Response::Range(RangeResponse { header: header(keys), kvs, more, count })
            }
            Request::Put(put) if put.lease != 0 && !point.leases.contains_key(&put.lease) => {
                return Err(Error::LeaseNotFound);
            }
            Request::Put(put) => {
                let old = keys.get(&put.key);
                let revision = point.revision + 1;
                let kept = old.map(|old| &old.value).ok_or(Error::KeyNotFound);
                let new = KeyValue {
                    key: put.key.clone(),
                    create_revision: old.map_or(revision, |old| old.create_revision),
                    mod_revision: revision,
                    version: old.map_or(0, |old| old.version) + 1,
                    value: if put.ignore_value { kept? } else { &put.value }.clone(),
                    lease: put.lease,
                };
                let prev_kv = keys.insert(put.key.clone(), new).filter(|_| put.prev_kv);
                Response::Put(PutResponse { header: header(keys), prev_kv })
            }
            Request::DeleteRange(delete) => {
                let found = select(keys, &delete.key, &delete.range_end);
                keys.retain(|_, version| !found.contains(version));
                let deleted = found.len() as i64;
                let prev_kvs = if delete.prev_kv { found } else { Vec::new() };
                let header = header(keys);
                Response::DeleteRange(DeleteRangeResponse { header, deleted, prev_kvs })
            }
            Request::Txn(txn) => {
                let succeeded = txn.compare.iter().all(|compare| comparison_holds(keys, compare));
                let ops = if succeeded { &txn.success } else { &txn.failure };
                let requests = ops.iter().flat_map(|op| &op.request);
                let results: Vec<_> = requests.map(|op| self.run(point, keys, op)).collect();
                let responses = results.into_iter().map(|mut result| {
                    if let Ok(Response::Txn(nested)) = &mut result {
                        nested.header = Some(ResponseHeader::default());
                    }
                    Ok(ResponseOp { response: Some(result?) })
                });
                let responses = responses.collect::<Result<_, Error>>()?;
                Response::Txn(TxnResponse { header: header(keys), succeeded, responses })
            }
        })
    }

    /// The differences between `revision` and the one before, by key.
    pub fn events(&self, revision: i64) -> impl Iterator<Item = Event> {
        let old = &self.keys[revision as usize - 1];
        let new = &self.keys[revision as usize];
        let keys: BTreeSet<&Bytes> = old.keys().chain(new.keys()).collect();
        keys.into_iter().filter(|key| old.get(*key) != new.get(*key)).map(move |key| {
            let gone = KeyValue { key: key.clone(), mod_revision: revision, ..KeyValue::default() };
            let kv = new.get(key).cloned().or(Some(gone));
            Event { is_delete: !new.contains_key(key), kv, prev_kv: old.get(key).cloned() }
        })
    }
}
