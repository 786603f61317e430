//! Rate-limits the writes under each key prefix.
//!
//! The log has no clock, so the member that gets a write decides. Each member charges its token
//! bucket with the writes of all members, which the state counts. Writes that several members admit
//! at the same moment become a debt at each, so the rate holds for the whole cluster.

use std::collections::BTreeMap;

use laconic_raft::Micros;

use crate::api::{Bytes, LimitUse, Request};
use crate::state::{Limits, MAX_MEMBERS};

#[derive(Debug)]
struct TokenBucket {
    /// How many writes may begin now. The bucket holds at most one second's worth.
    tokens: f64,
    filled_at: Micros,
    /// The state machine's count of writes under the prefix at the time `filled_at`.
    writes_at_refill: u64,
    /// The writes that this member has admitted, and that have not ended.
    in_progress: u64,
}

impl TokenBucket {
    fn update(&mut self, now: Micros, used: &LimitUse) {
        let rate = used.limit.writes_per_second as f64;
        let earned = now.since(self.filled_at).as_seconds() * rate;
        let spent = used.writes.saturating_sub(self.writes_at_refill) as f64;
        // Cap the debt, because a larger one can only stem from an earlier, higher limit.
        self.tokens = (self.tokens + earned - spent).clamp(-rate * MAX_MEMBERS as f64, rate);
        self.filled_at = now;
        self.writes_at_refill = used.writes;
    }
}

/// One member's token buckets.
#[derive(Debug, Default)]
pub struct RateLimiter {
    by_prefix: BTreeMap<Bytes, TokenBucket>,
}

impl RateLimiter {
    /// Admits `request`, and returns the prefixes to pass to [`RateLimiter::on_write_completed`].
    ///
    /// # Errors
    /// The limit that refuses it.
    pub fn admit<'a>(
        &mut self,
        now: Micros,
        limits: &'a Limits,
        request: &Request,
    ) -> Result<Vec<Bytes>, &'a LimitUse> {
        let mut prefixes = Vec::new();
        for used in limits.limits_for(request).filter(|used| used.limit.writes_per_second > 0) {
            let tokens = used.limit.writes_per_second as f64;
            let writes_at_refill = used.writes;
            let full = TokenBucket { tokens, filled_at: now, writes_at_refill, in_progress: 0 };
            let bucket = self.by_prefix.entry(used.limit.prefix.clone()).or_insert(full);
            bucket.update(now, used);
            if bucket.tokens < (bucket.in_progress + 1) as f64 {
                return Err(used);
            }
            prefixes.push(used.limit.prefix.clone());
        }
        for prefix in &prefixes {
            self.bucket(prefix).in_progress += 1;
        }
        if self.by_prefix.len() > limits.all().len() {
            let is_limited = |prefix| limits.all().iter().any(|used| used.limit.prefix == prefix);
            self.by_prefix.retain(|prefix, it| it.in_progress > 0 || is_limited(prefix.clone()));
        }
        Ok(prefixes)
    }

    /// Records that a write under these `prefixes` has finished. If the write has put a key, the
    /// state machine's count now includes it.
    pub fn on_write_completed(&mut self, prefixes: &[Bytes]) {
        for prefix in prefixes {
            self.bucket(prefix).in_progress -= 1;
        }
    }

    fn bucket(&mut self, prefix: &Bytes) -> &mut TokenBucket {
        self.by_prefix.get_mut(prefix).expect("a bucket outlives its writes")
    }
}
