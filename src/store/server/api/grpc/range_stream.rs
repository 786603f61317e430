//! `KV/RangeStream`: a range in chunks, all at one revision. Each chunk is read like a range, so it
//! has its memory permit before it is loaded.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use prost::Message;

use super::kv;
use super::stream::{Requests, Responses};
use crate::api::context::Api;
use crate::telemetry::account;

/// The keys of the first chunk. Later chunks grow or shrink towards `--max-request-bytes`.
const FIRST_CHUNK_KEYS: usize = 10;

fn check(request: &RangeRequest) -> Result<(), Error> {
    Request::Range(request.clone()).check(0)?;
    let is_by_key =
        request.sort_target == sort_target::KEY && request.sort_order != sort_order::DESCEND;
    let is_sorted = request.sort_order != sort_order::NONE && !is_by_key;
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if is_sorted {
        Err(Error::StreamIsSorted)
    } else if filters.iter().any(|revision| *revision != 0) {
        Err(Error::StreamIsFiltered)
    } else {
        Ok(())
    }
}

/// The keys of `part` that come before `end`, sorted by `target`. As in etcd, a target without an
/// order sorts each chunk by itself.
async fn sorted(
    api: &Arc<Api>,
    part: &RangeRequest,
    end: &Bytes,
    target: i32,
) -> Result<Vec<KeyValue>, Error> {
    let request = RangeRequest { range_end: end.clone(), sort_target: target, ..part.clone() };
    Ok(kv::range(api.clone(), request).await?.kvs)
}

pub async fn range_stream(
    api: Arc<Api>,
    mut requests: Requests<RangeRequest>,
    responses: Responses<RangeStreamResponse>,
) -> Result<(), Error> {
    let Some(request) = requests.next().await else { return Ok(()) };
    check(&request)?;
    account::current().inspect(|it| it.set_request_bytes(request.encoded_len() as u64));
    let mut left = if request.limit > 0 { request.limit as usize } else { usize::MAX };
    let target = request.sort_target;
    let mut part = RangeRequest { sort_target: sort_target::KEY, ..request };
    let mut keys = FIRST_CHUNK_KEYS;
    // The last chunk carries the header and the count of the first, which covers the whole range.
    let mut first = None;
    loop {
        part.limit = keys.min(left) as i64;
        let RangeResponse { header, mut kvs, more, count } =
            kv::range(api.clone(), part.clone()).await?;
        let (header, count) = first.get_or_insert((header, count)).clone();
        left -= kvs.len();
        // The first chunk has fixed the revision, so later chunks can be serializable reads at that
        // revision.
        part.serializable = true;
        if part.revision <= 0 {
            part.revision = header.as_ref().map_or(0, |header| header.revision);
        }
        let next = kvs.last().map(|last| Bytes::from([&last.key, &[0][..]].concat()));
        if let Some(end) = &next
            && target != sort_target::KEY
            && !part.range_end.is_empty()
        {
            // Free the unsorted chunk first, because the sorted chunk reuses its memory permit.
            kvs.clear();
            kvs = sorted(&api, &part, end, target).await?;
        }
        let Some(next) = next.filter(|_| more && left > 0) else {
            let range_response = RangeResponse { header, kvs, more, count };
            return responses.send(RangeStreamResponse { range_response }).await;
        };
        part.key = next;
        let range_response = RangeResponse { kvs, ..RangeResponse::default() };
        let fitting = keys * api.flags.max_request_bytes as usize;
        keys = (fitting / range_response.encoded_len().max(1)).clamp(1, 2 * keys);
        responses.send(RangeStreamResponse { range_response }).await?;
    }
}
