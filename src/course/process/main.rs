//! `4730kvstore`: only the course's replica, so that a student need not build all of Laconic.

use std::process::ExitCode;

fn main() -> ExitCode {
    laconic_util::interrupt::survive_file_size_limit();
    let arguments = Vec::from_iter(std::env::args_os().skip(1));
    laconic_process::run(&arguments)
}
