//! `laconic serve`: a member of the multi-version store as a process, with etcd's v3 API.
//!
//! - `flags` reads etcd's flags, `bootstrap` opens the member's folder, and `serve` starts it.
//!   At the first start, `founding` gives it an `identity`, and `restore` can give it data.
//!   At a later one, `rebuild` deals with damaged files. `stop` ends it.
//! - `driver` runs the member's `Node` on a thread that it shares only with `peers`. It answers
//!   the clients that are `waiting`, and its `publisher` shows them each new state. `workers` write
//!   to the disk and apply entries on their own threads.
//! - `clients` accepts connections on other threads, and passes requests to `grpc`, the JSON
//!   `gateway` and `pages`. `auth` checks passwords and tokens, and `guests` bounds the clients
//!   without a user. `contact` decides when clients must go to another member.
//!   They reach the driver's `inbox` through a `handle`, and read from immutable views of the
//!   state. A `cork` joins their responses.
//! - `tls` and `listen` secure the ports. `observe` feeds the node's records to the instruments,
//!   and `metrics` has the server's own series.
//! - Each call has an `account`, and some have `spans`. `controllers` finds who is behind a write.
//!   The `history` is made of the accounts, the `meters`, and the clients' `holdings`, `locks`
//!   and `client_links`. `explain` hands out all of that, and `remote` fetches it.
//! - `moving` has the steps of a move from or to etcd. It uses a `client`, which shares `calling`
//!   with `remote`. `preflight` checks settings, `etcd_data` guards the folder, and `unpacking`
//!   opens a snapshot.

mod account;
mod auth;
mod authority;
mod bootstrap;
mod calling;
mod client;
mod client_links;
mod clients;
mod compactor;
mod contact;
mod controllers;
mod cork;
mod damage;
mod driver;
mod etcd_data;
mod explain;
mod failure;
mod flags;
mod founding;
mod gateway;
mod grpc;
mod guests;
mod handle;
mod history;
mod holdings;
mod identity;
mod inbox;
mod lag;
mod listen;
mod locks;
mod log_queue;
mod logging;
mod meters;
mod metrics;
pub mod moving;
mod observe;
mod pages;
mod peers;
mod preflight;
mod publisher;
mod reading;
mod rebuild;
mod remote;
mod reply;
mod restore;
mod serve;
mod spans;
mod stop;
mod tasks;
mod tcp;
#[cfg(test)]
mod testing;
mod tls;
mod unpacking;
mod waiting;
mod workers;

pub use calling::Credentials;
pub use client::Client;
pub use failure::Failure;
pub use remote::Remote;
pub use serve::serve;
