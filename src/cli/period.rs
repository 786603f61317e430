//! The flags that choose a part of a cluster's past.

use std::time::Duration;

use clap::Args;
use laconic_util::dates;
use laconic_util::times::Unit;

/// A point in time, as the user gave it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// This long before now, or before the end of what was stored.
    Ago(Duration),
    /// This long after the start of 1970.
    At(Duration),
}

/// A part of a cluster's past.
#[derive(Args, Clone, Copy, Default)]
pub struct PeriodFlags {
    /// Begin this long ago (90s, 2h, 7d), or at this time (2026-01-31T09:41:00Z)
    #[arg(long, value_name = "TIME", value_parser = parse_moment)]
    pub since: Option<Moment>,
    /// End this long ago, or at this time
    #[arg(long, value_name = "TIME", value_parser = parse_moment)]
    pub until: Option<Moment>,
}

impl PeriodFlags {
    pub const fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }
}

fn parse_moment(text: &str) -> Result<Moment, String> {
    let text = text.trim();
    let ago = Unit::Seconds.parse(text.trim_end_matches(" ago"));
    // Reports write their times with this word.
    let at = dates::parse(text.to_uppercase().trim_end_matches("UTC").trim_end());
    let moment = at.map(Moment::At).or(ago.map(Moment::Ago));
    moment.ok_or("must be a time ago, such as 2h, or one such as 2026-01-31T09:41:00Z".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_as_people_and_the_reports_write_it() {
        let at = Ok(Moment::At(Duration::from_secs(86_400 + 9 * 3_600 + 60)));
        for text in ["1970-01-02T09:01:00Z", "1970-01-02 09:01:00 UTC", "1970-01-02t11:01+02:00"] {
            assert_eq!(parse_moment(text), at, "{text}");
        }
        for text in ["90", "90s", "1m30s ago"] {
            assert_eq!(parse_moment(text), Ok(Moment::Ago(Duration::from_secs(90))), "{text}");
        }
        assert!(
            ["", "yesterday", "-5m", "1970-13-01", "größe1"]
                .iter()
                .all(|it| parse_moment(it).is_err())
        );
    }
}
