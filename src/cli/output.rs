//! Output to stdout, stderr and files. Stdout may be closed at any time. Output files are checked
//! before the work starts.

use std::fmt::Display;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use indicatif::{ProgressBar, ProgressStyle};
use laconic_sim::directory::files_of_a_run;
use laconic_util::text_file::{printable, printable_lines};
use rustix::fs::{Access, access};

use super::failure::Failure;

/// Prints `text` with its control characters escaped, because any part of it may be untrusted. If
/// the reader has closed the pipe, the program ends without an error.
///
/// # Errors
/// If standard output cannot be written for another reason.
pub fn print(text: &str) -> Result<(), Failure> {
    print_unescaped(&printable_lines(text))
}

fn print_unescaped(text: &str) -> Result<(), Failure> {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => std::process::exit(0),
        Err(error) => Err(Failure::environment(format!("standard output: {error}"))),
        Ok(()) => Ok(()),
    }
}

/// Prints `text` from [`laconic_util::terminal::text`], which has escaped all but its own ANSI
/// styles. These stay only if standard output is a terminal that wants them (NO_COLOR).
///
/// # Errors
/// As [`print`].
pub fn print_styled(text: &str) -> Result<(), Failure> {
    match anstream::AutoStream::choice(&io::stdout()) {
        anstream::ColorChoice::Never => print(&anstream::adapter::strip_str(text).to_string()),
        _ => print_unescaped(text),
    }
}

/// Prints one line on stderr, after the program's name. The line may contain untrusted text.
pub fn complain(line: impl Display) {
    // If stderr is closed, the line is lost.
    let _ = writeln!(io::stderr(), "laconic: {}", printable(&line.to_string()));
}

/// Checks that `outputs` are writable and overwrite neither each other nor one of `others`, the
/// other files that the command reads or writes.
///
/// # Errors
/// The first that cannot be written, or that is named twice.
pub fn check_files(outputs: &[&Path], others: &[PathBuf]) -> Result<(), Failure> {
    let others = others.iter().filter(|path| path.is_file()).filter_map(|path| place_of(path));
    let mut taken: Vec<PathBuf> = others.collect();
    for path in outputs {
        check_file(path)?;
        let place = place_of(path);
        if place.as_ref().is_some_and(|place| taken.contains(place)) {
            let words = "this output would overwrite another input or output";
            return Err(Failure::input_at(path, words));
        }
        taken.extend(place);
    }
    Ok(())
}

/// The canonical path of a file that need not exist yet. `None` for a device, which several outputs
/// may share.
fn place_of(path: &Path) -> Option<PathBuf> {
    match path.metadata() {
        Ok(found) if found.is_file() => path.canonicalize().ok(),
        Ok(_) => None,
        Err(_) => {
            let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
            let directory = directory.unwrap_or(Path::new(".")).canonicalize().ok()?;
            Some(directory.join(path.file_name()?))
        }
    }
}

/// Checks that the file `path` can be written later, without touching it.
///
/// # Errors
/// If it is a directory, or may not be written, or its directory may not.
pub fn check_file(path: &Path) -> Result<(), Failure> {
    let checked = match path.metadata() {
        Ok(found) if found.is_dir() => Err(io::ErrorKind::IsADirectory.into()),
        Ok(_) => access(path, Access::WRITE_OK).map_err(io::Error::from),
        Err(_) => {
            let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
            check_access(directory.unwrap_or(Path::new(".")))
        }
    };
    checked.map_err(|error| Failure::io(path, error))
}

/// Checks that the directory `path` can be written into, or created, without touching it.
///
/// # Errors
/// If it is not a directory, or may not be written, or cannot be created.
pub fn check_directory(path: &Path) -> Result<(), Failure> {
    let here = Path::new(".");
    let there = path.ancestors().find(|place| place.exists()).unwrap_or(here);
    let there = if there.as_os_str().is_empty() { here } else { there };
    check_access(there).map_err(|error| Failure::io(path, error))
}

/// Checks, before anything runs, that a run can have the directory `out` to itself.
///
/// # Errors
/// If it holds a run and `force` is not set, or if it is not writable.
pub fn claim(out: &Path, force: bool) -> Result<(), Failure> {
    if !files_of_a_run(out).map_err(Failure::environment)?.is_empty() && !force {
        let words = "holds a run: name another directory, or use --force to replace it";
        return Err(Failure::input_at(out, words));
    }
    check_directory(out)
}

/// Checks that `directory` is a directory in which files can be created.
fn check_access(directory: &Path) -> io::Result<()> {
    access(directory.join("."), Access::WRITE_OK | Access::EXEC_OK).map_err(io::Error::from)
}

/// A progress bar on stderr. It is hidden unless stderr is a terminal.
pub fn progress_bar(length: u64, template: &str) -> ProgressBar {
    let style = ProgressStyle::with_template(template).unwrap_or(ProgressStyle::default_bar());
    ProgressBar::new(length).with_style(style.progress_chars("=> "))
}

/// The last component of `path`. Runs and reports never contain the user's directories.
pub fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or(path.as_os_str()).to_string_lossy().into_owned()
}

/// Writes `text` into the file `path`.
///
/// # Errors
/// If it cannot be written.
pub fn write(path: &Path, text: &str) -> Result<(), Failure> {
    std::fs::write(path, text).map_err(|error| Failure::io(path, error))
}

/// Opens `port` on loopback, for a page. Returns the address in use too.
#[cfg(any(feature = "lab", feature = "serve"))]
pub fn listen(port: u16) -> Result<(std::net::TcpListener, std::net::SocketAddr), Failure> {
    let wanted = format!("127.0.0.1:{port}");
    laconic_util::http::open(&wanted).map_err(|error| {
        let hint = match error.kind() {
            std::io::ErrorKind::AddrInUse => "; --port 0 takes any free one",
            _ => "",
        };
        Failure::environment(format!("{wanted}: {error}{hint}"))
    })
}

/// Opens `path` in its default application. A failure is only a warning.
pub fn open(path: &Path) {
    let program = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let mut command = Command::new(program);
    // A browser lives longer than this program, and its output is not ours.
    command.arg(path).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    if let Err(error) = command.spawn() {
        complain(format!("--open: {program}: {error}; the page is {}", path.display()));
    }
}

/// A bar for about `expected` reruns, and what advances it. Their number depends on their results,
/// so the bar grows if it has to.
pub fn growing_bar(expected: u64) -> (ProgressBar, impl Fn() + Send + Sync + use<>) {
    let bar = progress_bar(expected, "{bar:30} {pos} reruns");
    let shown = bar.clone();
    let advance = move || {
        shown.inc(1);
        shown.set_length(expected.max(shown.position() * 11 / 10));
    };
    (bar, advance)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_is_named_twice_is_refused_whatever_leads_there() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::write(path("input"), "kept").unwrap();
        std::fs::create_dir(path("below")).unwrap();
        std::os::unix::fs::symlink(path("input"), path("link")).unwrap();
        let checked = |outputs: &[&str], others: &[&str]| {
            let outputs: Vec<PathBuf> = outputs.iter().map(|name| path(name)).collect();
            let outputs: Vec<&Path> = outputs.iter().map(PathBuf::as_path).collect();
            let others: Vec<PathBuf> = others.iter().map(|name| path(name)).collect();
            check_files(&outputs, &others).map_err(|failure| failure.message)
        };
        for (outputs, others) in [
            (&["new", "new"][..], &[][..]),
            (&["new", "other", "below/../new"], &[]),
            (&["input"], &["input"]),
            (&["link"], &["input"]),
            (&["new", "input"], &["link"]),
        ] {
            let refused = checked(outputs, others).unwrap_err();
            assert!(refused.contains("would overwrite"), "{refused}");
        }
        assert_eq!(checked(&["new", "below/new", "input"], &["below", "simple-1"]), Ok(()));
        // A scenario that is built in has no file.
        assert_eq!(checked(&["simple-1"], &["simple-1"]), Ok(()));
        let null = Path::new("/dev/null");
        check_files(&[null, null], &[]).unwrap();
        assert_eq!(std::fs::read_to_string(path("input")).unwrap(), "kept");
    }

    #[test]
    fn an_unwritable_output_is_named_and_nothing_is_made() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::write(path("file"), "kept").unwrap();
        let refused = |checked: Result<(), Failure>, words: &str| {
            let message = checked.unwrap_err().message;
            assert!(message.contains(words), "{message}");
        };
        refused(check_file(directory.path()), "directory");
        refused(check_file(&path("none/file")), "none/file: No such file");
        refused(check_file(&path("file/file")), "file/file: Not a directory");
        refused(check_directory(&path("file")), "file: Not a directory");
        refused(check_directory(&path("file/run")), "file/run: Not a directory");
        for name in ["file", "new"] {
            check_file(&path(name)).unwrap();
        }
        for name in ["", "new", "new/run/deep"] {
            check_directory(&path(name)).unwrap();
        }
        check_file(Path::new("new-in-this-directory")).unwrap();
        check_directory(Path::new("new-in-this-directory")).unwrap();
        check_file(Path::new("/dev/null")).unwrap();
        assert!(!path("new").exists());
        assert_eq!(std::fs::read_to_string(path("file")).unwrap(), "kept");
    }
}
