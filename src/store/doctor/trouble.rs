//! Makes one entry of each cause, however many members and times it has.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use laconic_history::{Event, Period, Stock, Wait};
use laconic_raft::Micros;
use serde::Serialize;

use crate::blame::reaches;
use crate::scene::{LONGEST_BACKOFF, SECOND, Scene};
use crate::suspect::{Resource, Severity, Sighting, Suspect, runs, runs_within, span};
use crate::symptoms::{self, Symptom, are_an_incident};

/// What was seen this shortly before the end of the period may still go on.
const RECENT: Micros = Micros::from_seconds(3);

/// One cause with all its effects.
#[derive(Clone, Debug, Serialize)]
pub struct Trouble {
    /// Which kind it is. `docs/doctor.md` lists them.
    pub name: &'static str,
    /// The members, the client or the controller that cause it; empty if that is not known.
    pub culprit: String,
    /// What was seen.
    pub words: String,
    /// How much it matters.
    pub severity: Severity,
    /// What clients have suffered from it; empty if nothing.
    pub effect: String,
    /// What to do; empty if nothing.
    pub advice: String,
    /// The members that it is about.
    pub members: Vec<String>,
    /// When it was seen, in order. There is at least one.
    pub periods: Vec<Period>,
    /// Whether it lasted to the end of the period.
    pub is_ongoing: bool,
    /// Whether clients suffered from it up to the end of the period.
    pub is_hurting: bool,
    /// The requests that failed because of it.
    pub failed: u64,
    /// Those that were answered slowly.
    pub slow: u64,
    /// What it blames.
    #[serde(skip)]
    pub resources: Vec<Resource>,
}

impl Trouble {
    /// What is full or piles up, if that is the trouble.
    pub fn stock(&self) -> Option<Stock> {
        Some(match self.name {
            "quota_full" | "quota_filling" => Stock::Quota,
            "disk_full" | "disk_filling" => Stock::Disk,
            "memory_full" => Stock::Memory,
            "watcher_leak" | "many_watchers" => Stock::Watchers,
            "slow_watcher" | "late_watch_events" => Stock::UnsentEvents,
            "lease_leak" => Stock::Leases,
            "lock_queue" | "stuck_lock" => Stock::Waiters,
            "connection_leak" | "many_connections" => Stock::Connections,
            "streams_used_up" => Stock::Streams,
            "certificate_expiring" | "certificate_expired" => Stock::Certificate,
            _ => return None,
        })
    }
}

/// Suspects that are one trouble if they are seen at the same time.
fn family(suspect: &Suspect) -> (&'static str, &str) {
    match suspect.name {
        "slow_leader_disk" | "slow_follower_disk" => ("disk", ""),
        "paused_process" | "throttled_process" | "starved_process" | "swapping_process"
        | "busy_member" | "slow_apply" | "slow_disk_reads" | "disk_filling" => (suspect.name, ""),
        "lost_folder" | "lossy_client_link" | "distant_client" | "login_storm"
        | "connection_churn" => (suspect.name, ""),
        name => (name, &suspect.culprit),
    }
}

/// The distinct `texts`, in their order.
fn distinct<'a>(texts: impl Iterator<Item = &'a String>, separator: &str) -> String {
    let mut seen = BTreeSet::new();
    let new = texts.filter(|text| !text.is_empty() && seen.insert(*text));
    Vec::from_iter(new.map(String::as_str)).join(separator)
}

/// The trouble of suspects that are seen together, the main one first.
fn trouble(scene: &Scene, group: &[Suspect], symptoms: &[Symptom]) -> Trouble {
    let is_incident = are_an_incident(scene, symptoms);
    let own = group.iter().filter_map(|suspect| suspect.severity).max();
    let seen = group.iter().flat_map(|suspect| &suspect.sightings).map(|it| it.period);
    let (within, outside): (Vec<_>, _) = seen.partition(|period| period.overlaps(scene.period));
    let seen = if within.is_empty() { outside } else { within };
    let periods = Vec::from_iter(runs(seen, |period| *period).into_iter().map(span));
    let members = BTreeSet::from_iter(group.iter().flat_map(|suspect| suspect.members.clone()));
    let is_lesser = |one: &&Suspect| {
        let size = |it: &Suspect| (it.severity, it.longest_delay());
        group.iter().any(|other| other.culprit == one.culprit && size(other) > size(one))
    };
    let told = group.iter().filter(|suspect| !is_lesser(suspect)).take(5);
    let mut words = distinct(told.map(|suspect| &suspect.words), " ");
    if family(&group[0]).0 == "disk" && members.len() > 1 {
        words += " These disks are slow at the same time, so they may share a device, a host or \
                  a limit.";
    }
    // A client that cannot connect waits longer before each attempt.
    let backoff = match group[0].name {
        "tls_rejected" => Micros(span(periods.clone()).length().0 * 3 / 4).min(LONGEST_BACKOFF),
        _ => Micros(0),
    };
    let is_recent = |period: &Period| period.until + RECENT + backoff >= scene.period.until;
    let is_ongoing = periods.iter().any(is_recent);
    Trouble {
        name: group[0].name,
        culprit: distinct(group.iter().map(|suspect| &suspect.culprit), ", "),
        words,
        severity: if is_incident { Severity::Hurt } else { own.unwrap_or(Severity::Warning) },
        effect: if symptoms.is_empty() { String::new() } else { symptoms::words(scene, symptoms) },
        advice: group[0].advice.trim().to_owned(),
        members: members.into_iter().map(|rank| scene.name(rank)).collect(),
        is_ongoing,
        is_hurting: if symptoms.is_empty() {
            is_ongoing && own == Some(Severity::Hurt)
        } else {
            is_incident && symptoms.iter().any(|it| is_recent(&it.period))
        },
        periods,
        failed: symptoms.iter().map(Symptom::failed).sum(),
        slow: symptoms.iter().map(|symptom| symptom.slow).sum(),
        resources: group.iter().map(|suspect| suspect.resource.clone()).collect(),
    }
}

/// A suspect for symptoms that have no known cause. It says where their time went.
fn unexplained(scene: &Scene, run: &[Symptom]) -> Suspect {
    let worst = run.iter().max_by_key(|it| (it.delay, it.failed())).expect("a run is not empty");
    let sightings = run.iter().map(|symptom| Sighting::of(symptom.period)).collect();
    let mut suspect = Suspect::new("unexplained", String::new(), sightings);
    let stage = match worst.wait {
        Wait::Queue => "their turn".to_owned(),
        Wait::Leader => "the leader".to_owned(),
        Wait::Disk => "their commit".to_owned(),
        Wait::Follower(rank) => format!("the answer of {}", scene.name(rank)),
        Wait::Quorum => "a quorum".to_owned(),
        Wait::Apply => "earlier entries".to_owned(),
        Wait::Read => "their keys to be read".to_owned(),
        Wait::Send => "their client to take the response".to_owned(),
        Wait::Other => "their own upload, a password check or a thread".to_owned(),
    };
    suspect.words = format!(
        "The cause was not found. Requests waited mostly for {stage}, but no disk, link, CPU or \
         client accounts for that."
    );
    suspect.advice = "See single requests with `laconic trace --endpoints URL`. Save the evidence \
                      for a bug report with `laconic doctor --out FILE`."
        .into();
    if worst.wait == Wait::Send {
        suspect.name = "slow_reader";
        suspect.words = "A client is slow to read its large responses.".into();
        suspect.advice = "Let it read in pages, and check the network to it.".into();
    }
    if let Some(failures) = run.iter().flat_map(|it| &it.failures).max_by_key(|it| it.count) {
        suspect.add(&format!("The error was \"{}\".", failures.text));
    }
    let events = scene.during(worst.member, worst.period).iter().flat_map(|it| &it.events);
    for (_, event) in events {
        if let Event::Slow { words } = event {
            suspect.add(&format!("For example, {words}."));
        }
    }
    suspect
}

/// Suspects that are seen together, and what is blamed on them.
struct Group {
    suspects: Vec<Suspect>,
    symptoms: Vec<Symptom>,
}

/// The groups that are worth a word. The symptoms of the others go to `left`.
fn groups(scene: &Scene, suspects: Vec<Suspect>, left: &mut Vec<Symptom>) -> Vec<Group> {
    let mut families = BTreeMap::<_, Vec<Suspect>>::new();
    for suspect in suspects.into_iter().filter(|it| it.severity.is_some() || it.is_involved) {
        let (kind, culprit) = family(&suspect);
        families.entry((kind, culprit.to_owned())).or_default().push(suspect);
    }
    let mut found = Vec::new();
    for mut suspects in
        families.into_values().flat_map(|all| runs_within(SECOND, all, Suspect::span))
    {
        let symptoms = suspects.iter_mut().flat_map(|it| std::mem::take(&mut it.symptoms));
        let symptoms = Vec::from_iter(symptoms);
        // Beside a clear fault of one member, a slight one of another is chance.
        let longest = suspects.iter().map(Suspect::longest_delay).max().unwrap_or(0);
        suspects.retain(|it| it.severity.is_some() || 3 * it.longest_delay() >= longest);
        suspects
            .sort_by_key(|suspect| (suspect.name != "slow_leader_disk", suspect.members.clone()));
        if suspects.iter().any(|it| it.severity.is_some()) || are_an_incident(scene, &symptoms) {
            found.push(Group { suspects, symptoms });
        } else {
            left.extend(symptoms);
        }
    }
    found
}

/// Merges the troubles with the same name and culprit. The worst one keeps its words.
fn merge_repeats(mut all: Vec<Trouble>) -> Vec<Trouble> {
    all.sort_by_key(|it| Reverse((it.severity, it.is_ongoing, it.failed, it.slow)));
    let mut merged = Vec::<Trouble>::new();
    for one in all {
        // Who has led before a transfer does not matter.
        let is_same = |it: &&mut Trouble| {
            it.name == one.name && (it.culprit == one.culprit || it.name == "transfer")
        };
        match merged.iter_mut().find(is_same) {
            Some(first) => {
                first.periods.extend(one.periods);
                first.periods.sort();
                first.is_ongoing |= one.is_ongoing;
                first.is_hurting |= one.is_hurting;
                first.failed += one.failed;
                first.slow += one.slow;
                first.resources.extend(one.resources);
            }
            None => merged.push(one),
        }
    }
    // A member that is down needs someone first, whatever has slowed more requests.
    merged.sort_by_key(|it| (it.name != "lost_majority", it.name != "missing_member"));
    merged
}

/// The troubles of `suspects`, and of the delays that are `left` without one. The worst is first.
pub fn troubles(scene: &Scene, suspects: Vec<Suspect>, mut left: Vec<Symptom>) -> Vec<Trouble> {
    let mut groups = groups(scene, suspects, &mut left);
    // An incident has stragglers that fit no path, such as the requests behind its backlog.
    let incidents = groups.iter_mut().filter(|group| are_an_incident(scene, &group.symptoms));
    for Group { suspects, symptoms } in incidents {
        let is_near =
            |symptom: &mut Symptom| suspects.iter().any(|it| reaches(it, symptom.window()));
        symptoms.extend(left.extract_if(.., is_near));
    }
    for symptoms in runs(left, |symptom| symptom.period) {
        if are_an_incident(scene, &symptoms) {
            groups.push(Group { suspects: vec![unexplained(scene, &symptoms)], symptoms });
        }
    }
    merge_repeats(groups.iter().map(|it| trouble(scene, &it.suspects, &it.symptoms)).collect())
}
