"""Reads the records of a member that was started with `--out=run`."""

import json
from typing import Any

from members import LACONIC, Member, page, run

Record = dict[str, Any]


def id_of(member: Member) -> str:
    return str(json.loads(page(member.metrics, "/status")[1])["id"])


def records_of(member: Member) -> list[Record]:
    file = member.lab.directory / f"run/records/{id_of(member)}.bin"
    lines = run(LACONIC, "records", file, status=None).splitlines()
    return [json.loads(line) for line in lines if line.startswith("{")]


def cause(record: Record) -> str:
    why = record["why"].removesuffix("}").split("of: ")[-1]
    return "replicate" if why == "relay" else str(why)
