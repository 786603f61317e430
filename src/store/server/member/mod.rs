//! A running member, as the threads around its driver see it.
//!
//! They reach the driver's `inbox` through a `handle`. `identity` says which member this is, and
//! `contact` decides whether it is cut off.

pub mod contact;
pub mod handle;
pub mod identity;
pub mod inbox;
pub mod values;
