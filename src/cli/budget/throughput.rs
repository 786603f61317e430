//! The throughput of a run whose clients wait for their answers.

use laconic_advice::Measure;
use laconic_budget::answers_per_second;
use laconic_budget::first_screen::BigFigure;
use laconic_records::ClientRequest;
use laconic_util::blocks::Block;
use laconic_util::words::counted;
use serde::Serialize;

/// What closed-loop clients have got. Its fields are keys of a run's JSON.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Throughput {
    clients: u64,
    pub answers_per_second: f64,
}

impl Throughput {
    /// The throughput of these `requests`; `None` unless the scenario has `clients`.
    pub fn of(clients: Option<u64>, requests: &[ClientRequest]) -> Option<Throughput> {
        let clients = clients?;
        let answers_per_second = answers_per_second(requests).unwrap_or(0.0);
        Some(Throughput { clients, answers_per_second })
    }

    fn rate(self) -> String {
        Measure::AnswersPerSecond.format(self.answers_per_second)
    }

    fn clients(self) -> String {
        counted(self.clients, "closed-loop client", "closed-loop clients")
    }

    pub fn paragraph(self) -> Block {
        let clients = self.clients();
        Block::Paragraph(format!("Throughput: {} answers a second, for {clients}.", self.rate()))
    }

    pub fn big_figure(self) -> BigFigure {
        BigFigure::new("Answers a second", self.rate(), format!("for {}", self.clients()))
    }
}
