//! The members, clients or controllers behind a trouble.

use std::fmt;

use laconic_history::names::alternatives;
use serde::{Serialize, Serializer};

/// Distinct names. They are shown and serialized as one text.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Culprits(Vec<String>);

impl Culprits {
    /// Each name. There is none if the culprit is not known.
    pub fn names(&self) -> &[String] {
        &self.0
    }

    /// Whether the two may have a culprit in common.
    pub(crate) fn overlap(&self, other: &Culprits) -> bool {
        self.candidates().any(|name| other.candidates().any(|it| it == name))
    }

    fn candidates(&self) -> impl Iterator<Item = &str> {
        self.0.iter().flat_map(|name| alternatives(name))
    }
}

impl FromIterator<String> for Culprits {
    fn from_iter<I: IntoIterator<Item = String>>(names: I) -> Culprits {
        let mut distinct = Vec::new();
        for name in names {
            if !name.is_empty() && !distinct.contains(&name) {
                distinct.push(name);
            }
        }
        Culprits(distinct)
    }
}

impl From<String> for Culprits {
    fn from(name: String) -> Culprits {
        Culprits::from_iter([name])
    }
}

impl From<Vec<String>> for Culprits {
    fn from(names: Vec<String>) -> Culprits {
        Culprits::from_iter(names)
    }
}

impl fmt::Display for Culprits {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        out.write_str(&self.0.join(", "))
    }
}

impl Serialize for Culprits {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_str(self)
    }
}
