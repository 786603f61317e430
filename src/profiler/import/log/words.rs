//! The words in a message log, and what they mean.

use laconic_raft::{Cause, Form, Kind, Why};
use laconic_records::{AnswerKind, Fate};
use laconic_util::nearest::did_you_mean;
use laconic_util::text_file::json_reason;

/// serde's message without its place, which would be that in the line.
pub(super) fn short(error: &serde_json::Error) -> String {
    let reason = json_reason(error);
    reason.split(" at line ").next().unwrap_or_default().to_owned()
}

pub(crate) fn parse_word<T: std::str::FromStr>(
    text: &str,
    what: &str,
    known: &[&str],
) -> Result<T, String> {
    text.parse().map_err(|_| {
        let hint = did_you_mean(text, known.iter().copied());
        format!("no {what} is called {text:?}{hint}")
    })
}

pub(super) fn answer_called(text: &str) -> Result<AnswerKind, String> {
    use strum::VariantArray;
    let found = AnswerKind::VARIANTS.iter().find(|kind| kind.name() == text);
    found.copied().ok_or_else(|| format!("no answer is called {text:?}: ok, fail or redirect"))
}

pub(super) fn fate(text: &str) -> Result<Fate, String> {
    let found = Fate::ALL.into_iter().find(|fate| fate.name() == text);
    let known = Fate::ALL.map(Fate::name);
    found.ok_or_else(|| format!("no fate is called {text:?}{}", did_you_mean(text, known)))
}

pub(super) fn why(cause: &str, form: Option<&str>) -> Result<Why, String> {
    let cause: Cause = parse_word(cause, "cause", &Cause::ALL.map(Cause::name))?;
    let form = form.map_or(Ok(Form::Own), |form| {
        parse_word(form, "form", &["own", "relay", "ack", "reject"])
    })?;
    Ok(match form {
        Form::Own => Why::Own(cause),
        Form::Relay => Why::Relay(cause),
        Form::Ack => Why::Ack(cause),
        Form::Reject => Why::Reject(cause),
    })
}

/// The Raft message type for `name`, in any common spelling; `None` for other names.
pub fn kind_called(name: &str) -> Option<Kind> {
    let letters = name.chars().filter(|letter| letter.is_ascii_alphanumeric());
    let plain: String = letters.collect::<String>().to_lowercase();
    let plain = plain.strip_prefix("msg").unwrap_or(&plain);
    Some(match plain {
        "append" | "appendentries" | "app" | "appendrequest" | "heartbeat" | "snapshot"
        | "snap" | "installsnapshot" => Kind::Append,
        "appendreply"
        | "appendentriesresponse"
        | "appendentriesreply"
        | "appresp"
        | "appendresponse"
        | "heartbeatresp"
        | "heartbeatreply"
        | "heartbeatresponse" => Kind::AppendReply,
        "prevote" | "requestprevote" => Kind::PreVote,
        "prevotereply" | "prevoteresp" | "prevoteresponse" => Kind::PreVoteReply,
        "vote" | "requestvote" | "voterequest" => Kind::Vote,
        "votereply" | "voteresp" | "voteresponse" | "requestvoteresponse" => Kind::VoteReply,
        _ => return None,
    })
}
