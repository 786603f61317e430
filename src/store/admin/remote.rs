//! Finds the members of a running cluster, and fetches their statistics and histories.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use hyper::StatusCode;
use laconic_common::client::connection::{
    Access, Cause, ClusterNotFound, Error, PageResponse, Silence,
};
use laconic_common::client::{Credentials, connection};
use laconic_common::{Failure, Url};
use laconic_history::counts::{Observation, printable};
use laconic_history::{AbsentMember, Evidence, MemberHistory, Quorum, StatsDetailLevel, unix_now};
use laconic_raft::Micros;
use laconic_records::{Record, frame};
use laconic_server::for_admin::{HISTORY_PATH, OBSERVATION_PATH, QUORUM_PATH, RECORDS_PATH};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

/// The timeout for a member's answer. Measuring the storage of a large state takes a while.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);
const WRONG_MEMBER_MESSAGE: &str = "its client URL leads to another member; name it in --endpoints";

/// A client for all members of a running cluster.
pub struct Remote {
    runtime: Runtime,
    access: Access,
    /// The cluster's ID; `None` until a member has answered.
    cluster: Option<String>,
    members: BTreeMap<u8, KnownMember>,
    /// The endpoints of other clusters.
    foreign_endpoints: Vec<String>,
    /// The endpoints that did not answer, and why.
    failed_endpoints: Vec<(Url, PageError)>,
    /// The best member to measure the storage: whether it is the leader, and its rank.
    storage_reporter: Option<(bool, u8)>,
}

struct KnownMember {
    name: String,
    /// The member's client URL, or `None` if it has not started yet.
    url: Option<Url>,
}

/// Why a server has not returned one of Laconic's HTTP pages.
enum PageError {
    /// The connection or the login has failed.
    Connection(Error),
    NeedsRoot,
    /// The member cannot serve now, or a proxy cannot reach it.
    Unavailable {
        text: String,
        cause: Cause,
    },
    /// The server lacks the page, so it is an earlier version or another product.
    NoSuchPage(StatusCode),
    /// The page is not in Laconic's format.
    Foreign,
}

impl PageError {
    fn cause(&self) -> Cause {
        match self {
            PageError::Connection(error) => Cause::of(error),
            PageError::Unavailable { cause, .. } => *cause,
            PageError::NeedsRoot | PageError::NoSuchPage(_) | PageError::Foreign => Cause::Other,
        }
    }

    fn may_be_etcd(&self) -> bool {
        // etcd behind a gRPC proxy may also answer with the proxy's own error page, or with a
        // stream reset.
        matches!(self, PageError::NoSuchPage(_) | PageError::Foreign)
            || self.cause() == Cause::StreamReset
    }
}

impl fmt::Display for PageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PageError::Connection(error) => write!(f, "{error}"),
            PageError::NeedsRoot => write!(f, "this needs the role root: see --user"),
            PageError::Unavailable { text, .. } => {
                write!(f, "{text}; `laconic doctor DIR` reads its history without a quorum")
            }
            PageError::NoSuchPage(status) => {
                write!(f, "it answers {status}; is it a current version of Laconic?")
            }
            PageError::Foreign => write!(f, "its answer is not from Laconic"),
        }
    }
}

/// The result of asking each member for a page.
struct Pages<T> {
    /// The contents of the pages that have arrived.
    contents: Vec<T>,
    /// The members that gave no usable page.
    absent: Vec<AbsentMember>,
}

async fn get(url: Url, access: Access, path: String) -> Result<PageResponse, PageError> {
    let read = tokio::time::timeout(ANSWER_TIMEOUT, access.get(&url, &path)).await;
    let read = read.unwrap_or_else(|_| Err(Silence.into()));
    let answer = read.map_err(PageError::Connection)?;

    match answer.status {
        status if status.is_success() => Ok(answer),
        StatusCode::FORBIDDEN => Err(PageError::NeedsRoot),
        StatusCode::SERVICE_UNAVAILABLE => {
            let text = printable(&answer.bytes);
            Err(PageError::Unavailable { cause: Cause::named_in(&text), text })
        }
        status => Err(PageError::NoSuchPage(status)),
    }
}

/// Makes these requests at the same time.
fn get_all(
    runtime: &Runtime,
    access: &Access,
    requests: impl Iterator<Item = (Url, String)>,
) -> Vec<Result<PageResponse, PageError>> {
    runtime.block_on(async {
        let mut tasks = JoinSet::new();
        for (place, (url, path)) in requests.enumerate() {
            let answer = get(url, access.clone(), path);
            tasks.spawn(async move { (place, answer.await) });
        }
        let mut answers = tasks.join_all().await;
        answers.sort_by_key(|(place, _)| *place);
        answers.into_iter().map(|(_, answer)| answer).collect()
    })
}

fn parse(bytes: &[u8]) -> Result<Observation, PageError> {
    let parsed = serde_json::from_slice::<Observation>(bytes).ok();
    parsed.filter(|it| !it.cluster.is_empty()).ok_or(PageError::Foreign)
}

/// The `failures` of these URLs in one line. A cause that several URLs share appears once.
fn summary(failures: &[(Url, PageError)]) -> String {
    let cause = |(_, error): &(Url, PageError)| error.to_string();
    let parts = failures.chunk_by(|one, next| cause(one) == cause(next)).map(|same| {
        let urls = Vec::from_iter(same.iter().map(|(url, _)| url.to_string()));
        format!("{}: {}", urls.join(", "), cause(&same[0]))
    });
    Vec::from_iter(parts).join("; ")
}

impl Remote {
    /// Finds the members from those at `endpoints`.
    ///
    /// # Errors
    /// If an endpoint or a file is invalid, or no member answers.
    pub fn find(
        endpoints: &[String],
        credentials: &Credentials,
    ) -> Result<Remote, ClusterNotFound> {
        let access = Access::new(credentials)?;
        let runtime = connection::runtime()?;
        let urls = endpoints.iter().map(|endpoint| access.url_of(endpoint));
        let urls = urls.collect::<Result<Vec<Url>, Failure>>()?;
        let mut remote = Remote {
            runtime,
            access,
            cluster: None,
            members: BTreeMap::new(),
            foreign_endpoints: Vec::new(),
            failed_endpoints: Vec::new(),
            storage_reporter: None,
        };
        let requests = urls.iter().map(|url| (url.clone(), OBSERVATION_PATH.into()));
        let answers = get_all(&remote.runtime, &remote.access, requests);
        for (url, answer) in urls.into_iter().zip(answers) {
            match answer.and_then(|answer| parse(&answer.bytes)) {
                Ok(observation) => remote.add_members_from(url, &observation),
                Err(error) => remote.failed_endpoints.push((url, error)),
            }
        }

        if remote.members.is_empty() {
            let failed = &remote.failed_endpoints;
            return Err(ClusterNotFound {
                failure: Failure::Environment(summary(failed)),
                has_silent_endpoint: failed.iter().any(|(_, it)| it.cause() == Cause::Silence),
                may_be_etcd: failed.iter().any(|(_, it)| it.may_be_etcd()),
            });
        }
        Ok(remote)
    }

    /// The evidence that the members at `endpoints` give without a login, if it shows an outage.
    pub fn find_outage(endpoints: &[String], credentials: &Credentials) -> Option<Evidence> {
        let access = Access::new(&Credentials { login: None, ..credentials.clone() }).ok()?;
        let runtime = connection::runtime().ok()?;
        let urls = endpoints.iter().filter_map(|endpoint| access.url_of(endpoint).ok());
        let answers = get_all(&runtime, &access, urls.map(|url| (url, QUORUM_PATH.into())));
        let parse = |answer: PageResponse| serde_json::from_slice::<Quorum>(&answer.bytes).ok();
        let quorums = Vec::from_iter(answers.into_iter().flatten().filter_map(parse));
        Evidence::of_outage(&quorums, unix_now())
    }

    /// Fails if the cluster is split. This is for commands that have no way to show a split
    /// cluster.
    ///
    /// # Errors
    /// If the endpoints belong to several clusters.
    pub fn of_one_cluster(self) -> Result<Remote, Failure> {
        match self.foreign_endpoints.first() {
            Some(url) => {
                Err(Failure::input(url, "belongs to another cluster than the first endpoint"))
            }
            None => Ok(self),
        }
    }

    /// Adds the member at `url`, and those that its `observation` lists.
    fn add_members_from(&mut self, url: Url, observation: &Observation) {
        let cluster = self.cluster.get_or_insert_with(|| observation.cluster.clone());
        if *cluster != observation.cluster {
            return self.foreign_endpoints.push(url.to_string());
        }
        for (&rank, peer) in &observation.members {
            let url = peer.client_urls.iter().find_map(|url| url.parse().ok());
            let name = observation.name_of(rank);
            self.members.entry(rank).or_insert(KnownMember { name, url });
        }
        let own = (observation.is_leader, observation.rank);
        self.storage_reporter = Some(self.storage_reporter.map_or(own, |best| best.min(own)));
        // The URL that the user gave is preferred, because it works even through a tunnel.
        let given = KnownMember { name: observation.name(), url: Some(url) };
        self.members.insert(observation.rank, given);
    }

    /// Asks each member for its `path`.
    fn ask<T>(
        &self,
        path: impl Fn(u8) -> String,
        read: impl Fn(u8, PageResponse) -> Result<T, String>,
    ) -> Pages<T> {
        let members = self.members.iter();
        let requests = members.filter_map(|(rank, it)| Some((it.url.clone()?, path(*rank))));
        let mut answers = get_all(&self.runtime, &self.access, requests).into_iter();

        let mut contents = Vec::new();
        let mut absent = Vec::new();
        for (&rank, KnownMember { url, .. }) in &self.members {
            let answer = match url {
                Some(url) => {
                    let answer = answers.next().expect("each member with a URL was asked");
                    answer.map_err(|error| format!("{url}: {error}"))
                }
                None => Err("it has not started yet".to_owned()),
            };
            match answer.and_then(|answer| read(rank, answer)) {
                Ok(answer) => contents.push(answer),
                Err(reason) => absent.push(AbsentMember { rank, reason }),
            }
        }
        Pages { contents, absent }
    }

    /// A line for each member that is `absent`.
    fn problems(&self, absent: &[AbsentMember]) -> Vec<String> {
        let line = |it: &AbsentMember| {
            format!("{} is missing: {}", self.members[&it.rank].name, it.reason)
        };
        absent.iter().map(line).collect()
    }

    /// Fails unless `state` is that of the member with this `rank`.
    fn check(&self, rank: u8, state: &Observation) -> Result<(), String> {
        let is_same_cluster = self.cluster.as_ref() == Some(&state.cluster);
        if is_same_cluster && state.rank == rank {
            Ok(())
        } else {
            Err(WRONG_MEMBER_MESSAGE.into())
        }
    }

    /// Fetches the members' statistics, and returns a line for each member that is missing. The
    /// member with the rank `counts_storage` also measures what fills the quota.
    pub fn observe(
        &self,
        detail: StatsDetailLevel,
        counts_storage: Option<u8>,
    ) -> (Vec<Observation>, Vec<String>) {
        let path = |rank| {
            let mut words = Vec::new();
            if detail == StatsDetailLevel::Full {
                words.push("details");
            }
            if counts_storage == Some(rank) {
                words.push("storage");
            }
            format!("{OBSERVATION_PATH}?{}", words.join("&"))
        };
        self.ask_for_observations(path)
    }

    /// Fetches the members' totals at the start of an observation. From now on the members measure
    /// the round trips of all their links, until they are observed in full detail.
    pub fn begin_observing(&self) -> Vec<Observation> {
        self.ask_for_observations(|_| format!("{OBSERVATION_PATH}?probe")).0
    }

    fn ask_for_observations(&self, path: impl Fn(u8) -> String) -> (Vec<Observation>, Vec<String>) {
        let Pages { contents, absent } = self.ask(path, |rank, answer| {
            let observation = parse(&answer.bytes).map_err(|error| error.to_string())?;
            self.check(rank, &observation).map(|()| observation)
        });
        (contents, self.problems(&absent))
    }

    /// A member that has answered, and can measure what fills the quota. That keeps a CPU core busy
    /// for a while, so a follower is chosen if one was found.
    pub fn storage_counter(&self) -> Option<u8> {
        self.storage_reporter.map(|(_, rank)| rank)
    }

    /// Fetches the members' histories from the time `since` on, converted to this machine's clock.
    /// The member with the rank `counts_storage` also measures what fills the quota.
    pub fn evidence(&self, since: Micros, counts_storage: Option<u8>) -> Evidence {
        let age = unix_now().since(since).0;
        let path = |rank| {
            let storage = if counts_storage == Some(rank) { "&storage" } else { "" };
            format!("{HISTORY_PATH}?age_us={age}{storage}")
        };
        let Pages { contents: members, absent } = self.ask(path, |rank, answer| {
            let parsed = serde_json::from_slice(&answer.bytes);
            let mut history: MemberHistory = parsed.map_err(|_| PageError::Foreign.to_string())?;
            history.align(answer.produced_in);
            self.check(rank, &history.state).map(|()| history)
        });
        let mut evidence = Evidence { members, is_live: true, ..Evidence::default() };
        evidence.foreign.clone_from(&self.foreign_endpoints);
        // Report dead endpoints only if all members answered. Otherwise such an endpoint may just
        // be another name of a member that is down.
        if absent.is_empty() {
            let is_known = |url: &Url| self.members.values().any(|it| it.url.as_ref() == Some(url));
            let dead = self.failed_endpoints.iter().filter(|(url, _)| !is_known(url));
            evidence.dead_endpoints = dead.map(|(url, error)| format!("{url}: {error}")).collect();
        }
        Evidence { problems: self.problems(&absent), absent, ..evidence }
    }

    /// The latest flight records of each member, each on the member's own clock.
    pub fn records(&self) -> (Vec<Vec<Record>>, Vec<String>) {
        let read = |rank, PageResponse { bytes, .. }| {
            let records: Option<Vec<Record>> =
                bytes.as_chunks().0.iter().map(frame::decode).collect();
            let records =
                records.filter(|contents| contents.iter().all(|record| record.source.0 == rank));
            records.ok_or("its records cannot be read".to_owned())
        };
        let Pages { contents, absent } = self.ask(|_| RECORDS_PATH.into(), read);
        (contents, self.problems(&absent))
    }
}
