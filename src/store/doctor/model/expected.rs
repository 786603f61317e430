//! Troubles that an operator has declared as expected.

use std::str::FromStr;

use super::kind::Kind;
use super::suspect::Culprits;

/// A kind of trouble that is expected, and so only reported as a note. Its text form is `NAME` or
/// `NAME=CULPRIT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpectedTrouble {
    /// The expected kind of trouble.
    pub kind: Kind,
    /// The only culprit for which the trouble is expected, or `None` for all.
    pub culprit: Option<String>,
}

impl FromStr for ExpectedTrouble {
    type Err = String;

    fn from_str(text: &str) -> Result<ExpectedTrouble, String> {
        let (name, culprit) = match text.split_once('=') {
            Some((name, culprit)) => (name, Some(culprit.trim().to_owned())),
            None => (text, None),
        };
        if culprit.as_deref() == Some("") {
            return Err(format!("{text:?} lacks its culprit"));
        }
        let kind = name.trim().replace('-', "_").parse();
        let kind = kind.map_err(|_| {
            format!(
                "{name:?} is not in docs/reference/troubles.md; give NAME=CULPRIT for each culprit"
            )
        })?;
        Ok(ExpectedTrouble { kind, culprit })
    }
}

/// Whether `expected` covers this `kind` for all these `culprits`.
pub fn is_expected_trouble(expected: &[ExpectedTrouble], kind: Kind, culprits: &Culprits) -> bool {
    let has = |culprit: Option<&String>| {
        expected.iter().any(|it| it.kind == kind && it.culprit.as_ref() == culprit)
    };
    let names = culprits.names();
    has(None) || (!names.is_empty() && names.iter().all(|name| has(Some(name))))
}
