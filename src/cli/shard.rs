//! `--shard`: which part of the work this process does. It comes from the arguments or from a job
//! scheduler.

use laconic_util::journal::Shard;

/// The value of `--shard`. A missing number is read from the environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AskedShard {
    number: Option<u64>,
    of: u64,
}

/// `I/N`, or `/N`.
pub fn parse_shard(text: &str) -> Result<AskedShard, String> {
    let rule = || format!("{text:?} must be I/N with I from 1 to N, as in 2/8, or /N");
    let (number, of) = text.split_once('/').ok_or_else(rule)?;
    let of: u64 = of.parse().ok().filter(|of| (1..=100_000).contains(of)).ok_or_else(rule)?;
    if number.is_empty() {
        return Ok(AskedShard { number: None, of });
    }
    let number: u64 = number.parse().map_err(|_| rule())?;
    let is_one = (1..=of).contains(&number);
    is_one.then_some(AskedShard { number: Some(number), of }).ok_or_else(rule)
}

/// The shard to run, from the arguments or else from the scheduler's variables.
pub fn shard_of(
    asked: Option<AskedShard>,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<Shard, String> {
    let index = number("JOB_COMPLETION_INDEX", &variable)?;
    let index = index.map(|index| index.saturating_add(1));
    let shard = match (asked, SlurmArray::read(&variable)?) {
        (Some(AskedShard { number: Some(number), of }), _) => Shard { number, of },
        (Some(AskedShard { number: None, of }), array) => {
            let words = "--shard /N: neither JOB_COMPLETION_INDEX nor SLURM_ARRAY_TASK_ID is set";
            let number = index.or_else(|| array.map(|array| array.number_of(of))).ok_or(words)?;
            Shard { number, of }
        }
        (None, Some(array)) => array.shard()?,
        (None, None) if index.is_some() => {
            return Err(
                "JOB_COMPLETION_INDEX is set: give the number of shards with --shard /N".to_owned()
            );
        }
        (None, None) => Shard::WHOLE,
    };
    let Shard { number, of } = shard;
    let is_one = (1..=of).contains(&number);
    is_one.then_some(shard).ok_or_else(|| format!("there is no shard {number} of {of}"))
}

/// The whole number in the environment variable `name`, if it is set.
fn number(name: &str, variable: &impl Fn(&str) -> Option<String>) -> Result<Option<u64>, String> {
    let read =
        |text: String| text.parse().map_err(|_| format!("{name}: {text:?} is not a whole number"));
    variable(name).map(read).transpose()
}

/// The variables of a Slurm array job. The array may have gaps: `--array=1,3,5,7` has a `step` of
/// 1, and `--array=3` is an array of one.
struct SlurmArray {
    task: u64,
    count: u64,
    min: u64,
    max: u64,
    step: u64,
}

impl SlurmArray {
    fn read(variable: &impl Fn(&str) -> Option<String>) -> Result<Option<SlurmArray>, String> {
        let Some(task) = number("SLURM_ARRAY_TASK_ID", variable)? else {
            return Ok(None);
        };
        let count = number("SLURM_ARRAY_TASK_COUNT", variable)?.unwrap_or(1);
        let min = number("SLURM_ARRAY_TASK_MIN", variable)?.unwrap_or(task);
        let max = number("SLURM_ARRAY_TASK_MAX", variable)?;
        let step = number("SLURM_ARRAY_TASK_STEP", variable)?.unwrap_or(1).max(1);
        let last = min.saturating_add(count.saturating_sub(1).saturating_mul(step));
        Ok(Some(SlurmArray { task, count, min, max: max.unwrap_or(last), step }))
    }

    /// The task's place in an array of several tasks without gaps, from 1.
    fn place(&self) -> Option<u64> {
        let steps = self.max.checked_sub(self.min)? / self.step;
        let is_row = self.count > 1 && steps.checked_add(1) == Some(self.count);
        is_row.then(|| (self.task.saturating_sub(self.min) / self.step).saturating_add(1))
    }

    /// The task's shard, with one shard per task.
    fn shard(&self) -> Result<Shard, String> {
        let number = self.place().ok_or_else(|| {
            let tasks = if self.count == 1 { "one task" } else { "tasks with gaps" };
            format!(
                "the Slurm array has {tasks}, so the number of shards is unknown: give it with \
                 --shard /N, or --shard 1/1 for all seeds"
            )
        })?;
        Ok(Shard { number, of: self.count })
    }

    /// The task's shard number. This is its position if the array has one task per shard. Otherwise
    /// the array reruns some shards, and the task ID is the shard number.
    fn number_of(&self, of: u64) -> u64 {
        self.place().filter(|_| self.count == of).unwrap_or(self.task)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The shard that is done with these arguments, among these variables.
    fn shard(asked: &str, variables: &[(&str, &str)]) -> Result<Shard, String> {
        let asked = (!asked.is_empty()).then(|| parse_shard(asked)).transpose()?;
        let variable = |name: &str| {
            let found = variables.iter().find(|(known, _)| *known == name);
            found.map(|(_, value)| (*value).to_owned())
        };
        shard_of(asked, variable)
    }

    /// What Slurm sets for the task `id` of an array with this count, minimum, maximum and step.
    fn slurm<'a>(id: &'a str, [count, min, max, step]: [&'a str; 4]) -> [(&'a str, &'a str); 5] {
        [
            ("SLURM_ARRAY_TASK_ID", id),
            ("SLURM_ARRAY_TASK_COUNT", count),
            ("SLURM_ARRAY_TASK_MIN", min),
            ("SLURM_ARRAY_TASK_MAX", max),
            ("SLURM_ARRAY_TASK_STEP", step),
        ]
    }

    #[test]
    fn a_slurm_array_that_is_not_the_whole_needs_to_be_told_of_how_many_shards() {
        // --array=3; --array=1,3,5,7; --array=1-7:2; --array=0-7.
        let one = slurm("3", ["1", "3", "3", "1"]);
        let gaps = slurm("5", ["4", "1", "7", "1"]);
        let steps = slurm("5", ["4", "1", "7", "2"]);
        let from_0 = slurm("7", ["8", "0", "7", "1"]);
        assert!(shard("", &one).unwrap_err().contains("one task"));
        assert!(shard("", &gaps).unwrap_err().contains("gaps"));
        assert_eq!(shard("", &steps), Ok(Shard { number: 3, of: 4 }));
        assert_eq!(shard("/8", &one), Ok(Shard { number: 3, of: 8 }));
        assert_eq!(shard("/8", &gaps), Ok(Shard { number: 5, of: 8 }));
        assert_eq!(shard("/8", &steps), Ok(Shard { number: 5, of: 8 }));
        assert_eq!(shard("/8", &from_0), Ok(Shard { number: 8, of: 8 }));
        assert_eq!(shard("1/1", &one), Ok(Shard::WHOLE));
    }

    #[test]
    fn a_shard_is_what_was_asked_for_or_what_the_scheduler_says() {
        let slurm = slurm("7", ["4", "5", "8", "1"]);
        let kubernetes = [("JOB_COMPLETION_INDEX", "0")];
        assert_eq!(shard("", &[]), Ok(Shard::WHOLE));
        assert_eq!(shard("2/3", &slurm), Ok(Shard { number: 2, of: 3 }));
        assert_eq!(shard("", &slurm), Ok(Shard { number: 3, of: 4 }));
        assert_eq!(shard("/4", &slurm), Ok(Shard { number: 3, of: 4 }));
        assert_eq!(shard("/2", &kubernetes), Ok(Shard { number: 1, of: 2 }));
        for (asked, variables, rule) in [
            ("", &kubernetes[..], "give the number of shards with --shard /N"),
            ("/2", &[][..], "neither JOB_COMPLETION_INDEX nor SLURM_ARRAY_TASK_ID"),
            ("/2", &slurm, "there is no shard 7 of 2"),
            (
                "",
                &[("SLURM_ARRAY_TASK_ID", "x")],
                "SLURM_ARRAY_TASK_ID: \"x\" is not a whole number",
            ),
            ("/2", &[("JOB_COMPLETION_INDEX", "18446744073709551615")], "there is no shard"),
            ("0/2", &[], "must be I/N"),
            ("2", &[], "must be I/N"),
            ("1/x", &[], "must be I/N"),
        ] {
            let refused = shard(asked, variables).unwrap_err();
            assert!(refused.contains(rule), "{asked}: {refused}");
        }
    }
}
