//! Bounds the number of a member's slices. Calm time is merged long before notable time is, so that
//! a short incident stays short in a long history.

use laconic_history::Slice;
use laconic_raft::Micros;

/// Beyond this many slices, the older half becomes coarser.
const MAX_SLICES: usize = 2_000;
/// Calm slices may get this many times as long as notable ones.
const CALM_FACTOR: u64 = 256;

fn is_continued(one: &Slice, next: &Slice) -> bool {
    one.period.until == next.period.from
}

/// Merges the `slices` within each window of this `width`, and then the calm ones.
fn merged(slices: &[Slice], width: u64, may_merge: fn(&Slice, &Slice) -> bool) -> Vec<Slice> {
    let is_near = |one: &Slice, next: &Slice, width: u64| {
        may_merge(one, next) && one.period.from.0 / width == next.period.from.0 / width
    };
    let windows = slices.chunk_by(|one, next| is_near(one, next, width));
    let condensed = Vec::from_iter(windows.flat_map(Slice::condense));

    let calm_width = width.saturating_mul(CALM_FACTOR);
    let is_calm = |one: &Slice, next: &Slice| !one.is_notable() && !next.is_notable();
    let runs = condensed.chunk_by(|one, next| is_calm(one, next) && is_near(one, next, calm_width));
    runs.flat_map(Slice::condense).collect()
}

/// Makes room for more `slices`, if there are too many.
pub fn coarsen(slices: &mut Vec<Slice>) {
    if slices.len() < MAX_SLICES {
        return;
    }
    let newer = slices.split_off(slices.len() - MAX_SLICES / 2);

    // A slice that spans a gap hides that the member was down. But in a crash loop, no two slices
    // are adjacent.
    let is_loop = slices.chunk_by(is_continued).count() > MAX_SLICES / 10;
    let may_merge = if is_loop { |_: &Slice, _: &Slice| true } else { is_continued };
    let mut width = Micros::from_seconds(4).0;
    while slices.len() > MAX_SLICES / 3 {
        *slices = merged(slices, width, may_merge);
        width = width.saturating_mul(4);
    }
    slices.extend(newer);
}
