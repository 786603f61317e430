//! Profiles: tuning files in TOML (`profiles/*.toml`), each value with its reason beside it. A
//! profile may begin with the values of another one, its base.

mod explain;
mod hint;

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};

use laconic_raft::Tuning;
use laconic_util::nearest::{did_you_mean, shorten_unknown_field};
use laconic_util::text_file;
use serde::Deserialize;
use serde_json::json;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Deserializer, ValueDeserializer};

use crate::limits::Limits;
use explain::{BASE, BUDGET_TABLE};
use hint::hint;
pub use hint::{in_unit_of, number_hint};

pub use explain::{ExplainedProfile, ExplainedSetting};

const TIMEOUT_UNDER_LOAD: &str = "election_timeout_under_load_us";
/// The embedded profiles, the default first.
pub const EMBEDDED: [(&str, &str); 9] = [
    ("course", include_str!("../../../profiles/course.toml")),
    ("textbook", include_str!("../../../profiles/textbook.toml")),
    ("eager", include_str!("../../../profiles/eager.toml")),
    ("quiet", include_str!("../../../profiles/quiet.toml")),
    ("fast", include_str!("../../../profiles/fast.toml")),
    ("lossy", include_str!("../../../profiles/lossy.toml")),
    ("wan", include_str!("../../../profiles/wan.toml")),
    ("durable", include_str!("../../../profiles/durable.toml")),
    ("adaptive", include_str!("../../../profiles/adaptive.toml")),
];

/// Why a profile cannot be used, in one line that names file, line, key and rule.
#[derive(Debug, thiserror::Error)]
pub enum TuningFileError {
    /// It is neither an embedded profile nor a file.
    #[error(
        "profile {0:?} is neither a file nor one of {names}{hint}",
        names = EMBEDDED.map(|(name, _)| name).join(", "),
        hint = hint_for_name(.0)
    )]
    Unknown(String),
    /// The file cannot be read.
    #[error("{path}: {source}")]
    Unreadable {
        /// The file's path.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// A line is not TOML, a key is missing or unknown, or a value is wrong.
    #[error("{file}:{line}: {rule}")]
    Malformed {
        /// The file's name.
        file: String,
        /// The line's number, from 1.
        line: usize,
        /// What is wrong.
        rule: String,
    },
}

/// What the user may have meant by `name`, which is not a profile, as the end of a sentence.
fn hint_for_name(name: &str) -> String {
    if ["default", "flash", "regions"].contains(&name) {
        return format!("; {name} is a profile for served clusters");
    }
    did_you_mean(name, EMBEDDED.iter().map(|(name, _)| *name))
}

/// A profile: the settings of a run, and what the run may spend.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// The settings.
    pub tuning: Tuning,
    /// What a run may spend, from the table `[budget]` at the file's end, if it has one.
    pub budget: Limits,
}

/// Loads an embedded profile or a file.
///
/// # Errors
/// If there is no such profile, or if it or one of its bases breaks a rule.
pub fn load(name_or_path: &str) -> Result<Profile, TuningFileError> {
    Layers::of(Text::find(name_or_path, Path::new(""))?)?.profile()
}

/// What an embedded profile or a file says, and why.
///
/// # Errors
/// As [`load`].
pub fn explain(name_or_path: &str) -> Result<ExplainedProfile, TuningFileError> {
    let layers = Layers::of(Text::find(name_or_path, Path::new(""))?)?;
    let tuning = layers.profile()?.tuning;
    let texts = layers.0.iter().map(|(_, text)| (named(&text.file), text.text.as_str()));
    Ok(explain::explained(&texts.collect::<Vec<_>>(), &tuning))
}

/// The name of the embedded profile `file`; of another file, its path.
fn named(file: &str) -> String {
    let is = |name: &&str| file == format!("profiles/{name}.toml");
    let embedded = EMBEDDED.iter().map(|(name, _)| *name).find(is);
    embedded.unwrap_or(file).to_owned()
}

/// The profile in `text`, the content of the file called `file`.
///
/// # Errors
/// The first rule it breaks, with its line.
pub fn parse(file: &str, text: &str) -> Result<Profile, TuningFileError> {
    Layers::of(Text::of(file, text))?.profile()
}

/// A file's name and its content.
#[derive(Clone)]
struct Text {
    file: String,
    text: String,
}

impl Text {
    fn of(file: &str, text: &str) -> Text {
        Text { file: file.to_owned(), text: text.to_owned() }
    }

    /// An embedded profile, or a file whose path is relative to `directory`.
    fn find(name_or_path: &str, directory: &Path) -> Result<Text, TuningFileError> {
        if let Some((name, text)) = EMBEDDED.iter().find(|(name, _)| *name == name_or_path) {
            return Ok(Text::of(&format!("profiles/{name}.toml"), text));
        }
        let path = directory.join(name_or_path);
        if !path.exists() {
            return Err(TuningFileError::Unknown(name_or_path.to_owned()));
        }
        let text = text_file::read(&path)
            .map_err(|source| TuningFileError::Unreadable { path: path.clone(), source })?;
        Ok(Text::of(&path.to_string_lossy(), &text))
    }

    /// Whether both are the same file. Embedded profiles are compared by name.
    fn is(&self, other: &Text) -> bool {
        let place = |text: &Text| {
            Path::new(&text.file).canonicalize().unwrap_or_else(|_| PathBuf::from(&text.file))
        };
        place(self) == place(other)
    }
}

/// A place in the texts of all layers, as if these were one text. Spans are moved there, so that
/// the span of an error says which text it is in.
type Place = usize;

/// A profile, its base, the base of that, and so on, and the place where each begins. The first one
/// that sets a setting or limit counts.
#[derive(Clone)]
struct Layers(Vec<(Place, Text)>);

impl Layers {
    /// `text` with all its bases.
    fn of(text: Text) -> Result<Layers, TuningFileError> {
        Layers(Vec::new()).above(text)
    }

    /// These layers, followed by `text` with all its bases.
    fn above(mut self, text: Text) -> Result<Layers, TuningFileError> {
        let mut next = Some(text);
        while let Some(text) = next {
            let start = self.0.last().map_or(0, |(start, above)| start + above.text.len() + 1);
            self.0.push((start, text));
            next = self.base()?;
        }
        Ok(self)
    }

    /// The base of the last text.
    fn base(&self) -> Result<Option<Text>, TuningFileError> {
        let (start, text) = &self.0[self.0.len() - 1];
        let table = self.parse(*start, text)?;
        let Some(base) = table.get(BASE) else {
            return Ok(None);
        };
        let refused = |rule: &str| self.malformed(base.span().start, rule);
        let Some(name) = base.get_ref().as_str() else {
            return Err(refused("must be the name of a profile or a path, in quotes"));
        };
        let directory = Path::new(&text.file).parent().unwrap_or(Path::new(""));
        let found = Text::find(name, directory).map_err(|error| refused(&error.to_string()))?;
        if self.0.iter().any(|(_, above)| above.is(&found)) {
            return Err(refused(&format!("{name:?} leads back to this profile, in a circle")));
        }
        Ok(Some(found))
    }

    fn parse<'t>(&self, start: Place, text: &'t Text) -> Result<DeTable<'t>, TuningFileError> {
        let parsed = DeTable::parse(&text.text).map_err(|error| {
            self.mistyped(start + error.span().map_or(0, |span| span.start), error.message())
        })?;
        Ok(moved_table(parsed.into_inner(), start))
    }

    fn profile(&self) -> Result<Profile, TuningFileError> {
        let mut settings = DeTable::new();
        let mut limits = None;
        for (start, text) in &self.0 {
            let mut table = self.parse(*start, text)?;
            table.remove(BASE);
            match (&mut limits, table.remove(BUDGET_TABLE)) {
                (above @ None, below) => *above = below,
                (Some(above), Some(below)) => lay_limits_under(above, below),
                (Some(_), None) => {}
            }
            lay_under(&mut settings, table);
        }
        let places = places_of_keys(&settings);

        // A value of TOML borrows its text, so the converted numbers are written out first.
        let numbers = Vec::from_iter(settings.iter().map(|(key, value)| {
            Some(in_unit_of(key.get_ref(), value.get_ref().as_str()?)?.to_string())
        }));
        for ((_, value), number) in settings.iter_mut().zip(&numbers) {
            if let Some(Ok(number)) = number.as_deref().map(DeValue::parse) {
                *value.get_mut() = number.into_inner();
            }
        }

        // What is missing in all layers is reported as missing in the profile itself.
        let settings = Deserializer::from(Spanned::new(0..self.0[0].1.text.len(), settings));
        let mut tuning =
            Tuning::deserialize(settings).map_err(|error| self.malformed_by(&error))?;
        self.drop_inherited_haste(&places, &mut tuning);
        tuning.check().map_err(|it| self.violation(&places, &tuning, it.key, &it.rule))?;
        let budget = limits.map(|limits| self.budget(limits)).transpose()?;
        Ok(Profile { tuning, budget: budget.unwrap_or_default() })
    }

    /// The short timers under load of a base suit only its other timers. So they give way to a
    /// profile that has its own election timeout, or whose settings they would make invalid.
    fn drop_inherited_haste(&self, places: &Places, tuning: &mut Tuning) {
        let layer = |key| places.get(key).map(|place| self.0.partition_point(|it| it.0 <= *place));
        let has_own_timeout = layer("election_timeout_min_us") < layer(TIMEOUT_UNDER_LOAD);
        let is_hasty = tuning.election_timeout_under_load_us > 0;
        if !is_hasty || !self.is_inherited(places, TIMEOUT_UNDER_LOAD) {
            return;
        }
        if has_own_timeout || tuning.check().is_err() {
            tuning.election_timeout_under_load_us = 0;
        }

        let promise_under_load_us = Tuning::default().promise_under_load_us;
        let longer = Tuning { promise_under_load_us, ..tuning.clone() };
        let may_grow = self.is_inherited(places, "promise_under_load_us") && longer.check().is_ok();
        if may_grow && tuning.check().is_err() {
            *tuning = longer;
        }
    }

    /// Whether a base sets `key`, and not the profile itself.
    fn is_inherited(&self, places: &Places, key: &str) -> bool {
        places.get(key).zip(self.0.get(1)).is_some_and(|(place, (start, _))| place >= start)
    }

    /// The error for a `key` that breaks `rule`. If a valid base sets that key, the error points to
    /// the first override that causes the conflict.
    fn violation(
        &self,
        places: &Places,
        tuning: &Tuning,
        key: &str,
        rule: &str,
    ) -> TuningFileError {
        if !self.is_inherited(places, key) {
            return self.limit(places, key, rule);
        }
        let base = match Layers::of(self.0[1].1.clone()).and_then(|base| base.profile()) {
            Ok(base) => json!(base.tuning),
            Err(error) => return error,
        };
        let keeps_rule_without = |own: &str| {
            let mut other = json!(tuning);
            other[own] = base[own].clone();
            let other = Tuning::deserialize(other).map(|other| other.check());
            other.is_ok_and(|checked| checked.err().is_none_or(|other| other.key != key))
        };
        let own = places.iter().filter(|(key, _)| !self.is_inherited(places, key));
        match own.filter(|(own, _)| keeps_rule_without(own)).min_by_key(|(_, place)| **place) {
            Some((own, place)) => self.malformed(*place, &format!("with this {own}, {key} {rule}")),
            None => self.limit(places, key, rule),
        }
    }

    /// The limits that the value of [`BUDGET_TABLE`] states.
    fn budget(&self, value: Spanned<DeValue>) -> Result<Limits, TuningFileError> {
        let places = value.get_ref().as_table().map(places_of_keys).unwrap_or_default();
        let limits = Limits::deserialize(ValueDeserializer::from(value))
            .map_err(|error| self.malformed_by(&error))?;
        limits.check().map_err(|(key, rule)| self.limit(&places, key, &rule))?;
        Ok(limits)
    }

    /// The file at `place`, the number of its line there, from 1, and the text of that line.
    fn line(&self, place: Place) -> (String, usize, &str) {
        let layer = self.0.partition_point(|(start, _)| *start <= place) - 1;
        let (start, Text { file, text, .. }) = &self.0[layer];
        let line = text.bytes().take(place - start).filter(|byte| *byte == b'\n').count();
        (file.clone(), line + 1, text.lines().nth(line).unwrap_or_default())
    }

    /// The error for a value outside its limits. If no line sets the setting, it names the first
    /// line.
    fn limit(&self, places: &Places, key: &str, rule: &str) -> TuningFileError {
        let (file, line, _) = self.line(places.get(key).copied().unwrap_or(0));
        TuningFileError::Malformed { file, line, rule: format!("{key} {rule}") }
    }

    fn malformed_by(&self, error: &toml::de::Error) -> TuningFileError {
        let message = error.message();
        if message.starts_with("missing field") {
            return self.incomplete(message);
        }
        let place = error.span().map_or(0, |span| span.start);
        let is_typed = ["invalid type: string", "invalid type: floating"];
        if is_typed.iter().any(|start| message.starts_with(start)) {
            return self.mistyped(place, message);
        }
        self.malformed(place, message)
    }

    /// The error for a missing key. It suggests the first embedded profile that would work as a
    /// base. If none would, the values themselves are wrong, and the error says how.
    fn incomplete(&self, message: &str) -> TuningFileError {
        let with_base =
            |name: &str| self.clone().above(Text::find(name, Path::new(""))?)?.profile();
        let mut names = EMBEDDED.iter().map(|(name, _)| *name);
        let base = names.find(|name| with_base(name).is_ok()).unwrap_or(EMBEDDED[0].0);
        if let Err(error) = with_base(base) {
            return error;
        }
        // A missing key has no line, so report the first one.
        let (file, line, _) = self.line(0);
        let rule =
            format!("{message}; with base = \"{base}\" you only need the values that differ");
        TuningFileError::Malformed { file, line, rule }
    }

    /// The error for a value that is invalid TOML or has the wrong type, with a correction if
    /// possible.
    fn mistyped(&self, place: Place, message: &str) -> TuningFileError {
        let (file, line, said) = self.line(place);
        let told = said.split_once('=').and_then(|(key, value)| {
            let key = key.trim();
            Some(format!("{key} {}", hint(key, value)?))
        });
        match told {
            Some(rule) => TuningFileError::Malformed { file, line, rule },
            None => self.malformed(place, message),
        }
    }

    /// The error at `place`, with the key of its line if the message does not name it.
    fn malformed(&self, place: Place, message: &str) -> TuningFileError {
        let rule = shorten_unknown_field(message.lines().next().unwrap_or("malformed"));
        let (file, line, said) = self.line(place);
        let key = said.split_once('=').map(|(key, _)| key.trim());
        let key = key.filter(|key| !rule.contains(key));
        let rule = key.map_or(rule.clone(), |key| format!("{key}: {rule}"));
        TuningFileError::Malformed { file, line, rule }
    }
}

/// The place of each key of a table.
type Places = BTreeMap<String, Place>;

fn places_of_keys(table: &DeTable) -> Places {
    table.keys().map(|key| (key.get_ref().to_string(), key.span().start)).collect()
}

/// Copies from `below` what `above` does not set.
fn lay_under<'t>(above: &mut DeTable<'t>, below: DeTable<'t>) {
    for (key, value) in below {
        if !above.contains_key(key.get_ref().as_ref()) {
            above.insert(key, value);
        }
    }
}

/// The same for limits. A value that is not a table of limits stays, and is refused later.
fn lay_limits_under<'t>(above: &mut Spanned<DeValue<'t>>, below: Spanned<DeValue<'t>>) {
    if let (DeValue::Table(above), DeValue::Table(below)) = (above.get_mut(), below.into_inner()) {
        lay_under(above, below);
    }
}

/// `table` with its spans, and those of tables in it, moved by `by`. A profile has no deeper
/// tables.
fn moved_table(table: DeTable<'_>, by: Place) -> DeTable<'_> {
    let moved = |span: Range<usize>| span.start + by..span.end + by;
    let entries = table.into_iter().map(|(key, value)| {
        let (key_span, span) = (moved(key.span()), moved(value.span()));
        let value = match value.into_inner() {
            DeValue::Table(inner) => DeValue::Table(moved_table(inner, by)),
            other => other,
        };
        (Spanned::new(key_span, key.into_inner()), Spanned::new(span, value))
    });
    entries.collect()
}

#[cfg(test)]
mod tests;
