//! The advice in sentences.

use laconic_advice::Measure;
use laconic_raft::Micros;
use laconic_util::words::{counted, in_unit, rough};

use crate::advice::{LONGEST_USEFUL, TOLERATED_PER_DAY, TimerAdvice, Verdict};
use crate::model::{Origin, Stalls, Timers};

const PERIOD_UNITS: [(&str, f64); 4] =
    [("s", 1.0), ("min", 60.0), ("h", 3_600.0), ("days", 86_400.0)];
/// A rate from fewer events can be wrong by more than a factor of two.
const MIN_TELLING_STALLS: u64 = 10;
/// Backups, defragmentations and other causes of stalls recur within this time.
const TELLING_PERIOD: Micros = Micros::from_seconds(7 * 86_400);

fn shown(length: Micros) -> String {
    rough(length.0 as f64)
}

impl Timers {
    /// The flags that set these timers.
    pub fn flags(self) -> String {
        let [heartbeat, timeout] = [self.heartbeat, self.timeout].map(|it| it.0 / 1_000);
        format!("--heartbeat-interval={heartbeat} --election-timeout={timeout}")
    }
}

impl TimerAdvice {
    /// The stalls that can cause an election with the present timers, the longest last.
    fn harmful_stalls(&self) -> Vec<Stalls> {
        let measured = &self.measured;
        let mut all = measured.hidden_stalls();
        all.extend(measured.harmful(&measured.stalls).cloned());
        all.sort_by_key(|stalls| stalls.up_to);
        all
    }

    /// What to do, in one or two sentences.
    pub fn action(&self) -> String {
        let flags = self.advised.timers.flags();
        let step = match self.verdict {
            Verdict::Keep if self.present.timers == Timers::DEFAULT => {
                format!("Keep etcd's default timers, {flags}.")
            }
            Verdict::Keep => format!("Keep the present timers, {flags}."),
            Verdict::Lengthen => {
                // The doctor quotes only these words, which must not shorten an unseen timeout.
                let is_known = self.measured.origin == Origin::Known;
                let condition = if is_known { "" } else { " if their timeout is shorter" };
                format!("Restart the members one at a time with {flags}{condition}.")
            }
            Verdict::NoTimeoutHelps => {
                let (longest, remedy) = (shown(LONGEST_USEFUL), self.remedy());
                return format!("No --election-timeout up to {longest} helps, so {remedy}.");
            }
        };

        if self.advised.elections_per_day <= TOLERATED_PER_DAY {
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
        match self.harmful_stalls().last() {
            Some(stalls) if !stalls.member.is_empty() => {
                format!("fix the disk of {}", stalls.member)
            }
            _ => "fix the disks, the CPUs or the network".to_owned(),
        }
    }

    fn stall_words(&self) -> String {
        let harmful = Vec::from_iter(self.measured.harmful(&self.measured.stalls));
        let count = harmful.iter().map(|stalls| stalls.count).sum();
        match harmful.iter().max_by_key(|stalls| stalls.up_to) {
            Some(Stalls { member, up_to, .. }) if member.is_empty() => format!(
                "The leader fell silent {}, for up to {}.",
                counted(count, "time", "times"),
                shown(*up_to),
            ),
            Some(Stalls { member, up_to, .. }) => format!(
                "A leader sends no heartbeat while it syncs its WAL, and {} may have outlasted \
                 the timeout. The longest, at {member}, took about {}.",
                counted(count, "sync", "syncs"),
                shown(*up_to),
            ),
            None => "No sync is known to have outlasted the timeout.".to_owned(),
        }
    }

    fn hidden_stall_words(&self) -> Option<String> {
        let hidden = self.measured.hidden_stalls();
        let Stalls { member, up_to, .. } = hidden.iter().max_by_key(|stalls| stalls.up_to)?;
        let cause = match self.measured.late_heartbeats {
            _ if !member.is_empty() => format!(
                "The commits of the database show that a disk stalled for about {}, at {member}.",
                shown(*up_to)
            ),
            Some(0) => "No heartbeat left late, so suspect the network.".to_owned(),
            Some(_) => "Heartbeats left late, so suspect a lack of CPU.".to_owned(),
            None => "Suspect the network or a lack of CPU.".to_owned(),
        };
        Some(format!(
            "The syncs do not explain {} of these changes. {cause} No metric times such a silence \
             itself, so measure again after any change.",
            self.measured.unexplained_elections()
        ))
    }

    /// What was measured that speaks for this advice.
    pub fn reason(&self) -> String {
        let measured = &self.measured;
        let mut sentences = Vec::new();

        let timeout = self.present.timers.timeout;
        match measured.round_trip.map(shown) {
            Some(trip) if timeout < measured.shortest_timeout() => sentences.push(format!(
                "A round trip takes {trip}, and a vote {}, so a timeout of {} is too short.",
                shown(Micros(measured.shortest_timeout().0 / 2)),
                shown(timeout),
            )),
            Some(trip) => sentences.push(format!("A round trip takes {trip}.")),
            None => sentences.push("No round trip was measured yet.".to_owned()),
        }

        sentences.push(self.stall_words());
        let changes = counted(measured.elections, "time", "times");
        sentences.push(match measured.elections {
            0 => "The leader did not change.".to_owned(),
            _ => format!("The leader changed {changes}."),
        });
        sentences.extend(self.hidden_stall_words());
        sentences.extend(self.shorter_words());
        sentences.join(" ")
    }

    /// What half the present timeout, or less, would gain. That is no advice, because a long
    /// timeout also hides the silences that no metric shows.
    fn shorter_words(&self) -> Option<String> {
        let lengths = Timers::DEFAULT.timeout..=Micros(self.present.timers.timeout.0 / 2);
        let mut shorter = self.curve.iter().filter(|it| lengths.contains(&it.timers.timeout));
        let enough = shorter.find(|it| it.elections_per_day <= TOLERATED_PER_DAY)?;
        Some(format!(
            "For the measured stalls, a timeout of {} is enough. A failover would then take about \
             {}, not {}.",
            shown(enough.timers.timeout),
            shown(enough.failover),
            shown(self.present.failover),
        ))
    }

    /// What the advised timers gain, and what else they change; `None` if the timers stay.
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

    /// Whether the period is too short to include the causes of stalls that recur only weekly.
    pub fn is_provisional(&self) -> bool {
        self.measured.period < TELLING_PERIOD
    }

    /// For how long the cluster was measured, and how sure the advice is therefore.
    pub fn certainty(&self) -> String {
        let period = self.measured.period;
        let length = in_unit(period.as_seconds(), &PERIOD_UNITS, 1);
        let harmful: u64 = self.harmful_stalls().iter().map(|stalls| stalls.count).sum();

        let mut words = format!("The measurements cover {length}.");
        if self.measured.unmeasured_voters > 0 {
            words += &format!(
                " They lack {} of the {} members, whose stalls may need a longer timeout.",
                self.measured.unmeasured_voters, self.measured.voters,
            );
        }
        if (1..MIN_TELLING_STALLS).contains(&harmful) {
            words += " With so few stalls, the number of elections is only a rough guess.";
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
        let timeout = shown(self.present.timers.timeout);
        match self.measured.origin {
            Origin::Known => None,
            Origin::NotOnCommandLine => Some(format!(
                "The members' command lines set no election timeout, so {timeout} is assumed. \
                 etcd's environment and its configuration file cannot be read from outside."
            )),
            Origin::Assumed => Some(format!(
                "The present election timeout cannot be read, so {timeout} is assumed."
            )),
        }
    }
}
