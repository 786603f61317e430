//! Reads what is left of a damaged log (rule R67).
//!
//! Each batch has its own checksum and names the one before it. So the batches behind a damaged
//! place can be found, and each unbroken run of them gives a fragment of the log.

use std::io;
use std::ops::Range;

use laconic_raft::{Fragment, Index, Loss, Micros, Term};

use super::bit_correction::{bit_flips, correct_batch, first_that_works};
use crate::batch::{self, Batch};
use crate::locator::Correction;
use crate::names::{FRAGMENTS, SEGMENT, SNAPSHOT, TERM};
use crate::pages::is_zero;
use crate::segment::{self, HEADER_BYTES, Header};
use crate::term_file::TermFile;
use crate::{Files, Owner, StoreError, aside, is_damage, parity, snapshot, torn};

/// Stands for each byte of an unreadable page.
const UNREADABLE: u8 = 0xFF;

/// The kind of content that follows the last readable batch of a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
enum SegmentTail {
    /// Zeros, or a torn batch. Nothing was acknowledged there, as the bytes in this range show.
    Unused(Range<usize>),
    /// Damage, or the end of a shortened file.
    Unknown,
}

/// The readable part of one segment.
struct ScannedSegment {
    number: u64,
    batches: Vec<Batch>,
    /// The byte range of each batch.
    batch_ranges: Vec<Range<usize>>,
    tail: SegmentTail,
    /// Whether the segment's first batch is readable.
    has_first_batch: bool,
    /// Whether the segment has bytes that are neither zeros nor part of a batch.
    has_skipped_bytes: bool,
}

/// The readable remains of a damaged log.
#[derive(Debug)]
pub struct Salvage {
    pub(crate) owner: Owner,
    pub(crate) id: u64,
    /// The readable batches, oldest first.
    pub(crate) batches: Vec<Batch>,
    /// Whether the first readable batch is the first batch after the log's snapshot.
    pub(crate) has_beginning: bool,
    /// Whether the last readable batch is the last batch that was synced.
    pub(crate) has_end: bool,
    pub(crate) term_file: Option<TermFile>,
    /// The highest number of a segment or a snapshot.
    pub(crate) last_number: u64,
    /// The readable entries that an earlier repair has left.
    pub(crate) earlier_fragments: Vec<Fragment>,
    /// The segments in which the log could seem to end, each with the bytes that look like the
    /// log's end.
    pub(crate) open_ends: Vec<(u64, Range<usize>)>,
    /// The segments that have lost batches.
    pub damaged_segments: Vec<u64>,
}

impl Salvage {
    /// Reads the log of `owner`, whose state has the entries up to `covered`. It corrects flipped
    /// bits in place, and keeps a copy of each damaged file. `None` if nothing shows that there
    /// ever was a log.
    ///
    /// # Errors
    /// If the files belong to another member, or any I/O error that is no damage.
    pub fn read(
        files: &mut dyn Files,
        owner: &Owner,
        covered: Index,
    ) -> Result<Option<Salvage>, StoreError> {
        let names = files.names().map_err(|source| files.error("", source))?;
        let front = SNAPSHOT.numbers(&names).pop();
        let mut numbers = SEGMENT.numbers(&names);
        let last_number = numbers.last().copied().max(front).unwrap_or(0);
        numbers.retain(|number| Some(*number) >= front);

        let term_file = TermFile::read(files);
        let mut scanner = Scanner { files, owner, id: term_file.map(|file| file.id) };
        if let Some(number) = front {
            scanner.check_snapshot(number)?;
        }
        // A log without a snapshot begins with the first segment, unless its snapshot is lost.
        let knows_front = front.is_some() || numbers.len() as u64 == last_number;
        let mut newest_first = Vec::new();
        for number in numbers.into_iter().rev() {
            let scanned = scanner.scan(number)?;
            // Such a batch replaces all that earlier ones have beyond `covered`. If the front is
            // unknown, earlier segments may only hold values, and are not read.
            let is_far_enough = scanned.batches.iter().any(|one| one.unstored.after < covered);
            newest_first.push(scanned);
            if is_far_enough && !knows_front {
                break;
            }
        }
        let Some(id) = scanner.id else { return Ok(None) };
        let has_end = has_end(&newest_first, term_file);
        let oldest = newest_first.last();
        let has_beginning =
            oldest.is_some_and(|one| Some(one.number) == front && one.has_first_batch);
        let damaged = newest_first.iter().filter(|one| one.has_lost_batches());
        let damaged_segments = damaged.map(|one| one.number).collect();
        let open_ends = newest_first.iter().filter_map(ScannedSegment::open_end).collect();
        let batches = Vec::from_iter(newest_first.into_iter().rev().flat_map(|one| one.batches));
        if batches.is_empty() && term_file.is_none() {
            return Ok(None);
        }
        let earlier = read_fragments(files, id);
        let owner = owner.clone();
        Ok(Some(Salvage {
            owner,
            id,
            batches,
            has_beginning,
            has_end,
            term_file,
            last_number,
            earlier_fragments: earlier,
            open_ends,
            damaged_segments,
        }))
    }

    /// Whether the term file or any batch shows that `owner` has had a log. Otherwise a log that
    /// has lost everything would open as a new one.
    ///
    /// # Errors
    /// See [`Salvage::read`].
    pub fn finds_log(files: &mut dyn Files, owner: &Owner) -> Result<bool, StoreError> {
        Ok(TermFile::read(files).is_some() || Salvage::read(files, owner, Index::MAX)?.is_some())
    }

    /// Whether the member has ever heard of another member.
    pub fn has_peers(&self) -> bool {
        let is_in_log = self.batches.iter().any(|batch| !batch.incarnations.is_empty());
        is_in_log || self.term_file.is_some_and(|file| file.has_peers)
    }
}

/// Replaces the lost term file of `owner`, whose log has lost its end too. The arguments must be at
/// least what the file had. `new_id` is a random number, for a log of which nothing is left.
///
/// # Errors
/// If the files belong to another member, or any I/O error.
pub fn restore_term_file(
    files: &mut Box<dyn Files>,
    owner: &Owner,
    new_id: u64,
    incarnation: u32,
    (term, longest_promise): (Term, Micros),
) -> Result<(), StoreError> {
    let salvage = Salvage::read(files, owner, Index::MAX)?;
    let id = salvage.as_ref().map_or(new_id, |salvage| salvage.id);
    let last = salvage.as_ref().and_then(|salvage| salvage.batches.last());
    let incarnation = last.map_or(incarnation, |last| incarnation.max(last.incarnation + 1));
    let term = last.map_or(term, |last| term.max(last.unstored.term));
    let end = Loss::end_of_term(term);
    let file = TermFile { id, incarnation, term, longest_promise, has_peers: true, end };
    file.write(files).map_err(|source| files.error(TERM, source))
}

/// The fragments that an earlier repair has saved. If that file is damaged, the member only has to
/// fetch more entries.
pub(crate) fn read_fragments(files: &mut dyn Files, id: u64) -> Vec<Fragment> {
    let content = files.read(FRAGMENTS).unwrap_or_default();
    let mut rest = &content[..];
    let mut fragments = Vec::new();
    while let Some((Batch { unstored, .. }, length)) = batch::decode_any(rest, id) {
        let entries = unstored.entries.to_vec();
        fragments.push(Fragment { after: unstored.after, entries, commit: unstored.commit });
        rest = &rest[length..];
    }
    fragments
}

/// Whether the last readable batch is certainly the last that was synced (rules R44 and R55).
fn has_end(newest_first: &[ScannedSegment], term_file: Option<TermFile>) -> bool {
    let Some(place) = newest_first.iter().position(|one| !one.batches.is_empty()) else {
        return false;
    };
    let (later, own) = (&newest_first[..place], &newest_first[place]);
    let Some(last) = own.batches.last() else { return false };
    let last_index = last.unstored.after + last.unstored.entries.len() as Index;
    let has_all_known =
        term_file.is_none_or(|file| !file.shows_lost_end(last.incarnation, last_index));
    let is_at_end = if last.closes_segment {
        matches!(later, [next]
            if next.number == own.number + 1 && next.tail != SegmentTail::Unknown)
    } else {
        // A crash may have left the next segment half-made, but no batch goes there before this
        // one is closed.
        own.tail != SegmentTail::Unknown && later.iter().all(|next| next.number == own.number + 1)
    };
    has_all_known && is_at_end
}

/// Reads single files.
struct Scanner<'a> {
    files: &'a mut dyn Files,
    owner: &'a Owner,
    /// The seed of the checksums, once a file has shown it.
    id: Option<u64>,
}

impl Scanner<'_> {
    /// The readable content of a file, if there is any.
    fn read(&mut self, name: &str) -> Result<Option<Vec<u8>>, StoreError> {
        match self.files.read_pages(name) {
            Ok(mut pages) => {
                // Zeros could pass for the end of the log.
                for at in pages.unreadable {
                    let end = pages.content.len().min(at + self.files.page_bytes());
                    pages.content[at..end].fill(UNREADABLE);
                }
                Ok(Some(pages.content))
            }
            // A directory in place of the file could not be removed like a file, so quarantine it.
            Err(error) if error.kind() == io::ErrorKind::IsADirectory => {
                let kept = aside::quarantine(self.files, name);
                kept.map(|()| None).map_err(|source| self.files.error(name, source))
            }
            Err(error) if is_damage(&error) => Ok(None),
            Err(source) => Err(self.files.error(name, source)),
        }
    }

    /// The header of the file `name`, if it is intact.
    fn header(&mut self, name: &str, content: &[u8]) -> Result<Option<Header>, StoreError> {
        let header = Header::decode(&self.files.path(name), content, self.owner)?;
        self.id = self.id.or(header.as_ref().map(|header| header.id));
        Ok(header)
    }

    /// Keeps a copy of the snapshot if it is damaged. The state file has the same rows.
    fn check_snapshot(&mut self, number: u64) -> Result<(), StoreError> {
        let name = SNAPSHOT.name(number);
        let Some(content) = self.read(&name)? else { return Ok(()) };
        let header = self.header(&name, &content)?;
        if header.and_then(|header| snapshot::decode(&content, header.id)).is_some() {
            return Ok(());
        }
        let kept = aside::quarantine_copy(self.files, &name, &content);
        kept.map_err(|source| self.files.error(&name, source))
    }

    fn scan(&mut self, number: u64) -> Result<ScannedSegment, StoreError> {
        let name = SEGMENT.name(number);
        let nothing = ScannedSegment::unreadable(number);
        let Some(found) = self.read(&name)? else { return Ok(nothing) };
        let mut content = found.clone();
        let mut corrections = Vec::new();
        if content.len() >= HEADER_BYTES && !segment::has_intact_header(&content) {
            let flips = bit_flips(0..HEADER_BYTES);
            corrections.extend(first_that_works(&mut content, flips, segment::has_intact_header));
            corrections.iter().for_each(|correction| correction.apply(&mut content));
        }
        let header = self.header(&name, &content)?;
        let Some(id) = self.id else { return Ok(nothing) };
        let page = header.as_ref().map(|header| header.parity_page_bytes);
        let first = page.map_or(HEADER_BYTES, segment::first_batch);
        let mut scanned = ScannedSegment::search(number, &mut content, id, first, &mut corrections);
        // Without a header the version is unknown, so only parity can show the end.
        scanned.find_rest(&content, id, page.unwrap_or(self.files.page_bytes()));

        let has_size = header.is_some_and(|header| content.len() >= header.size as usize);
        let is_damaged = !has_size || scanned.has_skipped_bytes || !corrections.is_empty();
        if is_damaged {
            let kept = aside::quarantine_copy(self.files, &name, &found);
            kept.map_err(|source| self.files.error(&name, source))?;
        }
        // The file is corrected too, because the state may have values there.
        for correction in corrections {
            let stored = correction.store(self.files, &name, &content);
            stored.map_err(|source| self.files.error(&name, source))?;
        }
        Ok(scanned)
    }
}

impl ScannedSegment {
    const fn unreadable(number: u64) -> ScannedSegment {
        ScannedSegment {
            number,
            batches: Vec::new(),
            batch_ranges: Vec::new(),
            tail: SegmentTail::Unknown,
            has_first_batch: false,
            has_skipped_bytes: true,
        }
    }

    fn is_closed(&self) -> bool {
        self.batches.last().is_some_and(|last| last.closes_segment)
    }

    /// The segment and the bytes which show that the log ends in it.
    fn open_end(&self) -> Option<(u64, Range<usize>)> {
        let SegmentTail::Unused(evidence) = &self.tail else { return None };
        (!self.is_closed()).then(|| (self.number, evidence.clone()))
    }

    /// Whether a batch is missing, and not only the zeros behind the last one are damaged.
    fn has_lost_batches(&self) -> bool {
        let is_unbroken =
            self.batches.windows(2).all(|pair| pair[0].checksum == pair[1].previous_checksum);
        let has_last = self.is_closed() || self.tail != SegmentTail::Unknown;
        !(self.has_first_batch && is_unbroken && has_last)
    }

    /// Finds all batches in `content` from the offset `first` on. It corrects those that it can,
    /// and adds to `corrections`.
    fn search(
        number: u64,
        content: &mut [u8],
        id: u64,
        first: usize,
        corrections: &mut Vec<Correction>,
    ) -> ScannedSegment {
        let mut found =
            ScannedSegment { has_skipped_bytes: false, ..ScannedSegment::unreadable(number) };
        let mut at = first;
        while at < content.len() {
            if let Some((batch, length)) = batch::decode_any(&content[at..], id) {
                found.has_first_batch |= at == first;
                found.batch_ranges.push(at..at + length);
                found.batches.push(batch);
                at += length;
            } else if is_zero(&content[at..]) {
                break;
            } else if let Some(correction) = correct_batch(&mut content[at..], id) {
                correction.apply(&mut content[at..]);
                corrections.push(correction.moved_by(at));
            } else {
                found.has_skipped_bytes = true;
                let mut places = (at..content.len()).step_by(batch::ALIGNED_BYTES).skip(1);
                let Some(next) =
                    places.find(|next| batch::is_valid_at_or_after(&content[*next..], id, 1))
                else {
                    break;
                };
                at = next;
            }
        }
        found
    }

    /// Decides whether a synced batch can have followed the last readable one. `page` is as in the
    /// segment's header.
    fn find_rest(&mut self, content: &[u8], id: u64, page: usize) {
        let at = self.batch_ranges.last().map_or(segment::first_batch(page), |last| last.end);
        if page > 0 {
            // A power loss may have kept the last batch, and not its parity.
            let mut newest = self.batch_ranges.iter().rev().take(2);
            let is_last = newest.any(|place| parity::is_newest(content, place.clone(), page));
            if is_last || segment::has_initial_parity(content, page) {
                self.tail = SegmentTail::Unused(parity::both_pages(page));
            }
            return;
        }
        // A batch begins with its checksum, so this many zeros show that none was there.
        let rest = content.get(at..).unwrap_or_default();
        let is_unwritten = rest.len() >= batch::MIN_BYTES && is_zero(rest);
        if is_unwritten || torn::is_torn(content, at, id) {
            self.tail = SegmentTail::Unused(at..at + batch::MIN_BYTES);
        }
    }
}

/// Without parity, only the zeros in the place of the next batch show that it was never written.
#[test]
fn r67_a_segment_without_parity_that_was_cut_off_has_no_known_end() {
    let at = segment::first_batch(0);
    let tail_with = |zeros| {
        let mut scanned = ScannedSegment::unreadable(1);
        scanned.find_rest(&vec![0; at + zeros], 7, 0);
        scanned.tail
    };
    assert_eq!(tail_with(batch::MIN_BYTES), SegmentTail::Unused(at..at + batch::MIN_BYTES));
    assert_eq!(tail_with(batch::MIN_BYTES - 1), SegmentTail::Unknown);
    assert_eq!(tail_with(0), SegmentTail::Unknown);
}
