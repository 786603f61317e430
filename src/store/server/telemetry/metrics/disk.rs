//! The figures about a member's disk. The driver publishes them with the member's labels, but must
//! not ask the disk itself (rule R64). So other threads keep them up to date.

use std::sync::Mutex;

use laconic_wal::Room;

use crate::tasks::locked;

/// The latest measurements of the member's disk.
#[derive(Clone, Copy, Default)]
pub struct DiskFigures {
    pub space: Option<Room>,
    pub lost_values: u64,
    /// The damaged files since the start of the process, including those that the start has found.
    pub damaged_files: u64,
    /// Whether the last snapshot from another member did not fit on the disk.
    pub lacks_room_for_snapshot: bool,
    /// Whether the data directory has been deleted or moved.
    pub lacks_directory: bool,
}

static FIGURES: Mutex<DiskFigures> = Mutex::new(DiskFigures {
    space: None,
    lost_values: 0,
    damaged_files: 0,
    lacks_room_for_snapshot: false,
    lacks_directory: false,
});

impl DiskFigures {
    pub fn get() -> DiskFigures {
        *locked(&FIGURES)
    }

    pub fn set_measured(room: Option<Room>, lost_values: u64) {
        let mut figures = locked(&FIGURES);
        figures.space = room;
        figures.lost_values = lost_values;
    }

    /// Records whether the last snapshot lacked disk space. Returns whether that has changed.
    pub fn set_lacks_room_for_snapshot(lacks_room: bool) -> bool {
        std::mem::replace(&mut locked(&FIGURES).lacks_room_for_snapshot, lacks_room) != lacks_room
    }

    pub fn set_lacks_directory() {
        locked(&FIGURES).lacks_directory = true;
    }

    pub fn count_damaged_file() {
        locked(&FIGURES).damaged_files += 1;
    }
}
