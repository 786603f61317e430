//! Repairs a damaged log. A start tries the techniques in this order, so that it loses as little as
//! possible:
//!
//! 1. [`parity_repair`] runs before every start. It drops a last write that a crash has torn, and
//!    rebuilds one bad page in each segment from that segment's parity. `page_reconstruction` finds
//!    the page in memory, and `write_back` puts it into the file. Nothing is lost.
//! 2. If the log still does not open, [`fragment_scan`] reads every batch that is intact, also
//!    those behind the damage. It first tries [`bit_correction`] on each batch that is not intact.
//! 3. [`new_log`] writes a log from those fragments, and records which entries are missing. The
//!    member then fetches these entries from the other members. A member that is alone does not
//!    start until its operator accepts the loss.
//!
//! A crash during any step only makes the next start repeat that step (rules R67, R68, R78
//! and R79).

pub mod bit_correction;
pub mod fragment_scan;
pub mod new_log;
pub(crate) mod page_reconstruction;
pub mod parity_repair;
pub(crate) mod write_back;
