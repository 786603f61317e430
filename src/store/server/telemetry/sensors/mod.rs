//! Measures what the doctor needs.
//!
//! The `meters` time the member's own work, and own the clients' `client_resources` and
//! `held_locks`. `client_links` measures the network to each client. `tcp` and `kernel` read
//! Linux's figures.

pub mod client_links;
pub mod client_resources;
pub mod held_locks;
pub mod kernel;
pub mod lease_ages;
pub mod meters;
#[cfg_attr(not(target_os = "linux"), path = "tcp_elsewhere.rs")]
pub mod tcp;
