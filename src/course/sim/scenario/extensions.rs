//! The scenario keys `clients` and `network.links`. [`Scenario`] is a released type and cannot get
//! another field, so their values stand beside it.

use laconic_raft::{Member, MemberSet, Micros};
use serde_json::{Value, json};

use super::fault_json::{as_ms, members, milliseconds, ranks};
use super::fields::Fields;
use super::{Scenario, ScenarioError};

/// Our own limit: a replica refuses more waiting requests than this, by default.
const MAX_CLIENTS: u64 = 1_024;

/// A scenario with all keys that a file can have.
#[derive(Clone, Debug, PartialEq)]
pub struct ExtendedScenario {
    /// The keys that the library knows.
    pub scenario: Scenario,
    /// The other keys.
    pub extensions: Extensions,
}

/// The keys that [`Scenario`] lacks. The default changes nothing.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Extensions {
    /// The number of closed-loop clients: each sends its next request when it has its answer.
    /// `None`: requests are due at fixed times, whether or not earlier ones are answered.
    pub clients: Option<u64>,
    /// The links that have a delay of their own. A later entry overrides an earlier one.
    pub links: Vec<Links>,
}

/// The links between two groups of replicas, in both directions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Links {
    between: MemberSet,
    and: MemberSet,
    one_way: Micros,
}

impl Links {
    fn parse(fields: &Fields, replicas: usize) -> Result<Links, ScenarioError> {
        let side = |key| {
            let side = members(fields, key, replicas)?;
            if side.is_empty() { Err(fields.refuse(key, "must name a rank")) } else { Ok(side) }
        };
        let (between, and) = (side("between")?, side("and")?);
        Ok(Links { between, and, one_way: milliseconds(fields, "one_way_ms")? })
    }

    fn joins(&self, one: Member, other: Member) -> bool {
        let leads = |from, to| self.between.contains(from) && self.and.contains(to);
        leads(one, other) || leads(other, one)
    }

    fn to_json(self) -> Value {
        let (between, and) = (ranks(self.between), ranks(self.and));
        json!({ "between": between, "and": and, "one_way_ms": as_ms(self.one_way) })
    }
}

impl Extensions {
    pub(super) fn parse(top: &Fields, replicas: usize) -> Result<Extensions, ScenarioError> {
        let clients = top.value("clients").map(|_| top.integer("clients", 1..=MAX_CLIENTS));
        let links = top.optional_object("network")?.objects("links")?;
        let links = links.iter().map(|fields| Links::parse(fields, replicas));
        Ok(Extensions { clients: clients.transpose()?, links: links.collect::<Result<_, _>>()? })
    }

    /// The first key that is in use.
    pub fn first_key(&self) -> Option<&'static str> {
        if self.clients.is_some() { Some("clients") } else { self.virtual_key() }
    }

    /// The first key that only the virtual engine supports.
    pub fn virtual_key(&self) -> Option<&'static str> {
        (!self.links.is_empty()).then_some("network.links")
    }

    /// The delay from one replica to another, if that link has one of its own.
    pub fn one_way(&self, from: Member, to: Member) -> Option<Micros> {
        self.links.iter().rfind(|links| links.joins(from, to)).map(|links| links.one_way)
    }

    /// The longest delay that a link has of its own.
    pub fn longest_one_way(&self) -> Micros {
        self.links.iter().map(|links| links.one_way).max().unwrap_or_default()
    }

    /// Adds the keys that are in use to the content of a scenario `file`.
    pub fn add_to(&self, file: &mut Value) {
        if let Some(clients) = self.clients {
            file["clients"] = json!(clients);
        }
        if !self.links.is_empty() {
            file["network"]["links"] = self.links.iter().map(|links| links.to_json()).collect();
        }
    }
}

impl ExtendedScenario {
    /// The scenario as a file with every key.
    pub fn to_json(&self) -> Value {
        let mut file = self.scenario.to_json();
        self.extensions.add_to(&mut file);
        file
    }
}

impl From<Scenario> for ExtendedScenario {
    fn from(scenario: Scenario) -> ExtendedScenario {
        ExtendedScenario { scenario, extensions: Extensions::default() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(keys: &str) -> Result<ExtendedScenario, ScenarioError> {
        let text = format!(r#"{{"lifetime": 5, "replicas": 3, "requests": 9, {keys}}}"#);
        let (scenario, warnings) = ExtendedScenario::parse("own", "own.json", &text)?;
        assert_eq!(warnings, []);
        Ok(scenario)
    }

    #[test]
    fn a_link_has_the_delay_of_its_last_entry_in_both_directions() {
        let links = r#"[{"between": [0, 1], "and": [2], "one_way_ms": 40},
            {"between": [2], "and": [1], "one_way_ms": 0.5}]"#;
        let parsed = parse(&format!(r#""clients": 4, "network": {{"links": {links}}}"#)).unwrap();
        let delay = |from, to| parsed.extensions.one_way(Member(from), Member(to)).map(|it| it.0);
        let delays = [delay(0, 2), delay(2, 0), delay(1, 2), delay(0, 1)];
        assert_eq!(delays, [Some(40_000), Some(40_000), Some(500), None]);

        let again = ExtendedScenario::parse("own", "own.json", &parsed.to_json().to_string());
        assert_eq!(again.unwrap().0, parsed);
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
    fn the_librarys_scenario_warns_of_the_keys_that_it_cannot_hold() {
        let text = r#"{"lifetime": 5, "replicas": 3, "requests": 9, "clients": 2}"#;
        let (_, warnings) = Scenario::parse_noting("own", "own.json", text).unwrap();
        assert_eq!(warnings[0].to_string(), "own.json: clients: unknown scenario key");
    }
}
