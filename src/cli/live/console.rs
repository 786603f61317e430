//! The evidence for `laconic console` and `laconic top`, which keep asking for it.

use std::collections::BTreeSet;
use std::path::PathBuf;

use laconic_admin::Remote;
use laconic_history::Evidence;
use laconic_sources::{Purpose, Sampler};
use laconic_store_budget::console::{LiveEvidence, StorageCount};

use super::endpoints::find;
use super::source::Source;
use crate::cli::endpoints::Endpoints;
use crate::cli::failure::Failure;

/// Whether `evidence` is of other members than the cluster has now.
fn is_of_other_members(evidence: &Evidence) -> bool {
    let answered = evidence.members.iter().map(|member| member.state.rank);
    let asked = BTreeSet::from_iter(answered.chain(evidence.absent.iter().map(|it| it.rank)));
    evidence.authoritative_member().is_some_and(|member| !member.state.members.keys().eq(&asked))
}

/// Follows the cluster that was found at `endpoints`, also through changes of its members.
pub fn follow(mut remote: Remote, endpoints: Endpoints) -> LiveEvidence {
    let mut may_be_outdated = false;
    LiveEvidence::new(Box::new(move |since, storage| {
        // If the endpoints are down, the members that were found before still serve.
        if may_be_outdated && let Ok(found) = find(&endpoints) {
            remote = found;
        }
        let counter = remote.storage_counter().filter(|_| storage == StorageCount::Count);
        let evidence = remote.evidence(since, counter);
        // An absent member may have a new URL. Looking for that is slow while an endpoint is dead.
        let is_due = storage == StorageCount::Count && !evidence.absent.is_empty();
        may_be_outdated = is_due || is_of_other_members(&evidence);
        if evidence.members.is_empty() { Err(evidence.problems.join("; ")) } else { Ok(evidence) }
    }))
}

/// The running cluster at `endpoints`, unless there are `paths`.
pub fn console_source(
    endpoints: &Endpoints,
    metrics_urls: &[String],
    paths: &[PathBuf],
) -> Result<laconic_store_budget::console::Source, Failure> {
    Ok(match Source::open(endpoints, metrics_urls, paths)? {
        Source::Running(remote) => {
            laconic_store_budget::console::Source::Live(follow(*remote, endpoints.clone()))
        }
        Source::Stored(evidence) => laconic_store_budget::console::Source::Saved(*evidence),
        Source::Etcd(cluster) => {
            let sampler = Sampler::start(*cluster, Purpose::Diagnosis)?;
            laconic_store_budget::console::Source::Live(LiveEvidence::new(Box::new(
                move |since, _| {
                    if sampler.length().is_zero() {
                        return Err("etcd is being sampled for the first time".to_owned());
                    }
                    sampler.evidence(since).map_err(|failure| failure.to_string())
                },
            )))
        }
    })
}
