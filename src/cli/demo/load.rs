//! The demo's clients. They write objects as Kubernetes does, each with the name of its controller.

use std::thread;
use std::time::{Duration, Instant, SystemTime};

use laconic_common::client::{Client, Credentials};
use laconic_mvcc::api::{PutRequest, PutResponse, RangeRequest, RangeResponse, StatusResponse};
use serde_json::json;

use crate::cli::failure::Failure;

const NODES: u32 = 120;
/// An election takes a few seconds at most.
const ELECTION: Duration = Duration::from_secs(10);

type Outcome = Result<(), laconic_server::Failure>;

fn connect(endpoint: &str, patience: Duration) -> Result<Client, Failure> {
    Ok(Client::new(endpoint, &Credentials::default(), patience)?)
}

fn write(client: &mut Client, controller: &str, key: &str, bytes: usize) -> Outcome {
    let time = humantime::format_rfc3339_micros(SystemTime::now()).to_string();
    let fields = json!([{"manager": controller, "operation": "Update", "time": time}]);
    let object =
        json!({"kind": "Object", "metadata": {"managedFields": fields}, "spec": "x".repeat(bytes)});
    let key = format!("/registry/{key}").into();
    let put = PutRequest { key, value: object.to_string().into(), ..PutRequest::default() };
    client.call("KV/Put", &put).map(|_: PutResponse| ())
}

fn read(client: &mut Client, key: &str) -> Outcome {
    let range = RangeRequest { key: format!("/registry/{key}").into(), ..RangeRequest::default() };
    client.call("KV/Range", &range).map(|_: RangeResponse| ())
}

/// Makes a `request` at most `rate` times a second, until the process ends. After a failure it
/// goes on at the next member, as etcd's clients do.
fn repeat(
    endpoints: &[String],
    rate: u32,
    request: fn(&mut Client, u32) -> Outcome,
) -> Result<(), Failure> {
    let clients = endpoints.iter().map(|endpoint| connect(endpoint, Duration::ZERO));
    let mut clients = clients.collect::<Result<Vec<Client>, Failure>>()?;
    let gap = Duration::from_secs(1) / rate;
    thread::spawn(move || {
        for turn in 0..u32::MAX {
            let began = Instant::now();
            if request(&mut clients[0], turn).is_err() {
                clients.rotate_left(1);
            }
            thread::sleep(gap.saturating_sub(began.elapsed()));
        }
    });
    Ok(())
}

/// Starts the clients of a healthy cluster.
pub fn start_usual(endpoints: &[String]) -> Result<(), Failure> {
    repeat(endpoints, NODES / 10, |client, turn| {
        write(client, "kubelet", &format!("leases/kube-node-lease/n{}", turn % NODES), 300)
    })?;
    repeat(endpoints, 3, |client, turn| read(client, &format!("secrets/shop/s{turn}")))
}

/// Starts a controller that never stops rewriting its state.
pub fn start_misbehaving(endpoints: &[String]) -> Result<(), Failure> {
    repeat(endpoints, 40, |client, _| {
        write(client, "shop-operator", "configmaps/shop/state", 10_000)
    })
}

/// The place of the leader among `endpoints`.
pub fn leader(endpoints: &[String]) -> Result<usize, Failure> {
    for (place, endpoint) in endpoints.iter().enumerate() {
        let mut client = connect(endpoint, ELECTION)?;
        // A read waits for a leader.
        read(&mut client, "health")?;
        let status: StatusResponse = client.call("Maintenance/Status", &())?;
        if status.header.is_some_and(|header| header.member_id == status.leader) {
            return Ok(place);
        }
    }
    Err(Failure::environment("the cluster has no leader"))
}
