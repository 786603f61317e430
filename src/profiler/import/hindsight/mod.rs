//! Infers the cause of each message from a complete run.
//!
//! Some behaviour shows only over a whole run: the timer interval, whether commits are announced at
//! once, and which messages get replies. So there are several passes:
//!
//! - `contents`: what each append carries, and whether its receiver was sent that before;
//! - `answers`: which message each reply answers;
//! - `leaderships`: what each leader sent to whom, and what it had learned by then;
//! - `habits`: what the program does as a rule, and with that the cause of each append.
//! - `relays`: whether followers pass appends on;
//! - `forgotten`: entries that followers had confirmed and then lacked.
//!
//! [`Inference`](super::infer::Inference) handles streams, where the rest of the run is not known.

mod answers;
mod contents;
mod forgotten;
mod habits;
mod leaderships;
mod relays;

use laconic_raft::{Cause, Kind, Micros, Term, Why};
use laconic_records::archive::Ground;

use super::infer::Inferred;
use super::log::{Line, messages};
use super::symptoms::Symptom;

/// What a whole run shows.
#[derive(Clone, Debug)]
pub struct Explained {
    /// Why each line was sent, if it is a message of Raft.
    pub causes: Vec<Option<Inferred>>,
    /// What is wrong with the program, as far as only the whole run shows it.
    pub symptoms: Vec<Symptom>,
}

/// Explains the `lines` of a whole run of `replicas` replicas, which are in time order.
///
/// Where followers pass appends on to each other no line gets a cause: that is for
/// [`Inference`](super::infer::Inference).
pub fn explain(lines: &[Line], replicas: usize) -> Explained {
    if relays::are_a_rule(lines, replicas) {
        return Explained { causes: vec![None; lines.len()], symptoms: Vec::new() };
    }
    let contents = contents::contents(lines, replicas);
    let answers = answers::matched(lines, &contents);
    let leaderships = leaderships::read(lines, &contents, &answers, replicas);
    let mut causes = habits::causes(&leaderships, lines.len());
    campaigns(lines, replicas, &mut causes);
    for (place, message) in messages(lines) {
        if message.question().is_some() {
            let asked = answers[place].and_then(|question| causes[question]);
            causes[place] = Some(Inferred::of_reply(message, asked).unless(message.why));
        }
    }
    let symptoms = forgotten::finding(&leaderships).into_iter().collect();
    Explained { causes, symptoms }
}

/// Vote requests without a term belong to a new campaign after this time.
const SAME_CAMPAIGN: Micros = Micros::from_seconds(1);

/// A candidate's first request to a replica in a term belongs to its campaign; later ones to the
/// same replica repeat it.
fn campaigns(lines: &[Line], replicas: usize, causes: &mut [Option<Inferred>]) {
    // By candidate and receiver: what was asked last, for which term, and when.
    let mut asked: Vec<Option<(Kind, Option<Term>, Micros)>> = vec![None; replicas * replicas];
    for (place, message) in messages(lines) {
        let Some(kind @ (Kind::PreVote | Kind::Vote)) = message.kind else {
            continue;
        };
        let (at, term) = (message.at, message.term);
        let link = message.from.rank() * replicas + message.to.rank();
        let is_same = |(before, of, since): (Kind, Option<Term>, Micros)| {
            (before, of) == (kind, term) && (term.is_some() || at.since(since) <= SAME_CAMPAIGN)
        };
        let is_again = asked[link].replace((kind, term, at)).is_some_and(is_same);
        let (cause, ground) = if let Some(why) = message.why {
            (why.cause(), Ground::Stated)
        } else if !is_again {
            (Cause::Campaign, Ground::FirstRequests)
        } else {
            (Cause::Retry, Ground::LaterRequests)
        };
        causes[place] = Some(Inferred { why: Why::Own(cause), ground });
    }
}
