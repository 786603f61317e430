//! Finds out who a client is: `passwords` checks a login, and `simple` or `jwt` signs its token.
//! `failed_logins` slows wrong passwords down. What that user may do is decided by the state.

mod failed_logins;
mod jwt;
mod passwords;
mod simple;
#[cfg(test)]
mod tests;

use std::time::{Duration, SystemTime};

use laconic_common::Failure;
use laconic_mvcc::Error;
use laconic_mvcc::api::User;
use laconic_mvcc::command::Caller;
use laconic_mvcc::state::Auth;

use crate::flags::Flags;
use jwt::Jwt;
pub use passwords::{LoginConnection, Passwords};
use simple::SimpleTokens;
pub use simple::new_key;

/// The kind of token that `--auth-token` selects.
pub enum Tokens {
    Simple(SimpleTokens),
    Jwt(Jwt),
}

/// The time since 1970. Other members verify this member's tokens, so tokens cannot use a monotonic
/// clock.
pub fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

impl Tokens {
    pub fn of(flags: &Flags) -> Result<Tokens, Failure> {
        let (kind, options) = flags.auth_token.split_once(',').unwrap_or((&flags.auth_token, ""));
        let tokens = match kind {
            "simple" => Ok(Tokens::Simple(SimpleTokens::new(flags.auth_token_ttl))),
            "jwt" => Jwt::new(options).map(Tokens::Jwt),
            _ => Err("must be simple, or jwt with its options".to_owned()),
        };
        tokens.map_err(|cause| Failure::input("--auth-token", cause))
    }

    /// Whether the cluster must get a key before this member can issue a token.
    pub fn lacks_key(&self, auth: &Auth) -> bool {
        matches!(self, Tokens::Simple(_)) && auth.token_key.is_empty()
    }

    /// A token that is valid at every member, at most until the user's password changes.
    pub fn issue(&self, auth: &Auth, user: &User) -> Result<String, Error> {
        let password_id = user.password_id();
        let caller = Caller { user: user.name.clone(), password_id, ..Caller::default() };
        match self {
            Tokens::Simple(simple) => simple.issue(auth, caller, now()),
            Tokens::Jwt(jwt) => jwt.issue(auth, &caller, now()),
        }
    }

    /// Counts a use of `token`, which keeps a simple one alive.
    pub fn touch(&self, auth: &Auth, token: &str) {
        if self.simple().is_some() {
            self.verify(auth, token);
        }
    }

    pub const fn simple(&self) -> Option<&SimpleTokens> {
        match self {
            Tokens::Simple(simple) => Some(simple),
            Tokens::Jwt(_) => None,
        }
    }

    /// The caller that `token` identifies. `None` if the token is forged or has expired.
    pub fn verify(&self, auth: &Auth, token: &str) -> Option<Caller> {
        let token = token.strip_prefix("Bearer ").unwrap_or(token);
        match self {
            Tokens::Simple(simple) => simple.verify(auth, token, now()),
            Tokens::Jwt(jwt) => jwt.verify(token, now()),
        }
    }
}
