"""Services as docker's client makes and changes them: 840 recorded sequences of command lines.

`tests/data/service-commands.jsonl.xz` holds what client and manager 20.10.24 printed, and the
objects after each line, in the form of `python -m tools.components service_commands`.
"""

from __future__ import annotations

import json
import lzma

import pytest

from tests.paths import DATA
from tests.worlds.conformance.outcomes import comparable
from tools.components.client import service_commands

FILE = DATA / "service-commands.jsonl.xz"
RECORDED = [json.loads(line) for line in lzma.decompress(FILE.read_bytes()).splitlines()]
PARTS = 4


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
def test_lines_have_the_outcomes_of_the_real_client(part):
    wrong = {}
    for case in RECORDED[part::PARTS]:
        steps = service_commands(case["input"])["steps"]
        for line, ours, theirs in zip(
            case["input"]["lines"], steps, case["expect"]["steps"], strict=True
        ):
            found, wanted = comparable(ours), comparable(theirs)
            if found != wanted:
                wrong[case["case"]] = (line, found, wanted)
            if found["failed"] != wanted["failed"]:
                break  # the rest can't be compared
    assert wrong == {}


def test_a_wrong_outcome_is_noticed():
    right = {"stdout": "x", "objects": {"service web": {"Mode": {"Replicated": {"Replicas": 0}}}}}
    for wrong in ({**right, "stdout": "y"}, {**right, "exit": 1}, {**right, "objects": {}}):
        assert comparable(wrong) != comparable(right)
