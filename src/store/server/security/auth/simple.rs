//! Simple tokens. They are signed with a key that all members share, so a login needs no log entry.
//! As in etcd, a token expires at a member that has not seen it for a while.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use laconic_mvcc::Error;
use laconic_mvcc::api::Bytes;
use laconic_mvcc::command::Caller;
use laconic_mvcc::state::Auth;
use prost::Message;
use ring::digest::SHA256_OUTPUT_LEN;
use ring::hmac;
use ring::rand::{SystemRandom, generate};

use crate::tasks::locked;

const DEFAULT_TTL: Duration = Duration::from_secs(300);

#[derive(Message)]
struct Claims {
    #[prost(message, required, tag = "1")]
    caller: Caller,
    #[prost(uint64, tag = "2")]
    issued_ns: u64,
}

/// Issues and checks simple tokens.
pub struct SimpleTokens {
    ttl: Duration,
    /// When each token was last used here, by its signature.
    used_at: Mutex<HashMap<Vec<u8>, Duration>>,
    /// The key that signs tokens while the cluster has no key. A member that cannot write must
    /// still let root log in, because its backup may be the last copy of the store.
    own_key: Option<Bytes>,
}

/// The size of one record in the token file: a signature, and the time of its last use in
/// nanoseconds.
const USE_RECORD_BYTES: usize = SHA256_OUTPUT_LEN + size_of::<u64>();

/// A random key for the signatures of a whole cluster.
pub fn new_key() -> Result<Bytes, Error> {
    let key = generate::<[u8; 32]>(&SystemRandom::new()).map_err(|_| Error::CannotSign)?;
    Ok(Bytes::copy_from_slice(&key.expose()))
}

impl SimpleTokens {
    pub fn new(ttl_seconds: u64) -> SimpleTokens {
        let ttl = if ttl_seconds == 0 { DEFAULT_TTL } else { Duration::from_secs(ttl_seconds) };
        SimpleTokens { ttl, used_at: Mutex::default(), own_key: new_key().ok() }
    }

    fn key_of(&self, auth: &Auth) -> Option<hmac::Key> {
        let shared = Some(&auth.token_key).filter(|key| !key.is_empty());
        let key = shared.or(self.own_key.as_ref().filter(|_| auth.is_enabled))?;
        Some(hmac::Key::new(hmac::HMAC_SHA256, key))
    }

    /// A token for `caller`. `now` is the time since 1970.
    pub fn issue(&self, auth: &Auth, caller: Caller, now: Duration) -> Result<String, Error> {
        let claims = Claims { caller, issued_ns: now.as_nanos() as u64 }.encode_to_vec();
        let signature = hmac::sign(&self.key_of(auth).ok_or(Error::AuthNotEnabled)?, &claims);
        Ok(format!("{}.{}", BASE64.encode(&claims), BASE64.encode(signature)))
    }

    pub const fn ttl(&self) -> Duration {
        self.ttl
    }

    /// The last use of each token, for [`SimpleTokens::restore_uses`].
    pub fn encode_uses(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (signature, time) in locked(&self.used_at).iter() {
            bytes.extend(signature);
            bytes.extend((time.as_nanos() as u64).to_le_bytes());
        }
        bytes
    }

    /// Takes over the uses that an earlier process has seen.
    pub fn restore_uses(&self, bytes: &[u8], now: Duration) {
        let mut used_at = locked(&self.used_at);
        for one in bytes.as_chunks::<USE_RECORD_BYTES>().0 {
            let (signature, time) = one.split_last_chunk().expect("a use ends with its time");
            let time = Duration::from_nanos(u64::from_le_bytes(*time));
            // A damaged time in the future would keep its token valid for ever.
            if now.checked_sub(time).is_some_and(|age| age < self.ttl) {
                used_at.insert(signature.to_vec(), time);
            }
        }
    }

    /// The caller that `token` identifies. `None` if the token is forged or has expired. Each use
    /// extends its life.
    pub fn verify(&self, auth: &Auth, token: &str, now: Duration) -> Option<Caller> {
        let (claims, signature) = token.split_once('.')?;
        let claims = BASE64.decode(claims).ok()?;
        let signature = BASE64.decode(signature).ok()?;
        hmac::verify(&self.key_of(auth)?, &claims, &signature).ok()?;
        let Claims { caller, issued_ns } = Claims::decode(&*claims).ok()?;
        let is_recent = |time: Duration| now.saturating_sub(time) < self.ttl;
        let mut used_at = locked(&self.used_at);
        let last_used = used_at.get(&signature).copied().unwrap_or(Duration::from_nanos(issued_ns));
        if !is_recent(last_used) {
            return None;
        }
        // Expired tokens are dropped whenever the table would grow.
        if used_at.len() == used_at.capacity() {
            used_at.retain(|_, time| is_recent(*time));
            // Make room for as many tokens again. Otherwise a table that is full of unexpired
            // tokens would be scanned on every request.
            let count = used_at.len();
            used_at.reserve(count + 1);
        }
        used_at.insert(signature, now);
        Some(caller)
    }
}
