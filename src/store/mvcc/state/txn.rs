//! Ranges, puts, deletions and transactions.

use std::cmp::Ordering;

use imbl::OrdMap;

use super::allowance::Allowance;
use super::keys::Keys;
use crate::api::*;
use crate::command::Lease;
use crate::error::Error;

/// One request in progress. As in etcd, all comparisons and checks see the state before it, also
/// those of nested transactions. Operations see the writes before them.
pub(super) struct Txn<'a> {
    pub before: &'a Keys,
    pub keys: Keys,
    pub leases: &'a OrdMap<i64, Lease>,
    /// `None`: no client waits here, or the response has become too large. It then stays empty.
    pub allowance: Option<Allowance>,
}

fn header(keys: &Keys) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision: keys.revision(), ..ResponseHeader::default() })
}

impl Txn<'_> {
    /// Runs a request. After an error, the caller must discard `keys`.
    pub fn run(&mut self, request: &Request) -> Result<Response, Error> {
        // This is the order in which etcd reports errors.
        if let Request::Put(put) = request {
            self.check_lease(put)?;
        }
        self.check_puts(request)?;
        self.execute(request, false)
    }

    /// Whether the comparisons hold, and the operations that follow from that.
    fn branch<'r>(
        &self,
        txn: &'r TxnRequest,
    ) -> (bool, impl Iterator<Item = &'r Request> + use<'r>) {
        let succeeded = txn.compare.iter().all(|compare| holds(self.before, compare));
        let ops = if succeeded { &txn.success } else { &txn.failure };
        (succeeded, ops.iter().flat_map(|op| &op.request))
    }

    fn check_puts(&self, request: &Request) -> Result<(), Error> {
        match request {
            Request::Put(put)
                if (put.ignore_value || put.ignore_lease)
                    && self.before.get(&put.key).is_none() =>
            {
                Err(Error::KeyNotFound)
            }
            Request::Put(put) => self.check_lease(put),
            Request::Txn(txn) => self.branch(txn).1.try_for_each(|op| self.check_puts(op)),
            _ => Ok(()),
        }
    }

    fn check_lease(&self, put: &PutRequest) -> Result<(), Error> {
        let exists = put.lease == 0 || self.leases.contains_key(&put.lease);
        if exists { Ok(()) } else { Err(Error::LeaseNotFound) }
    }

    fn execute(&mut self, request: &Request, is_nested: bool) -> Result<Response, Error> {
        Ok(match request {
            Request::Range(request) => {
                self.before.resolve(request.revision)?;
                // The allowance differs between members, so it must not decide about the writes.
                let left = self.allowance.as_mut();
                let response = left.and_then(|left| range(&self.keys, request, left).ok());
                self.allowance.take_if(|_| response.is_none());
                Response::Range(response.unwrap_or_default())
            }
            Request::Put(request) => Response::Put(self.put(request)?),
            Request::DeleteRange(request) => Response::DeleteRange(self.delete(request)),
            Request::Txn(txn) => {
                let (succeeded, ops) = self.branch(txn);
                let responses =
                    ops.map(|op| Ok(ResponseOp { response: Some(self.execute(op, true)?) }));
                let responses = responses.collect::<Result<_, Error>>()?;
                let header =
                    if is_nested { Some(ResponseHeader::default()) } else { header(&self.keys) };
                Response::Txn(TxnResponse { header, succeeded, responses })
            }
        })
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Error> {
        let (old, revision) = (self.keys.get(&put.key), self.keys.next_revision());
        let existing = old.ok_or(Error::KeyNotFound);
        let old = self.keys.set(KeyValue {
            key: old.map_or(&put.key, |old| &old.key).clone(),
            create_revision: old.map_or(revision, |old| old.create_revision),
            mod_revision: revision,
            version: old.map_or(1, |old| old.version + 1),
            value: if put.ignore_value { &existing?.value } else { &put.value }.clone(),
            lease: if put.ignore_lease { existing?.lease } else { put.lease },
        });
        let prev_kv = old.as_deref().filter(|_| put.prev_kv).cloned();
        Ok(PutResponse { header: header(&self.keys), prev_kv })
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let mut response = DeleteRangeResponse::default();
        let view = self.keys.range(&request.key, &request.range_end, self.keys.revision());
        for key in view.map(|version| version.key.clone()).collect::<Vec<_>>() {
            let old = self.keys.delete(key);
            response.deleted += 1;
            let is_wanted = request.prev_kv && self.allowance.is_some();
            response.prev_kvs.extend(old.as_deref().filter(|_| is_wanted).cloned());
        }
        DeleteRangeResponse { header: header(&self.keys), ..response }
    }
}

/// Whether `compare` holds for every key in its range. A missing key has zeros and no value.
fn holds(keys: &Keys, compare: &Compare) -> bool {
    let holds_for = |version: &KeyValue| {
        let order = match compare.target {
            compare_target::VERSION => version.version.cmp(&compare.version),
            compare_target::CREATE => version.create_revision.cmp(&compare.create_revision),
            compare_target::MOD => version.mod_revision.cmp(&compare.mod_revision),
            compare_target::VALUE => version.value.cmp(&compare.value),
            compare_target::LEASE => version.lease.cmp(&compare.lease),
            _ => Ordering::Equal,
        };
        match compare.result {
            compare_result::EQUAL => order.is_eq(),
            compare_result::GREATER => order.is_gt(),
            compare_result::LESS => order.is_lt(),
            compare_result::NOT_EQUAL => order.is_ne(),
            _ => true,
        }
    };
    let mut found = keys.range(&compare.key, &compare.range_end, keys.revision()).peekable();
    match found.peek() {
        Some(_) => found.all(holds_for),
        None => compare.target != compare_target::VALUE && holds_for(&KeyValue::default()),
    }
}

pub(super) fn range(
    keys: &Keys,
    request: &RangeRequest,
    allowance: &mut Allowance,
) -> Result<RangeResponse, Error> {
    let revision = keys.resolve(request.revision)?;
    let limit = if request.limit > 0 { request.limit as usize } else { usize::MAX };
    let within = |value, least, most| value >= least && (most == 0 || value <= most);
    let is_wanted = |version: &KeyValue| {
        !request.count_only
            && within(version.mod_revision, request.min_mod_revision, request.max_mod_revision)
            && within(
                version.create_revision,
                request.min_create_revision,
                request.max_create_revision,
            )
    };
    let descends = request.sort_order == sort_order::DESCEND;
    let is_sorted = request.sort_target == sort_target::KEY && !descends;
    // Without an order and without filters, etcd sorts only the first `limit + 1` keys.
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let needs_all = !is_sorted && (request.sort_order != sort_order::NONE || filters != [0; 4]);
    // `count` covers the whole range, whatever the limit and the filters.
    let (mut count, mut found) = (0, Vec::new());
    for version in keys.range(&request.key, &request.range_end, revision) {
        allowance.visit()?;
        count += 1;
        if (needs_all || found.len() <= limit) && is_wanted(version) {
            found.push(version);
        }
    }
    if !is_sorted {
        found.sort_by(|one, other| {
            let order = match request.sort_target {
                sort_target::VERSION => one.version.cmp(&other.version),
                sort_target::CREATE => one.create_revision.cmp(&other.create_revision),
                sort_target::MOD => one.mod_revision.cmp(&other.mod_revision),
                sort_target::VALUE => one.value.cmp(&other.value),
                _ => one.key.cmp(&other.key),
            };
            if descends { order.reverse() } else { order }
        });
    }
    let more = found.len() > limit;
    let returned = found.into_iter().take(limit).map(|version| {
        let value = if request.keys_only { Bytes::new() } else { version.value.clone() };
        let version = KeyValue { key: version.key.clone(), value, ..*version };
        allowance.spend(&version).map(|()| version)
    });
    let kvs = returned.collect::<Result<_, _>>()?;
    Ok(RangeResponse { header: header(keys), kvs, more, count })
}
