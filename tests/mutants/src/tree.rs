//! A copy of the project in which mutants are written and built.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use cargo_metadata::Message;
use cargo_metadata::diagnostic::{Diagnostic, DiagnosticLevel, DiagnosticSpan};

use crate::list::Mutant;
use crate::schemata;
use crate::subject::{TEST_PACKAGES, mutated_crates};
use crate::system::{output_of, read, write};

/// The copy, and what is known of the mutants in it.
pub struct Tree {
    /// Where the copy is.
    pub root: PathBuf,
    /// Where cargo builds.
    target: PathBuf,
    /// The files that have mutants, as they are without.
    texts: HashMap<String, String>,
    /// Functions that must stay `const`, by name.
    constant: BTreeSet<String>,
}

/// Whether the copy compiles.
pub enum Check {
    Compiles,
    /// These mutants have errors. The compiler may find more once they are gone.
    Fails {
        culprits: BTreeSet<usize>,
    },
}

/// The packages in which the tests spend their time. Level 2 would cost more than it saves.
const OPTIMISED: [&str; 8] = [
    "laconic-campaign",
    "laconic-mvcc",
    "laconic-raft",
    "laconic-records",
    "laconic-replica",
    "laconic-sim",
    "laconic-store-sim",
    "laconic-wal",
];

/// The root of the crate that has the switch. All other crates with mutants depend on it.
const ROOT_WITH_SWITCH: &str = "src/raft/lib.rs";

/// What the file `name` needs to reach the switch, if it is the root of a crate that does.
fn import_of_switch(name: &str) -> Option<&'static str> {
    if name == ROOT_WITH_SWITCH {
        return Some("pub mod mutant;");
    }
    let directory = name.strip_suffix("/lib.rs")?;
    mutated_crates().any(|mutated| mutated == directory).then_some("use laconic_raft::mutant;")
}

/// Writes the file `name` into the copy at `root`.
fn write_copy(root: &Path, name: &str, content: &[u8]) -> Result<()> {
    const ALLOWED: &[u8] = b"#![allow(warnings, arithmetic_overflow, unconditional_panic)]\n";
    match import_of_switch(name) {
        Some(import) => write(&root.join(name), &[ALLOWED, content, import.as_bytes()].concat()),
        None => write(&root.join(name), content),
    }
}

/// The files of the project that git knows or would add, relative to `project`.
///
/// # Errors
/// git fails.
fn project_files(project: &Path) -> Result<Vec<String>> {
    let mut command = Command::new("git");
    command.args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
    let names = output_of(command.current_dir(project))?;
    let names = String::from_utf8(names)?;
    let existing = names.split_terminator('\0').filter(|name| project.join(name).is_file());
    let sorted: BTreeSet<String> = existing.map(str::to_owned).collect();
    Ok(sorted.into_iter().collect())
}

impl Tree {
    /// Copies `project` to a directory below `place`.
    ///
    /// # Errors
    /// git fails, or a file cannot be read or written.
    pub fn copy(project: &Path, place: &Path, texts: HashMap<String, String>) -> Result<Self> {
        let (root, target) = (place.join("tree"), place.join("build"));
        for name in project_files(project)? {
            if !texts.contains_key(&name) {
                let bytes = std::fs::read(project.join(&name)).context(name.clone())?;
                write_copy(&root, &name, &bytes)?;
            }
        }
        Ok(Self { root, target, texts, constant: BTreeSet::new() })
    }

    /// Writes the files that have mutants, with those that are `taken` behind switches.
    fn write(&self, mutants: &[Mutant], taken: &HashSet<usize>) -> Result<()> {
        let mut of_file: BTreeMap<&str, Vec<(usize, &Mutant)>> = BTreeMap::new();
        for (number, mutant) in
            mutants.iter().enumerate().filter(|(number, _)| taken.contains(number))
        {
            of_file.entry(&mutant.file).or_default().push((number, mutant));
        }
        for (file, text) in &self.texts {
            let of_file = of_file.remove(file.as_str()).unwrap_or_default().into_iter();
            let constant = |name: &str| self.constant.contains(name);
            let text = schemata::with_switches(file, text, of_file, &constant)?;
            write_copy(&self.root, file, text.as_bytes())?;
        }
        let switch = include_str!("switch.rs").replace("MUTANTS]", &format!("{}]", mutants.len()));
        write(&self.root.join("src/raft/mutant.rs"), switch.as_bytes())
    }

    /// What cargo says of a build, and whether it succeeded.
    fn cargo(&self, arguments: &[&str]) -> Result<(Vec<Message>, Result<(), String>)> {
        let mut command = Command::new("cargo");
        command.args(arguments).args(["--tests", "--locked", "--message-format=json"]);
        command.args(TEST_PACKAGES.map(|name| format!("--package={name}")));
        command
            .args(OPTIMISED.map(|name| format!("--config=profile.dev.package.{name}.opt-level=1")));
        command.arg("--target-dir").arg(&self.target).current_dir(&self.root);

        let output = command.output().context("cargo")?;
        let said = Message::parse_stream(&output.stdout[..]).collect::<Result<_, _>>()?;
        let other = String::from_utf8_lossy(&output.stderr).into_owned();
        Ok((said, output.status.success().then_some(()).ok_or(other)))
    }

    /// The place of the project that a place is about: macros of others are expanded somewhere.
    fn own_place(&self, place: &DiagnosticSpan) -> Option<DiagnosticSpan> {
        let mut place = place.clone();
        while !self.texts.contains_key(&place.file_name) {
            place = place.expansion?.span;
        }
        Some(place)
    }

    /// The mutant that an error is about.
    fn culprit(&self, error: &Diagnostic, files: &HashMap<String, String>) -> Option<usize> {
        let mut places: Vec<DiagnosticSpan> =
            error.spans.iter().filter_map(|place| self.own_place(place)).collect();
        places.sort_by_key(|place| !place.is_primary);
        let owner = |open, close| {
            let mut places = places.iter();
            places.find_map(|place| {
                schemata::owner(&files[&place.file_name], place.byte_start as usize, open, close)
            })
        };
        // An arm with a condition does not count as one that is always there (E0004).
        let arm = || {
            let place = places.first().filter(|_| has_code(error, "E0004"))?;
            let text = &files[&place.file_name];
            let start = place.byte_start as usize;
            let after = start + text[start..].find("*/if crate::mutant::")?;
            schemata::owner(text, after + 3, '[', ']')
        };
        owner('<', '>').or_else(arm).or_else(|| owner('[', ']'))
    }

    /// Writes the mutants that are `taken` into the copy, and checks whether it compiles. If not,
    /// the functions that the compiler names stay `const` in the next attempt.
    ///
    /// # Errors
    /// The compiler finds an error that belongs to no mutant.
    pub fn check(&mut self, mutants: &[Mutant], taken: &HashSet<usize>) -> Result<Check> {
        self.write(mutants, taken)?;
        let (said, success) = self.cargo(&["check", "--config=profile.dev.incremental=true"])?;
        let Err(other) = success else {
            return Ok(Check::Compiles);
        };

        let mut files = HashMap::new();
        for file in self.texts.keys() {
            files.insert(file.clone(), read(&self.root.join(file))?);
        }

        let constant_before = self.constant.len();
        let (mut culprits, mut unplaced) = (BTreeSet::new(), None);
        for error in errors(said) {
            if let Some(name) = called_as_constant(&error) {
                self.constant.insert(name);
            } else if let Some(culprit) = self.culprit(&error, &files) {
                culprits.insert(culprit);
            } else if error.code.is_some() {
                unplaced = unplaced.or(error.rendered);
            }
        }
        if culprits.is_empty() && self.constant.len() == constant_before {
            bail!("of no mutant: {}", unplaced.unwrap_or(other));
        }
        Ok(Check::Fails { culprits })
    }

    /// Builds the tests, and returns their programs.
    ///
    /// # Errors
    /// They do not build.
    pub fn programs(&self) -> Result<Vec<(String, PathBuf)>> {
        let (said, success) = self.cargo(&["test", "--no-run"])?;
        if let Err(other) = success {
            let first = errors(said).find_map(|error| error.rendered);
            bail!("the tests do not build: {}", first.unwrap_or(other));
        }
        let programs = said.into_iter().filter_map(|message| match message {
            Message::CompilerArtifact(built) if built.profile.test => {
                Some((built.target.name, built.executable?.into()))
            }
            _ => None,
        });
        Ok(programs.collect())
    }
}

/// The compiler's errors among the messages of a build.
fn errors(said: Vec<Message>) -> impl Iterator<Item = Diagnostic> {
    said.into_iter().filter_map(|message| match message {
        Message::CompilerMessage(it) if it.message.level == DiagnosticLevel::Error => {
            Some(it.message)
        }
        _ => None,
    })
}

fn has_code(error: &Diagnostic, code: &str) -> bool {
    error.code.as_ref().is_some_and(|own| own.code == code)
}

/// The function of ours that an error says must be `const` (E0015), unless it is a switch.
fn called_as_constant(error: &Diagnostic) -> Option<String> {
    let error = Some(error).filter(|error| has_code(error, "E0015"))?;
    let path = error.message.split('`').nth(1)?;
    let own = path != "off" && !path.contains(" as ");
    own.then(|| path.rsplit("::").next().unwrap_or(path).to_owned())
}
