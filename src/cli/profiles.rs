//! `laconic profiles`: what the profiles are for, and one in full.

use clap::{Args, Subcommand};
use laconic_model::tuning_file::{EMBEDDED, ExplainedProfile, explain};
use laconic_util::blocks::Block;
use laconic_util::terminal::text;
use serde_json::json;

use super::failure::{ExitStatus, Failure};
use super::output::{print, print_styled};

/// Explain the profiles, which are the sets of settings for a simulated run
#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
#[command(after_help = "\
Examples:
  laconic profiles
  laconic profiles show quiet
  laconic profiles show quiet > mine.toml    a starting point for your own

JSON (--json): for each profile: name, about, base, knobs and limits (name,
value, reason, from: the profile that sets it).")]
pub struct ProfilesArguments {
    #[command(subcommand)]
    command: Option<ProfilesCommand>,
    /// Print this profile in full, as `show` does
    #[arg(value_name = "PROFILE")]
    profile: Option<String>,
    /// Print a list of JSON objects
    #[arg(long)]
    json: bool,
}

#[derive(Subcommand)]
enum ProfilesCommand {
    Show(ShowArguments),
}

/// Print a profile in full: every value, its reason, and the base that it comes from
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic profiles show quiet
  laconic profiles show mine.toml --json

The output is a complete profile that needs no base. An error in a file is
reported with the line, the key and the rule.")]
struct ShowArguments {
    /// A profile that is built in, or a TOML file
    #[arg(value_name = "PROFILE")]
    profile: String,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

/// Explains.
pub fn run(arguments: &ProfilesArguments) -> Result<ExitStatus, Failure> {
    if let Some(ProfilesCommand::Show(show)) = &arguments.command {
        return print_one(&show.profile, show.json);
    }
    if let Some(name) = &arguments.profile {
        return print_one(name, arguments.json);
    }
    let profiles = built_in()?;
    if arguments.json {
        print(&format!("{}\n", json!(profiles)))?;
    } else {
        let blocks: Vec<Block> = profiles.iter().flat_map(explained).collect();
        print_styled(&text(&blocks))?;
    }
    Ok(ExitStatus::Good)
}

fn print_one(name: &str, as_json: bool) -> Result<ExitStatus, Failure> {
    let profile = explain(name).map_err(Failure::input)?;
    print(&if as_json { format!("{}\n", json!(profile)) } else { profile.toml() })?;
    Ok(ExitStatus::Good)
}

/// The built-in profiles, the default first. `laconic list` prints the same list in short.
pub(super) fn built_in() -> Result<Vec<ExplainedProfile>, Failure> {
    EMBEDDED.iter().map(|(name, _)| explain(name).map_err(Failure::input)).collect()
}

/// What a profile is for, and where it differs from its base.
fn explained(profile: &ExplainedProfile) -> Vec<Block> {
    let mut blocks = vec![
        Block::Heading(profile.name.clone()),
        Block::Paragraph(profile.about.replace('\n', " ")),
    ];
    let own = profile
        .own()
        .map(|setting| format!("{} = {}: {}", setting.name, setting.value, setting.reason));
    match &profile.base {
        None => {
            let count = profile.settings.len();
            let words = format!("It sets all {count} settings, and is the base of the others.");
            blocks.push(Block::Paragraph(words));
        }
        Some(base) => {
            blocks.push(Block::Paragraph(format!("Differences from {base}:")));
            blocks.push(Block::List(own.collect()));
        }
    }
    blocks
}
