//! A running member, as the threads around its driver see it.
//!
//! A `handle` shows them the latest `view`, and puts their `events` into the driver's `inbox`. The
//! driver wakes its `subscribers`. `values` reads from the disk, and waits for repairs. `identity`
//! says which member this is. `contact` decides whether it can serve, and `directory` whether it
//! still has its files. A client's request brings its ticket from a `gate`.

pub mod contact;
pub mod directory;
pub mod events;
pub mod gate;
pub mod handle;
pub mod identity;
pub mod inbox;
mod recent_file;
pub mod subscribers;
pub mod values;
pub mod view;
