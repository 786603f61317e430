//! Paths of a lexicon that a person wrote, and that lead nowhere.

use laconic_records::archive::datagram::Datagram;

use super::forms::{Form, Lexicon, Yes, line_of_message};
use super::path::Path;

impl Lexicon {
    /// The first path that is in none of the `datagrams` that its form fits, as one line with its
    /// place in `text`, the lexicon's file; `None`: all are found.
    pub fn unmatched(&self, text: &str, datagrams: &[Datagram]) -> Option<String> {
        let between: Vec<&Datagram> =
            datagrams.iter().filter(|sent| sent.from.is_some() && !sent.to.is_empty()).collect();
        self.message.iter().enumerate().find_map(|(place, form)| {
            let fits = |sent: &&Datagram| form.fits(&sent.body, sent.to[0].0);
            let fitting = Vec::from_iter(between.iter().copied().filter(fits));
            // A form may be unused, such as votes in a run without elections. Then check only its
            // conditions.
            let conditions = form.when.keys().map(|path| (path.0.as_str(), path)).collect();
            let (paths, among) =
                if fitting.is_empty() { (conditions, &between) } else { (paths(form), &fitting) };
            let is_nowhere = |(_, path): &(&str, &Path)| {
                !among.is_empty()
                    && among.iter().all(|sent| path.of(&sent.body, sent.to[0].0).is_none())
            };
            let (key, path) = paths.into_iter().find(is_nowhere)?;
            let line = line_of_key(text, place, key);
            Some(format!("line {line}: no message of this run has {path:?}", path = path.0))
        })
    }
}

/// The paths of a form's values, each with its key.
fn paths(form: &Form) -> Vec<(&'static str, &Path)> {
    let yes = match &form.yes {
        Some(Yes::At(path)) => Some(path),
        _ => None,
    };
    let all = [
        ("term", form.term.as_ref()),
        ("entries", form.entries.as_ref()),
        ("index", form.index.as_ref()),
        ("next_index", form.next_index.as_ref()),
        ("commit", form.commit.as_ref()),
        ("yes", yes),
    ];
    all.into_iter().filter_map(|(key, path)| Some((key, path?))).collect()
}

/// The line of `key` in the message number `place` of a lexicon's text.
fn line_of_key(text: &str, place: usize, key: &str) -> usize {
    let head = line_of_message(text, place);
    let rest = text.lines().enumerate().skip(head);
    let mut own = rest.take_while(|(_, line)| !line.trim().starts_with("[["));
    own.find(|(_, line)| line.contains(key)).map_or(head, |(line, _)| line + 1)
}
