//! The parameters of a request for the console's page. They are in the page's URL, so a reload
//! shows the same.

use laconic_history::Period;
use laconic_raft::Micros;

/// The longest window, which is as long as the members keep their history.
const WEEK: Micros = Micros::from_seconds(7 * 86_400);
/// A window has at least this length while it follows the present.
const MIN_LIVE_WINDOW: Micros = Micros::from_seconds(10);

/// The time on the axis, and the part of it that is selected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Query {
    /// The length of the window, or `None` for the default.
    pub window_length: Option<Micros>,
    /// The end of the window, or `None` for the latest time that is known.
    pub until: Option<Micros>,
    pub selection: Option<Period>,
}

impl Query {
    /// Reads `last=SECONDS&until=SECOND&from=SECOND&to=SECOND`, in Unix time. All are optional.
    ///
    /// # Errors
    /// A message that says what is wrong with `text`.
    pub fn parse(text: &str) -> Result<Query, String> {
        let mut query = Query::default();
        let mut from = None;
        let mut to = None;
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            let field = match &*name {
                "last" => &mut query.window_length,
                "until" => &mut query.until,
                "from" => &mut from,
                "to" => &mut to,
                _ => return Err("a link has only last, until, from and to".to_owned()),
            };
            let seconds = value.parse::<u32>().ok().filter(|seconds| *seconds > 0);
            let seconds = seconds.ok_or(format!("{name} must be a positive number of seconds"))?;
            *field = Some(Micros::from_seconds(seconds.into()));
        }
        query.selection = match (from, to) {
            (None, None) => None,
            (Some(from), Some(to)) if from < to => Some(Period::new(from, to)),
            _ => return Err("a selection needs a from that is before its to".to_owned()),
        };
        Ok(query)
    }

    /// The window that the query asks for, if the latest time is `now`.
    pub fn window(&self, now: Micros, usual: Micros) -> Period {
        let until = self.until.unwrap_or(now);
        Period::new(until.since(self.window_length.unwrap_or(usual).min(WEEK)), until)
    }

    /// The part of `window` to show, which leaves out a long empty time before the `known` period.
    pub fn shown(&self, window: Period, known: Period) -> Period {
        if self.until.is_some() {
            return window;
        }
        let first = known.from.min(window.until.since(MIN_LIVE_WINDOW));
        Period::new(window.from.max(first), window.until)
    }
}
