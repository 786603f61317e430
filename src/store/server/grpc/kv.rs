//! The KV service.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use laconic_mvcc::command::Write;
use laconic_mvcc::permissions::Need;
use laconic_mvcc::state::{Outcome, State};

use super::access;
use crate::handle::Handle;
use crate::{account, series};

/// Refuses a write of `bytes` that would exceed the quota, and raises the alarm.
pub async fn check_quota(handle: &Handle, bytes: usize) -> Result<(), Error> {
    if handle.view().state.has_alarm(alarm::NO_SPACE) {
        // The alarm may just have been cleared at another member.
        if handle.linearizable().await?.state.has_alarm(alarm::NO_SPACE) {
            return Err(Error::NoSpace);
        }
    }
    if handle.view().state.size() + bytes as u64 <= handle.flags.quota() {
        return Ok(());
    }
    let (action, member_id) = (alarm_action::ACTIVATE, handle.identity.member_id);
    handle.write(Write::Alarm(AlarmRequest { action, member_id, alarm: alarm::NO_SPACE })).await?;
    Err(Error::NoSpace)
}

/// Makes a write that returns only a header.
pub async fn write(handle: &Handle, write: Write) -> Result<HeaderResponse, Error> {
    let Outcome::Done(revision) = access::write(handle, write).await? else {
        unreachable!("this write has no result")
    };
    Ok(HeaderResponse { header: handle.header_at(revision) })
}

fn writes(request: &Request) -> bool {
    request.any(|part| !matches!(part, Request::Range(_)))
}

pub fn only_reads(txn: &TxnRequest) -> bool {
    !txn.success.iter().chain(&txn.failure).flat_map(|op| &op.request).any(writes)
}

/// Refuses a write that would be too much for the other members (rule R56).
async fn check_cost(handle: &Handle, request: Request) -> Result<Request, Error> {
    if request.is_deep() && !handle.view().not_upgraded.is_empty() {
        return Err(Error::TooManyOps);
    }
    if request.has_wide_read() {
        handle.scan(|state| state.check_cost(&request).map(|()| request)).await
    } else {
        handle.view().state.check_cost(&request).map(|()| request)
    }
}

async fn execute(handle: &Handle, request: Request) -> Result<Response, Error> {
    request.check(handle.flags.max_txn_ops)?;
    account::update(|served| served.key = request.first_key().cloned().unwrap_or_default());
    if writes(&request) {
        if request.encoded_len() > handle.flags.max_request_bytes as usize {
            return Err(Error::TooLarge);
        }
        let caller = access::require(handle, Need::Keys(&request)).await?;
        if request.has_put() {
            series::count_put_bytes(&request);
            check_quota(handle, request.encoded_len()).await?;
        }
        let request = check_cost(handle, request).await?;
        let is_unchanged = account::changes_nothing(&request, &handle.view().state.keys);
        let Outcome::Keys(response) =
            access::write_as(handle, Write::Keys(request.into()), caller).await?
        else {
            unreachable!("a write of keys returns a response")
        };
        account::update(|served| match &response {
            Response::DeleteRange(deletion) => served.keys = deletion.deleted as u64,
            Response::Txn(txn) if !txn.succeeded => {}
            _ => served.tally.unchanged = is_unchanged.into(),
        });
        return Ok(response);
    }
    // A transaction with only comparisons is linearizable too.
    let is_local = |range: &RangeRequest| range.serializable && !handle.is_ahead(range.revision);
    let is_serializable = request.any(|_| true)
        && !request.any(|part| matches!(part, Request::Range(range) if !is_local(range)));
    if !is_serializable && handle.view().is_learner(handle.identity.member_id) {
        return Err(Error::NotForLearner);
    }
    let request = Arc::new(request);
    let ahead = if is_serializable { None } else { handle.state_for(request.clone()).await? };
    let caller = access::require(handle, Need::Keys(&request)).await?;
    let is_one_key = matches!(&*request, Request::Range(range) if range.range_end.is_empty());
    let account = account::current();
    let read = move |state: &State| {
        let state = ahead.as_deref().unwrap_or(state);
        state.permit(caller.as_ref(), Need::Keys(&request))?;
        let response = state.read(&request)?;
        account.inspect(|it| account::note_read(&mut it.served(), &request, &response));
        Ok(response)
    };
    if is_one_key { read(&handle.view().state) } else { handle.scan(read).await }
}

macro_rules! method {
    ($name:ident, $variant:ident, $request:ty, $response:ty) => {
        pub async fn $name(handle: Arc<Handle>, request: $request) -> Result<$response, Error> {
            let answer = execute(&handle, Request::$variant(request)).await?;
            series::count_operations(&answer);
            let Response::$variant(mut response) = answer else {
                unreachable!("a response has the type of its request")
            };
            handle.complete(&mut response.header);
            Ok(response)
        }
    };
}

method!(range, Range, RangeRequest, RangeResponse);
method!(put, Put, PutRequest, PutResponse);
method!(delete_range, DeleteRange, DeleteRangeRequest, DeleteRangeResponse);
method!(txn, Txn, TxnRequest, TxnResponse);

/// Every compaction is `physical`: this member has dropped the versions when it answers.
pub async fn compact(
    handle: Arc<Handle>,
    request: CompactionRequest,
) -> Result<HeaderResponse, Error> {
    let response = write(&handle, Write::Compact(request.revision)).await?;
    while handle.until(|view| !view.state.keys.is_compacting()).await == Err(Error::Timeout) {}
    Ok(response)
}
