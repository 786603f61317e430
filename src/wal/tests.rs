//! The store on directories of this machine, and on files that tests damage.

use std::fs;
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use laconic_raft::Member;
use laconic_records::{Address, Membership};

use super::*;

pub fn owner(me: u16) -> Owner {
    let others: Vec<Address> = (0..3).filter(|id| *id != me).map(Address).collect();
    Owner::of(&Membership::new(Address(me), &others).unwrap())
}

fn open(directory: &Path) -> Result<(Store<Directory>, Opened), StoreError> {
    Store::open(Directory::take(directory)?, &owner(1), (77, None), 4_096)
}

fn empty_store() -> (tempfile::TempDir, Store<Directory>) {
    let directory = tempfile::tempdir().unwrap();
    let (store, _) = open(directory.path()).unwrap();
    (directory, store)
}

/// Entry `index` of `term`, after which the log ends.
pub fn entry(index: u64, term: u64) -> Unstored {
    let command = Arc::from(vec![index as u8; 100 + index as usize % 5]);
    Unstored {
        term,
        voted_for: Some(Member(2)),
        longest_promise: Micros(800),
        commit: index - 1,
        after: index - 1,
        entries: Arc::from([Entry { term, command }]),
    }
}

/// Stores `entries` in turn, and returns what should be found then.
pub fn fill(store: &mut Store<Directory>, entries: impl IntoIterator<Item = Unstored>) -> Stored {
    let mut expected = Stored::default();
    for unstored in entries {
        expected.take_in(&unstored);
        store.write(&unstored).unwrap();
        store.sync().unwrap();
    }
    expected
}

#[test]
fn stored_data_is_found_again_across_segments() {
    let directory = tempfile::tempdir().unwrap();
    let (mut store, opened) = open(directory.path()).unwrap();
    let nothing = Stored::default();
    assert_eq!(opened, Opened { stored: nothing, life: 1, torn: None });
    let entries = (1..=200).map(|index| entry(index, 3)).chain([entry(150, 4)]);
    let expected = fill(&mut store, entries);
    assert_eq!(expected.log.last_index(), 150, "the log was cut off");
    drop(store);
    let segments = fs::read_dir(directory.path()).unwrap().count();
    assert!(segments > 5, "{segments}");
    for incarnation in 2..5 {
        let (_, opened) = open(directory.path()).unwrap();
        let stored = expected.clone();
        assert_eq!(opened, Opened { stored, life: incarnation, torn: None });
    }
}

/// One batch larger than a segment has a segment to itself.
#[test]
fn a_long_batch_finds_room() {
    let (directory, mut store) = empty_store();
    let command: Arc<[u8]> = Arc::from(vec![7; 60_000]);
    let long = Unstored { entries: Arc::from([Entry { term: 1, command }]), ..entry(1, 1) };
    let expected = fill(&mut store, [long, entry(2, 1)]);
    drop(store);
    assert_eq!(open(directory.path()).unwrap().1.stored, expected);
}

/// However the two ways take turns, and wherever blocks begin.
#[test]
fn direct_and_cached_writes_can_be_mixed() {
    let directory = tempfile::tempdir().unwrap();
    let mut files = Directory::take(directory.path()).unwrap();
    files.create("file", 50_000).unwrap();
    let mut expected = vec![0; 50_000];
    let mut at = 10;
    for (turn, length) in [100, 3_986, 1, 4_095, 4_096, 9_000, 7, 20_000, 3].iter().enumerate() {
        let bytes = vec![turn as u8 + 1; *length];
        match turn % 3 {
            2 => files.write("file", at, &bytes).unwrap(),
            _ => files.append("file", at, &bytes).unwrap(),
        }
        files.sync("file").unwrap();
        expected[at..at + length].copy_from_slice(&bytes);
        at += length;
        assert!(files.read("file").unwrap() == expected, "after {turn}");
    }
}

/// The newest file, and its content.
fn newest(directory: &Path) -> (PathBuf, Vec<u8>) {
    let file = fs::read_dir(directory).unwrap().map(|one| one.unwrap().path()).max().unwrap();
    let content = fs::read(&file).unwrap();
    (file, content)
}

/// A segment whose last batch has `command` and begins `offset` bytes after a sector does. Returns
/// the segment's file and content, and the place of that batch.
fn with_last_batch(
    directory: &Path,
    offset: usize,
    command: &[u8],
) -> (PathBuf, Vec<u8>, Range<usize>) {
    let files = Directory::take(directory).unwrap();
    let (mut store, _) = Store::open(files, &owner(1), (77, None), 4_096).unwrap();
    let write = |store: &mut Store<Directory>, index, command: &[u8]| {
        let entries = [Entry { term: 1, command: command.into() }].into();
        store.write(&Unstored { entries, ..entry(index, 1) }).unwrap();
    };
    let filler = vec![1; 512 + offset - store.end - 92];
    write(&mut store, 1, &filler);
    let begin = store.end;
    write(&mut store, 2, command);
    let (file, content) = newest(directory);
    (file, content, begin..store.end)
}

/// Values with and without runs of zeros.
fn commands() -> [Vec<u8>; 2] {
    [b"value".repeat(150), [&b"value"[..], &[0; 1_100], b"end"].concat()]
}

#[test]
fn r55_a_flipped_bit_in_the_last_batch_is_damage() {
    for (offset, command) in [0, 480, 504].into_iter().zip(commands().iter().cycle()) {
        let directory = tempfile::tempdir().unwrap();
        let (file, content, batch) = with_last_batch(directory.path(), offset, command);
        let id = open(directory.path()).unwrap().0.header.id;
        fs::write(&file, &content).unwrap();
        for (at, bit) in batch.flat_map(|at| (0..8).map(move |bit| (at, 1 << bit))) {
            let mut damaged = content.clone();
            damaged[at] ^= bit;
            let is_like_a_tear =
                damaged[at..(at + 1).next_multiple_of(512)].iter().all(|b| *b == 0);
            assert!(is_like_a_tear || !torn::is_torn(&damaged, 512 + offset, id), "{at} {bit}");
        }
        let mut damaged = content;
        damaged[512 + offset + 94] ^= 1;
        fs::write(&file, &damaged).unwrap();
        let refused = open(directory.path()).unwrap_err().to_string();
        assert_eq!(refused, format!("{}: damaged at byte {}", file.display(), 512 + offset));
        assert_eq!(fs::read(&file).unwrap(), damaged, "nothing is changed");
    }
}

/// One checksum in 256 ends with a zero. At the end of a sector, that zero looks like a tear.
#[test]
fn r55_a_flipped_bit_is_damage_also_if_the_checksum_ends_a_sector_with_a_zero() {
    let directory = tempfile::tempdir().unwrap();
    let (_, mut content, batch) = with_last_batch(directory.path(), 504, &commands()[0]);
    let (checksum, rest) = content[batch.clone()].split_at_mut(8);
    let checksum_for = |id| xxhash_rust::xxh3::xxh3_64_with_seed(rest, id).to_le_bytes();
    let id = (0..).find(|id| checksum_for(*id)[7] == 0).unwrap();
    checksum.copy_from_slice(&checksum_for(id));

    content[batch.start + 94] ^= 1;
    assert!(!torn::is_torn(&content, batch.start, id));
}

#[test]
fn r55_a_batch_is_torn_wherever_a_sector_ends_early() {
    for offset in (424..=512).step_by(8) {
        for command in commands() {
            let directory = tempfile::tempdir().unwrap();
            let (_, content, batch) = with_last_batch(directory.path(), offset, &command);
            let id = open(directory.path()).unwrap().0.header.id;
            for at in batch.clone() {
                let mut torn = content.clone();
                torn[at..(at + 1).next_multiple_of(512)].fill(0);
                assert!(torn == content || torn::is_torn(&torn, batch.start, id), "{offset} {at}");
            }
        }
    }
}

#[test]
fn a_torn_end_is_cut_and_damage_before_sound_batches_stops_the_replica() {
    let directory = tempfile::tempdir().unwrap();
    let (file, mut content, batch) = with_last_batch(directory.path(), 0, &commands()[0]);
    content[1_024..batch.end].fill(0);
    fs::write(&file, content).unwrap();
    let (store, opened) = open(directory.path()).unwrap();
    assert_eq!(opened.stored.log.last_index(), 1);
    assert_eq!(opened.torn, Some((file.display().to_string(), batch.start)));
    drop(store);
    // The torn batch was overwritten, so it is not reported again.
    assert!(open(directory.path()).unwrap().1.torn.is_none());
    let (_, mut content) = newest(directory.path());
    content[400..512].fill(0);
    fs::write(&file, &content).unwrap();
    let refused = open(directory.path()).unwrap_err().to_string();
    assert!(refused.starts_with(file.to_str().unwrap()) && refused.contains("damaged at byte"));
    assert_eq!(fs::read(&file).unwrap(), content, "nothing is changed");
}

#[test]
fn a_deleted_snapshot_is_damage_even_if_all_segments_are_there() {
    let (directory, mut store) = empty_store();
    store.replace_log(1, vec![(10, Entry { term: 1, command: Arc::default() })]).unwrap();
    fill(&mut store, [entry(11, 1)]);
    drop(store);
    fs::remove_file(directory.path().join("snapshot-00000001")).unwrap();
    let refused = open(directory.path()).unwrap_err();
    assert!(refused.is_loss() && refused.to_string().contains("snapshot-00000001"), "{refused}");
}

#[test]
fn only_the_owner_can_read_new_and_old_files() {
    let directory = tempfile::tempdir().unwrap();
    let mode = || newest(directory.path()).0.metadata().unwrap().permissions().mode() & 0o777;
    drop(open(directory.path()).unwrap());
    assert_eq!(mode(), 0o600);
    fs::set_permissions(newest(directory.path()).0, fs::Permissions::from_mode(0o644)).unwrap();
    drop(open(directory.path()).unwrap());
    assert_eq!(mode(), 0o600);
}

#[test]
fn a_foreign_directory_is_refused_in_one_line() {
    let (directory, mut store) = empty_store();
    fill(&mut store, (1..=60).map(|index| entry(index, 1)));
    let in_use = open(directory.path()).unwrap_err().to_string();
    assert!(in_use.ends_with("in use by another replica"), "{in_use}");
    drop(store);
    let other =
        Store::open(Directory::take(directory.path()).unwrap(), &owner(2), (5, None), 4_096);
    let other = other.unwrap_err().to_string();
    assert!(other.contains("belongs to replica 0001 with peers 0000 0002, not to 0002"), "{other}");
    fs::remove_file(directory.path().join("log-00000002")).unwrap();
    let missing = open(directory.path()).unwrap_err().to_string();
    assert!(missing.contains("log-00000002: missing"), "{missing}");
    for told in [in_use, other, missing] {
        assert!(!told.contains('\n'), "{told}");
    }
}

/// The directory's size depends on the thousand keys, not on how often they are put.
#[test]
fn a_directory_has_a_snapshot_and_the_segments_after_it() {
    let (directory, mut store) = empty_store();
    let mut known = Stored::default();
    let mut most = 0;
    let mut incarnation = 1;
    for index in 1..=2_000 {
        let unstored = entry(index, 1 + index / 500);
        known.take_in(&unstored);
        store.write(&unstored).unwrap();
        store.sync().unwrap();
        if index % 50 == 0 {
            // Ten keys: the last ten entries are needed.
            let keys = |one: &Entry| known.log.range(index - 9, index).contains(one);
            let mut log = known.log.clone();
            log.clean(index, keys);
            let rows = log.cleaned().map(|(last, entry)| (last, entry.clone())).collect();
            if let Some(snapshot) = store.snapshot(rows) {
                snapshot.write(&mut Directory::beside(store.files()).unwrap()).unwrap();
                store.retire(&snapshot).unwrap();
            }
        }
        if index % 333 == 0 {
            drop(store);
            let found;
            (store, found) = open(directory.path()).unwrap();
            incarnation += 1;
            assert_eq!((found.stored.log.last(), found.life), (known.log.last(), incarnation));
            assert_eq!(found.stored.log.entry(index), known.log.entry(index));
        }
        most = most.max(fs::read_dir(directory.path()).unwrap().count());
    }
    assert!(most < 8, "{most} files");
    let (name, snapshot) = (1..)
        .zip(fs::read_dir(directory.path()).unwrap())
        .find_map(|(_, file)| {
            let path = file.unwrap().path();
            path.to_str()
                .unwrap()
                .contains("snapshot")
                .then(|| (path.clone(), fs::read(&path).unwrap()))
        })
        .unwrap();
    drop(store);
    let mut damaged = snapshot.clone();
    *damaged.last_mut().unwrap() ^= 1;
    fs::write(&name, damaged).unwrap();
    let refused = open(directory.path()).unwrap_err().to_string();
    assert!(refused.contains("snapshot") && refused.contains("damaged"), "{refused}");
}

/// A store with entries in several segments, of which `damage` changes the files.
fn after_damage(damage: impl FnOnce(&Path, &[String])) -> (tempfile::TempDir, StoreError) {
    let (directory, mut store) = empty_store();
    fill(&mut store, (1..=100).map(|index| entry(index, 1)));
    drop(store);
    let files = fs::read_dir(directory.path()).unwrap();
    let mut names: Vec<String> =
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    assert!(names.len() > 3);
    damage(directory.path(), &names);
    let refused = open(directory.path()).unwrap_err();
    (directory, refused)
}

#[test]
fn r44_segments_that_were_removed_at_the_end_are_missed() {
    for removed in 1..3 {
        let (_, refused) = after_damage(|directory, names| {
            names.iter().rev().take(removed).for_each(|name| {
                fs::remove_file(directory.join(name)).unwrap();
            });
        });
        assert!(refused.is_loss() && refused.to_string().contains("missing"), "{refused}");
    }
}

#[test]
fn r44_a_segment_that_was_cut_off_is_damaged_wherever_it_ends() {
    for left in [0, 100, 128, 200, 2_000, 4_095] {
        let (_, refused) = after_damage(|directory, names| {
            let newest = directory.join(names.last().unwrap());
            fs::OpenOptions::new().write(true).open(newest).unwrap().set_len(left).unwrap();
        });
        assert!(refused.is_loss() && refused.to_string().contains("damaged"), "{left}: {refused}");
    }
}

/// The power may fail while a segment is made. Nothing was acknowledged then that is in none.
#[test]
fn a_segment_that_was_being_made_is_no_damage() {
    let (directory, mut store) = empty_store();
    let expected = fill(&mut store, (1..=60).map(|index| entry(index, 1)));
    drop(store);
    let next = fs::read_dir(directory.path()).unwrap().count() as u64 + 1;
    for half_made in [0, 100, 4_096] {
        fs::write(directory.path().join(SEGMENT.name(next)), vec![0; half_made]).unwrap();
        assert_eq!(open(directory.path()).unwrap().1.stored.log, expected.log, "{half_made}");
    }
}

/// As on a disk that has room again.
#[test]
fn a_snapshot_that_could_not_be_written_can_be_written_later() {
    let (directory, mut store) = empty_store();
    let known = fill(&mut store, (1..=100).map(|index| entry(index, 1)));
    let rows = known.log.rows(90).map(|(last, entry)| (last, entry.clone())).collect();
    let snapshot = store.snapshot(rows).expect("segments would be free");
    let in_its_way = directory.path().join(snapshot::UNFINISHED);
    fs::create_dir(&in_its_way).unwrap();
    let mut beside = store.files().beside().unwrap();
    assert!(snapshot.write(&mut beside).is_err());
    store.write(&entry(101, 1)).unwrap();
    store.sync().unwrap();
    fs::remove_dir(in_its_way).unwrap();
    snapshot.write(&mut beside).unwrap();
    store.retire(&snapshot).unwrap();
    drop((store, beside));
    assert_eq!(open(directory.path()).unwrap().1.stored.log.last_index(), 101);
}

/// As when a replica starts while its former process is still ending.
#[test]
fn a_directory_that_another_process_has_for_a_moment_is_waited_for() {
    let directory = tempfile::tempdir().unwrap();
    let other = Directory::take(directory.path()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            std::thread::sleep(std::time::Duration::from_millis(200));
            drop(other);
        });
        assert!(Directory::take(directory.path()).is_ok());
    });
}

#[test]
fn files_put_aside_are_kept_and_a_new_store_begins() {
    let directory = tempfile::tempdir().unwrap();
    for round in 1..3 {
        let (mut store, opened) = open(directory.path()).unwrap();
        assert_eq!(opened.life, 1);
        fill(&mut store, (1..=60).map(|index| entry(index, 1)));
        let files = fs::read_dir(directory.path()).unwrap().count() - (round - 1);
        let aside = set_aside(store.files()).unwrap();
        assert!(aside.ends_with(&format!("aside-{round}")), "{aside}");
        assert_eq!(fs::read_dir(aside).unwrap().count(), files);
    }
}
