//! Lessons: links to instructive runs, each with a short explanation.

use serde::{Deserialize, Serialize};

/// An instructive run.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Lesson {
    /// Its name.
    pub title: String,
    /// What happens.
    pub text: String,
    /// What to look for.
    pub look: String,
    /// The run, as the part of the page's address after `?`.
    pub link: String,
    /// The moment at which the page opens, in seconds of the run.
    pub at: f64,
    /// How much of the run is shown then, in milliseconds.
    pub shows_ms: f64,
    /// The event kinds, message causes, message fates and failed checks that must be visible there.
    pub sees: Vec<String>,
    /// The figure that must be lower than in the compared run.
    #[serde(default)]
    pub less: Option<String>,
}

#[derive(Deserialize)]
struct Lessons {
    lesson: Vec<Lesson>,
}

/// All lessons. A test reads them, so that none can be missing here.
pub(super) fn lessons() -> Vec<Lesson> {
    let read: Result<Lessons, _> = toml::from_str(include_str!("lessons.toml"));
    read.map(|lessons| lessons.lesson).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Value, json};

    use super::*;
    use crate::bench::Bench;
    use crate::picture::picture;
    use laconic_raft::Event;
    use laconic_replica::record::{Fact, Record};
    use laconic_sim::delays::Delays;
    use laconic_sim::tune::Experiment;
    use laconic_sim::virtual_time::{Keep, VirtualOptions, run};

    /// All that can be seen between two moments, in microseconds, and the checks that the run
    /// fails.
    fn seen(picture: &Value, from: f64, to: f64) -> BTreeSet<String> {
        let report = &picture["report"];
        let list = |value: &Value| value.as_array().unwrap().clone();
        let word = |value: &Value| value.as_str().unwrap().to_owned();
        let within = |at: &Value| (from..to).contains(&at.as_f64().unwrap());
        let events = list(&report["events"]).into_iter().filter(|event| within(&event["at_us"]));
        let messages = list(&report["space_time"]["messages"]);
        let messages = messages.into_iter().filter(|message| within(&message[0]));
        let told = messages.flat_map(|message| {
            let cause = word(&report["causes"][message[5].as_u64().unwrap() as usize]);
            let fate = word(&report["fates"][message[7].as_u64().unwrap() as usize]["fate"]);
            [cause, fate]
        });
        let failed = list(&picture["outcome"]["checks"]).into_iter();
        let failed = failed.filter(|check| check["passed"] == false);
        events
            .map(|event| word(&event["kind"]))
            .chain(told)
            .chain(failed.map(|check| word(&check["name"])))
            .collect()
    }

    #[test]
    fn each_lesson_shows_what_it_promises() {
        let lessons = lessons();
        assert!(lessons.len() >= 10);
        for Lesson { title, link, at, shows_ms, sees, less, .. } in lessons {
            let picture = json!(picture(&Bench::parse(&link).unwrap(), &|| true).unwrap());
            let seen = seen(&picture, at * 1e6, at * 1e6 + shows_ms * 1e3);
            assert!(!sees.is_empty(), "{title}");
            for promised in sees {
                assert!(seen.contains(&promised), "{title}: no {promised} in {seen:?}");
            }
            let figure = |of: &Value, name: &str| {
                let figures = of["headline"].as_array().unwrap();
                figures.iter().find(|figure| figure["name"] == name).unwrap()["value"].as_f64()
            };
            if let Some(name) = less {
                let [now, before] = [&picture, &picture["before"]].map(|of| figure(of, &name));
                assert!(now < before, "{title}: {name} {now:?}, before {before:?}");
            }
        }
    }

    /// The records of a lesson's run.
    fn records_of(title: &str) -> Vec<Record> {
        let lessons = lessons();
        let lesson = lessons.iter().find(|lesson| lesson.title == title).unwrap();
        let Experiment { scenario, tuning, .. } = &Bench::parse(&lesson.link).unwrap().experiment;
        let seed = form_urlencoded::parse(lesson.link.as_bytes())
            .find_map(|(key, value)| (key == "seed").then(|| value.parse().unwrap()));
        let options = VirtualOptions {
            seed: seed.unwrap_or(1),
            tuning: tuning.clone(),
            precise: false,
            through_codec: false,
            delays: Delays::embedded(),
            records: Keep::Memory,
        };
        run(scenario, &options).unwrap().records
    }

    #[test]
    fn the_old_entry_of_its_lesson_is_on_all_replicas_and_committed_by_none() {
        let records = records_of("An old entry on a majority");
        let is_kill = |record: &Record| matches!(record.fact, Fact::Killed { .. });
        let killed = records.iter().position(is_kill).unwrap();
        let elected = records[killed..].iter().find_map(|record| match record.fact {
            Fact::State(Event::BecameLeader { opened, .. }) => Some((record.source, opened)),
            _ => None,
        });
        let (leader, opened) = elected.unwrap();
        let committed = |records: &[Record]| {
            let through = |record: &Record| match record.fact {
                Fact::State(Event::Committed { through }) => Some(through),
                _ => None,
            };
            records.iter().filter_map(through).collect::<Vec<_>>()
        };
        assert!(committed(&records[..killed]).into_iter().max() < Some(opened - 1));
        let own: Vec<Record> =
            records[killed..].iter().filter(|record| record.source == leader).copied().collect();
        assert_eq!(committed(&own).first(), Some(&opened));
    }

    #[test]
    fn heartbeats_keep_one_leader_through_the_losses_of_their_lesson() {
        let records = records_of("Heartbeats against loss");
        let is_election =
            |record: &&Record| matches!(record.fact, Fact::State(Event::BecameLeader { .. }));
        assert_eq!(records.iter().filter(is_election).count(), 1);
    }
}
