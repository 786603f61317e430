//! The KV service. `reads` has the requests that write nothing.

use std::sync::Arc;

use laconic_history::counts::{longest_prefix, printable};
use laconic_mvcc::Error;
use laconic_mvcc::admission::{cost_to_apply, is_large_sort, memory_of};
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::permissions::RequiredPermission;
use laconic_mvcc::quota::{self, Freshness, QuotaDecision};
use laconic_mvcc::state::{Outcome, RangeSizes, State, written_value_bytes};

use super::reads::read_keys;
use super::{access, limits};
use crate::api::answers::Reservation;
use crate::api::context::Api;
use crate::member::values;
use crate::tasks;
use crate::telemetry::account;
use crate::telemetry::metrics::SERIES;
use crate::telemetry::sensors::held_locks;

/// Refuses a write of `bytes` that would exceed the quota, and raises the alarm.
pub async fn check_quota(api: &Api, bytes: usize) -> Result<(), Error> {
    let mut freshness = Freshness::Unknown;
    loop {
        let verdict =
            quota::check_quota(&api.node.view().state, freshness, bytes as u64, api.flags.quota());
        match verdict {
            QuotaDecision::Accept => return Ok(()),
            QuotaDecision::CatchUp => {
                Box::pin(api.admission.linearizable()).await?;
                Box::pin(api.node.wait_for_view(|view| !view.state.keys.is_compacting())).await?;
                freshness = Freshness::Confirmed;
            }
            QuotaDecision::Refuse => return Err(Error::NoSpace),
            QuotaDecision::RaiseAlarm => {
                api.node.write(api.node.no_space_alarm()).await?;
                return Err(Error::NoSpace);
            }
        }
    }
}

/// Makes a write that returns only a header.
pub async fn write(api: &Api, write: Write) -> Result<HeaderResponse, Error> {
    let Outcome::Done(revision) = access::write(api, write).await? else {
        unreachable!("this write has no result")
    };
    Ok(HeaderResponse { header: api.header_at(revision) })
}

/// Refuses a write that would be too much for the other members (rule R56). Returns the request,
/// and the size of its ranges.
async fn check_cost(api: &Api, request: Request) -> Result<(Request, RangeSizes), Error> {
    let (request, cost) = cost_of(api, request).await?;
    if let Ok(sizes) = cost {
        return Ok((request, sizes));
    }

    // The request seems too costly, but this member's state may be stale: the keys may just have
    // been deleted through another member. So catch up, and estimate again.
    Box::pin(api.node.catch_up_if_behind()).await;
    let (request, cost) = cost_of(api, request).await?;
    Ok((request, cost?))
}

/// Returns `request`, and what this member's state says about its cost.
async fn cost_of(
    api: &Api,
    request: Request,
) -> Result<(Request, Result<RangeSizes, Error>), Error> {
    let is_wide = request.has_wide_read();
    let check = |state: &State| {
        let cost = state.check_cost(&request);
        Ok((request, cost))
    };
    if is_wide { api.scan(check).await } else { check(&api.node.view().state) }
}

/// Estimates the cost of applying `request`, which has this many `bytes`, and the size of the old
/// and new values that it returns. Each of its ranges needs a search of the keys, and each deleted
/// key a look at the index. So a request that may have very many of those is estimated on another
/// thread.
async fn estimate(api: &Api, request: &Request, bytes: usize) -> (u64, u64) {
    const BYTES_PER_RANGE: usize = 8;
    let has_ranges = request.has_wide_read() || request.has_wide_delete();
    let searches = if has_ranges { bytes / BYTES_PER_RANGE } else { 0 };
    let keys = &api.node.view().state.keys;

    let cost = tasks::block_in_place_if_many(searches, || cost_to_apply(request, keys)).await;
    let looks = searches + cost as usize;
    let value_bytes =
        tasks::block_in_place_if_many(looks, || written_value_bytes(request, keys)).await;
    (cost, value_bytes)
}

async fn execute(api: &Api, request: Request) -> Result<Response, Error> {
    let profiler = &api.profiler;
    let controller = profiler.controllers.of(&request, || profiler.clock.now());
    account::update(|served| {
        served.key = request.first_key().cloned().unwrap_or_default();
        served.controller = controller;
    });

    request.check(api.flags.max_txn_ops)?;
    if let Request::Txn(_) = request
        && let Some(account) = account::current()
    {
        account.set_request_bytes(memory_of(&request));
    }

    if request.has_write() { write_keys(api, request).await } else { read_keys(api, request).await }
}

async fn write_keys(api: &Api, request: Request) -> Result<Response, Error> {
    // The order of these checks decides which error a client sees, so it is etcd's.
    let bytes = request.encoded_len();
    if bytes > api.flags.max_request_bytes as usize {
        return Err(Error::TooLarge);
    }
    let caller = access::require(api, RequiredPermission::Keys(&request)).await?;

    // A write cannot be repeated, so its response needs a memory permit before the write begins.
    // That wait comes first, while the write holds nothing that others need, such as a token of its
    // prefix's rate limit.
    let (request, ranges) = check_cost(api, request).await?;
    let (cost, value_bytes) = estimate(api, &request, bytes).await;
    if let Some(reservation) = Reservation::current() {
        reservation.reserve(ranges.returned_bytes + value_bytes).await?;
    }

    // Check the prefix's limit first, because a put that it refuses must not raise the cluster-wide
    // NOSPACE alarm.
    let limited = if api.node.has_limits() {
        Some(Box::pin(limits::admit(api, &request)).await?)
    } else {
        None
    };
    // Deletions are accepted by a full store, because they are the way to free space.
    if request.has_put() {
        SERIES.count_put_bytes(&request);
        check_quota(api, bytes).await?;
    }

    let dependencies = if request.needs_values() {
        Box::pin(values::check_dependencies(&api.node, &request)).await?
    } else {
        None
    };

    let first_key = request.first_key().cloned().unwrap_or_default();
    let candidate = held_locks::candidate_key(&request);
    let outcome = access::write_as(api, Write::Keys(request.into()), caller, cost).await;
    drop(limited);
    if matches!(outcome, Err(Error::PrefixFull)) {
        limits::explain_refusal(api, &first_key);
    }
    let outcome = outcome?;
    drop(dependencies);

    if let Some(key) = candidate {
        api.meters.locks.add(key, account::client());
    }

    let Outcome::Keys(draft) = outcome else { unreachable!("a write of keys returns a response") };
    let is_no_op = draft.is_no_op();
    // The write has already taken effect, so if the queue for sorts is full, sort without admission
    // instead of failing.
    let turn = if is_large_sort(ranges) { api.admission.sort().await.ok() } else { None };
    let response = values::complete(&api.node, draft).await.map_err(Error::for_applied_write)?;
    drop(turn);

    record_large_deletion(api, &first_key, &response);
    account::update(|served| match &response {
        Response::DeleteRange(deletion) => served.keys = deletion.deleted as u64,
        Response::Txn(txn) if !txn.succeeded => served.tally.conflicts = 1,
        _ => served.tally.unchanged = is_no_op.into(),
    });
    Ok(response)
}

/// How many keys the request of `response` has deleted.
fn deleted_key_count(response: &Response) -> u64 {
    match response {
        Response::DeleteRange(deletion) => deletion.deleted as u64,
        Response::Txn(txn) => {
            txn.responses.iter().flat_map(|it| &it.response).map(deleted_key_count).sum()
        }
        Response::Range(_) | Response::Put(_) => 0,
    }
}

/// Records in the history which client has deleted many keys, and at which revision they can still
/// be read.
fn record_large_deletion(api: &Api, first_key: &[u8], response: &Response) {
    const MANY_KEYS: u64 = 100;
    let keys = deleted_key_count(response);
    let header = match response {
        Response::DeleteRange(deletion) if keys >= MANY_KEYS => &deletion.header,
        Response::Txn(txn) if keys >= MANY_KEYS => &txn.header,
        _ => return,
    };

    api.profiler.record(laconic_history::Event::Deleted {
        who: printable(account::client().as_bytes()),
        what: printable(longest_prefix(first_key)),
        keys,
        left: api.node.view().state.keys.count() as u64,
        revision: header.as_ref().map_or(0, |header| header.revision),
    });
}

macro_rules! method {
    ($name:ident, $variant:ident, $request:ty, $response:ty) => {
        pub async fn $name(api: Arc<Api>, request: $request) -> Result<$response, Error> {
            let answer = execute(&api, Request::$variant(request)).await?;
            SERIES.count_operations(&answer);
            let Response::$variant(mut response) = answer else {
                unreachable!("a response has the type of its request")
            };
            api.complete_header(&mut response.header);
            Ok(response)
        }
    };
}

method!(range, Range, RangeRequest, RangeResponse);
method!(put, Put, PutRequest, PutResponse);
method!(delete_range, DeleteRange, DeleteRangeRequest, DeleteRangeResponse);
method!(txn, Txn, TxnRequest, TxnResponse);

/// Every compaction is `physical`: this member has dropped the versions when it answers.
pub async fn compact(api: Arc<Api>, request: CompactionRequest) -> Result<HeaderResponse, Error> {
    let response = write(&api, Write::Compact(request.revision)).await?;
    // A large compaction can take longer than any request timeout.
    while api.node.wait_for_view(|view| !view.state.keys.is_compacting()).await
        == Err(Error::Timeout)
    {}
    Ok(response)
}
