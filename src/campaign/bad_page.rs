//! The ways in which a page of the virtual disk can be bad.

/// What a read of a bad page gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadPage {
    /// Only zeros.
    Zeroed,
    /// Other bytes.
    Garbage,
    /// An error.
    Unreadable,
}

impl BadPage {
    /// Each of them.
    pub const ALL: [BadPage; 3] = [BadPage::Zeroed, BadPage::Garbage, BadPage::Unreadable];
}
