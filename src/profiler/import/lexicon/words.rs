//! What the names in a program's datagrams hint at.

/// The words in a name: `prevLogIndex`, `prev_log_index` and `PREV-LOG-INDEX` have the same.
pub fn words(name: &str) -> Vec<String> {
    let mut words = vec![String::new()];
    let mut before_is_lower = false;
    for letter in name.chars() {
        let begins = letter.is_uppercase() && before_is_lower;
        if (begins || !letter.is_alphanumeric())
            && words.last().is_some_and(|word| !word.is_empty())
        {
            words.push(String::new());
        }
        if letter.is_alphanumeric()
            && let Some(word) = words.last_mut()
        {
            word.extend(letter.to_lowercase());
        }
        before_is_lower = letter.is_lowercase() || letter.is_ascii_digit();
    }
    words.retain(|word| !word.is_empty());
    words
}

/// Whether one of the words of `name` begins with one of `stems`, or the whole name is one of them.
pub fn hints(name: &str, stems: &[&str]) -> bool {
    let words = words(name);
    let whole = words.concat();
    stems.iter().any(|stem| {
        // Short stems are whole words, or `rv` would be in every `server`.
        let is_in = |word: &String| {
            if stem.len() <= 3 { word == stem } else { word.starts_with(stem) }
        };
        words.iter().any(is_in) || whole == *stem || (stem.len() > 5 && whole.contains(stem))
    })
}

/// Elections.
pub const VOTE: [&str; 12] = [
    "vote",
    "voting",
    "elect",
    "candida",
    "ballot",
    "campaign",
    "rv",
    "rvr",
    "requestvote",
    "grant",
    "poll",
    "leaderreq",
];
/// What a leader sends.
pub const APPEND: [&str; 26] = [
    "append",
    "entry",
    "entries",
    "ae",
    "aer",
    "apnd",
    "heartbeat",
    "beat",
    "hb",
    "hrt",
    "update",
    "upd",
    "replicat",
    "repl",
    "sync",
    "commit",
    "noop",
    "keepalive",
    "alive",
    "ping",
    "log",
    "store",
    "write",
    "beacon",
    "pulse",
    "announce",
];
/// Answers.
pub const REPLY: [&str; 32] = [
    "response", "resp", "reply", "repl", "ack", "acks", "acknowl", "ok", "okay", "success", "succ",
    "true", "false", "fail", "reject", "rej", "nack", "nak", "deny", "denied", "no", "yes",
    "grant", "result", "res", "answer", "ans", "confirm", "accept", "logged", "received", "pong",
];
/// Answers that say no.
pub const NO: [&str; 12] = [
    "false", "fail", "reject", "rej", "nack", "nak", "deny", "denied", "no", "refuse", "mismatch",
    "behind",
];
/// Pre-votes.
pub const PRE: [&str; 3] = ["pre", "prevote", "trial"];
/// Terms.
const TERM: [&str; 10] = [
    "t",
    "term",
    "trm",
    "epoch",
    "era",
    "generation",
    "gen",
    "view",
    "electionterm",
    "currentterm",
];
/// Whether `name` is that of a term. Some run their words together, as in `newterm`.
pub fn is_term(name: &str) -> bool {
    hints(name, &TERM) || words(name).iter().any(|word| word.ends_with("term"))
}
/// Commit indexes.
pub const COMMIT: [&str; 6] = ["commit", "cmt", "ci", "applied", "lc", "leadercommit"];
/// Indexes.
pub const INDEX: [&str; 18] = [
    "index",
    "idx",
    "ind",
    "position",
    "pos",
    "length",
    "len",
    "size",
    "match",
    "next",
    "last",
    "logs",
    "offset",
    "slot",
    "pli",
    "lli",
    "count",
    "lastentry",
];
/// The position before an append's entries.
pub const BEFORE: [&str; 7] = ["prev", "previous", "pli", "before", "after", "preced", "pre"];
/// Whether an answer says yes.
pub const YES: [&str; 16] = [
    "success", "succ", "ok", "okay", "grant", "granted", "accept", "vote", "agree", "result",
    "approve", "status", "yes", "valid", "reply", "response",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_same_words_however_they_are_written() {
        for name in ["prevLogIndex", "prev_log_index", "PREV-LOG-INDEX", "PrevLogIndex"] {
            assert_eq!(words(name), ["prev", "log", "index"], "{name}");
        }
        assert_eq!(words("AppendEntries RPC"), ["append", "entries", "rpc"]);
        assert!(hints("voted?", &VOTE) && hints("requestVote", &VOTE) && hints("RV", &VOTE));
        assert!(!hints("server", &VOTE) && !hints("preview", &PRE) && hints("PRE_VOTE", &PRE));
    }
}
