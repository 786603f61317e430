//! What cargo-mutants would change.

use std::collections::HashMap;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::subject::{EXCLUDED_FILES, EXCLUDED_NAMES, mutated_crates};
use crate::system::{output_of, read};

/// A line and a column, both from 1; columns count characters.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Position {
    line: usize,
    column: usize,
}

/// From a position up to another.
#[derive(Clone, Copy, Debug, Deserialize)]
pub struct Span {
    start: Position,
    end: Position,
}

#[derive(Deserialize)]
struct ListedFunction {
    function_name: String,
    return_type: String,
}

/// A mutant as cargo-mutants lists it.
#[derive(Deserialize)]
struct Listed {
    file: String,
    function: Option<ListedFunction>,
    genre: Genre,
    name: String,
    replacement: String,
    span: Span,
}

/// What is changed (cargo-mutants, "Mutation genres").
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum Genre {
    FnValue,
    BinaryOperator,
    UnaryOperator,
    MatchArm,
    MatchArmGuard,
    StructField,
}

/// Bytes of a file.
pub type Bytes = std::ops::Range<usize>;

/// A change at one place.
#[derive(Clone, Debug)]
pub struct Mutant {
    /// Place and change in words, as cargo-mutants names it.
    pub name: String,
    /// The same without line and column, so that a sample outlives lines that move.
    pub key: String,
    /// Relative to the project.
    pub file: String,
    pub genre: Genre,
    /// What is replaced.
    pub bytes: Bytes,
    pub replacement: String,
    /// The name of the function that it is in, if any.
    pub function: Option<String>,
    /// Whether it makes a function return another type: one that is only said to implement a trait.
    pub other_type: bool,
}

impl Mutant {
    /// Whether its file is below `directory`.
    pub fn is_in(&self, directory: &str) -> bool {
        Path::new(&self.file).starts_with(directory)
    }

    /// Its file and its function: tests that catch one mutant there often catch others.
    pub fn places(&self) -> [String; 2] {
        let function = self.function.as_deref().unwrap_or_default();
        [self.file.clone(), format!("{} {function}", self.file)]
    }

    /// A mutant for tests that look only at its key.
    #[cfg(test)]
    pub fn with_key(key: &str) -> Self {
        Self {
            name: key.to_owned(),
            key: key.to_owned(),
            file: "src/a.rs".to_owned(),
            genre: Genre::FnValue,
            bytes: 0..0,
            replacement: String::new(),
            function: None,
            other_type: false,
        }
    }
}

/// The bytes of a span in a text.
fn bytes_of(text: &str, span: Span) -> Option<Bytes> {
    let byte = |position: Position| {
        let mut starts = std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1));
        let start = starts.nth(position.line.checked_sub(1)?)?;
        let mut columns = text[start..].char_indices().map(|(at, _)| start + at);
        columns.nth(position.column.checked_sub(1)?).or(Some(text.len()))
    };
    Some(byte(span.start)?..byte(span.end)?)
}

/// The JSON in which cargo-mutants lists the mutants.
fn listing(project: &Path) -> Result<Vec<u8>> {
    let lister = project.join("target/tools/cargo-mutants/bin/cargo-mutants");
    ensure!(lister.exists(), "{} is missing: run `tests/tools cargo-mutants`", lister.display());

    let mut command = Command::new(lister);
    command.args(["mutants", "--workspace", "--list", "--json"]).current_dir(project);
    command.args(mutated_crates().map(|directory| format!("--file={directory}/**")));
    command.args(EXCLUDED_FILES.map(|file| format!("--exclude={file}")));
    command.args(EXCLUDED_NAMES.map(|name| format!("--exclude-re={name}")));
    output_of(&mut command)
}

/// The mutants of all subjects, and the text of each file that has some.
///
/// # Errors
/// cargo-mutants is not there, fails, or names a place that a file does not have.
pub fn list(project: &Path) -> Result<(Vec<Mutant>, HashMap<String, String>)> {
    let listed: Vec<Listed> =
        serde_json::from_slice(&listing(project)?).context("cargo mutants --list --json")?;
    let mut texts = HashMap::new();
    let mut seen: HashMap<String, u32> = HashMap::new();
    let mut mutants = Vec::new();
    for Listed { file, function, genre, name, replacement, span } in listed {
        if !texts.contains_key(&file) {
            texts.insert(file.clone(), read(&project.join(&file))?);
        }
        let text = &texts[&file];
        let bytes =
            bytes_of(text, span).with_context(|| format!("{name}: {file} has no such place"))?;
        let hidden = |function: &ListedFunction| function.return_type.contains("impl ");
        let other_type = genre == Genre::FnValue && function.as_ref().is_some_and(hidden);
        let function = function.map(|function| function.function_name);
        let change = name.splitn(4, ':').nth(3).unwrap_or(&name);
        let count = seen.entry(format!("{file}:{change}")).or_default();
        *count += 1;
        let key = format!("{file}:{change} #{count}");
        mutants.push(Mutant { key, name, file, genre, bytes, replacement, function, other_type });
    }
    Ok((mutants, texts))
}
