//! Metrics of a foreign cluster, computed from its observed messages.

use std::sync::{Arc, Mutex};

use laconic_raft::{Event, Kind, Member, To, Why};
use laconic_records::{Fact, OperationKind, Record, Sink};
use laconic_util::lock::locked;
use metrics::Counter;
use rustc_hash::FxHashMap;

use super::calls::OPERATIONS;
use super::exporter::{Exporter, MetricsHandle};
use super::exposition::Format;
use super::family::{CLIENT_REQUESTS, MESSAGES_SENT, SENT_BYTES};
use super::traffic::possible_messages;

/// The counters of one member.
struct SeenMember {
    exporter: Exporter,
    /// Messages and their bytes, by receiver, kind and reason.
    sent: FxHashMap<(Member, Kind, Why), [Counter; 2]>,
    /// Requests that it answered, by operation.
    answered: [Counter; 2],
}

impl SeenMember {
    /// Creates all counters of the member `name` at once, because Prometheus sees an increase only
    /// in a series that already existed.
    fn new(name: &str, names: &[String]) -> SeenMember {
        let exporter = Exporter::new(name);
        let answered = OPERATIONS.map(|name| exporter.counter(&CLIENT_REQUESTS, &[name, "ok"]));
        let mut member = SeenMember { exporter, sent: FxHashMap::default(), answered };
        // Foreign clusters do not relay messages.
        for (kind, why) in possible_messages().filter(|(_, why)| !matches!(why, Why::Relay(_))) {
            for (to, peer) in (0..).map(Member).zip(names).filter(|(_, peer)| *peer != name) {
                member.sent(to, peer, kind, why);
            }
        }
        member
    }

    /// The counters of messages to `to`, which is called `peer`, and of their bytes.
    fn sent(&mut self, to: Member, peer: &str, kind: Kind, why: Why) -> &mut [Counter; 2] {
        let SeenMember { exporter, sent, .. } = self;
        sent.entry((to, kind, why)).or_insert_with(|| {
            let labels = [kind.name(), why.form().name(), why.cause().name(), peer];
            [&MESSAGES_SENT, &SENT_BYTES].map(|family| exporter.counter(family, &labels))
        })
    }
}

/// The metrics of all members, by their own names.
#[derive(Default)]
pub struct SeenMetrics {
    names: Vec<String>,
    members: Vec<SeenMember>,
    leader: Option<Member>,
    handles: SeenHandle,
}

/// Renders what was counted so far, from any thread.
#[derive(Clone, Default)]
pub struct SeenHandle(Arc<Mutex<Vec<MetricsHandle>>>);

impl SeenHandle {
    /// The text of all families.
    pub fn render(&self, format: Format) -> String {
        // Each change under the lock is one whole step.
        let handles = locked(&self.0);
        MetricsHandle::render_all(&handles, format)
    }
}

impl SeenMetrics {
    /// A handle for the thread that serves the metrics.
    pub fn handle(&self) -> SeenHandle {
        self.handles.clone()
    }

    /// Sets the members and resets all counters.
    pub fn know(&mut self, names: &[String]) {
        let member = |name: &String| SeenMember::new(name, names);
        (self.names, self.leader) = (names.to_vec(), None);
        self.members = names.iter().map(member).collect();
        let handles = self.members.iter().map(|member| member.exporter.handle()).collect();
        *locked(&self.handles.0) = handles;
    }

    /// The leader has answered a request.
    pub fn on_answered(&mut self, operation: OperationKind) {
        if let Some(leader) = self.leader.and_then(|leader| self.members.get_mut(leader.rank())) {
            leader.answered[operation as usize].increment(1);
        }
    }
}

impl Sink for SeenMetrics {
    fn record(&mut self, record: &Record) {
        match record.fact {
            Fact::Sent { to: To::Member(to), kind, why, bytes, .. } => {
                let (Some(member), Some(peer)) =
                    (self.members.get_mut(record.source.rank()), self.names.get(to.rank()))
                else {
                    return;
                };
                let [messages, sum] = member.sent(to, peer, kind, why);
                messages.increment(1);
                sum.increment(bytes.into());
            }
            Fact::State(Event::BecameLeader { .. }) => self.leader = Some(record.source),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use laconic_raft::Cause;

    use super::*;
    use crate::metrics::exposition::samples;
    use laconic_raft::Micros;

    #[test]
    fn members_share_a_family_and_names_are_escaped() {
        let mut metrics = SeenMetrics::default();
        metrics.know(&["a\"1".to_owned(), "b".to_owned()]);
        let (kind, why) = (Kind::Append, Why::Own(Cause::Replicate));
        for (from, to) in [(0, 1), (1, 0), (1, 0)] {
            let to = To::Member(Member(to));
            let fact =
                Fact::Sent { to, number: 1, kind, why, term: 1, first: 1, entries: 1, bytes: 9 };
            metrics.record(&Record { at: Micros(1), source: Member(from), fact });
        }
        let text = metrics.handle().render(Format::Text);
        assert_eq!(text.matches("# TYPE laconic_messages_sent_total counter").count(), 1, "{text}");
        let labels = "kind=\"append\",form=\"own\",cause=\"replicate\"";
        let sent =
            format!("laconic_messages_sent_total{{replica=\"a\\\"1\",{labels},peer=\"b\"}} 1");
        assert!(text.contains(&sent), "{text}");
        assert_eq!(samples(&text).map(|(_, value)| value).sum::<f64>(), 30.0, "{text}");
        let unsent = sent.replace("replicate", "campaign").replace("append", "vote");
        assert!(text.contains(&unsent.replace("} 1", "} 0")), "{text}");
        let unasked =
            "laconic_client_requests_total{replica=\"b\",operation=\"put\",outcome=\"ok\"} 0";
        assert!(text.contains(unasked), "{text}");
    }
}
