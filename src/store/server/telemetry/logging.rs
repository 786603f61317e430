//! The member's log: lines of text, or JSON with the keys of etcd's logger.

use std::fmt;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::path::Path;
use std::time::SystemTime;

use laconic_common::Failure;
use laconic_util::text_file::printable_lines;
use serde_json::{Map, Value};
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;
use tracing_subscriber::prelude::*;

use super::log_queue::LogQueue;
use super::spans;
use crate::flags::{Flags, LogFormat, Logger};

/// Under systemd, the journal reads standard error.
const STDERR: [&str; 3] = ["default", "stderr", "systemd/journal"];
const STDOUT: &str = "stdout";

/// The files among `--log-outputs`.
pub fn files(flags: &Flags) -> impl Iterator<Item = &Path> {
    let names = flags.log_outputs.iter().map(String::as_str);
    names.filter(|name| !STDERR.contains(name) && *name != STDOUT).map(Path::new)
}

/// The outputs in `--log-outputs`. An output that fails does not stop the others, or the member.
struct Outputs(Vec<File>);

impl Outputs {
    fn open(flags: &Flags) -> Result<Outputs, Failure> {
        let open = |name: &String| {
            let file = match name.as_str() {
                name if STDERR.contains(&name) => {
                    io::stderr().as_fd().try_clone_to_owned().map(File::from)
                }
                STDOUT => io::stdout().as_fd().try_clone_to_owned().map(File::from),
                path => File::options().create(true).append(true).open(path),
            };
            file.map_err(|error| Failure::input(format!("--log-outputs {name}"), error))
        };
        Ok(Outputs(flags.log_outputs.iter().map(open).collect::<Result<_, _>>()?))
    }

    fn write(&mut self, lines: &[u8]) {
        let lines = String::from_utf8_lossy(lines);
        let lines = printable_lines(&lines);
        for file in &mut self.0 {
            // There is nowhere to report a log that cannot be written.
            let _ = file.write_all(lines.as_bytes());
        }
    }
}

struct JsonLines(LogQueue);

impl<S: Subscriber> Layer<S> for JsonLines {
    fn on_event(&self, event: &Event, _: Context<S>) {
        let mut line = Map::new();
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let text = format!("{value:?}");
            match field.name() {
                "message" => line.insert("msg".into(), text.into()),
                // Numbers and quoted strings are JSON already.
                name => line.insert(name.into(), text.parse().unwrap_or(Value::String(text))),
            };
        });
        let now = humantime::format_rfc3339_micros(SystemTime::now());
        line.insert("ts".into(), now.to_string().into());
        line.insert("level".into(), event.metadata().level().as_str().to_lowercase().into());
        self.0.push(format!("{}\n", Value::Object(line)).as_bytes());
    }
}

/// Starts the log and the spans, and makes any panic end the process.
pub fn start(flags: &Flags) -> Result<spans::Outputs, Failure> {
    // etcd's levels `panic` and `fatal` have no counterpart.
    let level = flags.log_level.parse().unwrap_or(Level::ERROR);
    let mut outputs = Outputs::open(flags)?;
    let queue = LogQueue::start(move |lines| outputs.write(lines));
    let queue = queue.map_err(|error| Failure::environment("cannot start a thread", error))?;
    let format = flags.log_format.unwrap_or(match flags.logger {
        Logger::Zap => LogFormat::Json,
        Logger::Capnslog => LogFormat::Console,
    });
    let lines = match format {
        LogFormat::Json => JsonLines(queue).boxed(),
        LogFormat::Console => {
            let text = tracing_subscriber::fmt::layer().with_writer(move || queue.clone());
            text.with_ansi(false).with_target(false).log_internal_errors(false).boxed()
        }
    };
    let ours = tracing_subscriber::filter::Targets::new().with_target("laconic", level);
    let (mut layers, span_outputs) = spans::layers(flags)?;
    layers.push(lines.with_filter(ours).boxed());
    tracing_subscriber::registry().with(layers).init();
    // A member that has lost a thread would look alive and do nothing.
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        report(panic);
        std::process::abort();
    }));
    Ok(span_outputs)
}
