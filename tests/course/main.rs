//! The course's replica through the library: its datagrams, its controller and its fault campaign.

mod campaign;
mod control;
mod wire;
