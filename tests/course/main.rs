//! The course's replica and its simulator, through their libraries. As unit tests, these would be
//! compiled with the optimisation of those crates, which takes much longer.

mod campaign;
mod control;
mod scenario_files;
mod virtual_time;
mod wire;
