"""Stack files are refused or deployed as docker's clients 20.10.24 and 28.2.2 did."""

from __future__ import annotations

import gzip
import itertools
import json
from typing import Any

import pytest

from simswarm.docker.client.formatters.stack_config import format_stack_config
from tests.paths import DATA
from tests.tools.components.client_answers import stack_differences
from tools.components.stack_files import StackFolder, stack_files

FILE = DATA / "vectors" / "stack_files.jsonl.gz"
PARTS = 8
KNOWN = {
    "a registry without a dot and with capitals is named without the tag": (10013,),
    "the config of a credential spec comes last": (10070, 10071),
    "the recording engine had no macvlan and no default bridge": (10078, 10079, 10088, 10089),
    "a failure ratio keeps more than 8 digits": (10110, 10111),
    "a date without quotes is taken as a text": (10153,),
    "flags of both clients are known to both": (10265, 10267, 10270),
}
"""The known differences among the edge cases."""


def recorded(name: str) -> list[Any]:
    lines = gzip.decompress(FILE.with_name(f"{name}.jsonl.gz").read_bytes()).splitlines()
    return [json.loads(line) for line in lines]


def cases(part: int = 0, of: int = 1) -> list[Any]:
    return recorded("stack_files")[part::of]


@pytest.mark.slow
@pytest.mark.parametrize("part", range(PARTS))
def test_stacks_are_deployed_as_recorded(part):
    wrong = {}
    for case in cases(part, PARTS):
        found = list(stack_differences(case["expect"], stack_files(case["input"])))
        if found:
            wrong[case["case"]] = found
    assert wrong == {}


@pytest.mark.slow
def test_edge_cases_differ_only_where_it_is_known():
    different = {
        case["case"]
        for case in recorded("stack_edge_cases")
        if list(stack_differences(case["expect"], stack_files(case["input"])))
    }
    assert different == set(itertools.chain(*KNOWN.values()))


def test_stack_config_prints_what_the_client_28_printed():
    for case in recorded("stack_config"):
        config = StackFolder(case["files"], case["environment"], "28").load_stack(case["arguments"])
        is_known = any(word in case["output"] for word in ("x-cluster-spec", "2020-13-45"))
        assert (format_stack_config(config) + "\n" != case["output"]) == is_known, case["files"]
