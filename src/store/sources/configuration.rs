//! Reads a member's timers, and where it gets them, from its command line or its log.

use laconic_history::{Place, TimerFlags};
use laconic_raft::Micros;

use crate::lines::Line;

const VARIABLES: [&str; 2] = ["ETCD_HEARTBEAT_INTERVAL", "ETCD_ELECTION_TIMEOUT"];
const DEFAULTS: [Micros; 2] = [Micros::from_millis(100), Micros::from_seconds(1)];

/// Timers that all come from this `place`, and whose values are not known.
pub fn in_place(place: Place) -> TimerFlags {
    TimerFlags { places: [Some(place); 2], ..TimerFlags::default() }
}

/// The timers that the command line with these `words` sets.
fn of_command_line(words: &[String]) -> TimerFlags {
    if let Some(distribution) = words.iter().find_map(|word| Place::of_distribution(word)) {
        return in_place(distribution);
    }

    let mut flags = TimerFlags::default();
    for (place, word) in words.iter().enumerate().filter(|(_, word)| word.starts_with('-')) {
        let flag = word.trim_start_matches('-');
        let (name, joined) = flag.split_once('=').map_or((flag, None), |it| (it.0, Some(it.1)));
        let value = joined.or(words.get(place + 1).map(String::as_str));
        let millis = value.and_then(|it| it.parse::<u32>().ok());
        let time = millis.map(|millis| Micros::from_millis(millis.into()));
        match name {
            // etcd then ignores all other flags.
            "config-file" => return in_place(Place::File),
            "heartbeat-interval" => flags.heartbeat = time,
            "election-timeout" => flags.timeout = time,
            "pre-vote" => {
                flags.has_pre_vote = Some(joined.is_none_or(|it| it.starts_with(['1', 't', 'T'])));
            }
            _ => {}
        }
    }
    flags.places = [flags.heartbeat, flags.timeout].map(|time| time.map(|_| Place::Flag));
    flags
}

/// The timers on the command line in the text of `/debug/vars`; `None` if it has none.
pub fn timer_flags(variables: &str) -> Option<TimerFlags> {
    // Each variable has a line of its own. Only one line is parsed, because those of Raft are not
    // always valid JSON.
    let line = variables.lines().find_map(|line| line.strip_prefix("\"cmdline\":"))?;
    let words: Vec<String> = serde_json::from_str(line.trim_end_matches(',')).ok()?;
    Some(of_command_line(&words))
}

/// The timers that a `line` of the log states.
pub fn logged_timers(Line { fields, .. }: &Line) -> TimerFlags {
    let time = |name| fields.micros(name).filter(|us| *us > 0).map(Micros);
    TimerFlags {
        heartbeat: time("heartbeat-interval"),
        timeout: time("election-timeout"),
        has_pre_vote: fields.whole("pre-vote").and_then(|it| it.parse().ok()),
        places: [Place::of_distribution(&fields.text("data-dir")); 2],
    }
}

/// What a process logs about its configuration, before the line of its start.
#[derive(Default)]
pub struct Preamble {
    places: [Option<Place>; 2],
    /// Where the process gets its other settings, if the log has its command line.
    usual_place: Option<Place>,
}

impl Preamble {
    pub fn read(&mut self, Line { message, fields, .. }: &Line) {
        let mut stated = [None; 2];
        if message.starts_with("recognized and used environment variable") {
            let variable = fields.text("variable-name") + message.clone();
            stated = VARIABLES.map(|name| variable.contains(name).then_some(Place::Variable));
        } else if message.starts_with("loaded server configuration")
            || message.starts_with("Loading server configuration")
        {
            stated = [Some(Place::of_distribution(&fields.text("path")).unwrap_or(Place::File)); 2];
        } else if message.starts_with("Running:")
            && let Ok(words) = serde_json::from_str::<Vec<String>>(fields.raw("args").unwrap_or(""))
        {
            stated = of_command_line(&words).places;
            self.usual_place = Some(if words.len() > 1 { Place::Flag } else { Place::Variable });
        }

        // A file comes last, and overrides what came before. Only the command line follows it.
        for (known, stated) in self.places.iter_mut().zip(stated) {
            *known = stated.filter(|_| *known != Some(Place::File)).or(*known);
        }
    }

    /// Adds the places to the `timers` in the line of the start.
    pub fn add_to(self, timers: &mut TimerFlags) {
        let values = [timers.heartbeat, timers.timeout];
        for timer in 0..2 {
            // A timer that nothing sets may go anywhere, so it goes beside the other settings.
            let is_unset = values[timer] == Some(DEFAULTS[timer]) && self.usual_place.is_some();
            let beside = self.places[1 - timer].or(self.usual_place).filter(|_| is_unset);
            timers.places[timer] = timers.places[timer].or(self.places[timer]).or(beside);
        }
    }
}

#[test]
fn timers_are_read_in_each_form_of_a_flag_unless_a_file_overrides_them() {
    let read = |words: &str| timer_flags(&format!("{{\n\"cmdline\": [{words}],\n\"raft\": {{\n"));
    let words = r#""etcd","-heartbeat-interval","50","--pre-vote=false","--election-timeout=700""#;
    let expected = TimerFlags {
        heartbeat: Some(Micros::from_millis(50)),
        timeout: Some(Micros::from_millis(700)),
        has_pre_vote: Some(false),
        places: [Some(Place::Flag); 2],
    };
    assert_eq!(read(words), Some(expected));
    assert_eq!(read(&format!(r#"{words},"--config-file=a""#)), Some(in_place(Place::File)));
    assert_eq!(read(r#""/usr/local/bin/k3s server""#), Some(in_place(Place::K3s)));
    assert_eq!(read(r#""etcd""#), Some(TimerFlags::default()));
    assert_eq!(timer_flags("404 page not found"), None);
}
