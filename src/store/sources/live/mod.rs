//! Samples a running etcd. The cluster may be in trouble already, so these are all the calls:
//!
//! | call | how often | why it is cheap |
//! | --- | --- | --- |
//! | Authenticate | once, if there is a user | |
//! | MemberList | every 30 s | the member answers from its memory |
//! | gRPC's health check | 10 times a second | it needs neither the disk nor a lock |
//! | Status | each second | it has the alarms, which Alarm would read through the log |
//! | Range of the key `health` | twice a second | it only counts that key, as `/health` does |
//! | GET /metrics | every 2 s | |
//! | GET /debug/vars | once | it has the command line, with the timers |
//!
//! For a budget, the reads end before the sample begins, because they cause messages. Only if the
//! user asks for it, `watch` also follows all writes.
//!
//! `probes` makes the calls to one member, `member` turns the answers and its metrics into slices,
//! and `sampler` does that for all. `heartbeats` finds their interval in an idle cluster.
//! `cluster` finds the members, `divergence` compares their revisions, and `links` their traffic.
//! `outage` reads only the metrics, of a cluster that cannot check a login.

mod cluster;
mod divergence;
mod heartbeats;
mod links;
mod member;
mod outage;
mod probes;
mod sampler;
mod watch;

pub use cluster::Cluster;
pub use outage::find_outage;
pub use probes::Purpose;
pub use sampler::Sampler;
