//! Serves clients, on threads of their own.
//!
//! `dispatch` passes each request to `grpc`, to the JSON `gateway`, or to the plain `pages`, which
//! include the `scrape` of metrics. `evidence` answers the doctor and the budget. All of them
//! share one `context`. Under overload, `admission` lets requests wait fairly. `answers` bounds the
//! memory of the large answers, which leave through an `outlet`.

mod admission;
mod answers;
pub mod context;
pub mod dispatch;
pub mod evidence;
mod gateway;
mod grpc;
mod outlet;
mod pages;
mod scrape;

pub use grpc::operation;
