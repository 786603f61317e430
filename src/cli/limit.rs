//! `laconic limit`.

use std::ffi::OsString;

use clap::Args;

use super::endpoints::Endpoints;

/// Limit what a key prefix may use in a served cluster
#[derive(Args)]
#[command(after_help = "\
Examples:
  laconic limit /registry/events/ --bytes 200MB --writes 50
  laconic limit /registry/events/ --remove
  laconic limit                                   lists them, with their use

Beyond a limit, only puts under that prefix fail. As for etcdctl, the default
endpoint is 127.0.0.1:2379.")]
pub struct LimitArguments {
    /// The start of the keys
    prefix: Option<OsString>,
    /// The most that it may hold with its history, such as 200MB; 0 lifts that
    #[arg(long, value_name = "SIZE", requires = "prefix")]
    bytes: Option<String>,
    /// The most writes in a second, in the whole cluster; 0 lifts that
    #[arg(long, value_name = "N", requires = "prefix")]
    writes: Option<u32>,
    /// Remove both of its limits
    #[arg(long, requires = "prefix", conflicts_with_all = ["bytes", "writes"])]
    remove: bool,
    /// Print the limits as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    endpoints: Endpoints,
}

#[cfg(feature = "serve")]
pub use served::run;

#[cfg(feature = "serve")]
mod served {
    use std::time::Duration;

    use laconic_common::client::Client;
    use laconic_history::PrefixLimit;
    use laconic_mvcc::api::{Bytes, Limit, LimitUse, LimitsResponse};

    use crate::cli::endpoints::Endpoints;
    use crate::cli::failure::{ExitStatus, Failure};
    use crate::cli::limit::LimitArguments;
    use crate::cli::live::credentials;
    use crate::cli::output::{print, print_styled};

    /// The first member that answers, and its limits.
    fn connect(flags: &Endpoints) -> Result<(Client, Vec<LimitUse>), Failure> {
        let credentials = credentials(flags)?;
        let ask = |endpoint: &str| {
            let mut client = Client::new(endpoint, &credentials, Duration::ZERO)?;
            let LimitsResponse { limits } = client.call("/laconic.Limits/List", &())?;
            Ok((client, limits))
        };
        let mut endpoints = flags.endpoints.iter().map(String::as_str);
        let first = ask(endpoints.next().unwrap_or("127.0.0.1:2379"));
        endpoints.fold(first, |answer, next| {
            answer.or_else(|earlier: Failure| {
                ask(next).map_err(|mut last: Failure| {
                    last.message = format!("{}; {}", earlier.message, last.message);
                    last
                })
            })
        })
    }

    fn parse_bytes(text: &str) -> Result<u64, Failure> {
        if text == "0" {
            return Ok(0);
        }
        laconic_server::for_admin::parse_size(text)
            .map_err(|rule| Failure::input(format!("--bytes {rule}")))
    }

    pub fn run(arguments: &LimitArguments) -> Result<ExitStatus, Failure> {
        let bytes = arguments.bytes.as_deref().map(parse_bytes).transpose()?;
        let writes = arguments.writes.map(u64::from);
        let (mut client, mut limits) = connect(&arguments.endpoints)?;
        if let Some(given) = &arguments.prefix {
            let prefix = Bytes::copy_from_slice(given.as_encoded_bytes());
            limits.retain(|used| used.limit.prefix == prefix);
            if arguments.remove && limits.is_empty() {
                return Err(Failure::input(format!("the prefix {given:?} has no limit")));
            }
            if arguments.remove || bytes.or(writes).is_some() {
                let kept = limits.pop().filter(|_| !arguments.remove).unwrap_or_default().limit;
                let max_bytes = bytes.unwrap_or(kept.max_bytes);
                let writes_per_second = writes.unwrap_or(kept.writes_per_second);
                let limit = Limit { prefix, max_bytes, writes_per_second };
                LimitsResponse { limits } = client.call("/laconic.Limits/Set", &limit)?;
            }
        }
        let limits = Vec::from_iter(limits.iter().map(PrefixLimit::from));
        if arguments.json {
            print(&format!("{}\n", serde_json::json!({ "prefix_limits": limits })))?;
        } else if limits.is_empty() {
            match arguments.prefix.as_ref().filter(|_| !arguments.remove) {
                Some(given) => print(&format!("The prefix {given:?} has no limit.\n"))?,
                None => print("There is no limit.\n")?,
            }
        } else {
            print_styled(&laconic_util::terminal::text(&[laconic_doctor::limits_table(&limits)]))?;
        }
        Ok(ExitStatus::Good)
    }
}
