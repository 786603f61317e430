"""Only `.ci/run --all` runs reverts.py. This notices sooner that a change has broken it."""

from reverts import REVERTS, ROOT


def test_each_fix_that_is_taken_out_is_still_in_the_source() -> None:
    for fault, (name, old, _) in REVERTS.items():
        assert (ROOT / "src" / name).read_text().count(old) == 1, f"{name} has changed: {fault}"
