//! Finds the files of a log in a directory that has other programs' files too, as the data
//! directories of versions up to 0.3 do.
//!
//! A name proves nothing, because a backup job may call its file `snapshot-20261229`. A file that
//! is left out here counts as deleted, and a start can deal with that. A foreign file that is
//! included could hide the whole log.

use std::io;

use super::batch::{self, ALIGNED_BYTES};
use super::names::{self, Numbered, SEGMENT, SNAPSHOT};
use super::repair::page_reconstruction::restore_header;
use super::segment::{self, HEADER_BYTES};
use super::term_file::TermFile;
use super::{Files, Volume, is_damage, snapshot};

/// The names of the files that belong to a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OwnedFiles {
    /// The files whose content proves that they belong to the store.
    pub certain: Vec<String>,
    /// The files that the store may need, but that may belong to another program.
    pub possible: Vec<String>,
}

/// The first `length` bytes of a file. The result is empty if the file is shorter, or damaged
/// there.
///
/// # Errors
/// Any I/O error that does not indicate damage.
pub fn start_of(volume: &dyn Volume, name: &str, length: usize) -> io::Result<Vec<u8>> {
    let mut start = vec![0; length];
    match volume.open(name).and_then(|file| file.read_at(0, &mut start)) {
        Ok(()) => Ok(start),
        Err(error) if is_damage(&error) => Ok(Vec::new()),
        Err(error) => Err(io::Error::new(error.kind(), format!("{name}: {error}"))),
    }
}

/// A file that has the name of a segment or a snapshot.
struct Candidate {
    name: String,
    number: u64,
    /// The store's ID and the number that its header records, if it has a whole header.
    header: io::Result<Option<(u64, u64)>>,
}

impl Candidate {
    fn all(volume: &dyn Volume, names: &[String], kind: Numbered) -> Vec<Candidate> {
        let read = |number| {
            let name = kind.name(number);
            let start = start_of(volume, &name, HEADER_BYTES);
            Candidate { header: start.map(|start| segment::id_and_number(&start)), name, number }
        };
        kind.numbers(names).into_iter().map(read).collect()
    }

    /// The store's ID, if the header fits the name. A copy under another name does not count.
    fn id(&self) -> Option<u64> {
        let (id, number) = (*self.header.as_ref().ok()?)?;
        (number == self.number).then_some(id)
    }
}

/// The files of the log among `names`, which are the plain files of `volume`.
///
/// # Errors
/// If a file that the log may need cannot be opened, or any other I/O error that is no damage.
pub fn of_log(volume: &dyn Volume, names: &[String]) -> io::Result<OwnedFiles> {
    let mut files = volume.files()?;
    let mut claims = OwnedFiles::default();
    let term_file = if names.iter().any(|name| name == names::TERM) {
        // Reading the term file hides its errors.
        start_of(volume, names::TERM, 1)?;
        TermFile::read(&mut files)
    } else {
        None
    };
    let segments = Candidate::all(volume, names, SEGMENT);
    let mut snapshots = Candidate::all(volume, names, SNAPSHOT);
    // A snapshot begins with the header of a segment, so only the rest distinguishes the two.
    snapshots.retain(|file| file.id().is_none_or(|id| may_be_snapshot(&mut files, &file.name, id)));
    let proven = || segments.iter().chain(&snapshots).filter(|file| file.id().is_some());
    claims.certain.extend(proven().map(|file| file.name.clone()));
    claims.certain.extend(term_file.map(|_| names::TERM.to_owned()));
    let id = proven().find_map(Candidate::id).or(term_file.map(|file| file.id));
    let mut last = proven().map(|file| file.number).max().unwrap_or(0);

    let has_no_segment = term_file.is_some() && segments.iter().all(|file| file.id().is_none());
    for file in segments.iter().chain(&snapshots) {
        // A file with the wrong owner or mode must not count as deleted.
        if let Err(error) = &file.header
            && (file.number <= last + 1 || has_no_segment)
        {
            return Err(io::Error::new(error.kind(), error.to_string()));
        }
    }
    // A snapshot without its header is of no use, but a segment can still have entries and values.
    for file in segments.iter().filter(|file| matches!(file.header, Ok(None))) {
        let is_next = file.number == last + 1 && may_continue_log(&mut files, file, id)?;
        if file.number <= last || is_next {
            last = last.max(file.number);
            claims.possible.push(file.name.clone());
        }
    }
    Ok(claims)
}

/// Whether the file `name` has the rows of a snapshot of the log with this `id`, or cannot be read.
fn may_be_snapshot(files: &mut dyn Files, name: &str, id: u64) -> bool {
    files.read(name).map_or(true, |content| snapshot::decode(&content, id).is_some())
}

/// Whether `file`, which has no header, may be a segment of the log with this `id`.
fn may_continue_log(files: &mut dyn Files, file: &Candidate, id: Option<u64>) -> io::Result<bool> {
    let mut content = match files.read(&file.name) {
        // The file's other pages may be readable.
        Err(error) if is_damage(&error) => return Ok(true),
        read => read?,
    };
    if restore_header(&mut content, files.page_bytes()) {
        return Ok(segment::id_and_number(&content).is_some_and(|(_, own)| own == file.number));
    }
    let mut places = (0..content.len()).step_by(ALIGNED_BYTES);
    Ok(id.is_none_or(|id| places.any(|at| batch::is_valid_at_or_after(&content[at..], id, 1))))
}
