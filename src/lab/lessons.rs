//! Lessons: real runs, explained in captioned steps.

use serde::{Deserialize, Serialize};

/// A run, and the steps that explain it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Lesson {
    /// Its name in URLs.
    id: String,
    title: String,
    /// The idea, and the words that the captions need.
    intro: String,
    /// The run's settings, as in the page's URL.
    link: String,
    /// The settings of a run that is shown beside it.
    against: Option<String>,
    /// The names of that run and of this one.
    sides: Option<[String; 2]>,
    /// The figure that must be lower than in that run.
    less: Option<String>,
    /// What the ring draws besides roles and messages.
    shows: Vec<Detail>,
    /// The event kinds, message causes, message fates and failed checks that the steps must show.
    sees: Vec<String>,
    steps: Vec<Step>,
}

/// An optional part of the ring.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Detail {
    Clients,
    Lease,
    Log,
    Term,
    Timer,
}

/// A window of the run, with its caption.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    from_ms: f64,
    to_ms: f64,
    /// The ranks of the highlighted replicas.
    look: Vec<u8>,
    /// If set, the ring shows only the messages of the request that was sent at this time.
    request_ms: Option<f64>,
    /// What happens in the window, or holds at its end.
    caption: String,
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
    use crate::picture::picture;
    use crate::settings::Settings;
    use laconic_raft::Event;
    use laconic_records::{Fact, Record};

    /// All that can be seen between two moments, and the checks that the run fails.
    fn visible(picture: &Value, from_ms: f64, to_ms: f64) -> BTreeSet<String> {
        let report = &picture["report"];
        let list = |value: &Value| value.as_array().unwrap().clone();
        let word = |value: &Value| value.as_str().unwrap().to_owned();
        let within = |at: &Value| (from_ms..=to_ms).contains(&(at.as_f64().unwrap() / 1e3));
        let events = list(&report["events"]).into_iter().filter(|event| within(&event["at_us"]));
        let messages = list(&report["space_time"]["messages"]);
        let messages = messages.into_iter().filter(|message| within(&message[0]));
        let told = messages.flat_map(|message| {
            let cause = word(&report["causes"][message[5].as_u64().unwrap() as usize]);
            let fate = word(&report["fates"][message[7].as_u64().unwrap() as usize]["fate"]);
            [cause, fate]
        });
        // A compared run has no outcome.
        let failed = picture.get("outcome").into_iter().flat_map(|of| list(&of["checks"]));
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
        assert_eq!(lessons.len(), 17);
        for Lesson { title, link, against, steps, sees, less, .. } in lessons {
            let settings = Settings { against, ..Settings::parse(&link).unwrap() };
            let picture = json!(picture(&settings, &|| true).unwrap());
            let sides = [&picture, &picture["before"]].into_iter().filter(|side| !side.is_null());
            let mut seen = BTreeSet::new();
            for Step { from_ms, to_ms, caption, .. } in steps {
                assert!(from_ms < to_ms && caption.matches(". ").count() < 2, "{caption}");
                seen.extend(sides.clone().flat_map(|side| visible(side, from_ms, to_ms)));
            }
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
        Settings::parse(&lesson.link).unwrap().run(&mut ()).unwrap().records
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
