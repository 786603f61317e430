//! The advice in sentences.

use laconic_advice::Measure;
use laconic_raft::Micros;
use laconic_util::words::{counted, in_unit, rough};

use crate::advice::{LONGEST_USEFUL, TOLERATED_PER_DAY, TimerAdvice, Verdict};
use crate::forecast::Prediction;
use crate::model::{Origin, Stalls, Timers};

const PERIOD_UNITS: [(&str, f64); 4] =
    [("s", 1.0), ("min", 60.0), ("h", 3_600.0), ("days", 86_400.0)];
/// A rate from fewer events can be wrong by more than a factor of two.
const MIN_TELLING_ELECTIONS: u64 = 10;
/// Backups, defragmentations and other causes of stalls recur within this time.
const TELLING_PERIOD: Micros = Micros::from_seconds(7 * 86_400);
/// The default of `--leader-elect-renew-deadline`. A controller of Kubernetes exits if it cannot
/// renew its lease for this long.
const RENEW_DEADLINE: Micros = Micros::from_seconds(10);

/// A predicted time for people.
pub fn shown(length: Micros) -> String {
    rough(length.0 as f64)
}

impl Timers {
    /// Both timers, as a part of a sentence.
    pub(crate) fn words(self) -> String {
        format!("heartbeats every {}, a timeout of {}", shown(self.heartbeat), shown(self.timeout))
    }
}

impl TimerAdvice {
    fn longest_cause(&self) -> Option<Stalls> {
        self.measured.causes().into_iter().max_by_key(|stalls| stalls.up_to)
    }

    /// What to do, in one or two sentences. The doctor quotes only these, so they must be safe by
    /// themselves.
    pub fn action(&self) -> String {
        let (measured, timers) = (&self.measured, self.advised.timers);
        let is_known = measured.origin == Origin::Known;
        let step = match self.verdict {
            Verdict::Keep if !is_known => "No change of the timers is advised.".to_owned(),
            Verdict::Keep if timers == Timers::DEFAULT => {
                format!("Keep etcd's default timers: {}.", timers.words())
            }
            Verdict::Keep => format!("Keep the present timers: {}.", timers.words()),
            Verdict::Lengthen => {
                let condition = if is_known { "" } else { ", if their timeout is shorter" };
                format!("{}{condition}.", timers.step(measured.places))
            }
            Verdict::NoTimeoutHelps => {
                let (longest, remedy) = (shown(LONGEST_USEFUL), self.remedy());
                return format!("No election timeout up to {longest} helps, so {remedy}.");
            }
            Verdict::Unknown => {
                return "Whether other timers would help is unknown, because nothing has measured \
                        for how long the leaders were silent."
                    .to_owned();
            }
        };

        if measured.per_day(measured.caused_elections(timers)) <= TOLERATED_PER_DAY {
            return step;
        }
        format!(
            "{step} No timeout helps against the longest stalls without a much slower failover, \
             so {}.",
            self.remedy()
        )
    }

    /// What would end the longest stalls.
    fn remedy(&self) -> String {
        match self.longest_cause().filter(|stalls| !stalls.member.is_empty()) {
            Some(stalls) if stalls.is_of_disk => format!("fix the disk of {}", stalls.member),
            Some(stalls) => format!("find what pauses {}", stalls.member),
            None => "fix the disks, the CPUs or the network".to_owned(),
        }
    }

    fn round_trip_words(&self) -> String {
        let (timeout, shortest) = (self.present.timers.timeout, self.measured.shortest_timeout());
        match self.measured.round_trip.map(shown) {
            Some(trip) if timeout < shortest => format!(
                "A round trip takes {trip}, and a vote {}, so a timeout of {} is too short.",
                shown(Micros(shortest.0 / 2)),
                shown(timeout),
            ),
            Some(trip) => format!("A round trip takes {trip}."),
            None => "The round trip is unknown, so the failover may take longer.".to_owned(),
        }
    }

    fn election_words(&self) -> String {
        let measured = &self.measured;
        let mut words = match (measured.elections, measured.other_changes) {
            (0, 0) => return "The leader did not change.".to_owned(),
            (0, _) => return "The leader changed only on request or in a restart.".to_owned(),
            (count, 0) => format!("The leader changed {}.", counted(count, "time", "times")),
            (count, _) => format!(
                "Apart from requests and restarts, the leader changed {}.",
                counted(count, "time", "times")
            ),
        };
        if let Some(Stalls { member, up_to, is_of_disk, .. }) = self.longest_cause() {
            let place = if member.is_empty() { member } else { format!(", at {member},") };
            words += &format!(
                " Measured silences of a leader explain {} of these changes. The longest{place} \
                 took about {}{}.",
                measured.explained_elections(),
                shown(up_to),
                if is_of_disk { ", and was a stall of the disk" } else { "" },
            );
        }
        words
    }

    /// Says why stalls that outlast the timeout have caused few elections or none.
    fn harmless_stall_words(&self) -> Option<String> {
        let measured = &self.measured;
        if measured.shared_stalls > 0 {
            return Some(format!(
                "Several members stalled at once {}, as on shared storage. That stops the \
                 followers' timers too, and caused no election.",
                counted(measured.shared_stalls, "time", "times")
            ));
        }
        let is_far_fewer = measured.expected_elections() > 2.0 * (measured.elections as f64 + 1.0);
        let other =
            if measured.origin == Origin::Known { "" } else { ", or the timeout is longer" };
        is_far_fewer.then(|| {
            format!(
                "The long syncs caused far fewer elections than their lengths suggest. They may \
                 have hit followers, or all members at once, as on shared storage{other}."
            )
        })
    }

    /// What was measured that speaks for this advice.
    pub fn reason(&self) -> String {
        let mut sentences = vec![self.round_trip_words(), self.election_words()];
        sentences.extend(self.harmless_stall_words());
        sentences.extend(self.shorter_words());
        sentences.join(" ")
    }

    /// Why some forecasts are unknown, and what would measure them; `None` if all are known.
    pub fn unmeasured(&self) -> Option<String> {
        let what = match self.measured.unexplained_elections() {
            _ if self.curve.iter().all(|it| it.elections.is_some()) => return None,
            0 => "Heartbeats left late, and nothing has measured by how much".to_owned(),
            count => format!(
                "Nothing has measured the silence before {}, whose cause may be the disk, the CPU \
                 or the network",
                counted(count, "election", "elections")
            ),
        };
        Some(format!(
            "{what}. So the elections with other timeouts are unknown. The logs of all members \
             mostly show such silences, and the metrics show a disk that stalls in a write."
        ))
    }

    /// What half the present timeout, or less, would gain. That is no advice, because a long
    /// timeout also hides the silences that no metric shows.
    fn shorter_words(&self) -> Option<String> {
        if self.is_provisional() || self.measured.origin != Origin::Known {
            return None;
        }
        let lengths = Timers::DEFAULT.timeout..=Micros(self.present.timers.timeout.0 / 2);
        let is_calm =
            |it: &&Prediction| it.elections_per_day.is_some_and(|it| it <= TOLERATED_PER_DAY);
        let enough =
            self.curve.iter().filter(is_calm).find(|it| lengths.contains(&it.timers.timeout))?;
        Some(format!(
            "For the measured stalls, a timeout of {} is enough. A failover would then take about \
             {}, not {}.",
            shown(enough.timers.timeout),
            shown(enough.failover),
            shown(self.present.failover),
        ))
    }

    /// What else the advised timers change; `None` if the timers stay.
    pub fn price(&self) -> Option<String> {
        if self.verdict != Verdict::Lengthen {
            return None;
        }

        let (before, after) = (self.present, self.advised);
        Some(format!(
            "With those timers, a failover takes about {}, not {}. The shortest lease becomes {}, \
             and a request that gets no answer fails after {}. Writes still wait for a stalled \
             leader.",
            shown(after.failover),
            shown(before.failover),
            shown(after.timers.shortest_lease()),
            shown(after.timers.request_timeout()),
        ))
    }

    /// A warning if a failover with the advised timers can outlast the controllers' leases. A
    /// follower waits for up to two timeouts.
    pub fn lease_warning(&self) -> Option<String> {
        let longest = self.advised.timers.timeout + self.advised.timers.timeout;
        (longest > RENEW_DEADLINE).then(|| {
            format!(
                "A failover can take {}, but Kubernetes' controllers exit if they cannot renew \
                 their leases for {}. First raise their --leader-elect-renew-deadline above that \
                 failover, and their --leader-elect-lease-duration above that deadline.",
                shown(longest),
                shown(RENEW_DEADLINE),
            )
        })
    }

    /// The forms of the advised timers, if it is not known which of them the members use.
    pub fn forms(&self) -> Option<String> {
        let is_open = self.verdict == Verdict::Lengthen && self.measured.places.is_none();
        is_open.then(|| self.advised.timers.all_forms())
    }

    /// Whether the period is too short to include the causes of stalls that recur only weekly.
    pub fn is_provisional(&self) -> bool {
        self.measured.period < TELLING_PERIOD
    }

    /// For how long the cluster was measured, and how sure the advice is therefore.
    pub fn certainty(&self) -> String {
        let period = self.measured.period;
        let length = in_unit(period.as_seconds(), &PERIOD_UNITS, 1);

        let mut words = format!("The measurements cover {length}.");
        if self.measured.unmeasured_voters > 0 {
            words += &format!(
                " They lack {} of the {} members, which may have longer stalls. A learner or a \
                 removed member can be among those.",
                self.measured.unmeasured_voters, self.measured.voters,
            );
        }
        if (1..MIN_TELLING_ELECTIONS).contains(&self.measured.elections) {
            words += " With so few elections, their number in a day is only a rough guess.";
        }
        if self.is_provisional() {
            // An event that was not seen in a period has, with 95 % confidence, a rate below this.
            let unseen = Measure::NeedlessElectionsPerDay.format(Stalls::daily(3, period));
            words += &format!(
                " Longer stalls that come up to {unseen} times a day could have been missed, so \
                 the advice is provisional until the measurements cover a week."
            );
        } else {
            words += " That is long enough to include weekly jobs, such as a defragmentation.";
        }
        words
    }

    /// Why the present timers may be other ones; `None` if they are known.
    pub fn doubt(&self) -> Option<String> {
        let Timers { heartbeat, timeout } = self.present.timers;
        let timeout = shown(timeout);
        let mut words = match self.measured.origin {
            Origin::Known => return None,
            Origin::NotOnCommandLine => format!(
                "The members' command lines do not show the election timeout, so {timeout} is \
                 assumed."
            ),
            Origin::Assumed => {
                format!("The present election timeout cannot be read, so {timeout} is assumed.")
            }
        };
        if self.measured.is_heartbeat_known {
            words += &format!(" The heartbeats come every {}.", shown(heartbeat));
        }
        Some(words)
    }
}
