//! The file system operations that a store needs.

use std::fs::{self, DirBuilder, File, OpenOptions, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, FileExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use laconic_util::lock::lock;
use laconic_util::private::FILE_MODE;
use rustix::fs::{FallocateFlags, fallocate};

use super::blocks::{self, DirectReader, DirectWriter, is_unsupported};
use super::error::{StoreError, is_damage};
use super::names::ASIDE;
use super::pages::{PAGE_BYTES, Pages};
use super::room::Room;

/// Work on a directory that another thread can do.
type Work<'a> = dyn Fn(&mut dyn Files) -> io::Result<()> + Sync + 'a;

/// The files of one directory. A crash may lose any part of the unsynced data, in any order. It may
/// also lose file names until the directory is synced.
pub trait Files {
    /// The names of all files.
    ///
    /// # Errors
    /// Any I/O error, as in all methods here.
    fn names(&mut self) -> io::Result<Vec<String>>;

    /// Reads a whole file.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn read(&mut self, name: &str) -> io::Result<Vec<u8>>;

    /// Creates or replaces a file with `bytes` zeros.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn create(&mut self, name: &str, bytes: usize) -> io::Result<()>;

    /// Writes `bytes` into a file, from the byte `at` on. The file grows if it is too short.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn write(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()>;

    /// Like `write`, for data that is synced next and has only zeros after it.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn append(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.write(name, at, bytes)
    }

    /// Renames a file, replacing any file of that name.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn remove(&mut self, name: &str) -> io::Result<()>;

    /// Makes a file's data durable, with fdatasync.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn sync(&mut self, name: &str) -> io::Result<()>;

    /// Makes the creation, renaming and removal of files durable, with an fsync of the directory.
    ///
    /// # Errors
    /// See [`Files::names`].
    fn sync_folder(&mut self) -> io::Result<()>;

    /// The file's path, for messages.
    fn path(&self, name: &str) -> String;

    /// The error for a failed operation on the file `name`.
    fn error(&self, name: &str, source: io::Error) -> StoreError {
        StoreError::System { file: self.path(name), source }
    }

    /// The size of the pages in which this disk fails.
    fn page_bytes(&self) -> usize {
        PAGE_BYTES
    }

    /// Overwrites one page of the file that was appended to last, for the same sync.
    fn write_page(&mut self, name: &str, at: usize, page: &[u8]) -> io::Result<()> {
        self.write(name, at, page)
    }

    /// Syncs a file, and reads its content from the disk itself. After a failed sync, the page
    /// cache can have data that the disk lacks.
    fn read_pages(&mut self, name: &str) -> io::Result<Pages> {
        self.sync(name)?;
        Ok(Pages { content: self.read(name)?, unreadable: Vec::new() })
    }

    /// Creates a file of this many `bytes` that begins with `front`, and syncs it and its name.
    fn create_synced(&mut self, name: &str, bytes: usize, front: &[u8]) -> io::Result<()> {
        self.create(name, bytes)?;
        self.write(name, 0, front)?;
        self.sync(name)?;
        self.sync_folder()
    }

    /// Syncs the file `name`, and runs `work` on this directory at the same time. Returns the
    /// result of `work`, unless the sync fails.
    fn sync_during(&mut self, name: &str, work: &Work<'_>) -> io::Result<io::Result<()>>
    where
        Self: Sized,
    {
        let done = work(self);
        self.sync(name)?;
        Ok(done)
    }

    /// Makes a file appear in the subdirectory `directory` too, and syncs that.
    fn keep_in(&mut self, directory: &str, name: &str) -> io::Result<()> {
        let content = self.read_pages(name)?.content;
        let copy = format!("{directory}/{name}");
        self.create(&copy, 0)?;
        self.write(&copy, 0, &content)?;
        self.sync(&copy)
    }
}

/// The files hold the users' values, so only their owner may read them.
const DIRECTORY_MODE: u32 = 0o700;

/// Hides a file or directory that an earlier version left readable by others. This fails for
/// another user's file, whose mode is not ours to change.
fn make_private(path: &Path, mode: u32) {
    if path.metadata().is_ok_and(|found| found.permissions().mode() & 0o077 != 0) {
        let _ = fs::set_permissions(path, Permissions::from_mode(mode));
    }
}

/// Preallocates `file` to this length, without writing it. Returns false if its file system cannot
/// do that.
fn reserve(file: &File, bytes: usize) -> io::Result<bool> {
    match fallocate(file, FallocateFlags::empty(), 0, bytes as u64).map_err(io::Error::from) {
        Err(error) if is_unsupported(&error) => Ok(false),
        done => done.map(|()| true),
    }
}

/// A real directory, locked by this process.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    /// The open directory, which holds the lock.
    directory: File,
    /// The file that was written last.
    open_file: Option<(String, File)>,
    /// The end of the last written file, if that file was written with direct I/O.
    direct_writer: Option<DirectWriter>,
    /// Whether direct I/O is unsupported here.
    lacks_direct_io: bool,
    /// Whether reads bypass the cache, where the file system allows that.
    reads_device: bool,
    /// Whether other programs have files here. The store must not change their modes.
    is_shared: bool,
}

impl Directory {
    /// Locks the directory `path`, and creates it if needed. Waits briefly if another process has
    /// the lock.
    ///
    /// # Errors
    /// If the system refuses, or another process keeps the directory.
    pub fn take(path: &Path) -> Result<Directory, StoreError> {
        let directory = Directory::take_shared(path)?;
        let asides = (1..).map(|number| path.join(format!("{ASIDE}-{number}")));
        for aside in asides.take_while(|aside| aside.is_dir()) {
            make_private(&aside, DIRECTORY_MODE);
        }
        Ok(Directory { is_shared: false, ..directory })
    }

    /// Like [`Directory::take`], for a directory in which other programs have files too. It changes
    /// the mode of no file, and lists only plain files.
    pub fn take_shared(path: &Path) -> Result<Directory, StoreError> {
        let name = || path.display().to_string();
        let failed = |source| StoreError::System { file: name(), source };
        DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(path).map_err(failed)?;
        let directory = File::open(path).map_err(failed)?;
        lock(&directory).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => StoreError::InUse { folder: name() },
            _ => failed(error),
        })?;
        if let Some(above) = path.parent().filter(|above| !above.as_os_str().is_empty()) {
            // The directory's own name must survive a crash too.
            match File::open(above) {
                // A user who may not list the parent has not created this directory in it, so no
                // sync is needed.
                Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
                opened => opened.and_then(|above| above.sync_all()).map_err(failed)?,
            }
        }
        Ok(Directory {
            path: path.to_owned(),
            directory,
            open_file: None,
            direct_writer: None,
            lacks_direct_io: false,
            reads_device: false,
            is_shared: true,
        })
    }

    /// A handle to this directory for another thread of this process.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn beside(&self) -> Result<Directory, StoreError> {
        let failed = |source| StoreError::System { file: self.path.display().to_string(), source };
        let directory = self.directory.try_clone().map_err(failed)?;
        Ok(Directory {
            path: self.path.clone(),
            directory,
            open_file: None,
            direct_writer: None,
            ..*self
        })
    }

    /// This handle, with reads that bypass the cache.
    pub(super) fn with_direct_reads(self) -> Directory {
        Directory { reads_device: true, ..self }
    }

    /// Opens a file for reads that bypass the cache; `None` if this handle makes no such reads, or
    /// its file system has none.
    pub(super) fn open_uncached(&self, name: &str) -> io::Result<Option<DirectReader>> {
        if !self.reads_device {
            return Ok(None);
        }
        match DirectReader::open(&self.path.join(name)) {
            Err(error) if is_unsupported(&error) => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Creates a subdirectory named `name` plus a free number, and returns its name.
    ///
    /// # Errors
    /// Any I/O error.
    pub fn make_folder(&self, name: &str) -> io::Result<String> {
        let mut names = (1..).map(|number| format!("{name}-{number}"));
        let free = names.find(|name| !self.path.join(name).exists()).unwrap_or_default();
        DirBuilder::new().mode(DIRECTORY_MODE).create(self.path.join(&free)).map(|()| free)
    }

    /// The size and the free space of the disk.
    ///
    /// # Errors
    /// Any I/O error, or [`io::ErrorKind::Unsupported`] if the file system does not say.
    pub fn room(&self) -> io::Result<Room> {
        Room::of(&self.directory)
    }

    /// The directory's path, for messages.
    pub fn name(&self) -> String {
        self.path.display().to_string()
    }

    /// The path of a file, which is made private if it exists.
    pub(super) fn private_path(&self, name: &str) -> PathBuf {
        let path = self.path.join(name);
        if !self.is_shared {
            make_private(&path, FILE_MODE);
        }
        path
    }

    fn file(&mut self, name: &str) -> io::Result<&File> {
        if self.open_file.as_ref().is_none_or(|(open, _)| open != name) {
            let file = OpenOptions::new().write(true).open(self.path.join(name))?;
            self.open_file = Some((name.to_owned(), file));
            self.direct_writer = None;
        }
        self.open_file.as_ref().map(|(_, file)| file).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Appends with direct I/O.
    fn append_blocks(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.file(name)?;
        let blocks = match self.direct_writer.take() {
            Some(blocks) if blocks.end() == at => blocks,
            _ => DirectWriter::open(&self.path.join(name), at)?,
        };
        self.direct_writer.insert(blocks).append(bytes)
    }
}

static SYNCS: AtomicU64 = AtomicU64::new(0);

/// How many syncs this process has made in all its [`Directory`]s.
pub fn syncs() -> u64 {
    SYNCS.load(Ordering::Relaxed)
}

impl Files for Directory {
    fn names(&mut self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if !self.is_shared || entry.path().is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        Ok(names)
    }

    fn read(&mut self, name: &str) -> io::Result<Vec<u8>> {
        let path = self.private_path(name);
        let Some(uncached) = self.open_uncached(name)? else { return fs::read(path) };
        let mut content = vec![0; path.metadata()?.len() as usize];
        uncached.read_exact_at(&mut content, 0)?;
        Ok(content)
    }

    fn create(&mut self, name: &str, bytes: usize) -> io::Result<()> {
        let path = self.private_path(name);
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(FILE_MODE)
            .open(path)?;
        // Take the space now, so that later writes cannot run out of it.
        if bytes > 0 && !reserve(&file, bytes)? {
            io::copy(&mut io::repeat(0).take(bytes as u64), &mut file)?;
        }
        self.open_file = Some((name.to_owned(), file));
        self.direct_writer = None;
        Ok(())
    }

    fn write(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        self.direct_writer = None;
        self.file(name)?.write_all_at(bytes, at as u64)
    }

    fn append(&mut self, name: &str, at: usize, bytes: &[u8]) -> io::Result<()> {
        if self.lacks_direct_io {
            return self.write(name, at, bytes);
        }
        match self.append_blocks(name, at, bytes) {
            Err(error) if is_unsupported(&error) => {
                self.lacks_direct_io = true;
                self.write(name, at, bytes)
            }
            done => done,
        }
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        self.open_file = None;
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&mut self, name: &str) -> io::Result<()> {
        SYNCS.fetch_add(1, Ordering::Relaxed);
        // On macOS, `fsync` leaves the data in the drive's cache. Both syncs of std use
        // `F_FULLFSYNC` there, which flushes that cache too.
        self.file(name)?.sync_data()
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        SYNCS.fetch_add(1, Ordering::Relaxed);
        self.directory.sync_all()
    }

    fn path(&self, name: &str) -> String {
        self.path.join(name).display().to_string()
    }

    fn create_synced(&mut self, name: &str, bytes: usize, front: &[u8]) -> io::Result<()> {
        self.create(name, bytes)?;
        self.write(name, 0, front)?;
        self.sync_during(name, &|directory| directory.sync_folder())?
    }

    fn sync_during(&mut self, name: &str, work: &Work<'_>) -> io::Result<io::Result<()>> {
        let mut other = self.beside().map_err(io::Error::other)?;
        thread::scope(|scope| {
            let worker = thread::Builder::new().spawn_scoped(scope, || work(&mut other));
            self.sync(name)?;
            Ok(match worker {
                Ok(worker) => worker.join().expect("work on files does not panic"),
                // The process may be at its limit of threads.
                Err(_) => work(self),
            })
        })
    }

    fn keep_in(&mut self, directory: &str, name: &str) -> io::Result<()> {
        let file = self.path.join(name);
        // A relative symbolic link would lead nowhere from the subdirectory.
        let file = file.canonicalize().unwrap_or(file);
        let directory = self.path.join(directory);
        let kept = directory.join(name);
        DirBuilder::new().recursive(true).mode(DIRECTORY_MODE).create(&directory)?;
        // A link needs no space, but not every file system has links.
        if file.is_file() && fs::hard_link(&file, &kept).is_err() {
            let readable = |_| self.read_pages(name).map(|pages| pages.content);
            fs::write(&kept, fs::read(&file).or_else(readable)?)?;
            File::open(&kept)?.sync_all()?;
        }
        File::open(directory)?.sync_all()
    }

    fn write_page(&mut self, name: &str, at: usize, page: &[u8]) -> io::Result<()> {
        self.file(name)?;
        match &mut self.direct_writer {
            Some(blocks) => blocks.write_block(at, page),
            None => self.write(name, at, page),
        }
    }

    fn read_pages(&mut self, name: &str) -> io::Result<Pages> {
        self.sync(name)?;
        // `fadvise` is only a hint, and macOS lacks it.
        #[cfg(target_os = "linux")]
        let _ = rustix::fs::fadvise(self.file(name)?, 0, None, rustix::fs::Advice::DontNeed);
        match self.read(name) {
            Err(error) if is_damage(&error) => blocks::read_each(&self.path.join(name)),
            read => Ok(Pages { content: read?, unreadable: Vec::new() }),
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_refusal_to_reserve_space_is_no_error() {
    // Linux refuses a length of 0 on every file system.
    assert!(!reserve(&tempfile::tempfile().unwrap(), 0).unwrap());
}
