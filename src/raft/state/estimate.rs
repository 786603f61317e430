//! Estimates of a link's round trip and loss.

use std::hash::{Hash, Hasher};

use crate::types::Micros;

/// How many of the latest samples the median is taken of.
const WINDOW: usize = 3;

/// Smoothed round trip and its deviation (RFC 6298). Each append is a round with a number, so an
/// answer always tells which send it answers, and Karn's rule needs no code of its own.
///
/// A short network stall must not look like a slow link. Samples therefore do not overlap, so one
/// stall gives one sample. The input is also the median of the latest three samples. If that median
/// doubles or halves, the estimate follows at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct RoundTrip {
    recent: [Micros; WINDOW],
    samples: usize,
    /// When the latest sample came. The next sample must begin later.
    sampled_at: Micros,
    smoothed: Micros,
    deviation: Micros,
}

impl Hash for RoundTrip {
    /// Hashes only what affects decisions: whether there are enough samples, and the latest samples
    /// from oldest to newest.
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let RoundTrip { recent, samples, sampled_at, smoothed, deviation } = self;
        let latest = (*samples..*samples + WINDOW).map(|place| recent[place % WINDOW]);
        latest.for_each(|sample| sample.hash(hasher));
        ((*samples).min(WINDOW), sampled_at, smoothed, deviation).hash(hasher);
    }
}

impl RoundTrip {
    /// Takes the sample of a message sent at `began` and answered at `now`, over `hops` messages
    /// there and back. A direct answer has two.
    pub fn sample(&mut self, began: Micros, now: Micros, hops: usize) {
        if self.samples > 0 && began < self.sampled_at {
            return;
        }
        let took_us = now.since(began).0;
        // Scale a sample from a chain of followers to one round trip. Most replies are direct, and
        // skip the slow division.
        let took_us = if hops == 2 { took_us } else { took_us * 2 / hops.max(1) as u64 };
        let took = Micros(took_us.max(1));
        self.sampled_at = now;
        self.recent[self.samples % WINDOW] = took;
        self.samples += 1;
        let sample = self.median();
        let has_shifted =
            sample > Micros(self.smoothed.0 * 2) || self.smoothed > Micros(sample.0 * 2);
        if self.samples < WINDOW || has_shifted {
            self.smoothed = sample;
            self.deviation = Micros(sample.0 / 2);
        } else {
            let off = self.smoothed.0.abs_diff(sample.0);
            self.deviation = Micros((self.deviation.0 * 3 + off) / 4);
            self.smoothed = Micros((self.smoothed.0 * 7 + sample.0) / 8);
        }
    }

    /// The median of the latest three samples. With only two samples the third is zero, so the
    /// result is the smaller of the two.
    fn median(&self) -> Micros {
        let [one, other, third] = self.recent;
        match self.samples {
            0 | 1 => one,
            _ => one.min(other).max(one.max(other).min(third)),
        }
    }

    /// The smoothed round trip; `None` before the first sample.
    pub fn smoothed(&self) -> Option<Micros> {
        (self.samples > 0).then_some(self.smoothed)
    }

    /// Whether there are enough samples to trust: one alone may be an answer that was held up.
    pub const fn has_enough_samples(&self) -> bool {
        self.samples >= WINDOW
    }

    /// How long to wait for an answer (RFC 6298, section 2): four deviations above the smoothed
    /// round trip, and at least half of it. `None` before the first sample.
    pub fn timeout(&self) -> Option<Micros> {
        let margin = (self.deviation.0 * 4).max(self.smoothed.0 / 2);
        self.smoothed().map(|smoothed| smoothed + Micros(margin))
    }
}

/// The window of the short-term loss estimate, in messages.
const SHORT_WINDOW: u64 = 64;

/// The window of the long-term loss estimate, in messages.
const LONG_WINDOW_MESSAGES: u64 = 1_024;

/// A new leader starts from its predecessor's loss estimate, and weights it like this many observed
/// messages.
const REPORTED_LOSS_WEIGHT: u64 = 200;

/// The most consecutive timeouts that are ever attributed to random message loss rather than to a
/// crash or a partition.
const MAX_TIMEOUTS_BY_LOSS: u8 = 10;

/// A series of timeouts is attributed to random message loss, and not to a crash, while loss would
/// cause it with more than this probability, in parts per million.
pub const MIN_LOSS_PROBABILITY_PPM: u64 = 10_000;

/// The cap on the message loss rate that a leader reports in its appends, in parts per million
/// (rule R29).
pub const MAX_REPORTED_LOSS_PPM: u64 = 500_000;

/// The message loss rate, as exponential averages over about 64 and about 1,024 messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Loss {
    short_term_ppm: u64,
    /// The long-term average.
    long_term_ppm: u64,
    /// The number of observed messages, up to the long window.
    sample_count: u64,
}

impl Loss {
    /// An estimate inherited from the previous leader.
    pub const fn from_reported(parts_per_million: u64) -> Loss {
        Loss {
            short_term_ppm: parts_per_million,
            long_term_ppm: parts_per_million,
            sample_count: REPORTED_LOSS_WEIGHT,
        }
    }

    /// Records that `messages` messages arrived.
    pub fn record_delivered(&mut self, messages: usize) {
        for _ in 0..messages {
            self.short_term_ppm -= self.short_term_ppm / SHORT_WINDOW;
            self.long_term_ppm -= self.next_sample_weight(self.long_term_ppm);
        }
    }

    /// Records that a message was lost.
    pub fn record_lost(&mut self) {
        self.short_term_ppm += (1_000_000 - self.short_term_ppm.min(1_000_000)) / SHORT_WINDOW;
        self.long_term_ppm +=
            self.next_sample_weight(1_000_000 - self.long_term_ppm.min(1_000_000));
    }

    /// Counts one more message, and returns `all` multiplied by that message's weight in the
    /// long-term average.
    const fn next_sample_weight(&mut self, all: u64) -> u64 {
        if self.sample_count < LONG_WINDOW_MESSAGES {
            self.sample_count += 1;
            all / self.sample_count
        } else {
            // Division by a constant is much faster.
            all / LONG_WINDOW_MESSAGES
        }
    }

    /// An upper estimate of the message loss rate, in parts per million. It is the higher of two
    /// values: the long-term average plus two standard deviations, and the short-term average minus
    /// two. It is high while there are few observations.
    pub fn upper_bound_ppm(&self) -> u64 {
        let known = self.sample_count.max(SHORT_WINDOW);
        let average = self.long_term_ppm.min(1_000_000);
        let careful = average + 2 * deviation(average, known) + 2_000_000 / known;
        let recent = self.short_term_ppm.min(1_000_000);
        let risen = recent.saturating_sub(2 * deviation(recent, 2 * SHORT_WINDOW));
        per_message_loss(careful.max(risen).min(1_000_000))
    }

    /// The probability that all of `messages` arrive, in parts per million.
    pub fn delivery_ppm(&self, messages: usize) -> u64 {
        delivery_ppm(self.short_term_ppm, messages)
    }

    /// The probability that all of `messages` arrive, from the long-term estimate.
    pub fn long_term_delivery_ppm(&self, messages: usize) -> u64 {
        delivery_ppm(self.long_term_ppm(), messages)
    }

    /// The long-term message loss rate, in parts per million. One follower's current silence
    /// changes it little. Until 64 messages have been observed, the missing ones count as
    /// delivered.
    pub fn long_term_ppm(&self) -> u64 {
        (self.long_term_ppm * self.sample_count / self.sample_count.max(SHORT_WINDOW))
            .min(1_000_000)
    }

    /// The estimated loss, in parts per million.
    pub const fn parts_per_million(&self) -> u64 {
        self.short_term_ppm
    }
}

/// The standard deviation of a share measured over `messages`, in parts per million.
fn deviation(share_ppm: u64, messages: u64) -> u64 {
    (share_ppm * (1_000_000 - share_ppm) / messages).isqrt()
}

/// Converts counted loss to the loss of a single message. A timeout counts as one lost message, and
/// a reply as two delivered ones. That misses requests which arrived while their reply was lost.
fn per_message_loss(counted_ppm: u64) -> u64 {
    // If each message arrives with probability q, the counted loss is (1 - q^2) / (1 + q^2). Solve
    // that for q.
    let square = (1_000_000 - counted_ppm) * 1_000_000_000_000 / (1_000_000 + counted_ppm);
    1_000_000 - square.isqrt()
}

/// How many consecutive timeouts it takes until random message loss would cause them with a
/// probability of at most `chance_ppm`. `all_arrive_ppm` is the probability that one request and
/// its reply both arrive.
pub fn timeouts_explained_by_loss(all_arrive_ppm: u64, chance_ppm: u64) -> u8 {
    let silence = 1_000_000 - all_arrive_ppm;
    let mut all = silence;
    let mut silences = 1;
    while all > chance_ppm && silences < MAX_TIMEOUTS_BY_LOSS {
        all = all * silence / 1_000_000;
        silences += 1;
    }
    silences
}

/// The probability that all of `messages` arrive, in parts per million.
pub fn delivery_ppm(loss_ppm: u64, messages: usize) -> u64 {
    let one = 1_000_000 - loss_ppm.min(1_000_000);
    (0..messages).fold(1_000_000, |all, _| all * one / 1_000_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sampled(samples: &[u64]) -> RoundTrip {
        let mut trip = RoundTrip::default();
        let mut now = Micros(0);
        for sample in samples {
            trip.sample(now, now + Micros(*sample), 2);
            now += Micros(sample + 1);
        }
        trip
    }

    #[test]
    fn fingerprints_count_samples_only_as_far_as_they_decide_something() {
        let hash = |samples: &[u64]| {
            let mut trip = RoundTrip::default();
            for took in samples {
                trip.sample(trip.sampled_at, trip.sampled_at + Micros(*took), 2);
            }
            trip.sampled_at = Micros(0);
            std::hash::BuildHasher::hash_one(&rustc_hash::FxBuildHasher, trip)
        };
        // After some samples that are all alike the deviation stays as it is.
        assert_eq!(hash(&[7; 9]), hash(&[7; 10]));
        assert_eq!(hash(&[7; 9]), hash(&[7; 99]));
        assert_ne!(hash(&[7; 2]), hash(&[7; 3]));
        assert_ne!(hash(&[7, 7, 8]), hash(&[8, 7, 7]), "the next sample takes the oldest's place");
    }

    #[test]
    fn one_pause_is_no_long_way_but_three_in_a_row_are() {
        let steady = sampled(&[500; 20]).timeout();
        assert_eq!(sampled(&[500; 20]).smoothed(), Some(Micros(500)));
        let mut paused = [500; 20];
        paused[10] = 100_000;
        assert_eq!(sampled(&paused).timeout(), steady);
        paused[11..13].fill(100_000);
        assert_eq!(sampled(&paused[..12]).smoothed(), Some(Micros(100_000)), "two in three");
        assert_eq!(sampled(&paused[..15]).smoothed(), Some(Micros(500)), "and back");
        // A pause at the very beginning is outvoted soon, too.
        assert_eq!(sampled(&[100_000, 500]).smoothed(), Some(Micros(500)));
    }

    #[test]
    fn answers_held_up_together_are_one_sample() {
        let mut trip = sampled(&[500; 10]);
        let before = trip.timeout();
        let begun = Micros(100_000);
        for late in 0..20 {
            trip.sample(begun + Micros(late), Micros(300_000 + late), 2);
        }
        assert_eq!(trip.timeout(), before);
    }

    #[test]
    fn a_chain_of_hops_is_measured_as_what_a_direct_answer_would_take() {
        let mut trip = RoundTrip::default();
        trip.sample(Micros(0), Micros(900), 3);
        assert_eq!(trip.smoothed(), Some(Micros(600)));
    }

    #[test]
    fn the_timeout_of_a_steady_link_stays_above_its_round_trip() {
        let trip = sampled(&[150_000; 200]);
        assert_eq!(trip.smoothed(), Some(Micros(150_000)));
        assert_eq!(trip.timeout(), Some(Micros(225_000)));
    }

    /// RFC 6298: a new sample has weight 1/4 in the deviation and 1/8 in the round trip.
    #[test]
    fn round_trip_and_deviation_are_smoothed_as_the_rfc_says() {
        let after = |samples| (sampled(samples).smoothed(), sampled(samples).timeout());
        let us = |us| Some(Micros(us));
        assert_eq!(after(&[800]), (us(800), us(800 + 4 * 400)));
        assert_eq!(after(&[800; 3]), (us(800), us(800 + 4 * 300)));
        // The median is 800 once more.
        assert_eq!(after(&[800, 800, 800, 1_000]), (us(800), us(800 + 4 * 225)));
        assert_eq!(after(&[800, 800, 800, 1_000, 1_000]), (us(825), us(825 + 4 * 218)));
        assert_eq!(after(&[800, 800, 800, 600, 600]), (us(775), us(775 + 4 * 218)));
    }

    /// A tenth of 100 messages: a standard deviation is 3 %, and two messages more may be lost.
    #[test]
    fn the_upper_loss_estimate_is_two_standard_deviations_above_the_average() {
        let mut loss = Loss::default();
        for message in 0..100 {
            if message % 10 == 9 { loss.record_lost() } else { loss.record_delivered(1) }
        }
        let expected = per_message_loss(100_000 + 2 * 30_000 + 20_000);
        assert!(loss.upper_bound_ppm().abs_diff(expected) < 500, "{}", loss.upper_bound_ppm());
    }

    /// Requests and replies are lost at the same rate.
    #[test]
    fn silences_count_as_the_loss_of_one_message() {
        for loss_ppm in [0, 10_000, 100_000, 400_000, 900_000] {
            let arrive = 1.0 - loss_ppm as f64 / 1e6;
            let lost = 1.0 - arrive * arrive;
            let arrived = 2.0 * arrive * arrive;
            let counted = (lost / (lost + arrived) * 1e6).round() as u64;
            assert!(per_message_loss(counted).abs_diff(loss_ppm) <= 5, "{counted}");
        }
        assert_eq!(per_message_loss(1_000_000), 1_000_000);
    }

    /// A rise of the loss shows first in the short memory.
    #[test]
    fn the_upper_loss_estimate_rises_soon_but_not_with_each_message() {
        let mut loss = Loss { sample_count: LONG_WINDOW_MESSAGES, ..Loss::default() };
        (0..2).for_each(|_| loss.record_lost());
        assert!(loss.upper_bound_ppm() < 10_000, "{}", loss.upper_bound_ppm());
        (0..30).for_each(|_| loss.record_lost());
        assert!(loss.upper_bound_ppm() > 150_000, "{}", loss.upper_bound_ppm());
        // Half of twice 64 messages: a standard deviation is 4.4 %.
        let half =
            Loss { short_term_ppm: 500_000, long_term_ppm: 0, sample_count: LONG_WINDOW_MESSAGES };
        assert_eq!(half.upper_bound_ppm(), per_message_loss(500_000 - 2 * 44_194));
    }

    #[test]
    fn the_upper_loss_estimate_comes_down_as_more_is_known() {
        let mut loss = Loss::default();
        assert!(loss.upper_bound_ppm() >= 30_000, "nothing is known");
        let mut bound = |messages| {
            for message in 0..messages {
                if message % 5 == 0 { loss.record_lost() } else { loss.record_delivered(1) }
            }
            loss.upper_bound_ppm()
        };
        let few = bound(30);
        let many = bound(2_000);
        assert!(few > 280_000 && (200_000..260_000).contains(&many), "{few} {many}");
    }

    #[test]
    fn loss_follows_what_is_lost() {
        let mut loss = Loss::default();
        for message in 0..2_000 {
            if message % 5 == 0 { loss.record_lost() } else { loss.record_delivered(1) }
        }
        assert!((150_000..250_000).contains(&loss.parts_per_million()), "{loss:?}");
    }

    #[test]
    fn a_round_trip_is_sure_from_the_third_sample_on() {
        assert_eq!((sampled(&[]).smoothed(), sampled(&[]).has_enough_samples()), (None, false));
        assert!(!sampled(&[100, 100]).has_enough_samples());
        assert!(sampled(&[100, 100, 100]).has_enough_samples());
    }

    #[test]
    fn a_sample_may_begin_when_the_one_before_has_come() {
        let mut trip = RoundTrip::default();
        trip.sample(Micros(0), Micros(100), 2);
        trip.sample(Micros(99), Micros(999), 2);
        assert_eq!(trip.samples, 1, "they overlap");
        trip.sample(Micros(100), Micros(200), 2);
        assert_eq!(trip.samples, 2);
    }

    #[test]
    fn twice_as_long_or_half_as_long_is_no_shift_yet() {
        let smoothed = |samples: &[u64]| sampled(samples).smoothed();
        assert_eq!(smoothed(&[100, 100, 100, 200, 200]), Some(Micros((100 * 7 + 200) / 8)));
        assert_eq!(smoothed(&[100, 100, 100, 201, 201]), Some(Micros(201)));
        assert_eq!(smoothed(&[200, 200, 200, 100, 100]), Some(Micros((200 * 7 + 100) / 8)));
        assert_eq!(smoothed(&[200, 200, 200, 99, 99]), Some(Micros(99)));
    }

    #[test]
    fn the_long_memory_of_loss_holds_so_many_messages_and_no_more() {
        let full = Loss {
            sample_count: LONG_WINDOW_MESSAGES,
            long_term_ppm: 1_000_000,
            ..Loss::default()
        };
        let mut loss = full;
        loss.record_delivered(1);
        assert_eq!(loss.long_term_ppm, 1_000_000 - 1_000_000 / LONG_WINDOW_MESSAGES);
        let mut loss = Loss { sample_count: LONG_WINDOW_MESSAGES - 1, ..full };
        loss.record_delivered(1);
        let expected = (LONG_WINDOW_MESSAGES, 1_000_000 - 1_000_000 / LONG_WINDOW_MESSAGES);
        assert_eq!((loss.sample_count, loss.long_term_ppm), expected);
    }
}
