//! The list of commands in `laconic --help`, grouped by task as in the README.

use clap::Command;

/// Each heading, and its commands.
const GROUPS: [(&str, &str); 7] = [
    ("Simulate", "sim list lab"),
    ("Profile the messages", "budget trace postmortem records top"),
    ("Find better settings", "profiles whatif compare tune"),
    ("Serve a cluster with etcd's API", "demo cluster serve doctor console limit backup move"),
    ("Run the course's replica", "replica members hand-over"),
    ("Profile another Raft program", "import lexicon watch"),
    ("Change or install Laconic", "campaign calibrate completions man"),
];

/// Makes the help of `program` group its commands. clap has only one list, so each group is the
/// list of a command of its own.
pub fn grouped(program: Command) -> Command {
    let mut template = "{about}\n\n{usage-heading} {usage}\n\n".to_owned();
    for (heading, names) in GROUPS {
        let commands = names.split(' ').enumerate();
        let summaries = commands.map(|(place, name)| {
            let about = program.find_subcommand(name).and_then(Command::get_about);
            Command::new(name).about(about.cloned().unwrap_or_default()).display_order(place)
        });
        let group = Command::new("laconic").subcommands(summaries).disable_help_subcommand(true);
        let list = group.help_template("{subcommands}").render_help().to_string();
        template += &format!("{heading}:\n{}\n\n", list.trim_end());
    }
    program.help_template(template + "Options:\n{options}{after-help}")
}
