//! Messages of programs that are not ours: causes from outside, the open format, lexicons,
//! findings.

mod etcd;
mod flaws;
mod inference;
mod labelled;
mod learn;
mod programs;
mod twins;
