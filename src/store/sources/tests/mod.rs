//! Gives the doctor made-up logs. `healthy` and `tests/serve/test_doctor_etcd*.py` have real ones.

mod healthy;
mod inputs;
mod logs;
mod metrics;
mod proofs;
mod verdicts;
