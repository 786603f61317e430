"""Checks that what members use stays level during a long run."""

import statistics

from driving import disk_megabytes, own_megabytes

from members import Member

Sample = tuple[float, float, float]


def sample(member: Member) -> Sample:
    return own_megabytes([member]), member.process.open_files(), disk_megabytes(member)


def listed(figures: list[float]) -> str:
    return ", ".join(f"{figure:.1f}" for figure in figures)


def are_level(samples: list[Sample]) -> bool:
    """Prints each third's mean and peak. The last mean may exceed the middle one by a quarter."""
    third = len(samples) // 3
    parts = samples[:third], samples[third : 2 * third], samples[2 * third :]
    growths = []
    for place, name in enumerate(["own memory, MB", "open files", "disk, MB"]):
        means = [statistics.mean(one[place] for one in part) for part in parts]
        peaks = [max(one[place] for one in part) for part in parts]
        print(f"{name}, by thirds: means {listed(means)}; peaks {listed(peaks)}")
        growths.append(means[2] / means[1])
    return max(growths) <= 1.25
