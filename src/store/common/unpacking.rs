//! Opens a snapshot that may be packed, or may come through a pipe.
//!
//! etcd's database cannot be read from front to back. So such a snapshot is first copied into a
//! file without a name, which the system removes even after a crash.

use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufReader, Read, Seek, Write};
use std::path::Path;

use flate2::bufread::MultiGzDecoder;
use laconic_util::packing::Packing;
use ring::digest::{Context, SHA256, SHA256_OUTPUT_LEN};
use zip::ZipArchive;

use crate::failure::Failure;

/// The number of bytes at the start of a file that suffice to tell its format.
const FORMAT_DETECTION_BYTES: u64 = 512;
/// The most layers of compression. A backup job may pack a file that k3s has packed already.
const MAX_LAYERS: usize = 3;
/// `etcdctl snapshot save` appends a SHA-256 to the database, whose size is a multiple of this.
const BLOCK_BYTES: u64 = 512;

/// Whether the SHA-256 at the end of the snapshot in `file` matches. `None` if it has no hash.
pub fn hash_matches(mut file: &File) -> io::Result<Option<bool>> {
    let length = file.metadata()?.len();
    if length % BLOCK_BYTES != SHA256_OUTPUT_LEN as u64 {
        return Ok(None);
    }

    file.rewind()?;
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; 1 << 16];
    let mut content = file.take(length - SHA256_OUTPUT_LEN as u64);
    while let count @ 1.. = content.read(&mut buffer)? {
        hash.update(&buffer[..count]);
    }

    let mut stored = Vec::new();
    file.read_to_end(&mut stored)?;
    Ok(Some(hash.finish().as_ref() == stored))
}

/// Reads the first bytes of `file`, and rewinds it.
pub fn start_of(file: &mut File) -> io::Result<Vec<u8>> {
    let mut start = Vec::new();
    file.rewind()?;
    file.take(FORMAT_DETECTION_BYTES).read_to_end(&mut start)?;
    file.rewind()?;
    Ok(start)
}

/// Whether the entry `name` of an archive has only macOS's metadata about another file or a
/// directory.
pub fn is_added_by_macos(name: &[u8]) -> bool {
    let file = name.rsplit(|byte| *byte == b'/').next().unwrap_or(name);
    name.starts_with(b"__MACOSX/") || file.starts_with(b"._") || file == b".DS_Store"
}

/// The unpacked content of `path`. If that needs a copy, it is made in the directory `scratch`.
pub fn unpack(path: &Path, scratch: &Path) -> Result<File, Failure> {
    unpack_with_reserve(path, scratch, 0)
}

/// Like [`unpack`], but fails before a copy leaves less than `reserved_bytes` free in `scratch`.
pub fn unpack_with_reserve(
    path: &Path,
    scratch: &Path,
    reserved_bytes: u64,
) -> Result<File, Failure> {
    let source = Source { path, scratch, reserved_bytes };
    let mut file = File::open(path).map_err(|error| source.input_error(error))?;
    let kind = file.metadata().map_err(|error| source.input_error(error))?;
    if kind.is_dir() {
        return Err(source.input_error("is a directory: name a file from `etcdctl snapshot save`"));
    }
    if !kind.is_file() {
        file = source.copy(file)?;
    }
    for _ in 0..=MAX_LAYERS {
        let start = start_of(&mut file).map_err(|error| source.input_error(error))?;
        file = match Packing::of(&start) {
            None => return Ok(file),
            Some(Packing::Gzip) => source.copy(MultiGzDecoder::new(BufReader::new(file)))?,
            Some(Packing::Zip) => source.unzip(file)?,
            Some(other) => {
                let cause = format!("is packed with {other}: unpack it, also into a pipe");
                return Err(source.input_error(cause));
            }
        };
    }
    Err(source.input_error(format!("is packed more than {MAX_LAYERS} times: unpack it")))
}

struct Source<'a> {
    path: &'a Path,
    scratch: &'a Path,
    reserved_bytes: u64,
}

impl Source<'_> {
    fn input_error(&self, cause: impl Display) -> Failure {
        Failure::input(self.path.display(), cause)
    }

    fn cannot_unpack(&self, cause: impl Display) -> Failure {
        self.input_error(format!("cannot be unpacked, so it is truncated or damaged: {cause}"))
    }

    /// Copies `content` into a scratch file. A read error is blamed on the snapshot, and a write
    /// error on the disk.
    fn copy(&self, mut content: impl Read) -> Result<File, Failure> {
        let cannot_write = |error| {
            let cause = format!("cannot take a copy of {}: {error}", self.path.display());
            Failure::environment(self.scratch.display(), cause)
        };
        let mut copy = tempfile::tempfile_in(self.scratch).map_err(cannot_write)?;
        let mut buffer = vec![0; 1 << 16];
        while let count @ 1.. = content.read(&mut buffer).map_err(|it| self.cannot_unpack(it))? {
            let free = rustix::fs::fstatvfs(&copy).map_or(u64::MAX, |it| it.f_bavail * it.f_frsize);
            if free < self.reserved_bytes {
                return Err(cannot_write(io::Error::other("too little is free; see TMPDIR")));
            }
            copy.write_all(&buffer[..count]).map_err(cannot_write)?;
        }
        Ok(copy)
    }

    fn unzip(&self, file: File) -> Result<File, Failure> {
        let archive = ZipArchive::new(BufReader::new(file));
        let mut archive = archive.map_err(|error| self.cannot_unpack(error))?;
        let mut files = Vec::new();
        for place in 0..archive.len() {
            let entry = archive.by_index_raw(place).map_err(|error| self.cannot_unpack(error))?;
            if entry.is_file() && !is_added_by_macos(entry.name_raw()) {
                files.push(place);
            }
        }
        let [only] = files[..] else {
            return Err(self.input_error(format!("is a zip of {} files: unpack one", files.len())));
        };
        let entry = archive.by_index(only);
        self.copy(entry.map_err(|error| self.input_error(format!("{error}: unpack it")))?)
    }
}
