//! etcd's flags, `ETCD_*` variables and configuration file.

mod choices;
mod goals;
mod of_process;
mod profile;
mod sources;
mod supported;
#[cfg(test)]
mod tests;
mod unsupported;

pub use choices::{ClusterState, CompactionMode, LogFormat, Logger, TlsVersion};
pub use of_process::{Program, merged_variables, variables_of};
pub use profile::parse_size;
pub use sources::{Environment, Invocation, environment, read};
pub use supported::{ETCD_MINOR_VERSION, ETCD_VERSION, Flags};
