//! Joins the pieces of a line of JSON that a terminal or an author has wrapped.

use serde::de::IgnoredAny;

const START: &str = "{\"level\":";
/// The longest line that is joined. etcd's longest usual lines, with its settings or a stack trace,
/// are shorter.
const MAX_BYTES: usize = 16 << 10;

/// The pieces of an unfinished line, each with a line break after it.
#[derive(Default)]
pub struct LineFragments(String);

impl LineFragments {
    /// Takes the next `line` of a text, and calls `visit` for each line that is finished.
    pub fn add(&mut self, line: &str, visit: &mut impl FnMut(&str)) {
        if !self.0.is_empty() && (line.contains(START) || self.0.len() > MAX_BYTES) {
            self.flush(visit);
        }
        let may_end = line.trim_end().ends_with('}');
        if self.0.is_empty() && (may_end || !line.contains(START)) {
            return visit(line);
        }

        self.0.extend([line.trim_end_matches(['\r', '\n']), "\n"]);
        if may_end && let Some(whole) = self.joined_json() {
            visit(&whole);
            self.0.clear();
        }
    }

    /// The joined pieces, if they make valid JSON. Otherwise a pager has truncated a line instead
    /// of wrapping it, and the pieces do not belong together.
    fn joined_json(&self) -> Option<String> {
        let joined = self.0.replace('\n', "");
        serde_json::from_str::<IgnoredAny>(&joined[joined.find(START)?..]).ok()?;
        Some(joined)
    }

    /// Passes each piece to `visit` as a line of its own.
    pub fn flush(&mut self, visit: &mut impl FnMut(&str)) {
        self.0.lines().for_each(visit);
        self.0.clear();
    }
}
