//! Serves clients, on threads of their own.
//!
//! `dispatch` passes each request to `grpc`, to the JSON `gateway`, or to the plain `pages`, which
//! include the `scrape` of metrics. `evidence` answers the doctor and the budget. All of them
//! share one `context`. Under overload, `admission` lets requests wait fairly at a `gate`.

mod admission;
pub mod context;
pub mod dispatch;
pub mod evidence;
mod gate;
mod gateway;
mod grpc;
mod pages;
mod scrape;
