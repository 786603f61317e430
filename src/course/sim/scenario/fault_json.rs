//! Faults in scenario files, read and written.

use laconic_raft::{Member, MemberSet, Micros};
use laconic_replica::wire::SOCKET_BYTES;
use laconic_util::times::Unit;
use serde_json::{Value, json};
use strum::VariantNames;

use super::ScenarioError;
use super::fault::{Fault, FaultKind, FaultTarget, Found};
use super::fields::{Fields, not};

/// Our own limit: a minute, in milliseconds.
pub(super) const LONGEST_DELAY_MS: f64 = 60_000.0;
/// Our own limit: eleven days, in seconds.
const LATEST_SECONDS: f64 = 1e6;

/// Parses the list `faults` for a cluster of `replicas`.
pub(super) fn faults(network: &Fields, replicas: usize) -> Result<Vec<Fault>, ScenarioError> {
    network.objects("faults")?.iter().map(|fields| fault(fields, replicas)).collect()
}

fn fault(fields: &Fields, replicas: usize) -> Result<Fault, ScenarioError> {
    let name = fields.text("type")?;
    let fraction = || fields.number("fraction", 0.0..=1.0);
    let most = || milliseconds(fields, "most_ms");
    let whom = || whom(fields, replicas);
    let side = |key| members(fields, key, replicas);
    let kind = match name {
        "loss" => FaultKind::Loss { fraction: fraction()? },
        "delay" => FaultKind::Delay { fraction: fraction()?, most: most()? },
        "duplicates" => FaultKind::Duplicates { fraction: fraction()?, most: most()? },
        "repeats" => FaultKind::Repeats { fraction: fraction()?, most: most()? },
        "cut" => FaultKind::Cut { from: side("from")?, to: side("to")? },
        "split" => FaultKind::Split { side: side("side")? },
        "mute" => FaultKind::Mute { whom: whom()? },
        "deaf" => FaultKind::Deaf { whom: whom()? },
        "pause" => FaultKind::Pause { whom: whom()? },
        "clock_jump" => FaultKind::ClockJump { whom: whom()?, by: milliseconds(fields, "by_ms")? },
        "slow" => FaultKind::Slow { whom: whom()?, turn: milliseconds(fields, "turn_ms")? },
        "slow_disk" => {
            FaultKind::SlowDisk { whom: whom()?, sync: milliseconds(fields, "sync_ms")? }
        }
        "full_disk" => FaultKind::FullDisk { whom: whom()? },
        "leave" => FaultKind::Leave { whom: whom()? },
        "crash" => FaultKind::Crash { whom: whom()? },
        "restart" => {
            let (found, told) = (found(fields)?, fields.flag_or("told", false)?);
            FaultKind::Restart { whom: whom()?, found, told }
        }
        "restart_all" => FaultKind::RestartAll { found: found(fields)? },
        "small_socket" => {
            let bytes = fields.integer("bytes", 1..=SOCKET_BYTES)?;
            FaultKind::SmallSocket { whom: whom()?, bytes }
        }
        _ => {
            let known = FaultKind::VARIANTS.join(", ");
            return Err(fields.refuse("type", not(&format!("one of {known}"), &name.into())));
        }
    };
    let at = seconds(fields, "time")?;
    Ok(Fault { kind, at, lasts: seconds(fields, "lasts")? })
}

fn seconds(fields: &Fields, key: &str) -> Result<Micros, ScenarioError> {
    fields.time(key, Unit::Seconds, LATEST_SECONDS)
}

pub(super) fn milliseconds(fields: &Fields, key: &str) -> Result<Micros, ScenarioError> {
    fields.time(key, Unit::Milliseconds, LONGEST_DELAY_MS)
}

/// `"leader"` or a rank.
fn whom(fields: &Fields, replicas: usize) -> Result<FaultTarget, ScenarioError> {
    match fields.value("replica") {
        Some(Value::String(name)) if name == "leader" => Ok(FaultTarget::Leader),
        Some(Value::String(name)) => {
            let expected = "\"leader\" or a replica's rank";
            Err(fields.refuse("replica", not(expected, &Value::from(name.as_str()))))
        }
        _ => {
            let rank = fields.integer("replica", 0..=replicas as u64 - 1)?;
            Ok(FaultTarget::Replica(Member(rank as u8)))
        }
    }
}

/// Parses the key `disk`, which defaults to `kept`.
fn found(fields: &Fields) -> Result<Found, ScenarioError> {
    let Some(value) = fields.value("disk") else {
        return Ok(Found::Kept);
    };
    let known = || format!("one of {}", Found::VARIANTS.join(", "));
    let found = value.as_str().and_then(|name| name.parse().ok());
    found.ok_or_else(|| fields.refuse("disk", not(&known(), value)))
}

/// A list of ranks.
pub(super) fn members(
    fields: &Fields,
    key: &str,
    replicas: usize,
) -> Result<MemberSet, ScenarioError> {
    let read = |value: &Value| {
        let rank = value.as_u64().filter(|rank| *rank < replicas as u64);
        let rule = || not(&format!("a list of ranks below {replicas}"), value);
        rank.map(|rank| Member(rank as u8)).ok_or_else(|| fields.refuse(key, rule()))
    };
    fields.list(key)?.iter().map(read).collect()
}

/// The fault in the format of scenario files.
pub(super) fn to_json(fault: &Fault) -> Value {
    let mut written = match fault.kind {
        FaultKind::Loss { fraction } => json!({ "fraction": fraction }),
        FaultKind::Delay { fraction, most }
        | FaultKind::Duplicates { fraction, most }
        | FaultKind::Repeats { fraction, most } => {
            json!({ "fraction": fraction, "most_ms": as_ms(most) })
        }
        FaultKind::Cut { from, to } => json!({ "from": ranks(from), "to": ranks(to) }),
        FaultKind::Split { side } => json!({ "side": ranks(side) }),
        FaultKind::ClockJump { by, .. } => json!({ "by_ms": as_ms(by) }),
        FaultKind::Slow { turn, .. } => json!({ "turn_ms": as_ms(turn) }),
        FaultKind::SlowDisk { sync, .. } => json!({ "sync_ms": as_ms(sync) }),
        FaultKind::SmallSocket { bytes, .. } => json!({ "bytes": bytes }),
        _ => json!({}),
    };
    match fault.kind.target() {
        Some(FaultTarget::Leader) => written["replica"] = json!("leader"),
        Some(FaultTarget::Replica(member)) => written["replica"] = json!(member.0),
        None => {}
    }
    if let FaultKind::Restart { found, .. } | FaultKind::RestartAll { found } = fault.kind
        && found != Found::Kept
    {
        written["disk"] = json!(<&str>::from(found));
    }
    if let FaultKind::Restart { told: true, .. } = fault.kind {
        written["told"] = json!(true);
    }
    written["type"] = json!(fault.kind.name());
    written["time"] = json!(fault.at.as_seconds());
    written["lasts"] = json!(fault.lasts.as_seconds());
    written
}

pub(super) fn as_ms(time: Micros) -> f64 {
    time.0 as f64 / 1e3
}

pub(super) fn ranks(members: MemberSet) -> Vec<u8> {
    members.iter().map(|member| member.0).collect()
}
