//! Serves clients, on threads of their own.
//!
//! `dispatch` passes each request to `grpc`, to the JSON `gateway`, or to the plain `pages`, which
//! include the `scrape` of metrics. `evidence` answers the doctor and the budget. All of them
//! share one `context`. Under overload, `admission` lets requests wait fairly. `answers` bounds the
//! memory of the answers that clients have not read.

mod admission;
mod answers;
pub mod context;
pub mod dispatch;
pub mod evidence;
mod gateway;
mod grpc;
mod pages;
mod scrape;
