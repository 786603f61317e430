//! A leader's search for a better successor: several surveys of the voters' round trips and loads,
//! and then a bandwidth test.
//!
//! Small pings show nothing of a link's bandwidth. So in the *bandwidth test*, the chosen member
//! sends each other voter as many bytes as the clients write in some time, and must need at most
//! half of that time. The test also shows how long one write takes on each link, and the member
//! must still be better with that time added.

use std::collections::BTreeMap;

use laconic_raft::{Member, MemberSet, Micros};

use super::clients::RequestKind;
use super::latency::{ClientGroup, LatencyEstimates, MIN_GAIN, ProtocolOptions};
use crate::frame::{LatencyGain, SurveyReport};

/// Leadership moves only to a member that is better in this many consecutive latency surveys, which
/// are this far apart.
const SURVEYS_BEFORE_TRANSFER: u32 = 5;
const SURVEY_INTERVAL: Micros = Micros::from_seconds(4);
/// A new leader needs this long, and this many writes, to know its own speed.
const WARM_UP_TIME: Micros = Micros::from_seconds(10);
const WARM_UP_WRITES: u64 = 10;
/// After a search that found no better leader, the next search waits this long, and for this many
/// writes for each message that the surveys have cost. So surveys add at most 2.5 % to the
/// messages.
const SEARCH_BACKOFF: Micros = Micros::from_seconds(30);
const WRITES_PER_MESSAGE: u64 = 20;
/// A bandwidth test sends as many bytes as the clients write in this time plus this many round
/// trips. TCP's slow start may need two of those round trips, even on a link with high bandwidth.
const BANDWIDTH_TEST_TIME: Micros = Micros::from_millis(100);
const BANDWIDTH_TEST_ROUND_TRIPS: u64 = 4;
/// Even if writes are rare, the test sends an average write, up to this size. A write's time is
/// extrapolated from the padding's time, so a smaller padding would multiply the link's jitter.
const PACKET_BYTES: u64 = 1_400;
/// The most bytes in the padding of a ping.
pub const MAX_PADDING: u64 = 1 << 20;

/// What the leader must do next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SearchStep {
    /// Begin another survey.
    Survey,
    /// Let this member run the bandwidth test.
    TestBandwidth { member: Member, padding: u64 },
    /// Transfer leadership.
    TransferLeadership { to: Member, gain: LatencyGain },
    /// Give up, because no member is better.
    KeepLeadership,
    /// Give up, because the links of the best member have too little bandwidth.
    LowBandwidth,
}

/// The bandwidth test of the member that has won all surveys.
#[derive(Debug)]
struct BandwidthTest {
    member: Member,
    /// The reports of the last survey, whose pings had no padding.
    unpadded_reports: BTreeMap<Member, SurveyReport>,
    /// The size of the average write, divided by the size of the padding.
    write_to_padding_ratio: f64,
    /// How much longer the member's padded pings may take.
    max_extra_delay: Micros,
}

impl BandwidthTest {
    fn is_passed(&self, loaded: &SurveyReport) -> bool {
        let is_in_time = |(rank, unloaded_us): (&u32, &u64)| {
            let limit = unloaded_us.saturating_add(self.max_extra_delay.0);
            loaded.round_trips_us.get(rank).is_some_and(|time_us| *time_us <= limit)
        };
        self.unpadded_reports[&self.member].round_trips_us.iter().all(is_in_time)
    }

    /// The reports of the last survey, with the member's round trips as they would be for an append
    /// that carries one write. A link can have room for all writes, and still delay each of them.
    fn reports_for_writes(&self, loaded: &SurveyReport) -> BTreeMap<Member, SurveyReport> {
        let mut reports = self.unpadded_reports.clone();
        let report = reports.get_mut(&self.member).expect("a candidate has reported");
        for (rank, time_us) in &mut report.round_trips_us {
            let loaded_us = loaded.round_trips_us.get(rank).copied().unwrap_or(u64::MAX);
            let padding_us = loaded_us.saturating_sub(*time_us);
            let write_us = (padding_us as f64 * self.write_to_padding_ratio) as u64;
            *time_us = time_us.saturating_add(write_us);
        }
        reports
    }
}

/// Consecutive latency surveys. Each compares the followers with the leader's best latencies so
/// far, so noise favours the current leader.
#[derive(Debug, Default)]
struct SurveySeries {
    began_at: Micros,
    surveys: u32,
    followers: MemberSet,
    /// The followers that were clearly better in each survey.
    candidates: MemberSet,
    best_leader_latencies: Option<LatencyEstimates>,
    requests: BTreeMap<ClientGroup, u32>,
    writes: u64,
    written_bytes: u64,
    bandwidth_test: Option<BandwidthTest>,
}

impl SurveySeries {
    fn count_requests(&mut self, reports: &BTreeMap<Member, SurveyReport>) {
        for (member, report) in reports {
            let counts = [(RequestKind::Read, report.reads), (RequestKind::Write, report.writes)];
            for (kind, count) in counts {
                let sum = self.requests.entry((*member, kind)).or_default();
                *sum = sum.saturating_add(count.try_into().unwrap_or(u32::MAX));
            }
        }
    }

    /// Drops the candidates that these `reports` rule out, and returns the best remaining one.
    fn compare(
        &mut self,
        leader: Member,
        reports: &BTreeMap<Member, SurveyReport>,
        protocol: ProtocolOptions,
    ) -> Option<Member> {
        // A voter without a report may have clients that a leadership transfer would harm.
        let has_reported =
            |member| reports.get(&member).is_some_and(|it| it.round_trip(leader).is_some());
        if !self.followers.iter().all(has_reported) {
            return None;
        }
        self.count_requests(reports);

        let mut present = LatencyEstimates::with_leader(leader, reports, protocol)?;
        if let Some(earlier) = &self.best_leader_latencies {
            present.keep_minimum(earlier);
        }
        let best = self.best_leader_latencies.insert(present);

        let mut gains = Vec::new();
        for member in self.candidates.iter().filter(|member| reports[member].offers_to_lead) {
            let times = LatencyEstimates::with_leader(member, reports, protocol);
            let gain = times.and_then(|times| times.gain_over(best, &self.requests));
            gains.extend(gain.map(|gain| (member, gain)));
        }
        self.candidates = gains.iter().map(|(member, _)| *member).collect();
        gains.into_iter().min_by_key(|(_, gain)| gain.predicted_us).map(|(member, _)| member)
    }

    fn begin_bandwidth_test(
        &mut self,
        now: Micros,
        member: Member,
        reports: BTreeMap<Member, SurveyReport>,
    ) -> SearchStep {
        let longest_trip = reports[&member].round_trips_us.values().max().copied().unwrap_or(0);
        let time = BANDWIDTH_TEST_TIME
            + Micros(BANDWIDTH_TEST_ROUND_TRIPS * longest_trip.min(SURVEY_INTERVAL.0));
        let bytes_per_us = self.written_bytes as f64 / now.since(self.began_at).0 as f64;
        let written_in_time = (bytes_per_us * time.0 as f64) as u64;

        let write_bytes = self.written_bytes / self.writes.max(1);
        let least_padding = write_bytes.clamp(1, PACKET_BYTES);
        let padding = written_in_time.clamp(least_padding, MAX_PADDING);

        // The test data must arrive in half the time that the clients need to write it, because
        // requests start to queue on a link that is more than half full.
        let allowed = Micros((padding as f64 / bytes_per_us / 2.0) as u64);
        self.bandwidth_test = Some(BandwidthTest {
            member,
            unpadded_reports: reports,
            write_to_padding_ratio: write_bytes as f64 / padding as f64,
            max_extra_delay: allowed,
        });
        SearchStep::TestBandwidth { member, padding }
    }

    /// What the clients would gain under the member of `test`, whose padded pings took the times in
    /// `loaded`. `None` if its links are too narrow for a gain.
    fn gain_after(
        &self,
        test: &BandwidthTest,
        loaded: &SurveyReport,
        protocol: ProtocolOptions,
    ) -> Option<LatencyGain> {
        if !test.is_passed(loaded) {
            return None;
        }
        let reports = test.reports_for_writes(loaded);
        let times = LatencyEstimates::with_leader(test.member, &reports, protocol)?;
        times.gain_over(self.best_leader_latencies.as_ref()?, &self.requests)
    }
}

/// A leader's search for a better successor.
#[derive(Debug, Default)]
pub struct LeaderSearch {
    /// The next step waits until then, and for this many further writes.
    due_at: Micros,
    writes_left: u64,
    survey_number: u64,
    /// The reports of the survey or the bandwidth test in progress, including the leader's own.
    reports: Option<BTreeMap<Member, SurveyReport>>,
    series: Option<SurveySeries>,
    /// Whether an operator has chosen this leader.
    pub is_pinned: bool,
}

impl LeaderSearch {
    /// The search of a leader that is elected now.
    pub fn new(now: Micros) -> LeaderSearch {
        LeaderSearch {
            due_at: now + WARM_UP_TIME,
            writes_left: WARM_UP_WRITES,
            ..LeaderSearch::default()
        }
    }

    /// The leader has appended a write of this size.
    pub const fn on_appended(&mut self, bytes: usize) {
        if let Some(series) = &mut self.series {
            series.writes += 1;
            series.written_bytes += bytes as u64;
        }
    }

    /// The leader has committed this many `writes`.
    pub fn on_writes(&mut self, now: Micros, writes: u64) {
        // Until the time is due, keep one write outstanding. The wait then always ends with a
        // write, so an idle cluster begins no search.
        let least = u64::from(now < self.due_at).min(self.writes_left);
        if writes > 0 {
            self.writes_left = self.writes_left.saturating_sub(writes).max(least);
        }
    }

    /// Whether it is time for the [`LeaderSearch::next_step`].
    pub fn is_due(&self, now: Micros) -> bool {
        now >= self.due_at && self.writes_left == 0 && !self.is_pinned
    }

    /// Whether any member could be clearly better than a leader whose commits take the time
    /// `usual`.
    pub fn may_gain(usual: Micros) -> bool {
        usual >= MIN_GAIN + MIN_GAIN
    }

    /// Drops all results, because leadership must not or need not move now.
    pub fn postpone(&mut self, now: Micros, voters: usize) {
        let surveys = self.series.take().map_or(0, |series| series.surveys);
        let messages = u64::from(surveys) * ((2 * voters + 1) * (voters - 1)) as u64;
        self.reports = None;
        self.writes_left = (messages * WRITES_PER_MESSAGE).max(1);
        self.due_at = now + if surveys == 0 { SURVEY_INTERVAL } else { SEARCH_BACKOFF };
    }

    /// Begins a survey among the leader's `followers`, or the bandwidth test. Returns its number.
    pub fn begin_survey(&mut self, now: Micros, followers: MemberSet) -> u64 {
        let series = self.series.get_or_insert_with(|| SurveySeries {
            began_at: now,
            followers,
            candidates: followers,
            ..SurveySeries::default()
        });
        series.surveys += 1;

        self.reports = Some(BTreeMap::new());
        // The next step waits for a write too, so that a cluster that falls idle is left alone.
        self.writes_left = 1;
        self.due_at = now + SURVEY_INTERVAL;
        self.survey_number += 1;
        self.survey_number
    }

    /// `member` has made its `report` for the survey with this `number`.
    pub fn on_report(&mut self, number: u64, member: Member, report: SurveyReport) {
        if let Some(reports) = self.reports.as_mut().filter(|_| number == self.survey_number) {
            reports.insert(member, report);
        }
    }

    /// Ends the survey of `leader` that is in progress, if there is one. The `unfit` members must
    /// not lead.
    pub fn next_step(
        &mut self,
        now: Micros,
        leader: Member,
        protocol: ProtocolOptions,
        unfit: MemberSet,
    ) -> SearchStep {
        let (Some(reports), Some(series)) = (self.reports.take(), &mut self.series) else {
            return SearchStep::Survey;
        };

        if let Some(test) = &series.bandwidth_test {
            let Some(loaded) = reports.get(&test.member) else { return SearchStep::LowBandwidth };
            return match series.gain_after(test, loaded, protocol) {
                Some(gain) if loaded.offers_to_lead => {
                    SearchStep::TransferLeadership { to: test.member, gain }
                }
                Some(_) => SearchStep::KeepLeadership,
                None => SearchStep::LowBandwidth,
            };
        }

        series.candidates = series.candidates.without(unfit);
        let Some(member) = series.compare(leader, &reports, protocol) else {
            return SearchStep::KeepLeadership;
        };
        if series.surveys < SURVEYS_BEFORE_TRANSFER {
            return SearchStep::Survey;
        }
        series.begin_bandwidth_test(now, member, reports)
    }
}
