//! A member's data directory. The member owns the subdirectory `laconic`, and changes nothing
//! beside it but two markers that keep other programs from starting there (rule R88).

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::{MetadataExt, chown};
use std::path::{Path, PathBuf};

use laconic_common::Failure;
use laconic_mvcc::disk::conversion::{Layout, MARKER_TEXT, is_identity, may_be_old_data_file};
use laconic_wal::names::{
    ETCD_DATA, IDENTITY, IDENTITY_COPY, RESERVE, SUBDIRECTORY, UNFINISHED_MARKER,
};
use laconic_wal::{Directory, Volume};
use rustix::fs::{Access, AtFlags, CWD, accessat};
use rustix::io::Errno;

/// The disk space for the subdirectory and the markers, with the names of some thousands of files.
const CONVERSION_BYTES: usize = 256 << 10;

/// A data directory, which this process has locked.
pub struct DataDirectory {
    path: PathBuf,
    /// The directory itself, in which the operator may have files too.
    pub root: Directory,
}

/// The first bytes of the file at `path`; none if that is no plain file, or cannot be read.
fn start_of(path: &Path) -> Vec<u8> {
    let mut start = Vec::new();
    if path.is_file() {
        // Errors are ignored here. If the member needs the file, its startup reports the error
        // later.
        let _ = File::open(path)
            .and_then(|it| it.take(MARKER_TEXT.len() as u64).read_to_end(&mut start));
    }
    start
}

fn has_marker(path: &Path) -> bool {
    start_of(&path.join(IDENTITY)) == MARKER_TEXT.as_bytes()
}

/// Whether `directory` itself has a member's identity, as a subdirectory does, or a data directory
/// of a version up to 0.3.
fn has_identity(directory: &Path) -> bool {
    [IDENTITY, IDENTITY_COPY].iter().any(|name| is_identity(&start_of(&directory.join(name))))
}

/// Whether a member of any version has started in the data directory `path`.
pub fn has_store(path: &Path) -> bool {
    has_identity(&files_in(path))
}

/// The directory that has the member's files: the subdirectory, unless a version up to 0.3 has
/// them.
pub fn files_in(path: &Path) -> PathBuf {
    let subdirectory = path.join(SUBDIRECTORY);
    if subdirectory.is_dir() && !has_identity(path) { subdirectory } else { path.to_owned() }
}

/// Fails if `path` is the subdirectory of a data directory. Its files would be moved a level
/// deeper.
pub fn check_path(path: &Path) -> Result<(), Failure> {
    let real = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    match real.parent().filter(|above| real.ends_with(SUBDIRECTORY) && has_marker(above)) {
        Some(above) => {
            let cause =
                format!("is part of the data directory {}: name that directory", above.display());
            Err(Failure::input(format!("--data-dir {}", path.display()), cause))
        }
        None => Ok(()),
    }
}

impl DataDirectory {
    /// Locks the data directory `path`, and creates it if needed.
    pub fn take(path: &Path) -> Result<DataDirectory, Failure> {
        check_path(path)?;
        let directory =
            DataDirectory { root: Directory::take_shared(path)?, path: path.to_owned() };
        check_writable(path)?;
        Ok(directory)
    }

    fn failed(&self, error: io::Error) -> Failure {
        Failure::environment(self.path.display(), error)
    }

    /// Opens the member's subdirectory. It first moves the files of an earlier version in.
    pub fn open_subdirectory(&self) -> Result<Directory, Failure> {
        let subdirectory = self.path.join(SUBDIRECTORY);
        if subdirectory.exists() && !subdirectory.is_dir() {
            let cause =
                "is a file, but the member needs this name for its directory: rename the file";
            return Err(Failure::environment(subdirectory.display(), cause));
        }
        let layout = Layout::of(&self.root).map_err(|error| self.failed(error))?;
        let doubtful = match layout {
            Layout::OldLayout(_) | Layout::MoveInterrupted(_) => self.upgrade(layout)?,
            Layout::Unmarked | Layout::Marked => {
                layout.convert(&self.root).map_err(|error| self.failed(error))?
            }
        };
        if !doubtful.is_empty() {
            tracing::warn!(
                "{}: these files may be yours, so they also stay in their old place. The member no \
                 longer needs them there: {}",
                self.path.display(),
                doubtful.join(", ")
            );
        }
        self.report_leftovers(&doubtful);

        let own = Directory::take(&subdirectory)?;
        check_writable(&subdirectory)?;
        Ok(own)
    }

    /// Moves the files of an earlier version into the subdirectory. Returns the files that also
    /// stay in their old place.
    fn upgrade(&self, layout: Layout) -> Result<Vec<String>, Failure> {
        if let Layout::OldLayout(claims) = &layout {
            self.check_subdirectory_is_free()?;
            let frees_reserve = claims.certain.iter().any(|name| name == RESERVE);
            if !frees_reserve {
                self.check_free_space().map_err(|error| self.upgrade_failed(&error))?;
            }
        }

        let converted = layout.convert(&self.root);
        self.chown_to_owner();
        let doubtful = converted.map_err(|error| self.upgrade_failed(&error))?;
        tracing::info!(
            "moved the member's files into {}; versions up to 0.3 cannot start here any more",
            self.path.join(SUBDIRECTORY).display()
        );
        Ok(doubtful)
    }

    /// Checks that the disk has space for a conversion, because no version could start if it filled
    /// up in the middle. This allocates the space as a test, because a quota and the blocks kept
    /// for root do not show in the free space.
    fn check_free_space(&self) -> io::Result<()> {
        let mut files = self.root.files()?;
        // Remove any file with the test's name first. If it were a link, the test would overwrite
        // another file.
        let _ = files.remove(UNFINISHED_MARKER);
        let created = files.create(UNFINISHED_MARKER, CONVERSION_BYTES);
        let removed = files.remove(UNFINISHED_MARKER);
        created.and(removed)?;
        // A file system with a journal reuses the space only after a sync.
        files.sync_folder()
    }

    /// Tells the operator which version can start after this `error`.
    fn upgrade_failed(&self, error: &io::Error) -> Failure {
        let outcome = if has_marker(&self.path) {
            "The conversion has begun, and only this version or a later one can finish it"
        } else {
            "Nothing was converted, so the earlier version can still use this directory"
        };
        let is_full = matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded);
        let advice = if is_full { ". Free 2 MiB on its disk, and start again" } else { "" };
        let cause =
            format!("cannot move the files into a subdirectory: {error}. {outcome}{advice}");
        Failure::environment(self.path.display(), cause)
    }

    /// Names the files that an earlier version may have left, except those `reported` already. They
    /// can hold values that clients have deleted since, so each start names them until they are
    /// gone.
    fn report_leftovers(&self, reported: &[String]) {
        let entries = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let mut names = Vec::from_iter(entries.filter_map(|it| it.file_name().into_string().ok()));
        names.retain(|name| may_be_old_data_file(name) && !reported.contains(name));
        if names.is_empty() {
            return;
        }
        names.sort_unstable();
        tracing::warn!(
            "{}: a version up to 0.3 may have left keys and values in these files. The member does \
             not use them, so delete them unless they are yours: {}",
            self.path.display(),
            names.join(", ")
        );
    }

    /// Gives the new files to the data directory's owner. An operator may try the new version as
    /// root, and the service's user must start it next.
    fn chown_to_owner(&self) {
        let Ok(directory) = self.path.metadata() else { return };
        for name in [SUBDIRECTORY, IDENTITY] {
            // Only root can do this, and only root needs to.
            let _ = chown(self.path.join(name), Some(directory.uid()), Some(directory.gid()));
        }
    }

    /// Checks that the subdirectory holds no other store. While an earlier version can still start,
    /// an interrupted conversion has put only the identity and its copy there.
    fn check_subdirectory_is_free(&self) -> Result<(), Failure> {
        let subdirectory = self.path.join(SUBDIRECTORY);
        let device = |path: &Path| path.metadata().ok().map(|directory| directory.dev());
        if subdirectory.exists() && device(&subdirectory) != device(&self.path) {
            let cause = "is on another disk, so the files of a version up to 0.3 cannot move into \
                         it: unmount that disk, or move the whole data directory there";
            return Err(Failure::environment(subdirectory.display(), cause));
        }
        let mut entries = fs::read_dir(&subdirectory).into_iter().flatten().flatten();
        let allowed = [IDENTITY, IDENTITY_COPY, "lost+found"];
        if entries.all(|entry| allowed.iter().any(|name| entry.file_name() == *name)) {
            return Ok(());
        }
        let cause = format!(
            "has the files of a version up to 0.3, which must move into {}, but that directory is \
             not empty. Move away either that directory, or those files",
            subdirectory.display()
        );
        Err(Failure::environment(self.path.display(), cause))
    }
}

/// Checks that the directory is writable. If only its files were, the member would serve until it
/// needs a new file.
fn check_writable(path: &Path) -> Result<(), Failure> {
    match accessat(CWD, path, Access::WRITE_OK, AtFlags::EACCESS) {
        Err(Errno::ACCESS) => {
            Err(Failure::environment(path.display(), io::Error::from(Errno::ACCESS)))
        }
        _ => Ok(()),
    }
}

/// Warns if the reserve file occupies less than half of its length on disk. ZFS reports success
/// when a file preallocates space, but gives it none.
pub fn warn_if_reserve_is_empty(subdirectory: &Path) {
    let reserve = subdirectory.join(RESERVE);
    if reserve.metadata().is_ok_and(|file| file.blocks() * 512 < file.len() / 2) {
        tracing::warn!(
            "{} holds no space on this file system. If the disk fills up, the member cannot clean \
             up until you free some space",
            reserve.display()
        );
    }
}

/// Moves a stopped member's files from the data directory `from` into the directory `to` on the
/// same disk, and leaves all other files. The layout stays as it is, so that an earlier version can
/// use the files again. After an interruption, call this once more.
///
/// # Errors
/// If `from` is missing, if a member runs there, if a file would replace another, or any I/O
/// error.
pub fn move_member_files(from: &Path, to: &Path) -> Result<(), Failure> {
    if !from.exists() {
        return Err(Failure::input(from.display(), "does not exist, so nothing was moved"));
    }
    let directory = DataDirectory::take(from)?;
    let _target = Directory::take_shared(to)?;
    let failed = |error| directory.failed(error);
    let mut moved = Vec::new();
    let mut linked = Vec::new();
    match Layout::of(&directory.root).map_err(failed)? {
        Layout::OldLayout(claims) => (moved, linked) = (claims.certain, claims.possible),
        interrupted @ Layout::MoveInterrupted(_) => {
            interrupted.convert(&directory.root).map_err(failed)?;
        }
        Layout::Unmarked | Layout::Marked => {}
    }
    if from.join(SUBDIRECTORY).is_dir() {
        moved.push(SUBDIRECTORY.to_owned());
    }
    if from.join(ETCD_DATA).is_file() {
        moved.push(ETCD_DATA.to_owned());
    }
    if has_marker(from) {
        moved.push(IDENTITY.to_owned());
    }
    // Only a marker may replace another marker.
    let is_marker = |name: &str| match name {
        ETCD_DATA => to.join(name).is_file(),
        IDENTITY => has_marker(from) && has_marker(to),
        _ => false,
    };
    if let Some(name) = moved.iter().find(|name| to.join(name).exists() && !is_marker(name)) {
        let cause = "exists already, so nothing was moved: name a directory without a store";
        return Err(Failure::input(to.join(name).display(), cause));
    }
    for name in linked {
        link(&from.join(&name), &to.join(&name)).map_err(failed)?;
    }
    for name in moved {
        let renamed = fs::rename(from.join(&name), to.join(&name));
        renamed.map_err(|error| Failure::environment(from.join(&name).display(), error))?;
    }
    Ok(())
}

/// Gives a file the second name `new`, unless that is taken.
fn link(file: &Path, new: &Path) -> io::Result<()> {
    match fs::hard_link(file, new) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        // Not every file system has links.
        Err(_) => fs::copy(file, new).map(drop),
        linked => linked,
    }
}
