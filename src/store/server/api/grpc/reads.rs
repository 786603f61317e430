//! Ranges, and transactions that write nothing.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::admission::{LARGE_VALUE_BYTES, has_large_response, is_large_sort};
use laconic_mvcc::api::{Request, Response};
use laconic_mvcc::command::Caller;
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::state::{RangeSizes, State};

use super::access;
use crate::api::answers::Reservation;
use crate::api::context::Api;
use crate::member::gate::AdmissionTicket;
use crate::member::values::{self, RepairWait};
use crate::telemetry::account::{self, Account};

/// Whether this member may answer the read `request` without asking the leader.
fn is_serializable(request: &Request) -> bool {
    let is_serializable_range = |it: &Request| matches!(it, Request::Range(it) if it.serializable);
    let Request::Txn(txn) = request else { return is_serializable_range(request) };
    // A transaction with only comparisons is linearizable. So is a transaction that contains
    // another, as in etcd.
    let has_operation = txn.operations().next().is_some();
    has_operation && txn.operations().all(is_serializable_range)
}

/// The highest revision at which any range of `request` reads; 0 if none names one.
fn highest_revision(request: &Request) -> i64 {
    match request {
        Request::Range(range) => range.revision,
        Request::Txn(txn) => txn.operations().map(highest_revision).max().unwrap_or(0),
        Request::Put(_) | Request::DeleteRange(_) => 0,
    }
}

/// Answers a `request` that writes nothing.
pub async fn read_keys(api: &Api, request: Request) -> Result<Response, Error> {
    // A call without a user must not hold its request while it waits (rule R70).
    access::check_identity(api)?;
    if !is_serializable(&request) {
        if api.node.is_learner() {
            return Err(Error::NotForLearner);
        }
        api.admission.linearizable().await?;
    } else {
        api.node.catch_up_with(highest_revision(&request)).await;
    }
    let caller = access::require(api, RequiredPermission::Keys(&request)).await?;
    let reservation = Reservation::current().ok_or(Error::Stopped)?;

    let is_one_key = matches!(&request, Request::Range(range) if range.range_end.is_empty());
    if !is_one_key || request.needs_values() {
        return Box::pin(Scan::new(request, caller, reservation).run(api)).await;
    }

    let draft = {
        let state = &api.node.view().state;
        // The state that is read may be newer than the one that was checked above.
        state.authorize(caller.as_ref(), RequiredPermission::Keys(&request))?;
        state.read_lazily(&request)?
    };
    // One small value is found more quickly than another thread is woken.
    let bytes = draft.value_bytes();
    if bytes >= LARGE_VALUE_BYTES || !reservation.try_reserve(bytes) {
        drop(draft);
        return Box::pin(Scan::new(request, caller, reservation).run(api)).await;
    }

    let response = values::complete(&api.node, draft).await?;
    account::update(|served| account::record_read(served, &request, &response));
    Ok(response)
}

/// A read that may take long, and therefore runs on a thread of its own.
struct Scan {
    request: Request,
    caller: Option<Caller>,
    reservation: Arc<Reservation>,
    account: Option<Arc<Account>>,
}

/// The result of one attempt at a [`Scan`].
enum ScanAttempt {
    Answered(Response),
    NeedsSortAdmission,
    NeedsMemory(u64),
}

impl Scan {
    fn new(request: Request, caller: Option<Caller>, reservation: Arc<Reservation>) -> Arc<Scan> {
        Arc::new(Scan { request, caller, reservation, account: account::current() })
    }

    /// Retries the read until it has its memory and, if it sorts, its admission. Between two
    /// attempts, the read holds no thread and no view of the state, so its wait delays no other
    /// call.
    async fn run(self: Arc<Scan>, api: &Api) -> Result<Response, Error> {
        let is_list = match &self.request {
            Request::Range(range) => has_large_response(range, &api.node.view().state.keys),
            _ => false,
        };
        let mut repair_wait = RepairWait::new(&api.node);
        let mut next_turn = None;

        loop {
            let scan = self.clone();
            let turn = next_turn.take();
            let attempt = api.scan(move |state| scan.try_read(state, turn));
            let attempt = if is_list { api.admission.list(attempt).await } else { attempt.await };

            match attempt {
                Ok(ScanAttempt::Answered(response)) => return Ok(response),
                Ok(ScanAttempt::NeedsSortAdmission) => {
                    next_turn = Some(api.admission.sort().await?)
                }
                Ok(ScanAttempt::NeedsMemory(bytes)) => self.reservation.reserve(bytes).await?,
                Err(error) => {
                    self.reservation.release();
                    if !repair_wait.wait_for_retry(Some(error)).await {
                        return Err(error);
                    }
                }
            }
        }
    }

    /// Measures and reads the same `state`. The thread keeps the `turn_to_sort`, so a client that
    /// leaves cannot start another sort.
    fn try_read(
        &self,
        state: &State,
        turn_to_sort: Option<AdmissionTicket>,
    ) -> Result<ScanAttempt, Error> {
        let request = &self.request;
        state.authorize(self.caller.as_ref(), RequiredPermission::Keys(request))?;

        // A transaction that seems too costly is not refused here, because its costly branch may
        // not be the one that runs. Assume the largest sizes instead.
        let sizes = state.check_cost(request).unwrap_or_else(|_| RangeSizes::largest(&state.keys));
        if is_large_sort(sizes) && turn_to_sort.is_none() {
            return Ok(ScanAttempt::NeedsSortAdmission);
        }
        if !self.reservation.try_reserve(sizes.returned_bytes) {
            return Ok(ScanAttempt::NeedsMemory(sizes.returned_bytes));
        }

        let response = state.read(request)?;
        if let Some(account) = &self.account {
            account::record_read(&mut account.served(), request, &response);
        }
        Ok(ScanAttempt::Answered(response))
    }
}
