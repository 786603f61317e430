//! Finds the texts in files, directories and archives. No path in an archive is ever written to.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use laconic_common::unpacking::is_added_by_macos;
use laconic_mvcc::etcd_file::is_database;
use laconic_util::packing::Packing;
use laconic_util::text_file::{HAS_ZERO_BYTES, Stream, decoded, open_text, printable};
use zip::ZipArchive;

/// The most layers of gzip, tar and zip around a text, besides the gzip of the file itself.
const MAX_LAYERS: usize = 6;
const MAX_DIRECTORY_DEPTH: usize = 32;
const MAX_FILES: u64 = 200_000;
/// The bytes that all layers of all archives may yield.
const MAX_UNPACKED_BYTES: u64 = 16 << 30;
/// The most bytes of a temporary copy. A zip needs such a copy if it is inside an archive.
const MAX_COPY_BYTES: u64 = 256 << 20;
const FORMAT_DETECTION_BYTES: u64 = 4_096;

/// A file or a directory that was given to the doctor, and may have logs of etcd.
pub enum LogSource {
    /// A file or a pipe, as `open_text` has opened it.
    File(PathBuf, Stream),
    /// A directory.
    Directory(PathBuf),
}

/// One text that was found.
pub struct TextFile<'a> {
    /// The text's path, which leads through the archives around it.
    pub path: &'a Path,
    /// Whether the text was given by itself, and not found in a directory or an archive.
    pub is_named_by_user: bool,
    pub content: &'a mut dyn BufRead,
}

/// Reads enough of `content` to tell its format. If the content breaks off, the next read fails
/// again.
pub fn start_of(content: &mut dyn Read) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    match content.take(FORMAT_DETECTION_BYTES).read_to_end(&mut start) {
        Err(error) if start.is_empty() || error.kind() != io::ErrorKind::UnexpectedEof => {
            Err(error)
        }
        _ => Ok(start),
    }
}

/// Whether `path` is an intact zip that holds more than a snapshot.
pub fn is_zip_of_logs(path: &Path) -> bool {
    // Open only regular files, because opening a pipe a second time could block for ever.
    let file = path.is_file().then(|| File::open(path).ok()).flatten();
    let Some(mut archive) = file.and_then(|file| ZipArchive::new(file).ok()) else { return false };
    (0..archive.len()).any(|index| {
        let entry = archive.by_index(index).ok().filter(|it| !is_added_by_macos(it.name_raw()));
        let start = entry.and_then(|mut entry| start_of(&mut entry).ok());
        start.is_some_and(|start| !start.is_empty() && !is_database(&start))
    })
}

fn is_named_like_a_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    name.contains(".log") && !is_added_by_macos(name.as_bytes())
}

fn temporary_copy(content: &mut dyn Read) -> io::Result<File> {
    let mut copy = tempfile::tempfile()?;
    if io::copy(&mut content.take(MAX_COPY_BYTES), &mut copy)? == MAX_COPY_BYTES {
        return Err(io::Error::other("it has over 256 MB, so unpack the archive around it first"));
    }
    Ok(copy)
}

/// Visits each text of one source.
pub struct Search<'a> {
    visit: &'a mut dyn FnMut(TextFile) -> io::Result<()>,
    root_path: PathBuf,
    /// The files that were visited already. Kubernetes has several links to each log.
    visited_files: BTreeSet<PathBuf>,
    files: u64,
    unpacked_bytes: u64,
    problems: Vec<String>,
}

impl Search<'_> {
    /// Calls `visit` for each text in `source`. Returns a line for each part that cannot be read.
    pub fn run(
        source: LogSource,
        visit: &mut dyn FnMut(TextFile) -> io::Result<()>,
    ) -> Vec<String> {
        let (LogSource::File(path, _) | LogSource::Directory(path)) = &source;
        let path = path.clone();
        let mut search = Search {
            visit,
            root_path: path.clone(),
            visited_files: BTreeSet::new(),
            files: 0,
            unpacked_bytes: 0,
            problems: Vec::new(),
        };

        let result = match source {
            LogSource::File(_, mut content) => search.file(&path, &mut content),
            LogSource::Directory(_) => search.read_directory(&path, 0),
        };
        search.note(&path, result);
        search.problems
    }

    fn note(&mut self, path: &Path, result: io::Result<()>) {
        if let Err(error) = result {
            self.problems.push(printable(&format!("{}: {error}", path.display())));
        }
    }

    fn check_limits(&self) -> io::Result<()> {
        if self.files >= MAX_FILES || self.unpacked_bytes >= MAX_UNPACKED_BYTES {
            return Err(io::Error::other("the doctor stops after 200,000 files or 16 GB unpacked"));
        }
        Ok(())
    }

    fn read_directory(&mut self, directory: &Path, depth: usize) -> io::Result<()> {
        if depth > MAX_DIRECTORY_DEPTH {
            return Err(io::Error::other(format!(
                "it is over {MAX_DIRECTORY_DEPTH} directories deep"
            )));
        }
        let paths = fs::read_dir(directory)?.map(|entry| entry.map(|entry| entry.path()));
        for path in paths.collect::<io::Result<BTreeSet<_>>>()? {
            self.check_limits()?;
            self.files += 1;
            let result = if path.is_dir() && !path.is_symlink() {
                self.read_directory(&path, depth + 1)
            } else if path.is_file() && self.visited_files.insert(path.canonicalize()?) {
                open_text(&path).and_then(|mut content| self.file(&path, &mut content))
            } else {
                continue;
            };
            self.note(&path, result);
        }
        Ok(())
    }

    fn file(&mut self, path: &Path, content: &mut dyn Read) -> io::Result<()> {
        let is_zip =
            path.is_file() && Packing::of(&start_of(&mut File::open(path)?)?) == Some(Packing::Zip);
        if is_zip { self.zip(path, &File::open(path)?, 0) } else { self.content(path, content, 0) }
    }

    /// Reads `content`, which is inside this many `layers`.
    fn content(&mut self, path: &Path, content: &mut dyn Read, layers: usize) -> io::Result<()> {
        let start = start_of(content)?;
        let mut all = Cursor::new(&start).chain(content);
        let is_named_by_user = path == self.root_path;
        // A log can begin with zeros after it was truncated.
        let is_binary = start.iter().skip_while(|byte| **byte == 0).any(|byte| *byte == 0);
        let is_skipped = is_binary && !is_named_by_user;

        match Packing::of(&start) {
            Some(Packing::Gzip) => self.unpack(path, &mut MultiGzDecoder::new(all), layers),
            Some(Packing::Zip) => self.zip(path, &temporary_copy(&mut all)?, layers),
            Some(Packing::Tar) => self.read_tar(path, &mut all, layers),
            Some(_) => Err(io::Error::other("only gzip, tar and zip are read, so unpack it first")),
            None if is_database(&start) => {
                let unpack = if layers > 0 { "unpack it and " } else { "" };
                Err(io::Error::other(format!("it is a snapshot, so {unpack}give its own path")))
            }
            // A diagnosis must not lack one member's log silently.
            None if is_skipped && is_named_like_a_log(path) => {
                Err(io::Error::other(HAS_ZERO_BYTES))
            }
            None if is_skipped => Ok(()),
            None => {
                (self.visit)(TextFile { path, is_named_by_user, content: &mut BufReader::new(all) })
            }
        }
    }

    /// Reads what is inside one more layer.
    fn unpack(&mut self, path: &Path, content: &mut dyn Read, layers: usize) -> io::Result<()> {
        if layers >= MAX_LAYERS {
            return Err(io::Error::other(format!("it is packed more than {MAX_LAYERS} times")));
        }
        let allowed = MAX_UNPACKED_BYTES.saturating_sub(self.unpacked_bytes);
        let mut limited = decoded(content).take(allowed);
        let result = self.content(path, &mut limited, layers + 1);

        self.files += 1;
        self.unpacked_bytes += allowed - limited.limit();
        result.and(self.check_limits())
    }

    fn read_tar(&mut self, path: &Path, content: &mut dyn Read, layers: usize) -> io::Result<()> {
        for entry in tar::Archive::new(content.take(MAX_UNPACKED_BYTES)).entries()? {
            self.check_limits()?;
            let mut entry = entry?;
            let inner = archive_entry_path(path, &entry.path_bytes());
            let result = self.unpack(&inner, &mut entry, layers);
            self.note(&inner, result);
        }
        Ok(())
    }

    fn zip(&mut self, path: &Path, file: &File, layers: usize) -> io::Result<()> {
        let mut archive = ZipArchive::new(file)?;
        for index in 0..archive.len() {
            self.check_limits()?;
            let mut entry = archive.by_index(index)?;
            let inner = archive_entry_path(path, entry.name_raw());
            let result = self.unpack(&inner, &mut entry, layers);
            self.note(&inner, result);
        }
        Ok(())
    }
}

/// The path by which messages refer to the entry `name` of the `archive`.
fn archive_entry_path(archive: &Path, name: &[u8]) -> PathBuf {
    archive.join(String::from_utf8_lossy(name).trim_start_matches('/'))
}
