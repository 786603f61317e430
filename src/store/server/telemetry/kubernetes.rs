//! Finds the Kubernetes controller that has made a write, at a bounded cost.

use std::sync::{Arc, Mutex};

use laconic_history::counts::controller::{controller_of, is_object};
use laconic_history::counts::longest_prefix;
use laconic_mvcc::api::{PutRequest, Request};
use laconic_raft::Micros;

use crate::tasks::locked;

/// The most bytes of JSON that are parsed in each period, which takes about a hundredth of a CPU. A
/// JSON object must be read to its end.
const MAX_JSON_BYTES_PER_PERIOD: usize = 1 << 20;
const PERIOD: Micros = Micros::from_millis(100);

#[derive(Default)]
struct Sampling {
    period_ends: Micros,
    bytes_read: usize,
    /// The prefix and the controller of the last JSON object that was read.
    last_controller: Option<(Box<[u8]>, Arc<str>)>,
}

/// Samples the objects that Kubernetes writes.
#[derive(Default)]
pub struct Controllers(Mutex<Sampling>);

/// The put that `request` makes if its comparisons hold. Kubernetes makes only one.
fn put_of(request: &Request) -> Option<&PutRequest> {
    match request {
        Request::Put(put) => Some(put),
        Request::Txn(txn) => put_of(txn.success.first()?.request.as_ref()?),
        Request::Range(_) | Request::DeleteRange(_) => None,
    }
}

impl Controllers {
    /// The Kubernetes controller behind `request`, if it writes an object that names one. An object
    /// that is not parsed is attributed to the last object's controller if it has the same prefix.
    pub fn of(&self, request: &Request, now: impl Fn() -> Micros) -> Option<Arc<str>> {
        let put = put_of(request).filter(|put| is_object(&put.value))?;
        if !put.value.starts_with(b"{") {
            return controller_of(&put.value).map(Arc::from);
        }
        let prefix = longest_prefix(&put.key);
        let mut sampling = locked(&self.0);
        if now() >= sampling.period_ends {
            sampling.period_ends = now() + PERIOD;
            sampling.bytes_read = 0;
        }
        if sampling.bytes_read >= MAX_JSON_BYTES_PER_PERIOD {
            return sampling
                .last_controller
                .as_ref()
                .filter(|(of, _)| **of == *prefix)
                .map(|(_, it)| it.clone());
        }
        sampling.bytes_read += put.value.len();
        drop(sampling);

        let name = Arc::<str>::from(controller_of(&put.value)?);
        locked(&self.0).last_controller = Some((prefix.into(), name.clone()));
        Some(name)
    }
}
