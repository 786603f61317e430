//! Diagnoses of evidence that was made up or saved. `tests/serve` checks the sensors that make it.

mod changes;
mod etcd;
mod incidents;
mod judging;
mod kinds;
mod limits;
mod members;
mod normal;
mod own_settings;
mod quota;
mod requests;
mod unfit;
mod week;
mod world;
