//! Sets and lists the limits by prefix, and refuses puts before they reach the log (rule R86).

use std::sync::Arc;

use laconic_history::{ErrorKind, PrefixLimit, RequestError};
use laconic_mvcc::Error;
use laconic_mvcc::api::{Bytes, Limit, LimitUse, LimitsResponse, Request};
use laconic_mvcc::command::Write;
use laconic_util::words::counted;

use super::access;
use crate::api::context::Api;
use crate::tasks::locked;
use crate::telemetry::account;
use crate::telemetry::metrics::SERIES;

pub async fn list(api: Arc<Api>, (): ()) -> Result<LimitsResponse, Error> {
    Ok(LimitsResponse { limits: api.admission.linearizable().await?.state.limits.all().to_vec() })
}

pub async fn set(api: Arc<Api>, limit: Limit) -> Result<LimitsResponse, Error> {
    access::write(&api, Write::Limit(limit)).await?;
    begin_overdraft(&api).await?;
    list(api, ()).await
}

/// Gives the prefixes at their quota some extra bytes. That takes an entry of its own, because a
/// log of version 0.3 must be replayed without it.
async fn begin_overdraft(api: &Api) -> Result<(), Error> {
    if !api.node.view().state.limits.has_overdraft() {
        api.node.write(Write::BeginOverdraft(())).await?;
    }
    Ok(())
}

/// Gives the current call an `error` whose text names the limit, and counts the refusal.
fn refuse_over_limit(error: Error, used: &LimitUse) -> Error {
    let PrefixLimit { prefix, max_bytes, max_writes_per_second, .. } = used.into();
    let writes = counted(max_writes_per_second, "write", "writes");
    let text = match error {
        Error::PrefixFull => {
            format!("{error}: {prefix} may hold {max_bytes} bytes with its history")
        }
        _ => format!("{error}: {prefix} may have {writes} a second"),
    };
    account::update(|served| served.error = Some(RequestError::new(ErrorKind::Limited, text)));
    SERIES.limit_refusals.increment(1);
    error
}

/// A write that the prefixes' limits have admitted. It counts towards their rate limits until this
/// permit is dropped.
pub struct RatePermit<'a> {
    api: &'a Api,
    prefixes: Vec<Bytes>,
}

impl Drop for RatePermit<'_> {
    fn drop(&mut self) {
        locked(&self.api.admission.rates).on_write_completed(&self.prefixes);
    }
}

/// Checks a write against this member's state.
fn check<'a>(api: &'a Api, request: &Request) -> Result<RatePermit<'a>, (Error, LimitUse)> {
    // Read the state while holding the lock. Otherwise the rate limiters could be given an older
    // state after a newer one, and see its counters go backwards.
    let mut rates = locked(&api.admission.rates);
    let state = &api.node.view().state;
    if let Some(used) = state.limits.exceeded_by(&state.keys, request) {
        return Err((Error::PrefixFull, used.clone()));
    }
    match rates.admit(api.profiler.clock.now(), &state.limits, request) {
        Ok(prefixes) => Ok(RatePermit { api, prefixes }),
        Err(used) => Err((Error::PrefixTooFast, used.clone())),
    }
}

pub async fn admit<'a>(api: &'a Api, request: &Request) -> Result<RatePermit<'a>, Error> {
    begin_overdraft(api).await?;
    if let Ok(admitted) = check(api, request) {
        return Ok(admitted);
    }
    // Another member may just have made room, or removed the limit (rule R83).
    api.admission.linearizable().await?;
    check(api, request).map_err(|(error, used)| refuse_over_limit(error, &used))
}

/// Names the limit that has refused a write when it was applied, because other writes had used up
/// the quota or the limit is new. The request is no longer available, so this names the fullest
/// limit, if possible one that covers `first_key`.
pub fn explain_refusal(api: &Api, first_key: &[u8]) {
    let limits = &api.node.view().state.limits;
    let sized = limits.all().iter().filter(|used| used.limit.max_bytes > 0);
    let fullest = sized.min_by_key(|LimitUse { limit, bytes, .. }| {
        (!first_key.starts_with(&limit.prefix), limit.max_bytes.saturating_sub(*bytes))
    });
    if let Some(used) = fullest {
        refuse_over_limit(Error::PrefixFull, used);
    }
}
