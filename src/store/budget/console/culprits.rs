//! Shows the clients with the largest share of the requests and the bytes.

use laconic_history::Operation::{Connect, NewWatcher};
use laconic_history::counts::Tally;
use laconic_history::{Evidence, Period, Slice, UsageRow};
use laconic_util::words::percent;

use crate::console::markup::{Html, progress_bar, tag};
use crate::console::series::{Unit, slices, total};

const MAX_ROWS: usize = 4;
/// Clients with a smaller share of the requests and the bytes get no row.
const MIN_SHARE: f64 = 0.01;

fn bytes(tally: &Tally) -> u64 {
    total([tally.bytes_written, tally.bytes_returned])
}

/// All that clients asked for. The total lacks new connections and watchers, which have rows too.
fn whole(sum: &Slice) -> Tally {
    let is_action = |row: &&UsageRow| matches!(row.operation, Connect | NewWatcher);
    let mut whole = sum.total;
    sum.sources.iter().filter(is_action).for_each(|row| whole.add(&row.tally));
    whole
}

/// The parts of `source` in the requests and in the bytes of `sum`.
fn shares(source: &UsageRow, sum: &Slice) -> [f64; 2] {
    let whole = whole(sum);
    let part = |of: fn(&Tally) -> u64| of(&source.tally) as f64 / of(&whole).max(1) as f64;
    [part(|tally| tally.requests).min(1.0), part(bytes).min(1.0)]
}

fn row(place: usize, source: &UsageRow, sum: &Slice) -> Html {
    let is_its_only_key = |key: &&UsageRow| {
        let is_own = key.who == source.who && key.what.starts_with(&source.what);
        is_own && key.tally.commits > 0 && key.tally.commits >= source.tally.commits
    };
    let key = sum.keys.iter().filter(|_| source.tally.commits > 0).find(is_its_only_key);
    let what = format!("{} {}", source.operation, key.unwrap_or(source).what);
    let rate = |unit: Unit, amount: u64| unit.words(amount as f64 / sum.period.seconds());
    let details = format!(
        "{} {what}\nrequests: {}\nwritten: {}\nread: {}\nfailed: {}",
        source.who,
        rate(Unit::Rate, source.tally.requests),
        rate(Unit::ByteRate, source.tally.bytes_written),
        rate(Unit::ByteRate, source.tally.bytes_returned),
        rate(Unit::Rate, source.tally.failed),
    );
    let name =
        tag("p").with(tag("b").with(&*source.who)).with(tag("span").class("quiet").with(what));
    let figure =
        |share| tag("span").class("figure").with(percent(share)).with(progress_bar(share, ""));
    let row = tag("div").class("culprit").with_tooltip(format!("culprit-{place}"), &details);
    row.with(name).with_all(shares(source, sum).map(figure))
}

/// The busiest controllers or clients in `period`; `None` if there was no request.
pub fn culprits(evidence: &Evidence, period: Period) -> Option<Html> {
    let sum = Slice::sum(slices(evidence, period));
    // Saved observations count only by client.
    let sources = if sum.sources.is_empty() { &sum.clients } else { &sum.sources };
    let largest = |source: &UsageRow| shares(source, &sum).into_iter().fold(0.0, f64::max);
    let mut sources = Vec::from_iter(sources.iter().filter(|source| largest(source) >= MIN_SHARE));
    sources.sort_by(|one, other| largest(other).total_cmp(&largest(one)));
    sources.truncate(MAX_ROWS);
    let titles = ["requests", "bytes"].map(|title| tag("span").class("figure").with(title));
    let head = tag("div").class("culprit").with(tag("h2").with("Who asks most")).with_all(titles);
    let rows = sources.iter().enumerate().map(|(place, source)| row(place, source, &sum));
    (!sources.is_empty()).then(|| tag("section").with(head).with_all(rows))
}
