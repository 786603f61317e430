use super::*;

#[test]
fn every_embedded_profile_keeps_every_limit_and_gives_every_reason() {
    for (name, text) in EMBEDDED {
        load(name).unwrap_or_else(|error| panic!("{error}"));
        for line in text.lines().filter(|line| line.contains('=') && !line.starts_with('#')) {
            assert!(line.contains('#'), "{name}: no reason beside {line}");
        }
    }
}

#[test]
fn a_bad_file_is_refused_with_line_key_and_rule() {
    let course = EMBEDDED[0].1;
    let refused = |from: &str, to: &str| {
        let text = course.replace(from, to);
        assert_ne!(text, course, "{from} is not in the profile");
        parse("mine.toml", &text).unwrap_err().to_string()
    };
    let error = refused("pipeline_window = ", "pipeline_window = 9999 #");
    assert!(error.starts_with("mine.toml:"), "{error}");
    assert!(error.ends_with("pipeline_window must be 1 to 256, is 9999"), "{error}");
    let error = refused("linger_us = 0", "linger_us = 5_000_000");
    assert!(error.contains("linger_us must be 0 to 1000000"), "{error}");
    assert!(refused("pipeline_window = ", "pipeline_windows = ").contains("pipeline_windows"));
    let error = refused("fan_out = \"", "fan_out = \"x");
    assert!(error.contains(": fan_out: unknown variant"), "{error}");
    let line = 1 + course.lines().position(|line| line.starts_with("pre_vote ")).unwrap();
    let error = refused("pre_vote = true", "pre_vote = 7");
    assert!(error.starts_with(&format!("mine.toml:{line}: pre_vote: invalid type")), "{error}");
    let error = refused("pre_vote = ", "x = ");
    assert_eq!(error, format!("mine.toml:{line}: unknown field `x`"));
    assert!(matches!(load("no-such"), Err(TuningFileError::Unknown(_))));
}

#[test]
fn a_profile_may_state_a_budget_and_a_bad_one_is_refused_with_its_line() {
    let course = EMBEDDED[0].1;
    let with = |budget: &str| parse("mine.toml", &format!("{course}\n[budget]\n{budget}"));
    let profile = with("messages_per_commit = 3.5\np99_latency_us = 2_000\n").unwrap();
    assert_eq!(profile.budget.messages_per_commit, Some(3.5));
    assert_eq!(profile.budget.p99_latency_us, Some(2_000.0));
    assert_eq!(profile.tuning, parse("", course).unwrap().tuning);
    let line = course.lines().count() + 4;
    let error = with("messages_per_commit = 1\nmesages_a_read = 1\n").unwrap_err().to_string();
    let rule = "unknown field `mesages_a_read`, did you mean messages_per_read?";
    assert_eq!(error, format!("mine.toml:{line}: {rule}"));
    let error = with("messages_per_commit = 1\nleaderless_us = -4\n").unwrap_err().to_string();
    let rule = "leaderless_us must be a number from 0 on, is -4";
    assert_eq!(error, format!("mine.toml:{line}: {rule}"));
}

#[test]
fn a_profile_has_its_bases_values_where_it_says_nothing() {
    let course = load("course").unwrap();
    let mine = "base = \"course\"\nlinger_us = 2_000\n[budget]\nleaderless_us = 9\n";
    let profile = parse("mine.toml", mine).unwrap();
    let tuning = Tuning { linger_us: 2_000, ..course.tuning.clone() };
    assert_eq!((profile.tuning, profile.budget.leaderless_us), (tuning, Some(9.0)));

    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("mine.toml"), mine).unwrap();
    let upper = "base = \"mine.toml\"\n[budget]\nmessages_per_commit = 4\n";
    let path = directory.path().join("upper.toml");
    std::fs::write(&path, upper).unwrap();
    let profile = load(path.to_str().unwrap()).unwrap();
    assert_eq!(profile.tuning.linger_us, 2_000);
    let budget = profile.budget;
    assert_eq!((budget.leaderless_us, budget.messages_per_commit), (Some(9.0), Some(4.0)));
}

#[test]
fn a_base_that_is_none_is_refused_and_a_fault_is_told_of_the_file_that_has_it() {
    let refused = |text: &str| parse("mine.toml", text).unwrap_err().to_string();
    let error = refused("# mine\nbase = \"cuorse\"\n");
    let rule = "base: profile \"cuorse\" is neither a file nor one of course, textbook, eager, \
                quiet, fast, lossy, wan, durable, adaptive, did you mean course?";
    assert_eq!(error, format!("mine.toml:2: {rule}"));
    let rule = "must be the name of a profile or a path, in quotes";
    assert_eq!(refused("base = 7"), format!("mine.toml:1: base: {rule}"));
    // The error names its own line, though the base's lines are joined before and after.
    let error = refused("base = \"quiet\"\n\npipeline_window = 9999\n");
    assert_eq!(error, "mine.toml:3: pipeline_window must be 1 to 256, is 9999");

    // The base is right by itself: the line that breaks its rule is named.
    let error = refused("base = \"course\"\nlinger_us = 1\nheartbeat_interval_us = 1_400_000\n");
    let rule = "with this heartbeat_interval_us, election_timeout_min_us must be ";
    assert!(error.starts_with(&format!("mine.toml:3: {rule}")), "{error}");

    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(directory.path().join(name), text);
    write("a.toml", "base = \"b.toml\"\n").unwrap();
    write("b.toml", "linger_us = 0\nbase = \"./a.toml\"\n").unwrap();
    let path = directory.path().join("a.toml");
    let load = || load(path.to_str().unwrap()).unwrap_err().to_string();
    let error = load();
    let rule = "b.toml:2: base: \"./a.toml\" leads back to this profile, in a circle";
    assert!(error.ends_with(rule), "{error}");
    write("b.toml", "base = \"course\"\n\npre_vote = 7\n").unwrap();
    let error = load();
    assert!(error.contains("b.toml:3: pre_vote: invalid type"), "{error}");
    write("b.toml", "linger_us = 0\n").unwrap();
    let error = load();
    assert!(error.contains("a.toml:1: missing field `"), "{error}");
    let advice = "; with base = \"course\" you only need the values that differ";
    assert!(error.ends_with(advice), "{error}");
}

#[test]
fn lines_may_end_as_on_windows_and_the_table_be_written_in_any_form_of_toml() {
    let course = EMBEDDED[0].1;
    let limit = "messages_per_commit";
    let tuning = parse("", course).unwrap().tuning;
    for table in [
        format!("[budget]\n{limit} = 3.5\n"),
        format!("[ budget ] # limits\n{limit} = 3.5\n"),
        format!("[\"budget\"]\n{limit} = 3.5\n"),
        format!("budget.{limit} = 3.5\n"),
        format!("budget = {{ {limit} = 3.5 }}\n"),
    ] {
        let text = format!("{course}{table}");
        for text in [text.replace('\n', "\r\n"), text] {
            let profile = parse("mine.toml", &text).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(profile.tuning, tuning, "{table}");
            assert_eq!(profile.budget.messages_per_commit, Some(3.5), "{table}");
        }
    }
    let text = format!("{course}[budget]\n{limit} = -1\n").replace('\n', "\r\n");
    let line = text.lines().count();
    let error = parse("mine.toml", &text).unwrap_err().to_string();
    let rule = "must be a number from 0 on, is -1";
    assert_eq!(error, format!("mine.toml:{line}: {limit} {rule}"));
    let error = parse("mine.toml", &format!("{course}budget = 7\n")).unwrap_err().to_string();
    assert!(error.starts_with(&format!("mine.toml:{}: budget: ", line - 1)), "{error}");
}

#[test]
fn the_suggested_base_makes_the_profile_valid() {
    let advice = "reads = \"lease\"\npromise_us = 250_000\nlease_margin_us = 18_750\n\
                  check_quorum = true\n";
    assert!(parse("mine.toml", &format!("base = \"course\"\n{advice}")).is_err());
    let error = parse("mine.toml", advice).unwrap_err().to_string();
    assert!(error.contains("with base = \"textbook\" you only need"), "{error}");
    parse("mine.toml", &format!("base = \"textbook\"\n{advice}")).unwrap();
    let error = parse("mine.toml", "pipeline_window = 9999\n").unwrap_err().to_string();
    assert!(error.contains("pipeline_window must be 1 to 256"), "{error}");
}

#[test]
fn the_timers_under_load_of_a_base_give_way_to_the_profiles_own() {
    let under_load = |keys: &str| {
        let tuning = parse("mine.toml", &format!("base = \"course\"\n{keys}")).unwrap().tuning;
        [tuning.election_timeout_under_load_us, tuning.promise_under_load_us]
    };
    let patient = "election_timeout_min_us = \"10s\"\nelection_timeout_max_us = \"15s\"\n";
    assert_eq!(under_load("linger_us = 1"), [450_000, 300_000]);
    assert_eq!(under_load(patient), [0, 300_000]);
    assert_eq!(under_load(&format!("{patient}{TIMEOUT_UNDER_LOAD} = 450_000"))[0], 450_000);
    assert_eq!(under_load("lease_margin_us = 350_000"), [0, 400_000]);
}
