//! What each append carries, and whether its receiver was sent that before.

use laconic_raft::{Index, Kind, Term};

use crate::log::Line;
use crate::message::SeenMessage;

/// What an append carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::EnumCount)]
pub(super) enum Content {
    /// At least one entry that its receiver was not sent before by this leader.
    New,
    /// Entries that its receiver was sent before, and no others.
    Repeated,
    /// No entries; its type says what it is for.
    Stated,
    /// No entries.
    Nothing,
}

impl Content {
    /// Whether there are entries.
    pub const fn has_entries(self) -> bool {
        matches!(self, Content::New | Content::Repeated)
    }
}

/// The content of each line that is an append.
pub(super) fn contents(lines: &[Line], replicas: usize) -> Vec<Option<Content>> {
    // By sender and receiver: the sender's term, and the last index that it sent in that.
    let mut sent: Vec<(Option<Term>, Index)> = vec![(None, 0); replicas * replicas];
    let mut content = |message: &SeenMessage| {
        let (term, last) = &mut sent[message.from.rank() * replicas + message.to.rank()];
        if message.term.is_some() && message.term != *term {
            (*term, *last) = (message.term, 0);
        }
        if message.entries.unwrap_or_default() == 0 {
            return if message.why.is_some() { Content::Stated } else { Content::Nothing };
        }
        let through = message.through().unwrap_or_default();
        if through <= *last {
            return Content::Repeated;
        }
        *last = through;
        Content::New
    };
    let of_line = |line: &Line| match line {
        Line::Message(message) if message.kind == Some(Kind::Append) => Some(content(message)),
        _ => None,
    };
    lines.iter().map(of_line).collect()
}
