//! Logs that are damaged, and rebuilt from what is left (rules R67 and R68).

use std::fs;
use std::path::{Path, PathBuf};

use laconic_raft::log::Log;
use laconic_raft::message::Position;
use laconic_raft::{Loss, Member};

use super::checking::check_log;
use super::repair::bit_correction::{bit_flips, correct_batch};
use super::repair::fragment_scan::Salvage;
use super::repair::page_reconstruction::{BatchChain, restore_header};
use super::repair::parity_repair::repair_from_parity;
use super::tests::{entry, fill, owner};
use super::*;

const ENTRIES: Index = 60;
const TERM: Term = 3;
/// The offset of the first batch in a segment.
const FIRST: usize = segment::first_batch(PAGE_BYTES);

fn open(directory: &Path) -> Result<(Store<Directory>, Opened), StoreError> {
    Store::open_keeping(Directory::take(directory)?, &owner(1), (77, None), 4_096, |_, _, _| {})
}

/// A directory with a log in several segments, its open store, and what that has.
fn filled() -> (tempfile::TempDir, Store<Directory>, Stored) {
    let directory = tempfile::tempdir().unwrap();
    let (mut store, _) = open(directory.path()).unwrap();
    let stored = fill(&mut store, (1..=ENTRIES).map(|index| entry(index, TERM)));
    (directory, store, stored)
}

/// Rebuilds a log that does not open. Returns what it then has, and what it lacks.
fn rebuilt(directory: &Path) -> (Opened, Option<Loss>) {
    assert!(open(directory).unwrap_err().is_loss());
    let mut files: Box<dyn Files> = Box::new(Directory::take(directory).unwrap());
    let salvage = Salvage::read(&mut files, &owner(1), 0).unwrap().unwrap();
    salvage.rebuild(Log::default(), 0).unwrap().write(&mut files, 0, 4_096).unwrap();
    drop(files);
    let (mut store, opened) = open(directory).unwrap();
    (opened, store.read_loss())
}

fn segment_path(directory: &Path, number: u64) -> PathBuf {
    directory.join(SEGMENT.name(number))
}

#[test]
fn r68_any_flipped_bit_of_a_batch_is_corrected() {
    let (directory, store, _) = filled();
    let (segment, at) = store.last_batch();
    let mut batch = fs::read(segment_path(directory.path(), segment)).unwrap().split_off(at);
    for flip in bit_flips(0..store.end - at) {
        flip.apply(&mut batch);
        assert_eq!(correct_batch(&mut batch, store.header.id), Some(flip));
        flip.apply(&mut batch);
    }
}

#[test]
fn r68_a_flipped_bit_in_each_segment_loses_nothing_and_is_kept_aside() {
    for (at, bits) in [(20, 4), (FIRST + 2, 1), (FIRST + 300, 0x80), (FIRST + 600, 0x10)] {
        let (directory, store, stored) = filled();
        let (_, last) = store.segments();
        drop(store);
        let damage = |number| {
            let mut content = fs::read(segment_path(directory.path(), number)).unwrap();
            content[at] ^= bits;
            fs::write(segment_path(directory.path(), number), &content).unwrap();
            content
        };
        let damaged = Vec::from_iter((1..=last).map(damage));
        let (opened, loss) = rebuilt(directory.path());
        assert!((opened.stored, opened.life, loss) == (stored, 3, None), "at {at}");
        assert_eq!(fs::read(directory.path().join("damaged-log-00000001")).unwrap(), damaged[0]);
    }
}

/// The state still has its values there.
#[test]
fn r68_a_flipped_bit_is_corrected_before_the_entries_that_the_state_lacks() {
    let (directory, store, _) = filled();
    drop(store);
    let file = segment_path(directory.path(), 1);
    let whole = fs::read(&file).unwrap();
    let at = FIRST + 600;
    fs::write(&file, [&whole[..at], &[whole[at] ^ 1], &whole[at + 1..]].concat()).unwrap();
    Salvage::read(&mut Directory::take(directory.path()).unwrap(), &owner(1), ENTRIES).unwrap();
    assert!(fs::read(&file).unwrap() == whole);
}

#[test]
fn r67_a_gap_keeps_the_vote_the_last_position_and_the_entries_behind_it() {
    let (directory, store, stored) = filled();
    drop(store);
    fs::remove_file(segment_path(directory.path(), 2)).unwrap();
    let (opened, loss) = rebuilt(directory.path());
    let Loss { through, fragments } = loss.clone().unwrap();
    assert_eq!((through, opened.stored.voted_for), (stored.log.last(), stored.voted_for));
    let readable = opened.stored.log.last_index();
    assert_eq!(opened.stored.log.range(1, readable), stored.log.range(1, readable));
    assert!(0 < readable && readable < fragments[0].after);
    assert_eq!(fragments[0].entries, *stored.log.range(fragments[0].after + 1, ENTRIES));
    assert_eq!(open(directory.path()).unwrap().0.read_loss(), loss, "a restart forgets nothing");
}

#[test]
fn r67_a_log_without_its_end_keeps_its_term_and_votes_no_more_in_it() {
    for (is_clean_stop, has_first_segment) in [(false, true), (true, true), (false, false)] {
        let (directory, mut store, stored) = filled();
        if is_clean_stop {
            store.record_log_end().unwrap();
        }
        let (_, last) = store.segments();
        drop(store);
        for number in if has_first_segment { 2 } else { 1 }..=last {
            fs::remove_file(segment_path(directory.path(), number)).unwrap();
        }
        let (Opened { stored: found, life, .. }, loss) = rebuilt(directory.path());
        let index = if is_clean_stop { ENTRIES } else { Index::MAX };
        assert_eq!(loss.unwrap().through, Position { term: TERM, index });
        assert_eq!((found.term, found.voted_for, life), (TERM, Some(Member(1)), 3));
        assert_eq!(found.longest_promise, stored.longest_promise);
    }
}

/// A member that takes itself for alone would refuse the next repair.
#[test]
fn r67_a_log_that_is_rebuilt_from_nothing_remembers_that_its_member_has_peers() {
    let (directory, mut store, _) = filled();
    store.set_lives(&Arc::from([laconic_raft::Incarnation { number: 1, mark: 7 }; 3]));
    fill(&mut store, [entry(ENTRIES + 1, TERM)]);
    let (_, last) = store.segments();
    drop(store);
    for number in 1..=last {
        fs::remove_file(segment_path(directory.path(), number)).unwrap();
    }

    rebuilt(directory.path());
    let (mut store, _) = open(directory.path()).unwrap();
    assert!(salvage(&mut store).has_peers());
}

#[test]
fn r67_zeros_over_the_last_batches_are_damage_after_a_clean_stop() {
    let (directory, mut store, stored) = filled();
    store.record_log_end().unwrap();
    let (segment, at) = store.last_batch();
    drop(store);
    let mut content = fs::read(segment_path(directory.path(), segment)).unwrap();
    content[at..].fill(0);
    fs::write(segment_path(directory.path(), segment), content).unwrap();
    assert_eq!(rebuilt(directory.path()).1.unwrap().through, stored.log.last());
}

#[test]
fn r79_a_member_in_doubt_does_not_vote_twice() {
    let (directory, mut store, stored) = filled();
    let command = Arc::from([7; 3 * PAGE_BYTES]);
    let entries = Arc::from([Entry { term: TERM + 1, command }]);
    fill(&mut store, [Unstored { entries, ..entry(ENTRIES + 1, TERM + 1) }]);
    let (segment, at) = store.last_batch();
    store.overwrite(segment, at, &[0; 2 * PAGE_BYTES]).unwrap();
    assert!(repair_from_parity(store.files(), &owner(1)).unwrap().torn.is_some());
    drop(store);
    let found = open(directory.path()).unwrap().1.stored;
    assert_eq!((found.term, found.voted_for, found.log), (TERM + 1, Some(Member(1)), stored.log));
}

#[test]
fn r67_a_log_without_its_end_and_its_term_file_is_not_rebuilt() {
    let (directory, store, _) = filled();
    let (_, last) = store.segments();
    drop(store);
    fs::remove_file(segment_path(directory.path(), last)).unwrap();
    fs::remove_file(directory.path().join(names::TERM)).unwrap();
    let salvage = Salvage::read(&mut Directory::take(directory.path()).unwrap(), &owner(1), 0);
    assert!(salvage.unwrap().unwrap().rebuild(Log::default(), 0).is_none());
}

#[test]
fn r67_a_replaced_log_never_passes_for_the_current_one() {
    let (directory, store, _) = filled();
    let (_, last) = store.segments();
    drop(store);
    fs::remove_file(segment_path(directory.path(), 2)).unwrap();
    rebuilt(directory.path());
    for name in [SEGMENT.name(last + 2), SNAPSHOT.name(last + 2), names::TERM.to_owned()] {
        fs::remove_file(directory.path().join(name)).unwrap();
    }
    let salvage = Salvage::read(&mut Directory::take(directory.path()).unwrap(), &owner(1), 0);
    assert!(salvage.unwrap().unwrap().rebuild(Log::default(), 0).is_none());
}

#[test]
fn r67_a_log_goes_on_when_its_current_segment_is_deleted() {
    let (directory, mut store, _) = filled();
    let (_, current) = store.segments();
    fs::remove_file(segment_path(directory.path(), current)).unwrap();
    // A new term closes the segment's handle, because it writes the term file.
    fill(&mut store, [entry(ENTRIES + 1, TERM + 1)]);
    drop(store);
    let (_, loss) = rebuilt(directory.path());
    assert_eq!(loss.unwrap().through, Position { term: TERM + 1, index: ENTRIES + 1 });
}

#[test]
fn the_check_of_a_running_log_finds_damage_and_changes_nothing() {
    let (directory, mut store, _) = filled();
    let volume = store.files().beside().unwrap();
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            fill(&mut store, (ENTRIES + 1..4 * ENTRIES).map(|index| entry(index, TERM)));
        });
        while !writer.is_finished() {
            check_log(&volume, &owner(1)).unwrap();
        }
    });
    let file = segment_path(directory.path(), 2);
    let mut content = fs::read(&file).unwrap();
    content[FIRST + 900] ^= 1;
    fs::write(&file, &content).unwrap();
    let found = check_log(&volume, &owner(1)).unwrap_err().to_string();
    assert!(found.contains("log-00000002: damaged at byte"), "{found}");
    assert_eq!(fs::read(&file).unwrap(), content);
}

/// Writes the entry after `stored`, and returns how many segments that has created.
fn write_next(store: &mut Store<Directory>, directory: &Path, stored: &mut Stored) -> usize {
    let count = || fs::read_dir(directory).unwrap().count();
    let before = count();
    let unstored = entry(stored.log.last_index() + 1, TERM);
    store.write(&unstored).unwrap();
    stored.take_in(&unstored);
    count() - before
}

#[test]
fn r44_a_segment_that_is_made_in_advance_is_used_ignored_or_made_again() {
    for fate in ["used", "deleted", "left by a crash"] {
        let (directory, mut store, mut stored) = filled();
        store.set_segment_bytes(64 << 10);
        write_next(&mut store, directory.path(), &mut stored);
        store.sync_and_prepare().unwrap();
        let (_, last) = store.segments();
        let next = segment_path(directory.path(), last + 1);
        assert!(next.exists());
        if fate == "deleted" {
            fs::remove_file(next).unwrap();
        }
        if fate != "left by a crash" {
            let created = write_next(&mut store, directory.path(), &mut stored);
            store.sync().unwrap();
            assert_eq!((created, store.segments().1), (usize::from(fate == "deleted"), last + 1));
        }
        drop(store);
        let (_, opened) = open(directory.path()).unwrap();
        assert_eq!((opened.stored.log, opened.torn), (stored.log, None), "{fate}");
    }
}

#[test]
fn r44_a_power_loss_can_leave_an_empty_segment_before_a_half_made_one() {
    for has_header in [false, true] {
        let (directory, mut store, stored) = filled();
        store.begin_segment(1_000).unwrap();
        let (_, last) = store.segments();
        let as_new = last_segment(&mut store);
        store.write(&entry(ENTRIES + 1, TERM)).unwrap();
        store.sync_and_prepare().unwrap();
        store.overwrite(last, 0, &as_new).unwrap();
        if !has_header {
            store.overwrite(last + 1, 0, &[0; FIRST]).unwrap();
        }
        repair_from_parity(store.files(), &owner(1)).unwrap();
        drop(store);
        let (store, opened) = open(directory.path()).unwrap();
        assert_eq!((opened.stored, store.segments().1), (stored, last));
    }
}

fn salvage(store: &mut Store<Directory>) -> Salvage {
    Salvage::read(store.files(), &owner(1), 0).unwrap().unwrap()
}

#[test]
fn r67_only_a_damaged_segment_is_reported_and_kept_aside() {
    let (_directory, mut store, _) = filled();
    assert_eq!(repair_from_parity(store.files(), &owner(1)).unwrap().torn, None);
    store.overwrite(2, FIRST + 600, &[0xAA; 64]).unwrap();
    assert_eq!(salvage(&mut store).damaged_segments, [2]);
    let mut kept = store.files().names().unwrap();
    kept.retain(|name| name.starts_with(names::DAMAGED));
    assert_eq!(kept, ["damaged-log-00000002"]);
}

#[test]
fn r67_a_log_has_its_beginning_only_with_the_segment_that_its_front_names() {
    let (directory, mut store, stored) = filled();
    let row = stored.log.range(30, 30)[0].clone();
    let front = store.snapshot(vec![(30, row)]).unwrap();
    front.write(store.files()).unwrap();
    assert!(salvage(&mut store).has_beginning);
    fs::remove_file(segment_path(directory.path(), front.header.segment)).unwrap();
    assert!(!salvage(&mut store).has_beginning);
}

#[test]
fn r67_a_second_repair_keeps_the_entries_that_the_first_has_found() {
    let (directory, store, _) = filled();
    drop(store);
    fs::remove_file(segment_path(directory.path(), 2)).unwrap();
    let (_, loss) = rebuilt(directory.path());
    let (mut store, _) = open(directory.path()).unwrap();
    let again = salvage(&mut store).rebuild(Log::default(), 0).unwrap();
    let mut files: Box<dyn Files> = Box::new(store.into_files());
    again.write(&mut files, 0, 4_096).unwrap();
    drop(files);
    assert_eq!(open(directory.path()).unwrap().0.read_loss(), loss);
}

#[test]
fn r67_the_term_file_of_a_clean_stop_shows_a_shorter_log() {
    let (_directory, mut store, _) = filled();
    store.record_log_end().unwrap();
    let file = TermFile::read(store.files()).unwrap();
    let knows_more = [ENTRIES - 1, ENTRIES, ENTRIES + 1].map(|end| file.shows_lost_end(1, end));
    assert_eq!(knows_more, [true, false, false]);
}

fn last_segment(store: &mut Store<Directory>) -> Vec<u8> {
    let (_, last) = store.segments();
    store.files().read(&SEGMENT.name(last)).unwrap()
}

#[test]
fn r78_whole_batches_are_found_behind_a_damaged_batch() {
    let directory = tempfile::tempdir().unwrap();
    let (mut store, _) = open(directory.path()).unwrap();
    fill(&mut store, (1..=5).map(|index| entry(index, TERM)));
    let mut content = last_segment(&mut store);
    assert_eq!(BatchChain::of(&store.header, &content).last_batch_after_gap(&content), None);
    content[FIRST + 300] ^= 0xFF;
    let (_, at) = store.last_batch();
    assert_eq!(
        BatchChain::of(&store.header, &content).last_batch_after_gap(&content),
        Some(at..store.end)
    );
}

#[test]
fn r78_a_header_is_restored_after_a_kill_between_a_batch_and_its_parity() {
    let (directory, mut store, mut stored) = filled();
    store.set_segment_bytes(64 << 10);
    store.end_segment().unwrap();
    // Only a batch at the beginning of a page shares its parity with the header.
    while store.end < FIRST + 2 * PAGE_BYTES {
        let earlier = last_segment(&mut store);
        write_next(&mut store, directory.path(), &mut stored);
        store.sync().unwrap();
        let killed = [&earlier[..FIRST], &last_segment(&mut store)[FIRST..]].concat();
        let mut content = killed.clone();
        content[..segment::HEADER_BYTES].fill(0);
        assert!(restore_header(&mut content, PAGE_BYTES));
        assert!(content == killed);
    }
}

/// Two bad parity pages must not pass for a kill, because they may hide a lost batch.
#[test]
fn r78_only_the_earlier_parity_shows_a_kill_between_a_batch_and_its_parity() {
    let directory = tempfile::tempdir().unwrap();
    let (mut store, _) = open(directory.path()).unwrap();
    let mut stored = fill(&mut store, (1..=3).map(|index| entry(index, TERM)));
    let earlier = last_segment(&mut store);
    write_next(&mut store, directory.path(), &mut stored);
    store.sync().unwrap();
    let whole = last_segment(&mut store);
    let killed = [&earlier[..FIRST], &whole[FIRST..]].concat();
    let mut damaged = whole.clone();
    damaged[parity::both_pages(PAGE_BYTES)].fill(0xFF);

    let lacks_parity =
        |content: Vec<u8>| BatchChain::of(&store.header, &content).lacks_last_parity(&content);
    assert_eq!([whole, killed, damaged].map(lacks_parity), [false, true, false]);
}

#[test]
fn r88_a_conversion_keeps_a_last_segment_that_has_lost_its_header() {
    let (_directory, mut store, _) = filled();
    let (_, last) = store.segments();
    store.overwrite(last, 0, &[0; segment::HEADER_BYTES]).unwrap();
    let names = store.files().names().unwrap();
    assert_eq!(claims::of_log(store.files(), &names).unwrap().possible, [SEGMENT.name(last)]);
}

#[test]
fn r88_a_file_that_cannot_be_opened_stops_a_conversion_only_if_the_log_may_need_it() {
    let (directory, mut store, _) = filled();
    let (_, last) = store.segments();
    for (number, may_be_needed) in [(last + 2, false), (last + 1, true)] {
        // Not even root can open a link to itself.
        let path = segment_path(directory.path(), number);
        std::os::unix::fs::symlink(&path, &path).unwrap();
        let names = store.files().names().unwrap();
        assert_eq!(claims::of_log(store.files(), &names).is_err(), may_be_needed);
    }
}

/// A torn write may be dropped, but this batch was synced, and may have been acknowledged.
#[test]
fn r79_a_segment_that_was_cut_off_does_not_pass_for_a_torn_write() {
    let (directory, mut store, _) = filled();
    let command = Arc::from([7; 3 * PAGE_BYTES]);
    let entries = Arc::from([Entry { term: TERM, command }]);
    fill(&mut store, [Unstored { entries, ..entry(ENTRIES + 1, TERM) }]);

    let (segment, at) = store.last_batch();
    let file = fs::File::options().write(true).open(segment_path(directory.path(), segment));
    file.unwrap().set_len(at as u64).unwrap();

    assert_eq!(repair_from_parity(store.files(), &owner(1)).unwrap().torn, None);
    drop(store);
    assert!(open(directory.path()).unwrap_err().is_loss());
}

/// A crash during the replacement would leave the member without a record of its term.
#[test]
fn r67_the_term_file_is_not_replaced_after_an_error_that_is_no_damage() {
    let (directory, store, _) = filled();
    drop(store);
    let mut files = Directory::take(directory.path()).unwrap();
    let term_file = TermFile::read(&mut files).unwrap();

    // Not even root can open a link to itself.
    let path = directory.path().join(names::TERM);
    fs::remove_file(&path).unwrap();
    std::os::unix::fs::symlink(&path, &path).unwrap();

    assert!(term_file.write(&mut files).is_err());
    assert!(path.is_symlink());
}

#[test]
fn r61_a_stamp_shows_that_an_open_file_was_cut_off_or_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("values");
    fs::write(&path, [7; 100]).unwrap();
    let volume = Directory::take(directory.path()).unwrap();
    let reader = Volume::open(&volume, "values").unwrap();
    let opened = reader.stamp().unwrap();
    assert_eq!((volume.stamp("values").unwrap().inode, opened.bytes), (opened.inode, 100));

    fs::write(&path, [7; 40]).unwrap();
    assert_eq!(reader.stamp().unwrap().bytes, 40);

    fs::remove_file(&path).unwrap();
    assert!(volume.stamp("values").is_none());
    fs::write(&path, [7; 100]).unwrap();
    assert_ne!(volume.stamp("values").unwrap().inode, opened.inode);
}
