//! Text from files cannot control the terminal, in any command or format.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

/// It would hide, overwrite, restyle and reverse the text around it.
const NAME: &str = "a\u{1b}[8m\r\u{9b}1m\u{202e}\u{7f}z";
const ESCAPED: &str = r"a\u{1b}[8m\r\u009b1m\u202e\u007fz";

/// All that a command prints, with colours as on a terminal.
fn printed(directory: &Path, words: &[&str]) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_laconic"));
    command.args(words).current_dir(directory).env("CLICOLOR_FORCE", "1").env_remove("NO_COLOR");
    let output = command.output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn names_are_escaped_everywhere_and_our_own_styles_stay() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let (scenario, log) = (format!("{NAME}.json"), format!("{NAME}.jsonl"));
    let small = json!({"lifetime": 6, "replicas": 3, "requests": 20});
    std::fs::write(directory.join(&scenario), small.to_string()).unwrap();
    let lines = [("b", "append"), ("c", "append"), ("c", NAME)].map(|(to, kind)| {
        format!("{}\n", json!({"at_us": 1, "from": NAME, "to": to, "kind": kind, NAME: 1}))
    });
    std::fs::write(directory.join(&log), lines.concat()).unwrap();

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
