//! The items that `laconic_admin` shares with the server.
//!
//! A caller needs a member's paths and its rules for TLS. A migration must check settings and
//! snapshots exactly as the new member will.

pub use crate::api::evidence::{HISTORY_PATH, OBSERVATION_PATH, QUORUM_PATH, RECORDS_PATH};
pub use crate::flags::{
    Environment, Flags, Invocation, Program, environment, merged_variables, parse_size,
    read as read_flags, variables_of,
};
pub use crate::lifecycle::bootstrap::{restore_only, stopped_state};
pub use crate::lifecycle::data_directory::{files_in, has_store, move_member_files};
pub use crate::lifecycle::founding::listed_members;
pub use crate::lifecycle::preflight::problems as problems_of_settings;
pub use crate::lifecycle::restore::{contents as snapshot_contents, describe};
pub use crate::security::tls::{Tls, try_handshake};
