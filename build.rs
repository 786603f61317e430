//! Finds the commit that `laconic --version` shows.

use std::path::Path;
use std::process::Command;

/// The first line that git prints, if it succeeds.
fn git(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").args(arguments).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    let line = text.lines().next()?;
    output.status.success().then(|| line.to_owned())
}

fn commit() -> Option<String> {
    // A copy inside another repository must not take that one's commit.
    if !Path::new(".git").exists() {
        return None;
    }
    // A checkout changes the first file, and a commit changes the second.
    for name in ["HEAD", "logs/HEAD"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        // Cargo would count a missing file as changed in every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["rev-parse", "--short=8", "HEAD"])
}

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = commit().unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=LACONIC_COMMIT={commit}");
}
