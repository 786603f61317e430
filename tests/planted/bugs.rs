//! The bugs as edits of the sources, and the copy of the project that has them all.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// A bug, as the file of its name in `bugs/` or `store/` says it.
pub struct Bug {
    pub name: String,
    /// The rule, or the section of the paper, that it breaks.
    pub breaks: String,
    /// What it does, in one sentence.
    pub what: String,
    edits: Vec<Edit>,
}

/// What a bug changes at one place.
#[derive(Default)]
struct Edit {
    file: String,
    function: String,
    /// An expression, or a statement with its semicolon, that stands once in the function.
    old: String,
    /// What takes its place, perhaps nothing.
    new: String,
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The bugs of a `directory` beside this file, by name.
pub fn read(directory: &str) -> Vec<Bug> {
    let files = fs::read_dir(root().join("tests/planted").join(directory)).unwrap();
    let mut bugs: Vec<Bug> = files.map(|file| read_bug(&file.unwrap().path())).collect();
    bugs.sort_by(|one, other| one.name.cmp(&other.name));
    bugs
}

fn read_bug(path: &Path) -> Bug {
    let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
    let mut bug = Bug { name, breaks: String::new(), what: String::new(), edits: Vec::new() };
    for line in fs::read_to_string(path).unwrap().lines().filter(|line| !line.is_empty()) {
        let unknown = || -> ! { panic!("{}: what is {line:?}?", path.display()) };
        let Some((key, rest)) = line.split_once(' ') else { unknown() };
        match (key, bug.edits.last_mut()) {
            ("breaks:", _) => bug.breaks = rest.to_owned(),
            ("what:", _) => bug.what = rest.to_owned(),
            ("in:", _) => {
                let Some((file, function)) = rest.split_once(", ") else { unknown() };
                let (file, function) = (file.to_owned(), function.to_owned());
                bug.edits.push(Edit { file, function, ..Edit::default() });
            }
            ("-", Some(edit)) => edit.old = rest.to_owned(),
            ("+", Some(edit)) => edit.new += &format!("{rest}\n"),
            _ => unknown(),
        }
    }
    bug
}

/// Where `what` stands in `text`, if it stands there once.
fn only(text: &str, what: &str) -> Result<usize, String> {
    let places: Vec<usize> = text.match_indices(what).map(|(at, _)| at).collect();
    let [place] = places[..] else {
        return Err(format!("{what:?} stands there {} times, not once", places.len()));
    };
    Ok(place)
}

/// What is written before and after some bytes of a source.
struct Around {
    bytes: Range<usize>,
    before: String,
    after: &'static str,
}

impl Edit {
    /// The bytes of the source that it replaces.
    fn place(&self, source: &str) -> Result<Range<usize>, String> {
        let function = only(source, &format!("fn {}<", self.function))
            .or_else(|_| only(source, &format!("fn {}(", self.function)))?;
        let line = source[..function].rfind('\n').map_or(0, |end| end + 1);
        let indented = source[line..].len() - source[line..].trim_start().len();
        let end = format!("\n{}}}\n", " ".repeat(indented));
        let length = source[function..].find(&end).ok_or("the function has no end")?;
        let start = function + only(&source[function..function + length], &self.old)?;
        Ok(start..start + self.old.len())
    }

    /// Puts it behind a question for its bug. What was there stays, as what is done without the
    /// bug, so several can change the same place.
    fn around(&self, bug: &str, source: &str) -> Result<Around, String> {
        let bytes = self.place(source)?;
        let choice = format!("if laconic_raft::planted::is({bug:?}) {{ {} }} else {{ ", self.new);
        let is_statement = self.old.ends_with(';');
        let (before, after) =
            if is_statement { (choice, " }") } else { (format!("({choice}"), " })") };
        Ok(Around { bytes, before, after })
    }
}

/// Every source file that bugs change, with all of them.
///
/// # Errors
/// A bug no longer fits: says which, and why.
pub fn with_all(bugs: &[Bug]) -> Result<BTreeMap<&str, String>, String> {
    let mut files: BTreeMap<&str, (String, Vec<Around>)> = BTreeMap::new();
    for (bug, edit) in bugs.iter().flat_map(|bug| bug.edits.iter().map(move |edit| (bug, edit))) {
        let read = || (fs::read_to_string(root().join(&edit.file)).unwrap_or_default(), Vec::new());
        let (source, arounds) = files.entry(&edit.file).or_insert_with(read);
        let problem = |why| format!("{}: {}, {}: {why}", bug.name, edit.file, edit.function);
        arounds.push(edit.around(&bug.name, source).map_err(problem)?);
    }
    Ok(files
        .into_iter()
        .map(|(file, (source, arounds))| (file, planted(source, arounds)))
        .collect())
}

fn planted(mut source: String, mut arounds: Vec<Around>) -> String {
    // Of two that begin at one place the longer is around the other.
    arounds.sort_by_key(|around| Reverse(around.bytes.len()));
    let mut added: BTreeMap<usize, String> = BTreeMap::new();
    for Around { bytes, before, after } in arounds {
        added.entry(bytes.start).or_default().push_str(&before);
        added.entry(bytes.end).or_default().push_str(after);
    }
    for (place, text) in added.into_iter().rev() {
        source.insert_str(place, &text);
    }
    source
}

/// Every file in or below a directory of `root`, as a path from there.
fn files_below(root: &Path, directory: &Path) -> BTreeSet<PathBuf> {
    let entries = walkdir::WalkDir::new(root.join(directory)).into_iter().flatten();
    let files = entries.filter(|entry| !entry.path().is_dir());
    files.map(|file| file.path().strip_prefix(root).unwrap().to_owned()).collect()
}

/// Writes the copy of the project: `src/` with the `changed` files and the switch, and links to all
/// else. A file that is the same is not written again, so that cargo need not build it again.
pub fn write_copy(changed: &BTreeMap<&str, String>) {
    let copy = root().join("target/planted");
    let read = |path: &Path| fs::read_to_string(root().join(path)).unwrap();
    let paths = files_below(root(), Path::new("src")).into_iter();
    let mut files: BTreeMap<PathBuf, String> =
        paths.map(|path| (path.clone(), read(&path))).collect();
    files.extend(changed.iter().map(|(path, text)| (path.into(), text.clone())));
    let switch = "extern crate self as laconic_raft;\npub mod planted;\n";
    let roots = [
        ("src/raft/lib.rs", switch),
        ("src/wal/lib.rs", ""),
        ("src/course/replica/lib.rs", ""),
        ("src/store/mvcc/lib.rs", ""),
    ];
    for (root, more) in roots {
        let text = files.get_mut(Path::new(root)).unwrap();
        *text = format!("#![allow(warnings)]\n{text}{more}");
    }
    files.insert("src/raft/planted.rs".into(), include_str!("switch.rs").to_owned());
    files.insert(".cargo/config.toml".into(), include_str!("config.toml").to_owned());
    // What is of another version is kept apart from what cargo builds of the project.
    let version = concat!("\nversion = \"", env!("CARGO_PKG_VERSION"));
    let planted = |text: &str| text.replace(version, &format!("{version}+planted"));
    files.insert("Cargo.toml".into(), planted(&read(Path::new("Cargo.toml"))));
    let lock = read(Path::new("Cargo.lock"));
    let packages = lock.split_inclusive("[[package]]\n").map(|package| {
        if package.starts_with("name = \"laconic") { planted(package) } else { package.to_owned() }
    });
    files.insert("Cargo.lock".into(), packages.collect());
    for path in files_below(&copy, Path::new("src")) {
        if !files.contains_key(&path) {
            fs::remove_file(copy.join(path)).unwrap();
        }
    }
    for (path, text) in &files {
        let path = copy.join(path);
        if fs::read_to_string(&path).ok().as_ref() != Some(text) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }
    for entry in fs::read_dir(root()).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        let link = copy.join(&name);
        if !name.starts_with('.') && name != "target" && link.symlink_metadata().is_err() {
            symlink(Path::new("../..").join(name), link).unwrap();
        }
    }
}
