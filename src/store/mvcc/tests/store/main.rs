//! Tests of the store's state and formats. Those with several members are in `../sim`.

mod admission;
mod costs;
mod etcd_file;
mod faults;
mod frames;
mod limits;
mod moving;
mod permissions;
mod requests;
mod size;
mod state;
