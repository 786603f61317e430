//! Runs puts, deletions and transactions.
//!
//! Every member runs a write, and all must change the same keys. But only one builds the response,
//! and that may fail there alone. So the response never decides what is written.

use std::cmp::Ordering;

use super::keys::Keys;
use super::leases::Leases;
use super::range::{self, header};
use super::read_limit::ReadLimit;
use crate::api::*;
use crate::error::{ApplyError, Error, Fatal};
use crate::values::Version;

/// Where the client of a write waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Client {
    /// At this member, which must build a response.
    Here,
    /// At another member, or nowhere, as in a replay. No response is built (rule R56).
    Elsewhere,
}

/// What became of the response to a request that has taken effect.
pub(super) enum Answer {
    Built(Response),
    /// The client is elsewhere.
    Unwanted,
    /// It is too large, or has a value that this member cannot read.
    Failed(Error),
}

/// How far the response has come.
enum Responding {
    Within(ReadLimit),
    Unwanted,
    Failed(Error),
}

/// One request in progress. As in etcd, all comparisons and checks see the state before it, also
/// those of nested transactions. Operations see the writes before them.
pub(super) struct Txn<'a> {
    keys: &'a mut Keys,
    /// The keys before the request, if it needs them after a write.
    before: Option<&'a Keys>,
    leases: &'a Leases,
    responding: Responding,
}

/// Whether `request` may need the earlier state after a write: to compare, or to fail and undo it.
/// Other requests can only fail before their first write.
pub fn looks_back(request: &Request) -> bool {
    let Request::Txn(txn) = request else { return false };
    txn.operations().any(|operation| match operation {
        // An earlier operation may have deleted the key.
        Request::Put(put) => put.ignore_value || put.ignore_lease,
        // Its comparisons run after the operations before it.
        Request::Txn(_) => true,
        Request::Range(_) | Request::DeleteRange(_) => false,
    })
}

/// The operations of the branch that runs if the comparisons have `succeeded`, or have not.
fn branch(txn: &TxnRequest, succeeded: bool) -> impl Iterator<Item = &Request> {
    let operations = if succeeded { &txn.success } else { &txn.failure };
    operations.iter().flat_map(|op| &op.request)
}

impl<'a> Txn<'a> {
    /// A request that writes and [`looks_back`] needs a clone of `keys` as `before`.
    pub fn new(
        keys: &'a mut Keys,
        before: Option<&'a Keys>,
        leases: &'a Leases,
        client: Client,
    ) -> Txn<'a> {
        let responding = match client {
            Client::Here => Responding::Within(ReadLimit::of(keys)),
            Client::Elsewhere => Responding::Unwanted,
        };
        Txn { keys, before, leases, responding }
    }

    /// Runs a request. After an error, the caller must go back to `before`, if that is set.
    pub fn run(mut self, request: &Request) -> Result<Answer, ApplyError> {
        self.check(request)?;
        let response = self.execute(request)?;
        Ok(match self.responding {
            Responding::Within(_) => Answer::Built(response),
            Responding::Unwanted => Answer::Unwanted,
            Responding::Failed(error) => Answer::Failed(error),
        })
    }

    /// The keys before the request. Without a clone, this is called only before the first write.
    fn before(&self) -> &Keys {
        self.before.unwrap_or(self.keys)
    }

    /// Builds a part of the response, unless that is unwanted or has failed.
    fn respond<T>(
        &mut self,
        build: impl FnOnce(&Keys, &mut ReadLimit) -> Result<T, Error>,
    ) -> Option<T> {
        let Responding::Within(limit) = &mut self.responding else { return None };
        match build(self.keys, limit) {
            Ok(part) => Some(part),
            Err(error) => {
                self.responding = Responding::Failed(error);
                None
            }
        }
    }

    /// Whether all comparisons of `txn` hold.
    fn succeeds(&self, txn: &TxnRequest) -> Result<bool, Fatal> {
        for compare in &txn.compare {
            if !holds(self.before(), compare)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Checks all operations that will run, before anything is written. As in etcd, the first one
    /// that fails gives the error.
    fn check(&self, request: &Request) -> Result<(), ApplyError> {
        match request {
            Request::Range(range) => {
                self.before().resolve(range.revision)?;
            }
            Request::Put(put) => self.check_put(put)?,
            Request::DeleteRange(_) => {}
            Request::Txn(txn) => {
                for operation in branch(txn, self.succeeds(txn)?) {
                    self.check(operation)?;
                }
            }
        }
        Ok(())
    }

    fn check_put(&self, put: &PutRequest) -> Result<(), Error> {
        if put.lease != 0 && self.leases.get(put.lease).is_none() {
            return Err(Error::LeaseNotFound);
        }
        let needs_old_version = put.ignore_value || put.ignore_lease;
        if needs_old_version && self.before().get(&put.key).is_none() {
            return Err(Error::KeyNotFound);
        }
        Ok(())
    }

    fn execute(&mut self, request: &Request) -> Result<Response, ApplyError> {
        Ok(match request {
            Request::Range(request) => Response::Range(self.range(request)),
            Request::Put(request) => Response::Put(self.put(request)?),
            Request::DeleteRange(request) => Response::DeleteRange(self.delete(request)),
            Request::Txn(request) => Response::Txn(self.transaction(request)?),
        })
    }

    fn transaction(&mut self, txn: &TxnRequest) -> Result<TxnResponse, ApplyError> {
        let succeeded = self.succeeds(txn)?;
        let mut responses = Vec::new();
        for operation in branch(txn, succeeded) {
            let mut response = self.execute(operation)?;
            if let Response::Txn(nested) = &mut response {
                // etcd leaves the header of a nested transaction empty.
                nested.header = Some(ResponseHeader::default());
            }
            responses.push(ResponseOp { response: Some(response) });
        }
        Ok(TxnResponse { header: header(self.keys), succeeded, responses })
    }

    fn range(&mut self, request: &RangeRequest) -> RangeResponse {
        self.respond(|keys, limit| range::read(keys, request, limit)).unwrap_or_default()
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, ApplyError> {
        let revision = self.keys.next_revision();
        let mut new = KeyValue {
            key: put.key.clone(),
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            value: put.value.clone(),
            lease: put.lease,
        };
        if let Some(old) = self.keys.get(&put.key) {
            let numbers = old.numbers();
            new.create_revision = numbers.create_revision;
            new.version = numbers.version + 1;
            if put.ignore_value {
                new.value = self.keys.required_value(old)?;
            }
            if put.ignore_lease {
                new.lease = numbers.lease;
            }
        } else if put.ignore_value || put.ignore_lease {
            return Err(Error::KeyNotFound.into());
        }
        let prev_kv = match self.keys.set(new) {
            Some(old) if put.prev_kv => self.respond(|keys, limit| limit.load(keys, &old)),
            _ => None,
        };
        Ok(PutResponse { header: header(self.keys), prev_kv })
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let found = self.keys.range(&request.key, &request.range_end, self.keys.revision());
        let found = Vec::from_iter(found.cloned());
        let mut prev_kvs = Vec::new();
        for old in &found {
            self.keys.delete(Bytes::copy_from_slice(old.key()));
            if request.prev_kv
                && let Some(previous) = self.respond(|keys, limit| limit.load(keys, old))
            {
                prev_kvs.push(previous);
            }
        }
        DeleteRangeResponse { header: header(self.keys), deleted: found.len() as i64, prev_kvs }
    }
}

/// Whether `compare` holds for every key in its range. An empty range counts as one missing key.
fn holds(keys: &Keys, compare: &Compare) -> Result<bool, Fatal> {
    let mut found = keys.range(&compare.key, &compare.range_end, keys.revision()).peekable();
    if found.peek().is_none() {
        return holds_for(keys, compare, None);
    }
    for version in found {
        if !holds_for(keys, compare, Some(version))? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether `compare` holds for one key. As in etcd, a missing key has zeros, and fails every
/// comparison of its value. An unknown target counts as equal, and an unknown operator holds.
fn holds_for(keys: &Keys, compare: &Compare, found: Option<&Version>) -> Result<bool, Fatal> {
    let numbers = found.map(Version::numbers).unwrap_or_default();
    let order = match compare.target {
        compare_target::VERSION => numbers.version.cmp(&compare.version),
        compare_target::CREATE => numbers.create_revision.cmp(&compare.create_revision),
        compare_target::MOD => found.map_or(0, Version::revision).cmp(&compare.mod_revision),
        compare_target::LEASE => numbers.lease.cmp(&compare.lease),
        compare_target::VALUE => match found {
            Some(version) => keys.required_value(version)?.cmp(&compare.value),
            None => return Ok(false),
        },
        _ => Ordering::Equal,
    };
    Ok(match compare.result {
        compare_result::EQUAL => order.is_eq(),
        compare_result::GREATER => order.is_gt(),
        compare_result::LESS => order.is_lt(),
        compare_result::NOT_EQUAL => order.is_ne(),
        _ => true,
    })
}
