//! Tests with scripted faults. The judge checks every answer in them too.

mod budgets;
mod cell;
mod checks;
mod conversion;
mod costs;
mod cut_off;
mod distance;
mod explaining;
mod harm;
mod leases;
mod notices;
mod pages;
mod placement;
mod planted;
mod rebuilds;
mod recovery;
mod repairs;
mod requests;
mod script;
mod seeds;
mod snapshots;
mod streams;
mod tuning;
mod values;
