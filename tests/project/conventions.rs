//! Checks the project's own rules: no import cycles, no I/O in the core, limits on file length,
//! valid citations, and a test for every rule of the protocol.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;

use walkdir::WalkDir;

use crate::{cycles, root};

/// The most lines of code in a source file. Comments and blank lines do not count.
const MAX_LINES: usize = 700;

/// The most columns of a line. rustfmt does not shorten comments and strings.
const MAX_COLUMNS: usize = 100;

/// Every file in or below `places`, which are files or directories of the project. What cargo
/// builds of a crate of its own, as `tests/mutants` is one, is left out.
pub fn files_below(places: &[&str]) -> Vec<PathBuf> {
    let walks = places.iter().map(|place| WalkDir::new(root().join(place)).into_iter());
    let entries = walks.flat_map(|walk| walk.filter_entry(|it| it.file_name() != "target"));
    let paths = entries.map(|entry| entry.unwrap().into_path());
    let mut files = Vec::from_iter(paths.filter(|path| !path.is_dir()));
    files.sort();
    files
}

fn rust_files(places: &[&str]) -> impl Iterator<Item = PathBuf> + use<> {
    files_below(places).into_iter().filter(|path| path.extension().is_some_and(|it| it == "rs"))
}

/// Every directory below `src`, as the path of its module.
fn directories() -> BTreeSet<Vec<String>> {
    let below = rust_files(&["src"]).filter_map(|file| {
        let directory = file.parent()?.strip_prefix(root().join("src")).ok()?.to_owned();
        Some(directory.iter().map(|name| name.to_string_lossy().into_owned()).collect())
    });
    below.filter(|path: &Vec<String>| path.last().is_some_and(|name| name != "tests")).collect()
}

#[test]
fn no_files_of_a_directory_use_each_other_in_a_cycle() {
    let directories = directories();
    assert!(directories.iter().any(|path| path == &["course", "sim", "virtual_time"]));
    let mut used = 0;
    let found: Vec<String> = directories
        .iter()
        .filter_map(|path| {
            // Paths start at the root of the crate that the directory belongs to.
            let src = root().join("src");
            let directory = |depth: usize| src.join(path[..depth].join("/"));
            let is_crate = |depth: &usize| directory(*depth).join("Cargo.toml").exists();
            let depth = (1..=path.len()).rfind(is_crate).unwrap_or(0);
            let uses = cycles::uses_within(&directory(depth), &path[depth..]);
            used += uses.values().map(BTreeSet::len).sum::<usize>();
            let cycle = cycles::cycle(&uses)?.join(" uses ");
            Some(format!("src/{}: {cycle}", path.join("/")))
        })
        .collect();
    assert!(used > 100, "{used} uses found: too few to be true");
    assert_eq!(found, [] as [String; 0]);
}

/// The core, both state machines, the schema of records, and all that these import use no clock,
/// socket or thread, and no random order. They reach a file only through a trait.
#[test]
fn nothing_pure_reaches_a_socket_a_clock_or_a_file() {
    let forbidden = [
        "tokio",
        "std::net",
        "Instant",
        "SystemTime",
        "std::fs",
        "std::thread",
        "std::process",
        "std::env",
        "metrics::",
        "rustix",
        "wal::Store",
        "Directory",
        "archive::",
        "MonotonicClock::",
        "RandomState",
        "HashMap::new",
        "HashSet::new",
    ];
    let does_io = |path: &PathBuf| {
        let names = ["archive", "clock.rs", "test_profiles.rs"];
        names.iter().any(|name| path.starts_with(root().join("src/records").join(name)))
    };
    let pure = ["src/raft", "src/records", "src/course/replica", "src/store/mvcc"];
    for path in rust_files(&pure).filter(|path| !does_io(path)) {
        let text = cycles::built(&fs::read_to_string(&path).unwrap());
        // The store's disk code has a log, but on any implementation of the trait.
        let has_log = path.starts_with(root().join("src/store/mvcc/disk"));
        for word in forbidden.into_iter().filter(|word| !(has_log && *word == "wal::Store")) {
            assert!(!text.contains(word), "{}: {word}", path.display());
        }
    }
}

#[test]
fn files_are_of_a_length_that_can_be_read() {
    for path in rust_files(&["src"]) {
        let text = fs::read_to_string(&path).unwrap();
        let is_code = |line: &&str| !line.is_empty() && !line.starts_with("//");
        let lines = text.lines().map(str::trim).filter(is_code).count();
        assert!(lines <= MAX_LINES, "{}: {lines} lines of code", path.display());
    }
}

/// Whether a line is a row of a table, which cannot be broken.
fn is_row_of_table(line: &str) -> bool {
    line.matches(" | ").count() >= 3
}

#[test]
fn lines_are_of_a_width_that_can_be_read() {
    for path in rust_files(&["src", "tests", "benches"]) {
        let text = fs::read_to_string(&path).unwrap();
        for (place, line) in text.lines().enumerate().filter(|(_, line)| !is_row_of_table(line)) {
            let columns = line.chars().count();
            let place = place + 1;
            assert!(columns <= MAX_COLUMNS, "{}:{place}: {columns} columns", path.display());
        }
    }
}

/// The files and directories whose citations are checked.
const CITING: &[&str] = &[
    "src",
    "tests",
    "benches",
    "docs",
    "dashboards",
    "profiles",
    ".ci",
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "Cargo.toml",
    "Makefile",
    "build.rs",
];

/// A section or a rule that a text cites.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Citation {
    /// A section of `docs/internals/design.md`.
    Design(String),
    /// A section of `docs/reference/interface.md`.
    Interface(String),
    /// A rule of `docs/internals/rules.md`, by its number.
    Rule(u32),
}

/// The words of a text without the marks that begin comment lines, so that a citation may continue
/// on the next line.
fn words(text: &str) -> Vec<&str> {
    let lines = text.lines().map(|line| {
        let line = line.trim_start();
        let marks = ["//!", "///", "//", "#"];
        marks.iter().find_map(|mark| line.strip_prefix(mark)).unwrap_or(line)
    });
    lines.flat_map(str::split_whitespace).collect()
}

/// The section number at the start of `text`, as in `6a),` or `5.4.2`.
fn section_number(text: &str) -> Option<&str> {
    let end = text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.');
    let number = text[..end.unwrap_or(text.len())].trim_end_matches('.');
    number.starts_with(|letter: char| letter.is_ascii_digit()).then_some(number)
}

/// Whether `word` names `document`: alone, after an opening bracket, or as its file.
fn names_document(word: &str, document: &str) -> bool {
    let word = word.trim_matches(|letter: char| !letter.is_alphanumeric()).to_lowercase();
    let file = format!("{document}.md");
    word == document || word.ends_with(&file)
}

/// The sections that `words` cite. The words follow the name of their document: `§1`, `§2 and §4`,
/// `§2 to §5`, `section 3`.
fn sections<'a>(words: &[&'a str]) -> Vec<&'a str> {
    let mut found = Vec::new();
    let mut numbers_follow = false;
    for word in words {
        let bare = word.trim_start_matches(['(', '[', '"']);
        let number = match bare.strip_prefix('§') {
            Some(rest) => section_number(rest),
            None if numbers_follow => section_number(bare),
            None => None,
        };
        let joins = ["and", "to", "or"].contains(&bare) && !found.is_empty();
        match number {
            Some(number) => found.push(number),
            None if ["section", "sections"].contains(&bare) => numbers_follow = true,
            None if joins => {}
            None => break,
        }
        // After a full stop or a closing bracket, the next sentence begins.
        if number.is_some() && word.ends_with(['.', ')', ':', ';']) {
            break;
        }
    }
    found
}

/// The numbers of the rules in `word`: `R7`, `(R3)`, `R1-R4`.
fn rules_in(word: &str) -> Vec<u32> {
    let parts = word.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let number = |part: &str| part.strip_prefix('R').and_then(|digits| digits.parse().ok());
    parts.filter_map(number).collect()
}

/// All sections and rules that a text cites.
fn citations(text: &str) -> Vec<Citation> {
    let words = words(text);
    // Most texts cite no section, and looking for one after each word takes long.
    let has_sections = text.contains('§') || text.contains("section");
    let mut found = Vec::new();
    for (place, word) in words.iter().enumerate() {
        if has_sections {
            for number in sections(&words[place + 1..]) {
                if names_document(word, "design") {
                    found.push(Citation::Design(number.to_owned()));
                } else if names_document(word, "interface") {
                    found.push(Citation::Interface(number.to_owned()));
                }
            }
        }
        if word.contains('R') {
            found.extend(rules_in(word).into_iter().map(Citation::Rule));
        }
    }
    found
}

fn document(name: &str) -> String {
    crate::read(&format!("docs/{name}"))
}

/// The text before the first full stop of each heading of a document: `6a`, `R7`.
fn headings(text: &str) -> Vec<String> {
    let titles = text.lines().filter_map(|line| line.strip_prefix("## "));
    titles.filter_map(|title| Some(title.split_once(". ")?.0.to_owned())).collect()
}

/// All sections and rules that can be cited.
fn citable() -> BTreeSet<Citation> {
    let design = headings(&document("internals/design.md")).into_iter().map(Citation::Design);
    let interface =
        headings(&document("reference/interface.md")).into_iter().map(Citation::Interface);
    let rules = rule_numbers().into_iter().map(Citation::Rule);
    design.chain(interface).chain(rules).collect()
}

/// The rules of `docs/internals/rules.md`, in their order.
fn rule_numbers() -> Vec<u32> {
    let headings = headings(&document("internals/rules.md"));
    headings.iter().filter_map(|heading| heading.strip_prefix('R')?.parse().ok()).collect()
}

#[test]
fn citations_are_found_in_every_form_that_they_have() {
    let design = |number: &str| Citation::Design(number.into());
    let interface = |number: &str| Citation::Interface(number.into());
    let rule = Citation::Rule;
    let cases = [
        ("//! as told (design §6a).", vec![design("6a")]),
        (
            "/// bound (design §3 and §6, simulator\n/// interface §5).",
            vec![design("3"), design("6"), interface("5")],
        ),
        ("//! Facts from the interface, §1 and §2.", vec![interface("1"), interface("2")]),
        ("Interface §2, §3 and §4: what is sent", ["2", "3", "4"].map(interface).into()),
        ("what interface §2 to §5 demand", vec![interface("2"), interface("5")]),
        ("in design section 4 and rules R1 to R3", vec![design("4"), rule(1), rule(3)]),
        ("the rules of interface\n    /// §3, \"Events\"", vec![interface("3")]),
        ("[design §11](design.md#11-glossary)", vec![design("11")]),
        ("see docs/internals/design.md §5", vec![design("5")]),
        ("kept apart (R3); R1-R4, R16.", [3, 1, 4, 16].map(rule).into()),
        ("By the paper (§5.4.2), dissertation §6.4", vec![]),
        ("by design (§5.4.2)", vec![design("5.4.2")]),
        ("the design (§6) and §5.1 of the paper", vec![design("6")]),
        ("the interface has 2 sections", vec![]),
    ];
    for (text, expected) in cases {
        assert_eq!(citations(text), expected, "{text}");
    }
}

#[test]
fn every_cited_section_exists() {
    let citable = citable();
    let mut count = 0;
    for path in files_below(CITING) {
        // The examples in this file are no citations, and neither is anything in files of others.
        let name = path.strip_prefix(root()).unwrap().display().to_string();
        if name == "tests/project/conventions.rs" || name.ends_with(".min.js") {
            continue;
        }
        let Ok(text) = fs::read_to_string(&path) else {
            continue;
        };
        for citation in citations(&text) {
            count += 1;
            assert!(
                citable.contains(&citation),
                "{name} cites {citation:?}, which is not in docs/"
            );
        }
    }
    assert!(count > 250, "only {count} citations were found");
}

/// In a document, a section without a document's name is one of its own. The paper's sections are
/// known by the point in their number.
#[test]
fn documents_name_their_own_sections() {
    for name in ["internals/design.md", "reference/interface.md"] {
        let text = document(name);
        let own = headings(&text);
        let cited = citations(&text);
        let bare = words(&text).into_iter().filter_map(|word| word.split_once('§'));
        let numbers = bare.filter_map(|(_, rest)| section_number(rest));
        let mut count = 0;
        for number in numbers.filter(|number| !number.contains('.')) {
            count += 1;
            let number = number.to_owned();
            let of_other = cited.contains(&Citation::Design(number.clone()))
                || cited.contains(&Citation::Interface(number.clone()));
            assert!(own.contains(&number) || of_other, "{name}: §{number}");
        }
        assert!(count >= 5, "{name}: only {count} sections are named");
    }
}

/// The names of all tests that guard a rule, by its number.
fn tests_of_rules() -> BTreeMap<u32, BTreeSet<String>> {
    let mut tests: BTreeMap<u32, BTreeSet<String>> = BTreeMap::new();
    for path in rust_files(&["src", "tests"]) {
        let text = fs::read_to_string(&path).unwrap();
        let mut is_test = false;
        for line in text.lines().map(str::trim) {
            let name = line.strip_prefix("fn ").and_then(|rest| rest.split('(').next());
            let digits = name.and_then(|name| Some(name.strip_prefix('r')?.split_once('_')?.0));
            let rule = digits.filter(|digits| digits.len() == 2).and_then(|two| two.parse().ok());
            if let (true, Some(rule), Some(name)) = (is_test, rule, name) {
                tests.entry(rule).or_default().insert(name.to_owned());
            }
            // Other attributes and comments may come between.
            is_test = line == "#[test]" || is_test && line.starts_with(['#', '/']);
        }
    }
    tests
}

#[test]
fn every_rule_has_a_test_and_every_such_test_a_rule() {
    let rules = rule_numbers();
    assert_eq!(rules, (1..=96).collect::<Vec<u32>>());
    let tests = tests_of_rules();
    let without: Vec<String> = rules
        .iter()
        .filter(|rule| !tests.contains_key(rule))
        .map(|rule| format!("R{rule}"))
        .collect();
    assert!(without.is_empty(), "rules without a test (fn r07_...): {}", without.join(", "));
    let unknown: Vec<&u32> = tests.keys().filter(|rule| !rules.contains(rule)).collect();
    assert!(unknown.is_empty(), "tests of rules that docs/internals/rules.md lacks: {unknown:?}");
}
