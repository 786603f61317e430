//! Every link leads to a file and a heading: those between pages, and those in the program's
//! messages, comments, alerts and scripts.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::conventions::files_below;
use crate::root;

/// The project's text files, without what tools have installed or earlier releases have written.
fn texts() -> Vec<(PathBuf, String)> {
    let directories =
        ".cargo .ci .github benches dashboards deploy docs examples profiles src tests";
    let files = "CHANGELOG.md CONTRIBUTING.md Cargo.toml Makefile README.md SECURITY.md build.rs";
    let places = Vec::from_iter(directories.split(' ').chain(files.split(' ')));
    let is_ours = |path: &PathBuf| {
        let released = path.strip_prefix(root().join("tests/released"));
        !released.is_ok_and(|rest| rest.iter().count() > 1)
            && !path.iter().any(|part| part == "node_modules" || part == ".pytest_cache")
    };
    let paths = files_below(&places).into_iter().filter(is_ours);
    paths.filter_map(|path| fs::read_to_string(&path).ok().map(|text| (path, text))).collect()
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ending == "md")
}

fn pages() -> impl Iterator<Item = (PathBuf, String)> {
    texts().into_iter().filter(|(path, _)| is_page(path))
}

/// A page without its fenced blocks.
fn prose(page: &str) -> String {
    page.split("```").step_by(2).collect()
}

/// The anchors of a page, as GitHub derives them from its headings.
fn anchors(page: &str) -> BTreeSet<String> {
    let anchor = |heading: &str| {
        let kept = heading.chars().filter(|it| it.is_alphanumeric() || " -_".contains(*it));
        kept.collect::<String>().trim().to_lowercase().replace(' ', "-")
    };
    prose(page).lines().filter(|line| line.starts_with('#')).map(anchor).collect()
}

/// The targets of a page's links within the project.
fn links(page: &str) -> Vec<String> {
    let prose = prose(page);
    let targets = prose.split("](").skip(1).filter_map(|rest| rest.split(')').next());
    targets.filter(|target| !target.starts_with("http")).map(str::to_owned).collect()
}

/// Whether `target`, which is `FILE`, `FILE#ANCHOR` or `#ANCHOR`, exists as seen from `page`.
fn exists(page: &Path, target: &str) -> bool {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    let path = if file.is_empty() { page.to_owned() } else { page.with_file_name(file) };
    if anchor.is_empty() {
        return path.exists();
    }
    fs::read_to_string(path).is_ok_and(|text| anchors(&text).contains(anchor))
}

/// The pages of the manual that `text` names by their path, each with its anchor if it has one.
fn named_pages(text: &str) -> Vec<&str> {
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && !"/._-#".contains(it);
    let lines = text.lines().filter(|line| line.contains("docs/"));
    let words = lines.flat_map(|line| line.split(is_separator));
    let paths = words.filter_map(|word| Some(word[word.find("docs/")?..].trim_end_matches('.')));
    paths.filter(|path| path.contains(".md")).collect()
}

#[test]
fn a_missing_file_or_heading_is_noticed() {
    let readme = root().join("README.md");
    assert!(exists(&readme, "#laconic") && exists(&readme, "CONTRIBUTING.md#checks"));
    assert!(!exists(&readme, "#nowhere") && !exists(&readme, "NOWHERE.md"));
    let found = anchors("# 6a. `Raft`'s log\n```\n# a comment\n```");
    assert_eq!(found, ["6a-rafts-log".into()].into());
    assert_eq!(named_pages("See ../docs/tutorial.md#install."), ["docs/tutorial.md#install"]);
}

#[test]
fn every_link_leads_to_a_file_and_a_heading() {
    let (mut count, mut broken) = (0, Vec::new());
    for (page, text) in pages() {
        for target in links(&text) {
            count += 1;
            if !exists(&page, &target) {
                broken.push(format!("{}: {target}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(count > 300, "{count} links");
}

#[test]
fn every_page_that_a_message_a_comment_or_an_alert_names_exists() {
    let (mut count, mut broken) = (0, BTreeSet::new());
    for (file, text) in texts().iter().filter(|(file, _)| !is_page(file)) {
        for target in named_pages(text) {
            count += 1;
            if !exists(&root().join("README.md"), target) {
                broken.insert(format!("{}: {target}", file.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(count > 100, "{count} names");
}

#[test]
fn the_index_lists_every_page_of_the_manual() {
    let index = root().join("docs/README.md");
    let links = links(&fs::read_to_string(&index).unwrap());
    let listed = Vec::from_iter(links.iter().map(|link| index.with_file_name(link)));
    let mut missing = files_below(&["docs"]);
    missing.retain(|page| is_page(page) && *page != index && !listed.contains(page));
    assert!(missing.is_empty(), "{missing:#?}");
}

/// A path between code marks that starts with one of the project's directories must exist.
#[test]
fn every_path_that_a_page_names_exists() {
    const DIRECTORIES: [&str; 7] =
        ["src/", "tests/", "docs/", "benches/", "profiles/", "scenarios/", "dashboards/"];
    let (mut count, mut broken) = (0, Vec::new());
    for (page, text) in pages() {
        for name in prose(&text).split('`').skip(1).step_by(2) {
            // A name with a choice or a blank in it stands for several files, or for a file of the
            // reader.
            let is_path = DIRECTORIES.iter().any(|directory| name.starts_with(directory))
                && name.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c))
                && !name.contains("NAME");
            count += usize::from(is_path);
            if is_path && !root().join(name).exists() {
                broken.push(format!("{}: {name}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{broken:#?}");
    assert!(count > 40, "{count} paths");
}
