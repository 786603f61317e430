//! Analyses a live etcd capture in a single pass.

use laconic_raft::Micros;
use laconic_records::{ClientRequest, Sink};

use super::members::{Members, MembersError, Survey, Way};
use super::requests::Requests;
use super::tap::Sighting;
use super::translate::Translator;
use crate::import::Importer;
use crate::infer::Timing;

/// Every member sends at least one message within this time.
const LEARNING_US: u64 = 2_000_000;
/// The maximum number of messages that wait until the members are known.
const MAX_WAITING: usize = 1 << 16;

/// The state after the members are known.
#[derive(Debug)]
struct Following {
    members: Members,
    translator: Translator,
    requests: Requests,
    importer: Importer,
}

/// Follows a cluster.
#[derive(Debug, Default)]
pub struct Live {
    survey: Survey,
    waiting: Vec<Sighting>,
    following: Option<Box<Following>>,
}

impl Live {
    /// The members, once they are known.
    pub fn members(&self) -> Option<&Members> {
        self.following.as_ref().map(|following| &following.members)
    }

    /// Converts a message to `records` and returns the client requests. A new member restarts the
    /// analysis. `known` is called whenever the members have been identified.
    ///
    /// # Errors
    /// If there is no cluster after a long time.
    pub fn take_in<S: Sink>(
        &mut self,
        sighting: Sighting,
        records: &mut S,
        known: impl FnOnce(&mut S, &Members),
    ) -> Result<Vec<ClientRequest>, MembersError> {
        let before = self.survey.stage();
        self.survey.take_in(&sighting);
        if self.survey.stage() != before {
            self.following = None;
        }
        if let Some(following) = &mut self.following {
            return Ok(following.take_in(&sighting, records));
        }
        let now_us = sighting.at_us;
        self.waiting.push(sighting);
        let since_us = self.waiting.first().map_or(now_us, |first| first.at_us);
        let is_full = self.waiting.len() >= MAX_WAITING;
        if now_us < since_us + LEARNING_US && !is_full {
            return Ok(Vec::new());
        }
        match self.survey.clone().finish(&[]) {
            Ok(members) => {
                known(records, &members);
                let mut following = Box::new(Following::new(members));
                let waiting = std::mem::take(&mut self.waiting);
                let requests =
                    waiting.iter().flat_map(|sighting| following.take_in(sighting, records));
                let requests = requests.collect();
                self.following = Some(following);
                Ok(requests)
            }
            Err(error) if is_full => Err(error),
            Err(_) => Ok(Vec::new()),
        }
    }
}

impl Following {
    fn new(members: Members) -> Following {
        let replicas = members.count();
        let translator = Translator::in_term(replicas, members.began_in);
        let importer = Importer::new(replicas, Timing::CAPTURED, false);
        Following { members, translator, requests: Requests::new(replicas), importer }
    }

    fn take_in(&mut self, sighting: &Sighting, records: &mut impl Sink) -> Vec<ClientRequest> {
        let Following { members, translator, requests, importer } = self;
        let Way::Between(from, to) = members.way(sighting) else {
            return Vec::new();
        };
        let at = Micros(sighting.at_us.saturating_sub(members.began_us));
        let message = translator.translate(at, from, to, &sighting.found);
        let lines = requests.take_in(message, &sighting.found);
        lines.filter_map(|line| importer.take_in(line, None, records)).collect()
    }
}
