//! Finds out who a caller is.
//!
//! `tls` checks certificates, and `auth` checks passwords and tokens. `unauthenticated` bounds the
//! memory of callers that are not authenticated.

pub mod auth;
pub mod tls;
pub mod unauthenticated;
