//! A small blocking client of etcd's API, for the steps of a migration and for the demo's load.

use std::io;
use std::time::{Duration, Instant};

use crate::{Failure, Url};
use laconic_mvcc::api::StatusResponse;
use prost::Message;
use tokio::runtime::Runtime;
use tokio::time::timeout;
use tonic::Code;

use crate::client::connection::{
    self, Access, Cause, Connection, Credentials, Error, Origin, code_of,
};

/// The default for how long a member may not answer. It may read its whole store before it answers.
const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// A client of one member of Laconic or etcd.
pub struct Client {
    runtime: Runtime,
    url: Url,
    access: Access,
    connection: Option<Connection>,
    /// For how long a call is repeated while the member cannot serve it.
    retry_timeout: Duration,
    /// How long the member may send nothing before it counts as hanging.
    response_timeout: Duration,
}

/// Whether a later call may succeed, because the member is starting or has no leader yet.
fn is_retryable(error: &Error) -> bool {
    let is_temporary = matches!(
        code_of(error),
        None | Some(Code::Unavailable | Code::DeadlineExceeded | Code::Unknown)
    );
    is_temporary && Cause::of(error) != Cause::LostDirectory
}

impl Client {
    /// A client of the member at `endpoint`. It connects at its first call, and repeats a call for
    /// the time `patience`.
    ///
    /// # Errors
    /// If the endpoint or a file is invalid.
    pub fn new(
        endpoint: &str,
        credentials: &Credentials,
        patience: Duration,
    ) -> Result<Client, Failure> {
        let access = Access::new(credentials)?;
        let url = access.url_of(endpoint)?;
        let runtime = connection::runtime()?;
        Ok(Client {
            runtime,
            url,
            access,
            connection: None,
            retry_timeout: patience,
            response_timeout: MAX_RESPONSE_TIMEOUT,
        })
    }

    /// Sets how long the member may send nothing before the client gives up.
    pub const fn set_response_timeout(&mut self, silence: Duration) {
        self.response_timeout = silence;
    }

    /// The member's URL.
    pub const fn url(&self) -> &Url {
        &self.url
    }

    /// Calls a `method` such as `KV/Put`. The request must be safe to repeat.
    ///
    /// # Errors
    /// If the member refuses, or cannot serve it in time.
    pub fn call<R: Message + Default>(
        &mut self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Failure> {
        self.try_call(method, request).map_err(|error| self.failure(&error))
    }

    /// Like [`Client::call`], for a caller that needs the [`Cause`] of an error.
    ///
    /// # Errors
    /// If the member refuses, or cannot serve the call in time.
    pub fn try_call<R: Message + Default>(
        &mut self,
        method: &str,
        request: &impl Message,
    ) -> Result<R, Error> {
        let began = Instant::now();
        let silence = self.response_timeout;
        loop {
            let connected = self.connect();
            let answer = connected.and_then(|open| self.wait(silence, open.call(method, request)));
            match answer {
                Ok(answer) => return Ok(answer),
                Err(error) => {
                    // An exceeded limit or a full quota does not mean that the connection is
                    // broken.
                    if code_of(&error) != Some(Code::ResourceExhausted) {
                        self.connection = None;
                    }
                    if !is_retryable(&error) || began.elapsed() >= self.retry_timeout {
                        return Err(error);
                    }
                }
            }
            std::thread::sleep(RETRY_PAUSE);
        }
    }

    /// Calls a `method` that answers with a stream, and passes each response to `take`. The member
    /// gets `preparation` as extra time for its first response. The inner error is that of `take`.
    pub fn stream<R: Message + Default>(
        &mut self,
        method: &str,
        request: &impl Message,
        preparation: Duration,
        mut take: impl FnMut(R) -> io::Result<()>,
    ) -> Result<io::Result<()>, Failure> {
        let mut silence = MAX_RESPONSE_TIMEOUT.min(self.response_timeout + preparation);
        let connected = self.connect();
        let begun = connected
            .and_then(|open| self.wait(silence, open.stream(method, request.encode_to_vec())));
        let mut responses = begun.map_err(|error| self.failure(&error))?;
        loop {
            let next = self.wait(silence, responses.next());
            silence = self.response_timeout;
            let Some(response) = next.map_err(|error| self.failure(&error))? else {
                return Ok(Ok(()));
            };
            if let Err(error) = take(response) {
                return Ok(Err(error));
            }
        }
    }

    /// The line that tells the user about `error`, with its remedy if one is known.
    pub fn failure(&self, error: &Error) -> Failure {
        let text = error.to_string();
        if code_of(error) == Some(Code::Unimplemented) {
            let cause = format!("{text}; it is etcd or an earlier Laconic, so upgrade it");
            return Failure::environment(&self.url, cause);
        }
        if code_of(error) == Some(Code::InvalidArgument) && Origin::of(error) == Origin::Laconic {
            return Failure::input(&self.url, text);
        }
        if matches!(Cause::of(error), Cause::NoUser | Cause::Denied) {
            return Failure::input(&self.url, format!("{text}; this needs root: see --user"));
        }
        Failure::environment(&self.url, text)
    }

    /// The open connection, or else a new one.
    fn connect(&mut self) -> Result<Connection, Error> {
        if let Some(open) = &self.connection {
            return Ok(open.clone());
        }
        let opened = self.wait(self.response_timeout, self.access.connect(&self.url, None))?;
        self.connection = Some(opened.clone());
        Ok(opened)
    }

    fn wait<T>(
        &self,
        silence: Duration,
        step: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let answer = self.runtime.block_on(async { timeout(silence, step).await });
        answer.map_err(|_| format!("it has said nothing for {} s", silence.as_secs()))?
    }
}

/// The status of the member that `client` is connected to.
pub fn status(client: &mut Client) -> Result<StatusResponse, Failure> {
    client.call("Maintenance/Status", &())
}
