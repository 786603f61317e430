//! The results of the replays as sentences and tables.

use laconic_advice::scorecard_table;
use laconic_util::blocks::{Block, heading, table};
use laconic_util::words::{number, percent, rough, size};

use super::answer::Replays;
use super::figures::{FAILING_SHARE, Figures};
use super::measure::Accuracy;
use super::what_if::WhatIf;

const SECONDS_PER_DAY: f64 = 86_400.0;
/// The smallest relative change that is reported. A smaller one is within the error of a replay.
const MIN_NOTABLE_CHANGE: f64 = 0.1;

impl Accuracy {
    /// How far the replay is from the observation, and what follows from that.
    pub(crate) fn words(&self) -> Option<String> {
        let errors = [
            (self.messages, "messages"),
            (self.syncs, "syncs"),
            (self.p50, "the median"),
            (self.p99, "the p99"),
        ];
        let known = errors.into_iter().filter_map(|(error, name)| {
            Some(format!("{:+} % in {name}", (error? * 100.0).round() as i64))
        });
        let known = Vec::from_iter(known);

        let mut sentences = Vec::new();
        if !known.is_empty() {
            sentences
                .push(format!("A replay of the unchanged cluster is off by {}.", known.join(", ")));
        }
        if let Some((low, high)) = self.unsteady_median_us {
            let [low, high] = [low, high].map(|time| rough(time.0 as f64));
            sentences.push(format!(
                "The median lies between two kinds of requests, so chance moves it from {low} to \
                 {high}."
            ));
        }
        if !self.has_arrivals {
            sentences.push("Only the rates of the requests are known, not their times.".to_owned());
        }
        if !self.has_true_latency {
            let rough = if self.has_true_counts { "" } else { ", and its counts are rough" };
            sentences.push(format!(
                "That is too far, as on a machine without spare CPU, so it promises no \
                 latency{rough}."
            ));
        }
        (!sentences.is_empty()).then(|| sentences.join(" "))
    }
}

impl Replays {
    /// What the what-if or else the advice does, in one sentence. The report has that many
    /// `findings`.
    pub(crate) fn gain(&self, findings: usize) -> String {
        if let Some(WhatIf { changes, figures, .. }) = &self.what_if {
            let changes = changes.join(", ");
            if figures.failed_share >= FAILING_SHARE {
                let share = percent(figures.failed_share);
                return format!("With {changes}, {share} of the requests would fail.");
            }
            return format!(
                "With {changes}, the cluster would send {} messages and make {} syncs a second.",
                number(figures.messages_per_second, 0),
                number(figures.syncs_per_second, 0),
            );
        }
        let Some(advised) = &self.advised else {
            return match findings {
                0 => "The replays found no better settings.".to_owned(),
                _ => "The replays found no better settings, but there is other advice.".to_owned(),
            };
        };

        let before = &self.unchanged;
        // If the present median is unstable, use the lower end of its range. That neither
        // overstates a gain nor understates a loss.
        let median = self.accuracy.unsteady_median_us.map(|(low, _)| low).or(before.p50_us);
        let medians = median.zip(advised.p50_us).unwrap_or_default();
        let costs = [
            (before.messages_per_second, advised.messages_per_second, "the messages"),
            (before.syncs_per_second, advised.syncs_per_second, "the syncs"),
            (medians.0.0 as f64, medians.1.0 as f64, "the median time"),
        ];
        let savings = costs
            .into_iter()
            .filter(|(before, after, _)| *after < before * (1.0 - MIN_NOTABLE_CHANGE));
        let savings = savings
            .map(|(before, after, name)| format!("{} of {name}", percent(1.0 - after / before)));
        match Vec::from_iter(savings).join(" and ") {
            savings if savings.is_empty() => {
                "Other settings would serve the clients better.".to_owned()
            }
            savings if medians.1.0 as f64 > medians.0.0 as f64 * (1.0 + MIN_NOTABLE_CHANGE) => {
                let delay = rough(medians.1.since(medians.0).0 as f64);
                format!("The advised changes would save {savings}, and add {delay} to the median.")
            }
            savings => format!("The advised changes would save {savings}."),
        }
    }

    /// The heading of their figures.
    pub(crate) fn title(&self) -> String {
        match (&self.what_if, &self.advised) {
            (Some(what_if), _) => format!("What if {}?", what_if.changes.join(", ")),
            (None, Some(_)) => "The price, before and after".to_owned(),
            (None, None) => "The replay".to_owned(),
        }
    }

    /// The replay to set beside the unchanged one, with its name.
    pub(crate) fn after(&self) -> Option<(&'static str, &Figures)> {
        match &self.what_if {
            Some(what_if) => Some(("what if", &what_if.figures)),
            None => Some(("advised", self.advised.as_ref()?)),
        }
    }
}

/// The cluster as observed, as replayed, and after the what-if or else after the advice.
pub fn price(replays: &Replays) -> Vec<Block> {
    let all = [("observed", &replays.observed), ("replayed", &replays.unchanged)];
    let all =
        Vec::from_iter(all.into_iter().chain(replays.after()).map(|it| (it.0, it.1.scorecard())));
    let columns = Vec::from_iter(all.iter().map(|(name, figures)| (*name, figures)));

    let mut words = replays.accuracy.words().unwrap_or_default();
    if let Some((_, after)) = replays.after().filter(|(_, it)| it.failed_share > 0.0) {
        words +=
            &format!(" After the change, {} of the requests fail.", percent(after.failed_share));
    }
    let mut blocks = vec![heading(&replays.title()), scorecard_table(&columns)];
    blocks.extend((!words.is_empty()).then_some(Block::Paragraph(words)));
    if let Some(what_if) = &replays.what_if {
        let spots = what_if.blind_spots.iter().map(|spot| (*spot).to_owned());
        blocks.extend([heading("What the replay cannot predict"), Block::List(spots.collect())]);
    }
    blocks
}

/// The bytes on each link, before and after.
pub fn links(replays: &Replays) -> Vec<Block> {
    let columns =
        Vec::from_iter([("replayed", &replays.unchanged)].into_iter().chain(replays.after()));
    let mut pairs = Vec::new();
    for link in columns.iter().flat_map(|(_, figures)| &figures.links) {
        // Followers send each other nothing while they have a leader.
        if link.bytes_per_second > 0.0 && !pairs.contains(&(&link.from, &link.to)) {
            pairs.push((&link.from, &link.to));
        }
    }
    if pairs.is_empty() {
        return Vec::new();
    }

    let row = |(from, to): (&String, &String)| {
        let cells = columns.iter().map(|(_, figures)| {
            let link = figures.links.iter().find(|link| link.from == *from && link.to == *to);
            link.map_or("-".to_owned(), |link| {
                size((link.bytes_per_second * SECONDS_PER_DAY) as u64)
            })
        });
        [from.clone(), to.clone()].into_iter().chain(cells).collect()
    };
    let head = Vec::from_iter(["from", "to"].into_iter().chain(columns.iter().map(|it| it.0)));
    vec![heading("Bytes a day by link"), table(&head, 2, pairs.into_iter().map(row).collect())]
}
