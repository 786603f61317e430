//! Findings derived from the simulator's verdict.

use std::collections::{BTreeMap, HashSet};

use laconic_raft::{Member, MemberSet, Micros};
use laconic_records::Fate;
use laconic_records::archive::datagram::Datagram;
use laconic_util::words::{counted, failed_check};
use serde_json::Value;

use super::printed::last_error;
use crate::lexicon::Lexicon;
use crate::lexicon::path::{entries_at, texts};
use crate::symptoms::{Symptom, SymptomKind, seconds, symptom};

/// What is wrong with the program of a run, as far as its `outcome` in `run.json` shows it.
/// `printed` is what the replicas printed; `found` has what is known already.
pub fn judge(
    outcome: &Value,
    printed: &str,
    datagrams: &[Datagram],
    lexicon: &Lexicon,
    found: &[Symptom],
) -> Vec<Symptom> {
    let mut all = Vec::new();
    all.extend(ended(outcome, printed, datagrams));
    all.extend(silent(printed, datagrams).filter(|_| all.is_empty()));
    all.extend(empty_entries(datagrams, lexicon));
    all.extend(answered_twice(outcome));
    let explains = |symptom: &Symptom| symptom.disease.explains_failure();
    if !found.iter().chain(&all).any(explains) {
        all.extend(unanswered(outcome, datagrams).or_else(|| failed(outcome)));
    }
    all
}

fn list<'a>(outcome: &'a Value, key: &str) -> &'a [Value] {
    outcome[key].as_array().map_or(&[], Vec::as_slice)
}

fn time(value: &Value, key: &str) -> Micros {
    Micros(value[key].as_u64().unwrap_or_default())
}

/// Replicas that exited without being killed.
fn ended(outcome: &Value, printed: &str, datagrams: &[Datagram]) -> Option<Symptom> {
    let ends: Vec<&Value> =
        list(outcome, "ends").iter().filter(|end| end["by_itself"] == true).collect();
    let first = ends.iter().min_by_key(|end| time(end, "at_us").0)?;
    let (replica, at) = (first["replica"].as_str()?, seconds(time(first, "at_us")));
    let count = counted(ends.len() as u64, "replica", "replicas");
    if let Some((sender, kind)) = before_hello(datagrams, replica) {
        let what = format!("{count} counted as dead from the beginning.");
        let example = format!(
            "{sender} sent {replica} a message of type {kind:?} before {replica} had said hello, \
             and the simulator treats an unreachable replica as dead."
        );
        let change = "Say hello first of all, before the program loads or prepares anything. Start \
                      the first election only after the election timeout.";
        return Some(symptom(SymptomKind::LateHello, what, &[example], change));
    }
    let (why, change) = match last_error(printed, replica) {
        Some(error) => (format!("Last error: {error}."), "Fix this error first."),
        None => (
            format!("{replica} printed nothing."),
            "Run one replica by hand, and see why it ends: a program that returns from its main \
             function ends without an error.",
        ),
    };
    let what = format!("{count} ended without being killed, the first one ({replica}) at {at}.");
    Some(symptom(SymptomKind::Exited, what, &[why], change))
}

/// The sender and type of the first message sent to `replica` before its hello.
fn before_hello(datagrams: &[Datagram], replica: &str) -> Option<(Member, String)> {
    // The run's clock starts after the hellos, so compare order instead of time.
    let is_own = |sent: &Datagram| sent.from.is_some_and(|from| from.to_string() == replica);
    let hello = datagrams.iter().position(is_own).unwrap_or(datagrams.len());
    let is_to_it = |sent: &&Datagram| sent.to.iter().any(|(to, _)| to.to_string() == replica);
    let early = datagrams[..hello].iter().find(is_to_it)?;
    Some((early.from?, early.body["type"].as_str().unwrap_or_default().to_owned()))
}

/// A program that never answers a client.
fn silent(printed: &str, datagrams: &[Datagram]) -> Option<Symptom> {
    let said =
        |is_such: fn(&Datagram) -> bool| datagrams.iter().filter(|sent| is_such(sent)).count();
    let requests = said(|sent| sent.from.is_none());
    if requests == 0 || said(is_answer) > 0 {
        return None;
    }
    let hellos = said(|sent| sent.from.is_some() && sent.body["type"] == "hello");
    let messages = said(|sent| sent.from.is_some() && !sent.to.is_empty());
    let error = ["0000", "0001", "0002"].into_iter().find_map(|id| last_error(printed, id));
    let error = error.map(|error| format!("The last line that a replica printed: {error}"));
    let (state, change) = match (hellos, messages) {
        (0, 0) => (
            "No replica said hello.",
            "Bind a UDP socket to port 0 on localhost, and send the hello to the port of the first \
             argument.",
        ),
        (_, 0) => (
            "The replicas said hello, and then nothing more.",
            "Check that the program reads from its socket, and that its timers fire.",
        ),
        _ => (
            "The replicas talk to each other, but not to clients.",
            "Answer each get and put with ok, fail or redirect: the client's ID as dst, and its \
             MID.",
        ),
    };
    let what = format!("None of {requests} requests was answered. {state}");
    Some(symptom(SymptomKind::Failed, what, error.as_slice(), change))
}

fn is_answer(datagram: &Datagram) -> bool {
    let kinds = ["ok", "fail", "redirect"];
    datagram.to.is_empty()
        && datagram.body["type"].as_str().is_some_and(|kind| kinds.contains(&kind))
}

/// The number of empty entries needed for a finding.
const ENOUGH_ENTRIES: usize = 10;

/// Finds entries that contain no key or value of any put, even in an encoded form.
fn empty_entries(datagrams: &[Datagram], lexicon: &Lexicon) -> Option<Symptom> {
    let puts = datagrams.iter().filter(|sent| sent.from.is_none());
    let data: HashSet<&str> = puts
        .flat_map(|put| [&put.body["key"], &put.body["value"]])
        .filter_map(Value::as_str)
        .collect();
    let shortest = data.iter().map(|text| text.len()).min()?;
    let (mut entries, mut example) = (0, None);
    for sent in datagrams.iter().filter(|sent| sent.from.is_some()) {
        let Some((to, _)) = sent.to.first() else {
            continue;
        };
        for entry in lexicon.entries(&sent.body, *to).iter().flat_map(entries_at) {
            // An unknown encoding would need at least half the letters.
            let longest = texts(&entry).iter().map(String::len).max().unwrap_or_default();
            if longest * 2 > shortest + 16
                || texts(&entry).iter().any(|t| data.contains(t.as_str()))
            {
                return None;
            }
            entries += 1;
            example.get_or_insert_with(|| format!("An entry is {}.", entry));
        }
    }
    let what = format!(
        "None of {entries} entries that were sent has a key or a value. When the leader dies, the \
         next one knows nothing of what clients have put."
    );
    let change = "Look at an append as JSON before you send it: fields may be missing because they \
                  are private, or because their type cannot be written as JSON.";
    let found = symptom(SymptomKind::EmptyEntries, what, example.as_slice(), change);
    (entries >= ENOUGH_ENTRIES).then_some(found)
}

/// A new leader may repeat this many answers, for requests in flight at the crash.
const UNDER_WAY: usize = 3;

fn answered_twice(outcome: &Value) -> Option<Symptom> {
    let all = list(outcome, "duplicates");
    let by_next = |request: &Value| request["first_by"] != request["second_by"];
    let (again, alone): (Vec<_>, Vec<_>) = all.iter().partition(|request| by_next(request));
    let (found, how, change) = if again.len() >= alone.len() {
        (
            again,
            "by one leader, and again by the next",
            "A new leader must not answer for entries that it knew to be committed when it was \
             elected. Keep the commit index of the last leader, and answer only above it.",
        )
    } else {
        (
            alone,
            "twice by the same replica",
            "Answer a request only once, when its entry is applied.",
        )
    };
    let first = found.first().filter(|_| found.len() > UNDER_WAY)?;
    let example = format!(
        "{} answered a request at {}, and {} answered it again at {}.",
        first["first_by"].as_str()?,
        seconds(time(first, "first_at_us")),
        first["second_by"].as_str()?,
        seconds(time(first, "second_at_us"))
    );
    let what = format!("{} requests were answered {how}.", found.len());
    Some(symptom(SymptomKind::AnsweredTwice, what, &[example], change))
}

/// The course's worst tier.
const NO_CREDIT: u64 = 3;

/// Whether a partition kept the replica of an unanswered `request` from a majority.
fn was_cut_off(request: &Value, datagrams: &[Datagram]) -> bool {
    let at = time(request, "created_at_us");
    let later = &datagrams[datagrams.partition_point(|sent| sent.at < at)..];
    let soon = later.iter().take_while(|sent| sent.at <= at + Micros::from_seconds(1));
    let own = soon.filter(|sent| sent.from.is_some_and(|it| request["sent_to"] == it.to_string()));

    let (mut addressed, mut cut_off) = (MemberSet::EMPTY, MemberSet::EMPTY);
    for &(to, fate) in own.flat_map(|sent| &sent.to) {
        addressed.insert(to);
        if fate == Fate::CutOff {
            cut_off.insert(to);
        }
    }
    cut_off.len() * 2 > addressed.len()
}

/// Unanswered requests, except those lost with their replica. A replica without a majority cannot
/// serve its requests either, so they count only if they cost the run its credit.
fn unanswered(outcome: &Value, datagrams: &[Datagram]) -> Option<Symptom> {
    let died_with_it = |request: &&Value| {
        let killed = request["killed_at_us"].as_u64();
        killed.is_some_and(|at| {
            Micros(at).since(time(request, "created_at_us")) <= Micros::from_millis(20)
        })
    };
    let is_worst_tier = |it: &Value| it["name"] == "failures" && it["tier"] == NO_CREDIT;
    let has_credit =
        outcome["passed"] == true && !list(outcome, "benchmarks").iter().any(is_worst_tier);
    let is_excused =
        |request: &&Value| died_with_it(request) || (has_credit && was_cut_off(request, datagrams));
    let open = Vec::from_iter(list(outcome, "unanswered").iter().filter(|it| !is_excused(it)));
    if open.len() < 3 {
        return None;
    }
    // The replica's role, from the leader that it last named before the request.
    let named = |request: &Value| {
        let (to, at) = (request["sent_to"].as_str()?, time(request, "created_at_us"));
        let before = datagrams.partition_point(|sent| sent.at <= at);
        let own = |sent: &&Datagram| sent.from.is_some_and(|from| from.to_string() == to);
        let leader = datagrams[..before].iter().rev().find(own)?.body["leader"].as_str()?;
        let has_ended = |end: &Value| end["replica"] == leader && time(end, "at_us") <= at;
        Some(match leader {
            _ if was_cut_off(request, datagrams) => "a replica that was cut off",
            leader if leader == to => "the leader",
            "FFFF" => "a replica that knew no leader",
            _ if list(outcome, "ends").iter().any(has_ended) => "a follower whose leader had died",
            _ => "a follower that knew the leader",
        })
    };
    let mut places: BTreeMap<&str, usize> = BTreeMap::new();
    for request in &open {
        *places.entry(named(request).unwrap_or("a replica that knew no leader")).or_default() += 1;
    }
    let (place, count) = places.into_iter().max_by_key(|(_, count)| *count)?;
    let change = match place {
        "the leader" => {
            "Answer a put when its entry is committed, and a get at once or after a round. Look \
             for requests that the leader drops, or keeps in a queue that nothing empties."
        }
        "a replica that was cut off" => {
            "Keep such requests, and redirect them as soon as another leader is known. That \
             includes each put whose entry the new leader overwrites."
        }
        "a follower that knew the leader" => "Redirect each request that comes to a follower.",
        _ => "Keep requests while there is no leader, and redirect them as soon as there is one.",
    };
    let first = open.first()?;
    let example = format!(
        "At {} a request came to {} and was never answered.",
        seconds(time(first, "created_at_us")),
        first["sent_to"].as_str()?
    );
    let what =
        format!("{} requests were never answered. {count} of them came to {place}.", open.len());
    Some(symptom(SymptomKind::Unanswered, what, &[example], change))
}

/// A failed run that nothing else explains.
fn failed(outcome: &Value) -> Option<Symptom> {
    let is_failed = outcome["passed"] == false && outcome["failed_by_chance_alone"] != true;
    let checks = list(outcome, "checks").iter().filter(|check| check["passed"] == false);
    let told: Vec<String> = checks
        .filter_map(|check| {
            Some(format!(
                "{} ({})",
                failed_check(check["name"].as_str()?),
                check["detail"].as_str()?
            ))
        })
        .collect();
    let incident = list(outcome, "incidents").first().and_then(|incident| {
        let (from, what) = (incident["from"].as_str()?, incident["what"].as_str()?);
        Some(format!("At {} {from}: {what}.", seconds(time(incident, "at_us"))))
    });
    (is_failed && !told.is_empty()).then(|| {
        let what = format!("The run failed: {}.", told.join("; "));
        symptom(
            SymptomKind::FailedCheck,
            what,
            incident.as_slice(),
            "Begin with the first of these checks.",
        )
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn sent(at: u64, from: Option<u8>, to: &[u8], body: Value) -> Datagram {
        let to = to.iter().map(|rank| (Member(*rank), Fate::Delivered)).collect();
        Datagram { at: Micros(at), from: from.map(Member), to, bytes: 0, body }
    }

    fn first(outcome: &Value, printed: &str, datagrams: &[Datagram]) -> String {
        let found = judge(outcome, printed, datagrams, &Lexicon::default(), &[]);
        let symptom = found.first().expect("a finding");
        format!("{}. {} {}", symptom.disease.title(), symptom.what, symptom.example.join(" "))
    }

    #[test]
    fn a_failed_run_says_first_why_it_failed() {
        let hello = |rank| sent(0, Some(rank), &[], json!({ "type": "hello" }));
        let ended = json!({
            "passed": false,
            "ends": [{ "replica": "0001", "by_itself": true, "at_us": 1_500_000 }],
        });
        let traceback = "0001: Traceback (most recent call last):\n0001: KeyError: 'term'\n";
        let told = first(&ended, traceback, &[hello(0), hello(1)]);
        assert!(
            told.contains("(0001) at 1.500 s") && told.contains("Last error: KeyError: 'term'"),
            "{told}"
        );
        assert!(told.starts_with("A replica exits by itself."), "{told}");

        let early = sent(5, Some(0), &[1], json!({ "type": "requestVote" }));
        let late = sent(9, Some(1), &[], json!({ "type": "hello" }));
        let told = first(&ended, "", &[hello(0), early, late]);
        assert!(told.contains("0000 sent 0001 a message of type \"requestVote\" before"), "{told}");
        assert!(told.starts_with("A replica says hello too late."), "{told}");

        let asked = sent(5, None, &[0], json!({ "type": "get", "MID": "1", "key": "k" }));
        let told = first(&json!({ "passed": false }), "", &[hello(0), asked]);
        assert!(
            told.starts_with("The program does not run. None of 1 requests was answered."),
            "{told}"
        );
    }

    #[test]
    fn a_leader_that_is_cut_off_is_not_said_to_drop_requests() {
        let request = json!({ "sent_to": "0000", "created_at_us": 10 });
        let outcome = |passed| json!({ "passed": passed, "unanswered": vec![&request; 3] });
        let append = |at| sent(at, Some(0), &[1, 2], json!({ "leader": "0000" }));
        assert!(first(&outcome(true), "", &[append(5), append(20)]).contains("to the leader"));

        let to = [1, 2].map(|rank| (Member(rank), Fate::CutOff)).into_iter().collect();
        let cut = [append(5), Datagram { to, ..append(20) }];
        assert_eq!(judge(&outcome(true), "", &cut, &Lexicon::default(), &[]), []);
        assert!(first(&outcome(false), "", &cut).contains("a replica that was cut off"));
    }

    #[test]
    fn a_failed_check_is_told_as_a_failure() {
        let outcome = json!({
            "passed": false,
            "checks": [{ "name": "a put was acknowledged", "passed": false, "detail": "0" }],
        });
        assert!(first(&outcome, "", &[]).contains("no put was acknowledged (0)"));
        let by_chance = json!({ "passed": false, "failed_by_chance_alone": true, "checks": [] });
        assert!(judge(&by_chance, "", &[], &Lexicon::default(), &[]).is_empty());
    }
}
