//! Runs puts, deletions and transactions.
//!
//! Every member runs a write, and all must change the same keys. But only one builds the response,
//! and that may fail there alone. So the response never decides what is written.

use std::cmp::Ordering;

use super::keys::{KeyPosition, Keys};
use super::leases::Leases;
use super::loader::ValueLoader;
use super::range::{self, header};
use super::unread::{DeferredRange, DraftResponse};
use crate::api::*;
use crate::error::{ApplyError, BlockedOnValue, Error};
use crate::values::Version;

/// The member at which the client of a write waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientLocation {
    /// At this member, which must build a response.
    Here,
    /// At another member, or nowhere, as in a replay. No response is built (rule R56).
    Elsewhere,
}

/// How a write proceeds if its effect depends on a value that cannot be read (rule R61).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostValuePolicy {
    /// The write is blocked, because another member may have the value.
    Wait,
    /// No member has the value. A put with `ignore_value` takes effect, and its value stays lost. A
    /// transaction that compares the value's order fails.
    Proceed,
}

/// The outcome of building the response to a request that has taken effect.
pub(super) enum ResponseStatus {
    Built(DraftResponse),
    /// No response was built, because the client waits at another member.
    NotNeeded,
    /// The response is too large, or has a value that this member cannot read.
    Failed(Error),
}

/// The state of the response while the request runs.
enum ResponseProgress {
    Building(ValueLoader),
    NotNeeded,
    Failed(Error),
}

/// One request in progress. As in etcd, all comparisons and checks see the state before it, also
/// those of nested transactions. Operations see the writes before them.
pub(super) struct Txn<'a> {
    keys: &'a mut Keys,
    /// The keys before the request, if it needs them after a write.
    prior_keys: Option<&'a Keys>,
    leases: &'a Leases,
    response_progress: ResponseProgress,
    lost_value_policy: LostValuePolicy,
    /// How many ranges the response has so far, and those that are left to the client's thread.
    range_count: usize,
    deferred_ranges: Vec<DeferredRange>,
    /// How many puts, ranges and deletions have run, and how many of them were puts that changed
    /// neither value nor lease.
    operations: usize,
    no_op_puts: usize,
}

/// Whether `request` may need the earlier state after a write: to compare, or to fail and undo it.
/// Other requests can only fail before their first write.
pub fn needs_prior_state(request: &Request) -> bool {
    let Request::Txn(txn) = request else { return false };
    txn.operations().any(|operation| match operation {
        // Such a put can fail after earlier operations have written, because one of them may have
        // deleted its key.
        Request::Put(put) => put.ignore_value || put.ignore_lease,
        // A nested transaction's comparisons run after the operations before it.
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
    /// A request that writes and [`needs_prior_state`] needs a clone of `keys` as `prior_keys`.
    /// Without a `loader`, no response is built.
    pub fn new(
        keys: &'a mut Keys,
        prior_keys: Option<&'a Keys>,
        leases: &'a Leases,
        loader: Option<ValueLoader>,
        on_loss: LostValuePolicy,
    ) -> Txn<'a> {
        let responding = loader.map_or(ResponseProgress::NotNeeded, ResponseProgress::Building);
        Txn {
            keys,
            prior_keys,
            leases,
            response_progress: responding,
            lost_value_policy: on_loss,
            range_count: 0,
            deferred_ranges: Vec::new(),
            operations: 0,
            no_op_puts: 0,
        }
    }

    /// Runs a request. After an error, the caller must go back to `prior_keys`, if that is set.
    pub fn run(mut self, request: &Request) -> Result<ResponseStatus, ApplyError> {
        self.check(request)?;
        let response = self.execute(request)?;
        Ok(match self.response_progress {
            ResponseProgress::Building(loader) => {
                let mut draft =
                    DraftResponse::new(response, self.keys, loader, self.deferred_ranges);
                draft.is_no_op = self.operations > 0 && self.no_op_puts == self.operations;
                ResponseStatus::Built(draft)
            }
            ResponseProgress::NotNeeded => ResponseStatus::NotNeeded,
            ResponseProgress::Failed(error) => ResponseStatus::Failed(error),
        })
    }

    /// The keys before the request. Without a clone, this is called only before the first write.
    fn prior_keys(&self) -> &Keys {
        self.prior_keys.unwrap_or(self.keys)
    }

    /// Builds a part of the response, unless that is unwanted or has failed.
    fn respond<T>(
        &mut self,
        build: impl FnOnce(&Keys, &mut ValueLoader) -> Result<T, Error>,
    ) -> Option<T> {
        let ResponseProgress::Building(loader) = &mut self.response_progress else { return None };
        match build(self.keys, loader) {
            Ok(part) => Some(part),
            Err(error) => {
                self.response_progress = ResponseProgress::Failed(error);
                None
            }
        }
    }

    /// Whether all comparisons of `txn` hold.
    fn comparisons_hold(&self, txn: &TxnRequest) -> Result<bool, BlockedOnValue> {
        for compare in &txn.compare {
            if !comparison_holds(self.prior_keys(), compare)? {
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
                self.prior_keys().resolve_revision(range.revision)?;
            }
            Request::Put(put) => self.check_put(put)?,
            Request::DeleteRange(_) => {}
            Request::Txn(txn) => {
                for operation in branch(txn, self.comparisons_hold(txn)?) {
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
        if needs_old_version && self.prior_keys().get(&put.key).is_none() {
            return Err(Error::KeyNotFound);
        }
        Ok(())
    }

    fn execute(&mut self, request: &Request) -> Result<Response, ApplyError> {
        if !matches!(request, Request::Txn(_)) {
            self.operations += 1;
        }
        Ok(match request {
            Request::Range(request) => Response::Range(self.range(request)),
            Request::Put(request) => Response::Put(self.put(request)?),
            Request::DeleteRange(request) => Response::DeleteRange(self.delete(request)),
            Request::Txn(request) => Response::Txn(self.transaction(request)?),
        })
    }

    fn transaction(&mut self, txn: &TxnRequest) -> Result<TxnResponse, ApplyError> {
        let succeeded = self.comparisons_hold(txn)?;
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
        let position = self.range_count;
        self.range_count += 1;
        let may_be_slow =
            !request.range_end.is_empty() || request.sort_target == sort_target::VALUE;
        let is_lazy = matches!(
            &self.response_progress,
            ResponseProgress::Building(it) if it.deferred_values.is_some()
        );
        if may_be_slow && is_lazy {
            let keys = self.keys.clone();
            self.deferred_ranges.push(DeferredRange { position, keys, request: request.clone() });
            return RangeResponse::default();
        }
        self.respond(|keys, loader| range::read(keys, request, loader)).unwrap_or_default()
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
        let (slot, current) = self.keys.slot(&put.key);
        if let Some(old) = current {
            let numbers = old.metadata();
            new.create_revision = numbers.create_revision;
            new.version = numbers.version + 1;
            if put.ignore_lease {
                new.lease = numbers.lease;
            }
            // Only the client's member counts puts that change nothing, so the other members need
            // not hash the value.
            let is_asked = matches!(self.response_progress, ResponseProgress::Building(_));
            if is_asked && numbers.lease == new.lease && old.has_value(&put.value) {
                self.no_op_puts += 1;
            }
        } else if put.ignore_value || put.ignore_lease {
            return Err(Error::KeyNotFound.into());
        }
        let old =
            if put.ignore_value { self.keep_value(slot, new)? } else { self.keys.set(slot, new) };
        let prev_kv = match old {
            Some(old) if put.prev_kv => self.respond(|keys, loader| loader.load(keys, &old)),
            _ => None,
        };
        Ok(PutResponse { header: header(self.keys), prev_kv })
    }

    /// Stores `new` with the current value of its key, which must exist. Returns the old version.
    fn keep_value(
        &mut self,
        slot: KeyPosition,
        new: KeyValue,
    ) -> Result<Option<Version>, BlockedOnValue> {
        let old = self.keys.get(&new.key).expect("the caller has found the key").clone();
        // The old value must be read, because the new version's digest is computed from it.
        match self.keys.required_value(&old) {
            Ok(value) => Ok(self.keys.set_with_same_value(slot, KeyValue { value, ..new }, &old)),
            Err(_) if self.lost_value_policy == LostValuePolicy::Proceed => {
                Ok(self.keys.set_with_lost_value(slot, &new, &old))
            }
            Err(blocked) => Err(blocked),
        }
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let found = self.keys.range(&request.key, &request.range_end, self.keys.revision());
        let found = Vec::from_iter(found.cloned());
        let mut prev_kvs = Vec::new();
        for old in &found {
            self.keys.delete(Bytes::copy_from_slice(old.key()));
            if request.prev_kv
                && let Some(previous) = self.respond(|keys, loader| loader.load(keys, old))
            {
                prev_kvs.push(previous);
            }
        }
        DeleteRangeResponse { header: header(self.keys), deleted: found.len() as i64, prev_kvs }
    }
}

/// Whether `compare` holds for every key in its range. An empty range counts as one missing key.
fn comparison_holds(keys: &Keys, compare: &Compare) -> Result<bool, BlockedOnValue> {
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
fn holds_for(
    keys: &Keys,
    compare: &Compare,
    found: Option<&Version>,
) -> Result<bool, BlockedOnValue> {
    let numbers = found.map(Version::metadata).unwrap_or_default();
    let order = match compare.target {
        compare_target::VERSION => numbers.version.cmp(&compare.version),
        compare_target::CREATE => numbers.create_revision.cmp(&compare.create_revision),
        compare_target::MOD => found.map_or(0, Version::revision).cmp(&compare.mod_revision),
        compare_target::LEASE => numbers.lease.cmp(&compare.lease),
        compare_target::VALUE => match found {
            Some(version) if compare.orders_values() => {
                keys.required_value(version)?.cmp(&compare.value)
            }
            // The digest tells whether they are equal, so the disk is not needed (rule R64).
            Some(version) if version.has_value(&compare.value) => Ordering::Equal,
            Some(_) => Ordering::Greater,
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
