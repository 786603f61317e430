//! Text from files cannot control the terminal, in any command or format.

use serde_json::{Value, json};

use crate::workdir::{Done, Workdir};

/// It would hide, overwrite, restyle and reverse the text around it.
const NAME: &str = "a\u{1b}[8m\r\u{9b}1m\u{202e}\u{7f}z";
const ESCAPED: &str = r"a\u{1b}[8m\r\u009b1m\u202e\u007fz";

/// All that a command prints, with colours as on a terminal.
fn printed(directory: &Workdir, words: &[&str]) -> String {
    let mut command = directory.command("");
    let done = Done::run(command.args(words).env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR"));
    done.out + &done.err
}

#[test]
fn names_are_escaped_everywhere_and_our_own_styles_stay() {
    let directory = &Workdir::new();
    let (scenario, log) = (format!("{NAME}.json"), format!("{NAME}.jsonl"));
    let small = json!({"lifetime": 6, "replicas": 3, "requests": 20});
    directory.write(&scenario, small.to_string());
    let lines = [("b", "append"), ("c", "append"), ("c", NAME)].map(|(to, kind)| {
        format!("{}\n", json!({"at_us": 1, "from": NAME, "to": to, "kind": kind, NAME: 1}))
    });
    directory.write(&log, lines.concat());

    for words in [
        &["sim", &scenario, "--seed", "1", "--full"][..],
        &["import", &log, "-o", NAME],
        &["budget", NAME, "--full"],
        &["budget", "diff", NAME, NAME, "-o", &format!("{NAME}.txt")],
        &["budget", NAME, "--format", "markdown"],
        &["import", &scenario, "-o", "refused"],
        &[NAME],
    ] {
        let mut text = printed(directory, words);
        for style in ["\u{1b}[0m", "\u{1b}[1m", "\u{1b}[2m", "\u{1b}[36m"] {
            text = text.replace(style, "");
        }
        let is_raw = |letter: char| !letter.is_ascii_graphic() && NAME.contains(letter);
        assert!(!text.contains(is_raw), "{words:?}: {text:?}");
        assert!(text.contains(r"\u202e"), "{words:?}: {text}");
    }

    let report = printed(directory, &["budget", NAME, "--full"]);
    assert!(report.contains("\u{1b}[1mMessage budget") && report.contains(ESCAPED), "{report}");
    let json = printed(directory, &["budget", NAME, "--format", "json"]);
    assert!(!json.contains(['\u{9b}', '\u{202e}', '\u{7f}']));
    assert_eq!(serde_json::from_str::<Value>(&json).unwrap()[0]["program"]["names"][0], NAME);
}
