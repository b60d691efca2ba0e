"""Our components respond to a sample of recorded random cases as the real ones did."""

from __future__ import annotations

import json
from typing import Any

import pytest

from tests.paths import DATA
from tests.tools.components.answers import agrees

FOLDER = DATA / "vectors"


def cases() -> list[Any]:
    found = []
    for path in sorted(FOLDER.glob("*.jsonl")):
        for line in path.read_text().splitlines():
            case = json.loads(line)
            found.append(pytest.param(case, id=f"{path.stem}-{case['case']}"))
    return found


@pytest.mark.parametrize("case", cases())
@pytest.mark.slow
def test_component_responds_as_the_real_one_did(case):
    assert agrees(case["component"], case["input"], case["expect"])


LATE = ('"stop_seconds":0.02', '"stop_seconds":0.004')
"""Old tasks have ended when the second update is written, as if that had come late."""
AFTERWARDS = ('"start_seconds":0.03', '"start_seconds":0.031')
"""A task that is due to run when another one fails runs later than the failure."""
OTHER_LOT = ('"t22"', '"t22-a"')
"""Equally empty nodes are drawn by a task's id."""
CHANCE = {
    **dict.fromkeys((644, 646, 650, 690, 730, 744), LATE),
    222: AFTERWARDS,
    1060: OTHER_LOT,
}


def test_differing_responses_are_due_to_randomness():
    """See the data's README: each case is answered as recorded once one such thing is changed."""
    lines = (FOLDER / "chance" / "cases.jsonl").read_text().splitlines()
    assert len(lines) == len(CHANCE)
    for line in lines:
        case = json.loads(line)
        changed = json.loads(line.replace(*CHANCE[case["case"]]))
        assert not agrees(case["component"], case["input"], case["expect"]), case["case"]
        assert agrees(case["component"], changed["input"], changed["expect"]), case["case"]


def test_there_are_cases_of_every_component():
    assert len(cases()) >= 300


def test_a_wrong_response_is_noticed():
    """The comparison itself can fail: a real answer with one task less is not ours."""
    case = json.loads((FOLDER / "replicated.jsonl").read_text().splitlines()[0])
    for outcome in case["expect"]["outcomes"]:
        outcome[0]["tasks"].pop()
    assert not agrees("replicated", case["input"], case["expect"])
