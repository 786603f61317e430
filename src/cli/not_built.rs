//! Answers for the commands that a program without the feature `etcd-import` lacks.

use clap::Args;

use super::failure::Failure;

/// Not in this build: add --features etcd-import
#[derive(Args)]
pub struct AnyArguments {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, hide = true)]
    _words: Vec<String>,
}

/// Says how to get a program with these commands.
pub fn etcd_import() -> Failure {
    Failure::input("built without the importers for etcd: add --features etcd-import to the build")
}
