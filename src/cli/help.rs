//! The list of commands in `laconic --help`, grouped by reader as in the README.

use clap::Command;

/// Each heading, and its commands.
const GROUPS: [(&str, &str); 5] = [
    ("Run a cluster", "demo cluster serve move backup limit doctor console top"),
    (
        "Take or teach the course",
        "lab sim list replica members hand-over profiles compare tune whatif",
    ),
    ("Profile Laconic or another program", "budget trace postmortem records import lexicon watch"),
    ("Change Laconic", "campaign calibrate"),
    ("Install it", "completions man"),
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
