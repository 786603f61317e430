//! Finds the members of a running etcd, their pages of metrics, and a snapshot.

use std::collections::BTreeMap;
use std::io::Write;
use std::time::Duration;

use laconic_common::client::connection::{
    Access, Cause, ClusterNotFound, Connection, Error, Origin, Silence,
};
use laconic_common::client::{Client, Credentials, connection, status};
use laconic_common::{Failure, Url};
use laconic_history::counts::member_name;
use laconic_history::{Place, SplitSide, TimerFlags};
use laconic_mvcc::api::{
    MemberInfo, MemberListRequest, MembersResponse, SnapshotResponse, StatusResponse,
};
use tokio::task::JoinSet;

use crate::configuration::{in_place, timer_flags};
use crate::metrics::Metrics;
use crate::snapshot::{Snapshot, check_room};

const FIND_TIMEOUT: Duration = Duration::from_secs(8);
pub const PAGE_TIMEOUT: Duration = Duration::from_secs(3);

/// A running cluster of etcd.
#[derive(Clone)]
pub struct Cluster {
    credentials: Credentials,
    pub(super) access: Access,
    pub(super) token: Option<String>,
    pub(super) id: u64,
    pub(super) members: Vec<MemberInfo>,
    /// The given endpoints that answered, each with its member's ID. Unlike advertised URLs, they
    /// also work through a tunnel.
    endpoints: Vec<(u64, Url)>,
    /// The given endpoints that did not answer, and why.
    pub(super) failed_endpoints: Vec<FailedEndpoint>,
    /// The given endpoints of other clusters.
    pub(super) foreign_endpoints: Vec<String>,
    /// The members at the foreign endpoints.
    pub(super) foreign_sides: Vec<SplitSide>,
    /// Further URLs that may serve the metrics of some member.
    pub(super) metrics_urls: Vec<Url>,
}

/// A given endpoint that has not listed the members.
#[derive(Clone)]
pub(super) struct FailedEndpoint {
    pub url: Url,
    pub origin: Origin,
    cause: Cause,
    /// The URL and the error, for the user.
    pub line: String,
}

impl FailedEndpoint {
    fn new(url: Url, error: &Error) -> FailedEndpoint {
        let line = format!("{url}: {error}");
        FailedEndpoint { url, origin: Origin::of(error), cause: Cause::of(error), line }
    }
}

pub async fn with_timeout<T>(
    time: Duration,
    step: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    tokio::time::timeout(time, step).await.unwrap_or_else(|_| Err(Silence.into()))
}

pub async fn list_members(connection: &Connection) -> Result<MembersResponse, Error> {
    connection.call("Cluster/MemberList", &MemberListRequest { linearizable: false }).await
}

async fn ask(access: Access, url: Url) -> Result<(MembersResponse, Option<String>), Error> {
    let connection = access.connect(&url, None).await?;
    let listed = list_members(&connection).await?;
    Ok((listed, connection.token()))
}

/// The cluster, name and revision of the member at `url`, which has listed these `members`.
async fn side_at(access: &Access, url: &Url, members: &[MemberInfo]) -> Result<SplitSide, Error> {
    let connection = access.connect(url, None).await?;
    let status: StatusResponse = connection.call("Maintenance/Status", &()).await?;

    let header = status.header.unwrap_or_default();
    let own = members.iter().find(|member| member.id == header.member_id);
    let name = member_name(own.map_or("", |own| &own.name), header.member_id);
    Ok(SplitSide { cluster: header.cluster_id, name, revision: header.revision })
}

impl Cluster {
    /// Finds the members from those at `endpoints`. Returns `None` if they run an early version of
    /// Laconic.
    ///
    /// # Errors
    /// If a URL or a file is invalid, or no member answers.
    pub fn find(
        endpoints: &[String],
        metrics_urls: &[String],
        credentials: &Credentials,
    ) -> Result<Option<Cluster>, ClusterNotFound> {
        let access = Access::new(credentials)?;
        let urls = endpoints.iter().map(|endpoint| access.url_of(endpoint));
        let urls = urls.collect::<Result<Vec<Url>, Failure>>()?;
        let mut cluster = Cluster {
            credentials: credentials.clone(),
            access,
            token: None,
            id: 0,
            members: Vec::new(),
            endpoints: Vec::new(),
            failed_endpoints: Vec::new(),
            foreign_endpoints: Vec::new(),
            foreign_sides: Vec::new(),
            metrics_urls: metrics_urls
                .iter()
                .map(|it| metrics_url(it))
                .collect::<Result<_, _>>()?,
        };
        let runtime = connection::runtime()?;
        runtime.block_on(cluster.ask_all(urls));
        let Some((_, first)) = cluster.endpoints.first() else {
            return Err(cluster.not_found());
        };
        let page =
            runtime.block_on(with_timeout(PAGE_TIMEOUT, cluster.access.page(first, "/metrics")));
        Ok((!page.is_ok_and(|page| page.contains("\nlaconic_"))).then_some(cluster))
    }

    /// The error for a search in which every endpoint has failed.
    fn not_found(&self) -> ClusterNotFound {
        let mut text =
            Vec::from_iter(self.failed_endpoints.iter().map(|it| it.line.as_str())).join("; ");
        if self.failed_endpoints.iter().any(|it| it.cause == Cause::NoUser) {
            text += "; see --user";
        }

        let has_silent_endpoint = self.failed_endpoints.iter().any(|it| it.cause == Cause::Silence);
        ClusterNotFound { has_silent_endpoint, ..Failure::Environment(text).into() }
    }

    async fn ask_all(&mut self, urls: Vec<Url>) {
        let mut tasks = JoinSet::new();
        for (place, url) in urls.into_iter().enumerate() {
            let answer = with_timeout(FIND_TIMEOUT, ask(self.access.clone(), url.clone()));
            tasks.spawn(async move { (place, url, answer.await) });
        }
        let mut answers = tasks.join_all().await;
        answers.sort_by_key(|(place, ..)| *place);

        // A wiped member founds a cluster of its own, so the cluster with more members is
        // preferred.
        let lists = answers.iter().filter_map(|(.., answer)| Some(&answer.as_ref().ok()?.0));
        if let Some(longest) = lists.rev().max_by_key(|listed| listed.members.len()) {
            self.id = longest.header.as_ref().map_or(0, |header| header.cluster_id);
            self.members.clone_from(&longest.members);
        }

        for (_, url, answer) in answers {
            match answer {
                Ok((MembersResponse { header, members }, token)) => {
                    let header = header.unwrap_or_default();
                    if header.cluster_id == self.id {
                        self.token = self.token.take().or(token);
                        self.endpoints.push((header.member_id, url));
                    } else {
                        self.foreign_endpoints.push(url.to_string());
                        let side =
                            with_timeout(PAGE_TIMEOUT, side_at(&self.access, &url, &members));
                        self.foreign_sides.extend(side.await.ok());
                    }
                }
                Err(error) => self.failed_endpoints.push(FailedEndpoint::new(url, &error)),
            }
        }
    }

    /// Where `member` serves clients; `None` if it has not started yet, or only advertises a URL
    /// that leads to another member.
    pub(super) fn url_of(&self, member: &MemberInfo) -> Option<Url> {
        let given = self.endpoints.iter().find(|(id, _)| *id == member.id);
        let is_of_other = |url: &Url| self.endpoints.iter().any(|(_, known)| known == url);
        let mut advertised = member.client_urls.iter().filter_map(|url| url.parse().ok());
        given.map(|(_, url)| url.clone()).or_else(|| advertised.find(|url| !is_of_other(url)))
    }

    /// The metrics of the member with this `id`, and the first of the `urls` that serves them.
    pub(super) async fn metrics(&self, id: u64, urls: Vec<Url>) -> Result<(Url, Metrics), String> {
        let mut failures = Vec::new();
        for url in urls {
            match self.access.page(&url, "/metrics").await {
                Ok(page) => match Metrics::parse(&page) {
                    metrics if metrics.member_id() == Some(id) => return Ok((url, metrics)),
                    _ => failures.push(format!("{url}/metrics: it is not that member's page")),
                },
                Err(error) => failures.push(format!("{url}/metrics: {error}")),
            }
        }
        Err(failures.join("; "))
    }

    /// The timers on the command line of each member that shows it, by the member's ID.
    pub(super) async fn timer_flags(self) -> BTreeMap<u64, TimerFlags> {
        // The client port of k3s and RKE2 has no pages, but their certificates have known paths.
        let authority = self.credentials.ca_file.as_ref().map(|path| path.to_string_lossy());
        if let Some(place) = authority.and_then(|path| Place::of_distribution(&path)) {
            return self.members.iter().map(|member| (member.id, in_place(place))).collect();
        }

        let mut tasks = JoinSet::new();
        for member in &self.members {
            let Some(url) = self.url_of(member) else { continue };
            let (access, id) = (self.access.clone(), member.id);
            tasks.spawn(async move {
                let page =
                    with_timeout(PAGE_TIMEOUT, access.page(&url, "/debug/vars")).await.ok()?;
                Some((id, timer_flags(&page)?))
            });
        }
        tasks.join_all().await.into_iter().flatten().collect()
    }

    /// Takes a snapshot into a temporary file, from a follower if one was given.
    ///
    /// # Errors
    /// If the member refuses, or the file would leave too little room.
    pub fn take_snapshot(&self) -> Result<Snapshot, Failure> {
        let mut sources = Vec::new();
        for (id, url) in &self.endpoints {
            let mut client = Client::new(&url.to_string(), &self.credentials, Duration::ZERO)?;
            client.set_response_timeout(FIND_TIMEOUT);
            let status = status(&mut client);
            let is_worse =
                status.as_ref().map_or(2, |it| u8::from(it.leader == *id || it.is_learner));
            sources.push((is_worse, status, client));
        }
        let best = sources.into_iter().min_by_key(|(is_worse, ..)| *is_worse);
        let (_, status, mut client) = best.expect("a cluster has an endpoint that answered");
        let directory = std::env::temp_dir();
        check_room(&directory, status?.db_size.unsigned_abs())?;
        let failed = |error| Failure::environment(directory.display(), error);
        let mut file = tempfile::tempfile_in(&directory).map_err(failed)?;
        let take = |part: SnapshotResponse| file.write_all(&part.blob);
        client.stream("Maintenance/Snapshot", &(), FIND_TIMEOUT, take)?.map_err(failed)?;
        Snapshot::read(&client.url().to_string(), file)
    }
}

/// The URL in `text`, which may lack its scheme or end with the page's path.
pub fn metrics_url(text: &str) -> Result<Url, Failure> {
    let scheme = if text.contains("://") { "" } else { "http://" };
    let url = format!("{scheme}{}", text.trim().trim_end_matches("/metrics")).parse();
    url.map_err(|cause| Failure::input(format!("--metrics-urls {text}"), cause))
}
