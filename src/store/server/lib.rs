//! `laconic serve`: a member of the multi-version store as a process, with etcd's v3 API.
//!
//! Each directory uses only those below it.
//!
//! | directory | job |
//! | --- | --- |
//! | `lifecycle` | opens the data directory, starts the other parts, and stops them |
//! | `api` | serves clients: gRPC, JSON, health checks and metrics |
//! | `driver` | runs the node, and performs its actions |
//! | `history` | samples the sensors each second, and saves that for the doctor |
//! | `peers` | carries messages and snapshots between members |
//! | `member` | lets other threads see the node's state, and send it requests |
//! | `connections` | opens ports, and accepts connections |
//! | `telemetry` | accounts, metrics, sensors, spans and the log |
//! | `security` | TLS, passwords and tokens |
//! | `flags` | reads etcd's flags, variables and configuration file |

mod api;
mod connections;
mod driver;
mod flags;
pub mod for_admin;
mod history;
mod lifecycle;
mod member;
mod peers;
mod reply;
mod security;
mod supervisor;
mod tasks;
mod telemetry;
#[cfg(test)]
mod testing;

pub use laconic_common::Failure;
pub use lifecycle::serve;
pub use telemetry::metrics::families::SERVER_FAMILIES;
pub use telemetry::spans::MemberTrace;
