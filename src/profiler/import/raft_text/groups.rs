//! Which group of members a line is about: a process can be a member of many, as those of
//! CockroachDB and TiKV are.

/// Keys that name a group, without punctuation.
const KEYS: [&str; 11] = [
    "range",
    "rangeid",
    "region",
    "regionid",
    "group",
    "groupid",
    "raftgroup",
    "raftgroupid",
    "shard",
    "shardid",
    "partitionid",
];

/// The group that one of the texts around a message names.
pub fn group_in<'a>(around: impl IntoIterator<Item = &'a str>) -> Option<String> {
    around.into_iter().find_map(|text| range_in(text).or_else(|| named_in(text)))
}

/// `r70` in CockroachDB's tags: `[n1,s1,r70/1:/Table/70]`.
fn range_in(text: &str) -> Option<String> {
    let mut words = text.split(['[', ',', ' ']);
    words.find_map(|word| {
        let (range, replica) = word.split_once('/')?;
        let number = range.strip_prefix('r')?;
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
        let replica = replica.split(':').next()?;
        (is_number(number) && is_number(replica)).then(|| range.to_owned())
    })
}

/// `70` in `region_id=70`, `"group":70` or `shard: 70`.
fn named_in(text: &str) -> Option<String> {
    text.match_indices(['=', ':']).find_map(|(sign, _)| {
        let before = text[..sign].trim_end_matches('"');
        let is_key = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
        let key = before.rsplit(|letter| !is_key(letter)).next()?;
        let plain = key.chars().filter(char::is_ascii_alphanumeric).collect::<String>();
        if !KEYS.contains(&&*plain.to_ascii_lowercase()) {
            return None;
        }
        let value = text[sign + 1..].trim_start_matches([' ', '"']);
        let name = value.split(|letter: char| !is_key(letter)).next()?;
        (!name.is_empty()).then(|| name.to_owned())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_known_by_the_usual_marks() {
        for (text, group) in [
            (
                "I260304 23:59:55.0 308 replica_raft.go:1998 [n1,s1,r70/1:/Table/70] 1  ",
                Some("r70"),
            ),
            ("[region_id=12] [peer_id=3]", Some("12")),
            ("{\"group\":7,\"msg\":\"", Some("7")),
            ("{\"rangeID\":\"b-7\"}", Some("b-7")),
            ("shard: 4 DEBUG ", Some("4")),
            ("raft.go:12 [n1,s1] a/b ratio=3 r1/x", None),
            ("é=:", None),
        ] {
            assert_eq!(group_in([text]).as_deref(), group, "{text}");
        }
    }
}
