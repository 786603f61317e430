//! The built-in scenario files.

/// The seventeen scenarios of the course, in the order of interface §6.
pub const COURSE: [&str; 17] = {
    let mut names = [""; 17];
    let mut index = 0;
    while index < names.len() {
        names[index] = FILES[index].0;
        index += 1;
    }
    names
};

macro_rules! files { ($($name:literal)*) => {
        [$(($name, include_str!(concat!("../../../../scenarios/", $name, ".json")))),*]
    }; }

/// Every built-in file, by name: the seventeen of the course, then ours.
const FILES: [(&str, &str); 21] = files! {
    "simple-1" "simple-2"
    "unreliable-1" "unreliable-2" "unreliable-3"
    "crash-1" "crash-2" "crash-3" "crash-4"
    "partition-1" "partition-2" "partition-3" "partition-4"
    "advanced-1" "advanced-2" "advanced-3" "advanced-4"
    "large" "lossy" "wan" "durable"
};

/// The names of all built-in scenarios, the course's first.
pub fn names() -> Vec<&'static str> {
    FILES.iter().map(|(name, _)| *name).collect()
}

/// The built-in file of this name.
pub(super) fn text(name: &str) -> Option<&'static str> {
    FILES.iter().find(|(known, _)| *known == name).map(|(_, text)| *text)
}
