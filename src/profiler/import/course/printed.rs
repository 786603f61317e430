//! What a replica printed before it ended.

/// The last error that `replica` printed, with its source location if available; `None` if it
/// printed nothing. Each line of `printed` begins with a replica ID.
pub(super) fn last_error(printed: &str, replica: &str) -> Option<String> {
    let own = |line: &'_ str| line.strip_prefix(replica)?.strip_prefix(": ").map(str::to_owned);
    let lines: Vec<String> = printed.lines().filter_map(own).collect();
    let error = lines.iter().rposition(|line| names_error(line));
    let Some(error) = error else {
        return lines.iter().rev().find(|line| !line.trim().is_empty()).map(|line| short(line));
    };
    // Python and Ruby name the place before the error, others after it or with it.
    let place = lines[..error].iter().rev().take(8).find_map(|line| python_place(line));
    let told = short(&lines[error]);
    Some(place.map_or(told.clone(), |place| format!("{told} ({place})")))
}

/// Whether `line` looks like an unhandled error in a common language.
fn names_error(line: &str) -> bool {
    let first = line.split([':', ' ']).next().unwrap_or_default();
    let is_exception = ["Error", "Exception", "Interrupt", "Exit", "Iteration"]
        .iter()
        .any(|ending| first.ends_with(ending));
    let begins = ["panic:", "fatal error:", "terminate called", "Exception in thread", "error:"];
    let has = ["panicked at", "Segmentation fault", "command not found", "cannot open"];
    !line.starts_with([' ', '\t'])
        && (is_exception
            || begins.iter().any(|begin| line.starts_with(begin))
            || has.iter().any(|part| line.contains(part)))
}

/// `4730kvstore, line 12` of `  File "/home/ada/4730kvstore", line 12, in main`.
fn python_place(line: &str) -> Option<String> {
    let (path, rest) = line.trim_start().strip_prefix("File \"")?.split_once("\", ")?;
    let file = path.rsplit('/').next()?;
    let number = rest.split(',').next()?;
    Some(format!("{file}, {number}"))
}

/// The maximum length of a quoted line, in characters.
const MAX_LETTERS: usize = 200;

fn short(line: &str) -> String {
    laconic_util::text_file::printable(&line.trim().chars().take(MAX_LETTERS).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_error_of_a_replica_is_found_in_what_several_languages_print() {
        let python = "0001: starting\n0002: other\n0001: Traceback (most recent call last):\n\
                      0001:   File \"/home/ada/4730kvstore\", line 12, in <module>\n\
                      0001:     replica.run()\n0001:   File \"/home/ada/raft.py\", line 7, in run\n\
                      0001:     x = y['term']\n0001: KeyError: 'term'\n";
        assert_eq!(last_error(python, "0001").unwrap(), "KeyError: 'term' (raft.py, line 7)");
        assert_eq!(last_error(python, "0002").unwrap(), "other");
        assert_eq!(last_error(python, "0003"), None);
        let syntax = "0000:   File \"./4730kvstore\", line 3\n0000:     def f(:\n\
                      0000:           ^\n\
                      0000: SyntaxError: invalid syntax\n";
        let error = last_error(syntax, "0000").unwrap();
        assert_eq!(error, "SyntaxError: invalid syntax (4730kvstore, line 3)");
        let go = "0000: panic: runtime error: index out of range [3] with length 3\n0000: \n\
                  0000: goroutine 1 [running]:\n0000: main.main()\n";
        assert!(last_error(go, "0000").unwrap().starts_with("panic: runtime error"));
        let java = "0004: Exception in thread \"main\" java.lang.NullPointerException\n\
                    0004: \tat Replica.main(Replica.java:5)\n";
        assert!(last_error(java, "0004").unwrap().ends_with("NullPointerException"));
    }
}
