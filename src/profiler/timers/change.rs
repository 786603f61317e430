//! Writes timers in the form that the members' configuration has. Any other form can keep etcd from
//! starting, or be ignored.

use laconic_model::etcd::Place;

use crate::model::Timers;

const NAMES: [&str; 2] = ["heartbeat-interval", "election-timeout"];

fn setting(place: Place, name: &str, millis: u64) -> String {
    match place {
        Place::Flag => format!("--{name}={millis}"),
        Place::Variable => format!("ETCD_{}={millis}", name.to_uppercase().replace('-', "_")),
        Place::File => format!("{name}: {millis}"),
        Place::K3s | Place::Rke2 => format!("--etcd-arg={name}={millis}"),
    }
}

impl Timers {
    fn millis(self) -> [u64; 2] {
        [self.heartbeat, self.timeout].map(|it| it.0 / 1_000)
    }

    /// The heartbeat interval and the timeout, each as it is written in its place.
    pub(crate) fn settings(self, places: [Place; 2]) -> [String; 2] {
        [0, 1].map(|timer| setting(places[timer], NAMES[timer], self.millis()[timer]))
    }

    /// The step that puts these timers into force, without its full stop.
    pub(crate) fn step(self, places: Option<[Place; 2]>) -> String {
        let Some(places) = places else {
            let [heartbeat, timeout] = self.millis();
            return format!(
                "Set heartbeat-interval to {heartbeat} and election-timeout to {timeout} in the \
                 place where the members get them now, and restart the members one at a time"
            );
        };
        let [heartbeat, timeout] = self.settings(places);
        let of_servers = |name| {
            format!(
                "Restart the servers of {name} one at a time with {heartbeat} {timeout}, or with \
                 those values under etcd-arg in config.yaml"
            )
        };
        match places[0] {
            Place::Flag | Place::Variable => {
                format!("Restart the members one at a time with {heartbeat} {timeout}")
            }
            Place::File => format!(
                "Write \"{heartbeat}\" and \"{timeout}\" into each member's configuration file, \
                 and restart the members one at a time"
            ),
            Place::K3s => of_servers("k3s"),
            Place::Rke2 => of_servers("RKE2"),
        }
    }

    /// The forms in which the members may get these timers, for a user who must find the right one.
    pub(crate) fn all_forms(self) -> String {
        let [flag, variable, entry, argument] =
            [Place::Flag, Place::Variable, Place::File, Place::K3s]
                .map(|place| setting(place, NAMES[1], self.millis()[1]));
        format!(
            "The timeout is written as {flag}, as {variable}, as \"{entry}\" in a configuration \
             file, or as {argument} for k3s and RKE2. etcd does not start with both a flag and its \
             variable, and ignores both beside a file. The log of a start shows which is in use."
        )
    }
}
