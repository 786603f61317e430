//! A profile with the reason of each value: the comment beside it.

use laconic_raft::Tuning;
use serde::Serialize;
use serde_json::json;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::hint::in_unit_of;

/// The key that names the base, whose values hold where a file has none.
pub(super) const BASE: &str = "base";
/// The key of the table of limits.
pub(super) const BUDGET_TABLE: &str = "budget";

/// A value of a profile, and why it is that.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ExplainedSetting {
    /// The setting's name, or that of a limit.
    pub name: String,
    /// The value as the file has it: TOML.
    pub value: String,
    /// The comment beside it; empty if there is none.
    pub reason: String,
    /// The profile that says so: this one, or a base.
    pub from: String,
}

/// A profile, all of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ExplainedProfile {
    /// Its name, or its path.
    pub name: String,
    /// What it is for: the comments above its values.
    pub about: String,
    /// Its base.
    pub base: Option<String>,
    /// Every setting, in the order of the lowest base.
    #[serde(rename = "knobs")]
    pub settings: Vec<ExplainedSetting>,
    /// The limits that it states.
    pub limits: Vec<ExplainedSetting>,
}

impl ExplainedProfile {
    /// The settings that the profile sets itself.
    pub fn own(&self) -> impl Iterator<Item = &ExplainedSetting> {
        self.settings.iter().filter(|setting| setting.from == self.name)
    }

    /// The profile as one file that needs no base.
    pub fn toml(&self) -> String {
        let about = self.about.lines().map(|line| format!("# {line}").trim_end().to_owned() + "\n");
        let mut text = about.collect::<String>() + "\n" + &self.lines(&self.settings);
        if !self.limits.is_empty() {
            text += &format!("\n[{BUDGET_TABLE}]\n{}", self.lines(&self.limits));
        }
        text
    }

    fn lines(&self, settings: &[ExplainedSetting]) -> String {
        let set = |setting: &ExplainedSetting| format!("{} = {}", setting.name, setting.value);
        let width =
            settings.iter().map(|setting| set(setting).chars().count()).max().unwrap_or_default();
        let line = |setting: &ExplainedSetting| {
            let from = if setting.from == self.name { "" } else { &format!("{}: ", setting.from) };
            format!("{:<width$} # {from}{}", set(setting), setting.reason).trim_end().to_owned()
                + "\n"
        };
        settings.iter().map(line).collect()
    }
}

/// The profile whose `texts`, each with its name, are its own and those of its bases, its own
/// first. They have been loaded as `tuning`.
pub(super) fn explained(texts: &[(String, &str)], tuning: &Tuning) -> ExplainedProfile {
    let name = texts.first().map_or_else(String::new, |(name, _)| name.clone());
    let about = texts.first().map_or_else(String::new, |(_, text)| about(text));
    let base = texts.get(1).map(|(name, _)| name.clone());
    let (mut settings, mut limits) = (Vec::new(), Vec::new());
    for (from, text) in texts.iter().rev() {
        let Ok(table) = DeTable::parse(text) else {
            continue;
        };
        lay_over(&mut settings, table.get_ref(), text, from);
        if let Some(DeValue::Table(table)) = table.get_ref().get(BUDGET_TABLE).map(Spanned::get_ref)
        {
            lay_over(&mut limits, table, text, from);
        }
    }

    let loaded = json!(tuning);
    for setting in &mut settings {
        if let Some((written, loaded)) = number(setting).zip(loaded[&setting.name].as_u64())
            && written != loaded
        {
            setting.value = loaded.to_string();
            setting.reason =
                format!("in place of {}'s, which does not suit these timers", setting.from);
            setting.from.clone_from(&name);
        }
    }
    ExplainedProfile { name, about, base, settings, limits }
}

/// The value of `setting`, if it is written as a whole number or as a time.
fn number(setting: &ExplainedSetting) -> Option<u64> {
    let digits = setting.value.replace('_', "").parse().ok();
    digits.or_else(|| in_unit_of(&setting.name, setting.value.trim_matches(['"', '\''])))
}

/// Replaces what `table` sets, in the order of `text`, and adds what is new.
fn lay_over(values: &mut Vec<ExplainedSetting>, table: &DeTable<'_>, text: &str, from: &str) {
    let mut entries: Vec<_> = table.iter().collect();
    entries.sort_by_key(|(key, _)| key.span().start);
    for (key, value) in entries {
        let name = key.get_ref().to_string();
        if name == BASE || matches!(value.get_ref(), DeValue::Table(_)) {
            continue;
        }
        let written = text.get(value.span()).unwrap_or_default().to_owned();
        let rest = text.get(value.span().end..).and_then(|rest| rest.lines().next());
        let reason = rest.and_then(|rest| rest.split_once('#')).map_or("", |(_, reason)| reason);
        let reason = reason.trim().to_owned();
        let setting = ExplainedSetting { name, value: written, reason, from: from.to_owned() };
        match values.iter_mut().find(|other| other.name == setting.name) {
            Some(other) => *other = setting,
            None => values.push(setting),
        }
    }
}

/// The comment lines at the beginning of a file.
fn about(text: &str) -> String {
    let comments = text.lines().map_while(|line| line.strip_prefix('#'));
    comments.map(|line| line.strip_prefix(' ').unwrap_or(line)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::super::{EMBEDDED, explain, load, parse};

    #[test]
    fn a_profile_that_is_explained_says_the_same_without_its_base() {
        for (name, _) in EMBEDDED {
            let explained = explain(name).unwrap();
            let whole = parse("whole.toml", &explained.toml()).unwrap();
            assert_eq!(whole, load(name).unwrap(), "{name}");
            assert!(explained.settings.iter().all(|setting| !setting.reason.is_empty()), "{name}");
            assert!(explained.base.is_none() == ["course", "fast"].contains(&name), "{name}");
        }
    }

    #[test]
    fn a_timer_that_gives_way_is_shown_as_it_is_in_force() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let name = file.path().to_str().unwrap();
        for own in ["election_timeout_min_us = \"1.5s\"", "lease_margin_us = 350_000"] {
            std::fs::write(name, format!("base = \"course\"\n{own}")).unwrap();
            let shown = explain(name).unwrap().toml();
            assert_eq!(parse("whole.toml", &shown).unwrap(), load(name).unwrap(), "{shown}");
        }
    }

    #[test]
    fn each_value_has_the_reason_and_the_file_that_it_comes_from() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("mine.toml");
        let text = "# Mine: for a test.\n#\n# More.\n\nbase = \"quiet\" # a base\n\
                    linger_us = 2_000# company\nfan_out = 'star'\n\
                    [budget]\nmessages_per_commit = 4 # enough\n";
        std::fs::write(&path, text).unwrap();
        let name = path.to_str().unwrap();
        let explained = explain(name).unwrap();
        assert_eq!(explained.about, "Mine: for a test.\n\nMore.");
        assert_eq!(explained.base.as_deref(), Some("quiet"));
        let setting = |name: &str| {
            let setting = explained.settings.iter().find(|setting| setting.name == name).unwrap();
            [setting.value.as_str(), setting.reason.as_str(), setting.from.as_str()]
        };
        assert_eq!(setting("linger_us"), ["2_000", "company", name]);
        assert_eq!(setting("fan_out"), ["'star'", "", name]);
        let quiet = "no heartbeat while nothing is asked (R30)";
        assert_eq!(setting("quiet"), ["true", quiet, "quiet"]);
        assert_eq!(setting("pre_vote")[2], "course");
        assert_eq!(explained.own().count(), 2);
        assert_eq!((explained.limits.len(), explained.limits[0].reason.as_str()), (1, "enough"));
        assert_eq!(parse("whole.toml", &explained.toml()).unwrap(), load(name).unwrap());
    }
}
