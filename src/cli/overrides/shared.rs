//! What the settings that a served cluster has too mean for a simulated one.

use laconic_model::shared_settings::{SharedSetting, load_factor};
use laconic_sim::scenario::MAX_PACKETS;
use laconic_util::bandwidth::Bandwidth;
use laconic_util::times::with_unit;
use laconic_util::words::value;
use serde_json::{Value, json};

/// The median sync of a simulated disk without a fault.
const USUAL_SYNC_MS: f64 = 0.5;
/// A fault with this length lasts until the end of any run.
const WHOLE_RUN_SECONDS: u64 = 1_000_000;

/// Reads the time of a setting whose name has no unit.
pub fn milliseconds(given: &Value) -> Result<f64, &'static str> {
    let time = with_unit(&value(given)).ok_or("must be a time with its unit, such as 20ms")?;
    Ok(time.as_micros() as f64 / 1e3)
}

/// Changes the scenario in `file` for a `setting` that has no key of its own there.
pub fn apply(setting: SharedSetting, given: &Value, file: &mut Value) -> Result<(), &'static str> {
    match setting {
        SharedSetting::RoundTrip => set_all_links("one_way_ms", milliseconds(given)? / 2.0, file)?,
        SharedSetting::Bandwidth => {
            let bandwidth: Bandwidth = value(given).parse()?;
            set_all_links("bandwidth_mbit", bandwidth.megabits(), file)?;
        }
        SharedSetting::Sync => slow_all_disks(milliseconds(given)?, file)?,
        SharedSetting::Load => multiply_load(load_factor(&value(given))?, file),
        _ => unreachable!("{setting:?} has a key"),
    }
    Ok(())
}

/// Gives all links this `number` for their `key`, also those that had one of their own.
fn set_all_links(key: &str, number: f64, file: &mut Value) -> Result<(), &'static str> {
    let network = file["network"].as_object_mut().ok_or("needs a network")?;
    network.insert(key.to_owned(), json!(number));

    if let Some(links) = network.get_mut("links").and_then(Value::as_array_mut) {
        for entry in links.iter_mut().filter_map(Value::as_object_mut) {
            entry.remove(key);
        }
        links.retain(|entry| entry.get("one_way_ms").or(entry.get("bandwidth_mbit")).is_some());
    }
    Ok(())
}

/// Gives each replica a disk with this median sync.
fn slow_all_disks(median_ms: f64, file: &mut Value) -> Result<(), &'static str> {
    // The fault adds an even share of its time to each sync, so half of it to the median.
    let sync_ms = (2.0 * (median_ms - USUAL_SYNC_MS)).max(0.001);
    let replicas = file["replicas"].as_u64().unwrap_or(0).min(u8::MAX.into());
    let faults = file.pointer_mut("/network/faults").and_then(Value::as_array_mut);
    faults.ok_or("needs a network")?.extend((0..replicas).map(|rank| {
        json!({
            "type": "slow_disk", "replica": rank, "sync_ms": sync_ms,
            "time": 0, "lasts": WHOLE_RUN_SECONDS,
        })
    }));
    Ok(())
}

/// Clients that wait for their answers cannot send faster, so their number changes too.
fn multiply_load(factor: f64, file: &mut Value) {
    let times = |count: &Value, factor: f64| Some((count.as_f64()? * factor).ceil() as u64);
    for key in ["requests", "clients"] {
        if let Some(count) = times(&file[key], factor) {
            file[key] = count.into();
        }
    }
    if let Some(cap) = times(&file["max_packets"], factor.max(1.0)) {
        file["max_packets"] = cap.min(MAX_PACKETS).into();
    }
}
