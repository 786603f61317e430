//! A verdict in Prometheus' text format.

use laconic_raft::Micros;
use metrics::{describe_gauge, gauge, with_local_recorder};
use metrics_exporter_prometheus::PrometheusBuilder;
use strum::IntoEnumIterator;

use crate::causes::verdict::Status;
use crate::diagnosis::Diagnosis;

const UP_METRIC: &str = "laconic_doctor_up";
const TIME_METRIC: &str = "laconic_doctor_timestamp_seconds";
const STATUS_METRIC: &str = "laconic_doctor_status";
const CLIENTS_HURT_METRIC: &str = "laconic_doctor_clients_hurt";
const TROUBLE_METRIC: &str = "laconic_doctor_trouble";

fn record(Diagnosis { verdict, troubles, .. }: &Diagnosis) {
    describe_gauge!(STATUS_METRIC, "1 for the verdict on the whole period.");
    for status in Status::iter() {
        gauge!(STATUS_METRIC, "status" => status.to_string())
            .set(u8::from(status == verdict.status));
    }
    describe_gauge!(CLIENTS_HURT_METRIC, "1 if clients are hurt now.");
    gauge!(CLIENTS_HURT_METRIC).set(u8::from(verdict.is_ongoing));
    describe_gauge!(
        TROUBLE_METRIC,
        "1 for a trouble of the period that goes on, and 0 if it is over."
    );
    // If two troubles have the same labels, the first one wins, because it is set last.
    for trouble in troubles.iter().rev() {
        let labels = [
            ("name", trouble.kind.to_string()),
            ("culprit", trouble.culprit.to_string()),
            // This label is not called `severity`, because Alertmanager routes alerts by that
            // label.
            ("level", trouble.severity.to_string()),
        ];
        gauge!(TROUBLE_METRIC, &labels).set(u8::from(trouble.is_ongoing || trouble.is_hurting));
    }
}

/// The metrics of a `diagnosis` that was made `now`; `None` if no member has answered.
pub fn prometheus(diagnosis: Option<&Diagnosis>, now: Micros) -> String {
    let recorder = PrometheusBuilder::new().build_recorder();
    with_local_recorder(&recorder, || {
        describe_gauge!(UP_METRIC, "1 if a member has answered the doctor.");
        gauge!(UP_METRIC).set(u8::from(diagnosis.is_some()));
        describe_gauge!(TIME_METRIC, "When the doctor ran, in seconds since 1970.");
        gauge!(TIME_METRIC).set(now.as_seconds().floor());
        if let Some(diagnosis) = diagnosis {
            record(diagnosis);
        }
    });
    recorder.handle().render()
}
