//! Ranges, puts, deletions and transactions.

use std::cmp::Ordering;

use imbl::OrdMap;

use super::allowance::Allowance;
use super::keys::Keys;
use crate::api::*;
use crate::command::Lease;
use crate::error::Error;
use crate::values::Version;

/// One request in progress. As in etcd, all comparisons and checks see the state before it, also
/// those of nested transactions. Operations see the writes before them.
pub(super) struct Txn<'a> {
    /// The keys before the request, if it needs them after a write ([`looks_back`]).
    pub before: Option<&'a Keys>,
    pub keys: &'a mut Keys,
    pub leases: &'a OrdMap<i64, Lease>,
    /// The error: why the response stays empty. That differs between members, so it must not decide
    /// about the writes.
    pub allowance: Result<Allowance, Error>,
}

/// Whether `request` may need the earlier state after a write: to compare, or to fail and undo it.
/// Other requests change the keys in place, without copying their nodes.
pub fn looks_back(request: &Request) -> bool {
    let Request::Txn(txn) = request else { return false };
    txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request).any(|op| match op {
        Request::Range(range) => range.revision > 0,
        Request::Put(put) => put.ignore_value || put.ignore_lease,
        Request::DeleteRange(_) => false,
        Request::Txn(_) => true,
    })
}

fn header(keys: &Keys) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision: keys.revision(), ..ResponseHeader::default() })
}

impl Txn<'_> {
    fn before(&self) -> &Keys {
        self.before.unwrap_or(self.keys)
    }

    /// Builds a part of the response, unless that is unwanted or has failed.
    fn respond<T>(
        &mut self,
        build: impl FnOnce(&Keys, &mut Allowance) -> Result<T, Error>,
    ) -> Option<T> {
        let part = build(self.keys, self.allowance.as_mut().ok()?);
        part.map_err(|error| self.allowance = Err(error)).ok()
    }

    /// Runs a request. After an error, the caller must go back to `before`, if that is set.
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
    ) -> Result<(bool, impl Iterator<Item = &'r Request> + use<'r>), Error> {
        let mut results = txn.compare.iter().map(|compare| holds(self.before(), compare));
        let succeeded = results.find(|result| *result != Ok(true)).unwrap_or(Ok(true))?;
        let ops = if succeeded { &txn.success } else { &txn.failure };
        Ok((succeeded, ops.iter().flat_map(|op| &op.request)))
    }

    fn check_puts(&self, request: &Request) -> Result<(), Error> {
        match request {
            Request::Put(put)
                if (put.ignore_value || put.ignore_lease)
                    && self.before().get(&put.key).is_none() =>
            {
                Err(Error::KeyNotFound)
            }
            Request::Put(put) => self.check_lease(put),
            Request::Txn(txn) => self.branch(txn)?.1.try_for_each(|op| self.check_puts(op)),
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
                self.before().resolve(request.revision)?;
                let response = self.respond(|keys, left| range(keys, request, left));
                Response::Range(response.unwrap_or_default())
            }
            Request::Put(request) => Response::Put(self.put(request)?),
            Request::DeleteRange(request) => Response::DeleteRange(self.delete(request)),
            Request::Txn(txn) => {
                let (succeeded, ops) = self.branch(txn)?;
                let responses =
                    ops.map(|op| Ok(ResponseOp { response: Some(self.execute(op, true)?) }));
                let responses = responses.collect::<Result<_, Error>>()?;
                let header =
                    if is_nested { Some(ResponseHeader::default()) } else { header(self.keys) };
                Response::Txn(TxnResponse { header, succeeded, responses })
            }
        })
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Error> {
        let (old, revision) = (self.keys.get(&put.key), self.keys.next_revision());
        let (existing, numbers) = (old.ok_or(Error::KeyNotFound), old.map(Version::numbers));
        let new = KeyValue {
            key: put.key.clone(),
            create_revision: numbers.map_or(revision, |old| old.create_revision),
            mod_revision: revision,
            version: numbers.map_or(1, |old| old.version + 1),
            value: if put.ignore_value { self.keys.value(existing?)? } else { put.value.clone() },
            lease: if put.ignore_lease { existing?.lease() } else { put.lease },
        };
        let old = self.keys.set(new).filter(|_| put.prev_kv);
        let prev_kv = old.and_then(|old| self.respond(|keys, left| load(keys, &old, left)));
        Ok(PutResponse { header: header(self.keys), prev_kv })
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let mut response = DeleteRangeResponse::default();
        let view = self.keys.range(&request.key, &request.range_end, self.keys.revision());
        for old in Vec::from_iter(view.cloned()) {
            self.keys.delete(Bytes::copy_from_slice(old.key()));
            response.deleted += 1;
            if request.prev_kv {
                response.prev_kvs.extend(self.respond(|keys, left| load(keys, &old, left)));
            }
        }
        DeleteRangeResponse { header: header(self.keys), ..response }
    }
}

fn load(keys: &Keys, version: &Version, allowance: &mut Allowance) -> Result<KeyValue, Error> {
    allowance.spend(version.key().len() as u64 + version.numbers().value_bytes)?;
    keys.load(version)
}

/// Whether `compare` holds for every key in its range. A missing key has zeros and no value.
fn holds(keys: &Keys, compare: &Compare) -> Result<bool, Error> {
    let holds_for = |found: Option<&Version>| {
        let numbers = found.map(Version::numbers).unwrap_or_default();
        let order = match (compare.target, found) {
            (compare_target::VERSION, _) => numbers.version.cmp(&compare.version),
            (compare_target::CREATE, _) => numbers.create_revision.cmp(&compare.create_revision),
            (compare_target::MOD, _) => {
                found.map_or(0, Version::revision).cmp(&compare.mod_revision)
            }
            (compare_target::VALUE, Some(version)) => keys.value(version)?.cmp(&compare.value),
            (compare_target::VALUE, None) => return Ok(false),
            (compare_target::LEASE, _) => numbers.lease.cmp(&compare.lease),
            _ => Ordering::Equal,
        };
        Ok(match compare.result {
            compare_result::EQUAL => order.is_eq(),
            compare_result::GREATER => order.is_gt(),
            compare_result::LESS => order.is_lt(),
            compare_result::NOT_EQUAL => order.is_ne(),
            _ => true,
        })
    };
    let mut found = keys.range(&compare.key, &compare.range_end, keys.revision());
    let all = [found.next()].into_iter().chain(found.map(Some));
    all.map(holds_for).find(|result| *result != Ok(true)).unwrap_or(Ok(true))
}

pub(super) fn range(
    keys: &Keys,
    request: &RangeRequest,
    allowance: &mut Allowance,
) -> Result<RangeResponse, Error> {
    let revision = keys.resolve(request.revision)?;
    let limit = if request.limit > 0 { request.limit as usize } else { usize::MAX };
    let within = |value, least, most| value >= least && (most == 0 || value <= most);
    let is_wanted = |version: &Version| {
        let (least, most) = (request.min_create_revision, request.max_create_revision);
        within(version.revision(), request.min_mod_revision, request.max_mod_revision)
            && within(version.create_revision(), least, most)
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
    let (mut seen, mut is_whole, mut found) = (0, true, Vec::new());
    for version in keys.range(&request.key, &request.range_end, revision) {
        if request.count_only || (!needs_all && found.len() > limit) {
            is_whole = false;
            break;
        }
        allowance.visit(1)?;
        seen += 1;
        found.extend(Some(version).filter(|version| is_wanted(version)));
    }
    // `count` covers the whole range, whatever the limit and the filters.
    let counted = (!is_whole).then(|| keys.count_range(&request.key, &request.range_end, revision));
    let (count, visits) = counted.unwrap_or((seen, 0));
    allowance.visit(visits as u64)?;
    if !is_sorted {
        found = sorted(keys, found, request, allowance)?;
    }
    let more = found.len() > limit;
    let returned = found.into_iter().take(limit).map(|version| {
        if request.keys_only {
            allowance.spend(version.key().len() as u64).map(|()| version.with_value(Bytes::new()))
        } else {
            load(keys, version, allowance)
        }
    });
    let kvs = returned.collect::<Result<_, _>>()?;
    Ok(RangeResponse { header: header(keys), kvs, more, count: count as i64 })
}

fn sorted<'a>(
    keys: &Keys,
    found: Vec<&'a Version>,
    request: &RangeRequest,
    allowance: &Allowance,
) -> Result<Vec<&'a Version>, Error> {
    // These values are freed before the response is built.
    let mut left = *allowance;
    let with_order = |(place, version): (usize, &'a Version)| {
        let order = match request.sort_target {
            sort_target::VERSION => (version.numbers().version, Bytes::new()),
            sort_target::CREATE => (version.create_revision(), Bytes::new()),
            sort_target::MOD => (version.revision(), Bytes::new()),
            sort_target::VALUE => (0, load(keys, version, &mut left)?.value),
            _ => (place as i64, Bytes::new()),
        };
        Ok((order, version))
    };
    let mut all = found.into_iter().enumerate().map(with_order).collect::<Result<Vec<_>, _>>()?;
    let descends = request.sort_order == sort_order::DESCEND;
    all.sort_by(|(one, _), (other, _)| if descends { other.cmp(one) } else { one.cmp(other) });
    Ok(all.into_iter().map(|(_, version)| version).collect())
}
