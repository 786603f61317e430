//! Gives the doctor made-up logs. `tests/serve/test_doctor_etcd*.py` have those of a real etcd.

mod inputs;
mod logs;
mod verdicts;
