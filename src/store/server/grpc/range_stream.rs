//! `KV/RangeStream`: a range in chunks, all at one revision. Only one chunk's values are in memory.

use std::sync::Arc;

use laconic_mvcc::Error;
use laconic_mvcc::api::*;
use prost::Message;

use super::call::{Requests, Responses};
use super::kv;
use crate::handle::Handle;

/// The keys of the first chunk. Later chunks grow or shrink towards `--max-request-bytes`.
const FIRST_KEYS: usize = 10;

fn check(request: &RangeRequest) -> Result<(), Error> {
    Request::Range(request.clone()).check(0)?;
    let RangeRequest { min_mod_revision, max_mod_revision, .. } = *request;
    let RangeRequest { min_create_revision, max_create_revision, .. } = *request;
    if request.sort_target != sort_target::KEY || request.sort_order == sort_order::DESCEND {
        Err(Error::StreamIsSorted)
    } else if min_mod_revision | max_mod_revision | min_create_revision | max_create_revision != 0 {
        Err(Error::StreamIsFiltered)
    } else {
        Ok(())
    }
}

pub async fn range_stream(
    handle: Arc<Handle>,
    mut requests: Requests<RangeRequest>,
    responses: Responses<RangeStreamResponse>,
) -> Result<(), Error> {
    let Some(request) = requests.next().await else { return Ok(()) };
    check(&request)?;
    // Each range counts all its keys, so pages with only a lower bound would take quadratic time.
    let all = RangeRequest { keys_only: true, ..request.clone() };
    let mut last = kv::range(handle.clone(), all).await?;
    let keys = Vec::from_iter(std::mem::take(&mut last.kvs).into_iter().map(|found| found.key));
    let current = last.header.as_ref().map_or(0, |header| header.revision);
    let revision = if request.revision > 0 { request.revision } else { current };
    let (mut rest, mut count) = (&keys[..], FIRST_KEYS);
    while !rest.is_empty() {
        let chunk;
        (chunk, rest) = rest.split_at(count.min(rest.len()));
        let (key, range_end) = (chunk[0].clone(), [&chunk[chunk.len() - 1], &[0][..]].concat());
        let part = RangeRequest {
            key,
            range_end: range_end.into(),
            revision,
            serializable: true,
            keys_only: request.keys_only,
            ..RangeRequest::default()
        };
        let kvs = kv::range(handle.clone(), part).await?.kvs;
        if rest.is_empty() {
            last.kvs = kvs;
            break;
        }
        let range_response = RangeResponse { kvs, ..RangeResponse::default() };
        let fitting = count * handle.flags.max_request_bytes as usize;
        count = (fitting / range_response.encoded_len().max(1)).clamp(1, 2 * count);
        responses.send(RangeStreamResponse { range_response }).await?;
    }
    responses.send(RangeStreamResponse { range_response: last }).await
}
