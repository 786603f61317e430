//! Reports this member's state to the program that has started it: systemd, or `laconic cluster`.

use laconic_util::supervision::{Notice, REPAIR_TIMEOUT};
use sd_notify::NotifyState;

use crate::flags::Flags;

/// Reports that the member serves clients.
pub fn report_ready(flags: &Flags) {
    report(flags, NotifyState::Ready, &Notice::Ready);
}

/// Reports that the member is stopping, and must not be killed before its repair has ended.
pub fn ask_for_time_to_repair(flags: &Flags) {
    let micros = u32::try_from(REPAIR_TIMEOUT.as_micros()).expect("32 bits hold 71 minutes");
    report(flags, NotifyState::ExtendTimeoutUsec(micros), &Notice::Repairing);
}

fn report(flags: &Flags, for_systemd: NotifyState, for_cluster: &Notice) {
    if let Err(error) = sd_notify::notify(&[for_systemd]) {
        tracing::warn!("cannot notify systemd: {error}");
    }
    if flags.supervised {
        for_cluster.send();
    }
}
