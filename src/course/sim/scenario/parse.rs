//! Makes a [`Scenario`] from the text of a scenario file, with the keys, ranges and defaults of
//! interface §3 and with our own keys.

use laconic_model::limits::Limits;
use laconic_raft::Micros;
use laconic_util::bandwidth::Bandwidth;
use laconic_util::nearest::shorten_unknown_field;
use laconic_util::times::Unit;
use serde::Deserialize;
use serde_json::Value;
use strum::VariantNames;

use super::distinct_keys::DistinctKeys;
use super::fault_json::{LONGEST_DELAY_MS, faults, members, milliseconds};
use super::fields::{Asked, Fields, not, time_in};
use super::network::Links;
use super::{
    Event, EventKind, Fault, MAX_PACKETS, Network, Scenario, ScenarioError, Tests, Thresholds,
    USUAL_BATCHED_FRACTION, Warning,
};

/// Our own limit, eleven days: request times are computed from microseconds times requests, and
/// must fit in 64 bits.
const LONGEST_LIFETIME_SECONDS: u64 = 1_000_000;
/// Our own limit: a put that is longer fits into no append.
const LONGEST_VALUE: u64 = 60_000;
/// Our own limit: a replica refuses more waiting requests than this, by default.
const MAX_CLIENTS: u64 = 1_024;
/// Our own limit: a clock must not stand still or run backwards.
const MAX_DRIFT_PPM: i64 = 500_000;

impl Scenario {
    /// Reads a scenario from `text`. `name` is its name, and `file` is the name in errors.
    ///
    /// # Errors
    /// If the text is not JSON or breaks a rule of interface §3.
    pub fn parse(name: &str, file: &str, text: &str) -> Result<Scenario, ScenarioError> {
        Scenario::parse_noting(name, file, text).map(|(scenario, _)| scenario)
    }

    /// Like [`Scenario::parse`], but also returns warnings.
    ///
    /// # Errors
    /// As [`Scenario::parse`].
    pub fn parse_noting(
        name: &str,
        file: &str,
        text: &str,
    ) -> Result<(Scenario, Vec<Warning>), ScenarioError> {
        let DistinctKeys(value) = serde_json::from_str(text)
            .map_err(|reason| ScenarioError::NotJson { file: file.to_owned(), reason })?;
        let asked = Asked::default();
        let scenario = Scenario::of(name, &Fields::of_file(file, &value, &asked)?)?;

        let mut warnings = asked.unknown_keys(file, &value);
        warnings.extend(flat_thresholds(file, &scenario.tests));
        warnings.extend(late_events(file, &scenario));
        warnings.extend(idle_faults(file, &scenario));
        Ok((scenario, warnings))
    }

    fn of(name: &str, top: &Fields) -> Result<Scenario, ScenarioError> {
        let lifetime_seconds = top.seconds("lifetime", 5..=LONGEST_LIFETIME_SECONDS)?;
        let replicas = top.integer("replicas", 3..=21)? as usize;
        let requests = top.integer("requests", 0..=MAX_PACKETS)?;
        let wait = |key, usual| {
            top.time_or(key, Unit::Seconds, lifetime_seconds as f64, Micros::from_seconds(usual))
        };
        let clients = top.value("clients").map(|_| top.integer("clients", 1..=MAX_CLIENTS));
        let mut scenario = Scenario {
            name: name.to_owned(),
            lifetime: Micros::from_seconds(lifetime_seconds),
            replicas,
            requests,
            mix: top.number_or("mix", 0.0..=1.0, 0.8)?,
            start_wait: wait("start_wait", 5)?,
            end_wait: wait("end_wait", 2)?,
            drops: top.number_or("drops", 0.0..=1.0, 0.0)?,
            seed: seed(top)?,
            max_packets: max_packets(top, requests)?,
            events: events(top)?,
            tests: tests(top)?,
            shared_keys: top.flag_or("shared_keys", false)?,
            clients: clients.transpose()?,
            burst: integer_or_0(top, "burst", MAX_PACKETS)?,
            value_bytes: integer_or_0(top, "value_bytes", LONGEST_VALUE)?,
            pace: top.flag_or("pace", true)?,
            network: network(&top.optional_object("network")?, replicas)?,
            clock_drift_ppm: clock_drift(top, replicas)?,
            budget: budget(top)?,
        };
        scenario.check_size(top)?;

        // The course's grades and its minimum of messages are meant for the course's clients.
        if scenario.clients.is_some() {
            scenario.tests = Tests::UNGRADED;
        }
        Ok(scenario)
    }

    /// Closed-loop clients may send far fewer than `requests`, so only their run can tell its size.
    fn check_size(&self, top: &Fields) -> Result<(), ScenarioError> {
        let Scenario { requests, replicas, value_bytes, .. } = *self;
        let most = self.max_requests();
        if requests <= most || self.clients.is_some() {
            return Ok(());
        }

        let disks = if self.has_disks() { " with disks" } else { "" };
        let rule = format!(
            "the memory of a run holds at most {most} for {replicas} replicas{disks} and \
             value_bytes {value_bytes}, not {requests}"
        );
        Err(top.refuse("requests", rule))
    }
}

impl Links {
    fn parse(fields: &Fields, replicas: usize) -> Result<Links, ScenarioError> {
        let side = |key| {
            let side = members(fields, key, replicas)?;
            if side.is_empty() { Err(fields.refuse(key, "must name a rank")) } else { Ok(side) }
        };
        let (between, and) = (side("between")?, side("and")?);

        let bandwidth = bandwidth(fields)?;
        // An entry without a bandwidth needs a delay, or it would change nothing.
        let has_delay = bandwidth.is_none() || fields.value("one_way_ms").is_some();
        let one_way = has_delay.then(|| milliseconds(fields, "one_way_ms")).transpose()?;
        Ok(Links { between, and, one_way, bandwidth })
    }
}

fn bandwidth(fields: &Fields) -> Result<Option<Bandwidth>, ScenarioError> {
    const KEY: &str = "bandwidth_mbit";
    let megabits = fields.value(KEY).map(|_| fields.number(KEY, Bandwidth::MEGABITS));
    Ok(megabits.transpose()?.and_then(Bandwidth::from_megabits))
}

/// `null` is no seed, as for the course's simulator.
fn seed(top: &Fields) -> Result<Option<u64>, ScenarioError> {
    let given = top.value("seed").filter(|seed| !seed.is_null());
    given.map(|_| top.integer("seed", 0..=u64::MAX)).transpose()
}

fn max_packets(top: &Fields, requests: u64) -> Result<u64, ScenarioError> {
    const DEFAULT: u64 = 20_000;
    if top.value("max_packets").is_some() {
        return top.integer("max_packets", requests..=MAX_PACKETS);
    }
    if requests > DEFAULT {
        let rule = format!("its default {DEFAULT} is too low for {requests} requests");
        return Err(top.refuse("max_packets", rule));
    }
    Ok(DEFAULT)
}

fn events(top: &Fields) -> Result<Vec<Event>, ScenarioError> {
    let mut events = Vec::new();
    for fields in top.objects("events")? {
        let name = fields.text("type")?;
        let kind = name.parse().map_err(|_| {
            let known = EventKind::VARIANTS.join(", ");
            fields.refuse("type", not(&format!("one of {known}"), &Value::from(name)))
        })?;
        let at = fields.time("time", Unit::Seconds, LONGEST_LIFETIME_SECONDS as f64)?;
        events.push(Event { kind, at });
    }
    // The sort is stable: events of equal time stay in the file's order.
    events.sort_by_key(|event| event.at);
    Ok(events)
}

fn tests(top: &Fields) -> Result<Tests, ScenarioError> {
    if top.value("tests").is_none() {
        return Ok(Tests::UNGRADED);
    }
    let fields = top.object("tests")?;
    let benchmarks = fields.object("benchmarks")?;
    let fraction = |key, default| fields.number_or(key, 0.0..=1.0, default);
    Ok(Tests {
        total_messages: thresholds(&benchmarks, "total_msgs")?,
        failures: thresholds(&benchmarks, "failures")?,
        duplicates: thresholds(&benchmarks, "duplicates")?,
        median_latency: thresholds(&benchmarks, "median_latency")?,
        maximum_get_fail_fraction: fraction("maximum_get_fail_fraction", 0.5)?,
        maximum_put_fail_fraction: fraction("maximum_put_fail_fraction", 0.5)?,
        maximum_get_generation_fail_fraction: fraction(
            "maximum_get_generation_fail_fraction",
            0.1,
        )?,
        maximum_appends_batched_fraction: fraction(
            "maximum_appends_batched_fraction",
            USUAL_BATCHED_FRACTION,
        )?,
    })
}

fn thresholds(benchmarks: &Fields, key: &str) -> Result<Thresholds, ScenarioError> {
    if benchmarks.value(key).is_none() {
        return Err(benchmarks.refuse(key, "is missing"));
    }
    let is_time = key == "median_latency";
    let number =
        |value: &Value| if is_time { time_in(value, Unit::Seconds) } else { value.as_f64() };
    let numbers: Option<Vec<f64>> = benchmarks.list(key)?.iter().map(number).collect();
    match numbers.as_deref() {
        Some(&[first, second, third]) => Ok(Thresholds([first, second, third])),
        _ => Err(benchmarks.refuse(key, "must be a list of three numbers")),
    }
}

/// The benchmarks whose thresholds do not strictly rise. The course's simulator compares with one
/// after the other and does not check their order, so such a file runs here too.
fn flat_thresholds(file: &str, tests: &Tests) -> Vec<Warning> {
    if *tests == Tests::UNGRADED {
        return Vec::new();
    }
    let benchmarks = [
        ("total_msgs", tests.total_messages),
        ("failures", tests.failures),
        ("duplicates", tests.duplicates),
        ("median_latency", tests.median_latency),
    ];
    let flat =
        |(_, thresholds): &(_, Thresholds)| !thresholds.0.is_sorted_by(|one, next| one < next);
    let warning = |(benchmark, thresholds)| Warning::Thresholds {
        file: file.to_owned(),
        benchmark,
        thresholds,
    };
    benchmarks.into_iter().filter(flat).map(warning).collect()
}

/// Events after the last request. Here they fire if the run still lasts.
fn late_events(file: &str, scenario: &Scenario) -> Vec<Warning> {
    let lifetime = scenario.lifetime;
    let late = scenario.events.iter().filter(|event| event.at > lifetime);
    let warning = |event: &Event| Warning::LateEvent {
        file: file.to_owned(),
        kind: event.kind,
        at: event.at,
        fires: event.at < lifetime + scenario.end_wait,
    };
    late.map(warning).collect()
}

/// Faults without effect, which are probably mistakes.
fn idle_faults(file: &str, scenario: &Scenario) -> Vec<Warning> {
    let end = scenario.lifetime + scenario.end_wait;
    let told = |fault: &Fault| {
        let reason = fault.why_idle(scenario.replicas, end)?;
        Some(format!("{} {reason}", fault.kind.name()))
    };
    let faults = scenario.network.faults.iter().enumerate();
    let idle = faults.filter_map(|(place, fault)| Some((place, told(fault)?)));
    idle.map(|(place, told)| Warning::IdleFault { file: file.to_owned(), place, told }).collect()
}

fn integer_or_0(top: &Fields, key: &str, most: u64) -> Result<u64, ScenarioError> {
    if top.value(key).is_some() { top.integer(key, 0..=most) } else { Ok(0) }
}

fn network(fields: &Fields, replicas: usize) -> Result<Network, ScenarioError> {
    let milliseconds = |key| fields.time_or(key, Unit::Milliseconds, LONGEST_DELAY_MS, Micros(0));
    let links = fields.objects("links")?;
    Ok(Network {
        duplicates: fields.number_or("duplicates", 0.0..=1.0, 0.0)?,
        one_way: milliseconds("one_way_ms")?,
        bandwidth: bandwidth(fields)?,
        links: links.iter().map(|links| Links::parse(links, replicas)).collect::<Result<_, _>>()?,
        delayed: fields.number_or("delayed", 0.0..=1.0, 0.0)?,
        delay_max: milliseconds("delay_max_ms")?,
        faults: faults(fields, replicas)?,
    })
}

/// Our own keys. An unknown key is refused, since a misspelt limit would limit nothing.
fn budget(top: &Fields) -> Result<Limits, ScenarioError> {
    let Some(value) = top.value("budget") else {
        return Ok(Limits::default());
    };
    let refuse = |rule: String| top.refuse("budget", rule);
    let limits = Limits::deserialize(value)
        .map_err(|error| refuse(shorten_unknown_field(&error.to_string())))?;
    limits.check().map_err(|(key, rule)| refuse(format!("{key} {rule}")))?;
    Ok(limits)
}

fn clock_drift(top: &Fields, replicas: usize) -> Result<Vec<i32>, ScenarioError> {
    let key = "clock_drift_ppm";
    let rates = top.list(key)?;
    if rates.len() > replicas {
        let rule = format!("must have at most one entry per replica, not {}", rates.len());
        return Err(top.refuse(key, rule));
    }
    let within = |rate: &i64| (-MAX_DRIFT_PPM..=MAX_DRIFT_PPM).contains(rate);
    let read = |(rank, value): (usize, &Value)| {
        value.as_i64().filter(within).map(|rate| rate as i32).ok_or_else(|| {
            let rule = format!("an integer from -{MAX_DRIFT_PPM} to {MAX_DRIFT_PPM}");
            top.refuse(&format!("{key}[{rank}]"), not(&rule, value))
        })
    };
    rates.iter().enumerate().map(read).collect()
}

#[cfg(test)]
mod tests {
    use laconic_raft::Member;

    use super::*;

    fn parse(keys: &str) -> Result<Scenario, ScenarioError> {
        let text = format!(r#"{{"lifetime": 5, "replicas": 3, "requests": 9, {keys}}}"#);
        let (scenario, warnings) = Scenario::parse_noting("own", "own.json", &text)?;
        assert_eq!(warnings, []);
        Ok(scenario)
    }

    #[test]
    fn a_link_has_the_delay_of_its_last_entry_in_both_directions() {
        let links = r#"[{"between": [0, 1], "and": [2], "one_way_ms": 40},
            {"between": [2], "and": [1], "one_way_ms": 0.5}]"#;
        let parsed = parse(&format!(r#""clients": 4, "network": {{"links": {links}}}"#)).unwrap();
        let delay = |from, to| parsed.network.one_way_between(Member(from), Member(to)).0;
        let delays = [delay(0, 2), delay(2, 0), delay(1, 2), delay(0, 1)];
        assert_eq!(delays, [40_000, 40_000, 500, 0]);

        let again = Scenario::parse("own", "own.json", &parsed.to_json().to_string());
        assert_eq!(again.unwrap(), parsed);
    }

    #[test]
    fn every_time_may_have_a_unit() {
        let keys = |[wait, at, delay, limit]: [&str; 4]| {
            format!(
                r#""end_wait": {wait}, "events": [{{"type": "kill_leader", "time": {at}}}],
                "budget": {{"p50_latency_us": {limit}}}, "network": {{"one_way_ms": {delay},
                "faults": [{{"type": "slow", "replica": 0, "time": {at}, "lasts": {wait},
                "turn_ms": {delay}}}]}}"#
            )
        };
        let with_units = parse(&keys([r#""500ms""#, r#""1.5s""#, r#""250us""#, r#""20ms""#]));
        assert_eq!(with_units.unwrap(), parse(&keys(["0.5", "1.5", "0.25", "20000"])).unwrap());
    }

    #[test]
    fn a_wrong_value_is_refused_with_its_key() {
        for (keys, error) in [
            (r#""clients": 0"#, "clients: must be an integer from 1 to 1024, not 0"),
            (r#""network": {"links": [{"between": [0]}]}"#, "links[0].and: must name a rank"),
            (r#""network": {"links": [{"between": [3]}]}"#, "ranks below 3, not 3"),
        ] {
            let refused = parse(keys).unwrap_err().to_string();
            assert!(refused.ends_with(error), "{refused}");
        }
    }

    #[test]
    fn a_scenario_that_would_fill_the_memory_is_refused() {
        let refusal = |requests: u64, keys: &str| {
            let load =
                format!(r#""requests": {requests}, "max_packets": 900000, "value_bytes": 60000"#);
            let text = format!(r#"{{"lifetime": 5, "replicas": 5, {load}, {keys}}}"#);
            Scenario::parse("own", "own.json", &text).err().map(|error| error.to_string())
        };
        assert_eq!(refusal(20_000, r#""mix": 0"#), None);
        assert_eq!(refusal(50_000, r#""clients": 8"#), None);
        assert_eq!(
            refusal(50_000, r#""mix": 0"#).unwrap(),
            "own.json: requests: the memory of a run holds at most 20253 for 5 replicas and \
             value_bytes 60000, not 50000"
        );

        let restart = r#"{"type": "restart_all", "time": 1, "lasts": 1}"#;
        let faults =
            |count| format!(r#""network": {{"faults": [{}]}}"#, vec![restart; count].join(","));
        assert!(refusal(20_000, &faults(1)).unwrap().contains("6003 for 5 replicas with disks"));
        assert!(refusal(1, &faults(10_001)).unwrap().ends_with("at most 10000 entries, not 10001"));
    }
}
