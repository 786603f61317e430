//! The replicas' names in a log, and their ranks.

use laconic_raft::Member;

/// The maximum number of replicas that a budget supports.
pub const MAX_REPLICAS: usize = 21;

/// Why a replica name is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TooMany {
    /// A name that the header does not list.
    #[error("no replica is called {0:?}")]
    Unknown(String),
    /// More names than there can be replicas.
    #[error("{0:?} would be the 22nd replica, and the limit is 21")]
    Replicas(String),
}

/// Names by rank. A name gets its rank when it is first seen.
#[derive(Clone, Debug, Default)]
pub struct Names {
    names: Vec<String>,
    is_closed: bool,
}

impl Names {
    /// The replica called `name`.
    ///
    /// # Errors
    /// If there are too many names, or the list is closed and lacks this one.
    pub fn add(&mut self, name: &str) -> Result<Member, TooMany> {
        if let Some(rank) = self.names.iter().position(|known| known == name) {
            return Ok(Member(rank as u8));
        }
        if self.is_closed {
            return Err(TooMany::Unknown(name.to_owned()));
        }
        if self.names.len() == MAX_REPLICAS {
            return Err(TooMany::Replicas(name.to_owned()));
        }
        self.names.push(name.to_owned());
        Ok(Member(self.names.len() as u8 - 1))
    }

    /// Closes the list, unless it is empty.
    pub fn close_if_any(&mut self) {
        self.is_closed = !self.names.is_empty();
    }

    /// Whether the list is complete.
    pub const fn are_known(&self) -> bool {
        self.is_closed
    }

    /// All names, by rank.
    pub fn all(&self) -> &[String] {
        &self.names
    }
}
