//! Detects the faults between members: bad links, a lost quorum, split brain, and bad settings.

pub(crate) mod client_links;
pub(crate) mod links;
pub(crate) mod outages;
pub(crate) mod settings;
pub(crate) mod split_brain;
