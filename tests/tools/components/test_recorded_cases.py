"""`python -m tools.components` prints one response per line, and continues after a bad case."""

from __future__ import annotations

import json
import subprocess
import sys

import pytest

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.pki.tokens import new_token, parse_token
from tests.paths import DATA

VECTORS = DATA / "vectors"


def run(component: str, text: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "tools.components", component]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


@pytest.mark.slow
def test_every_case_gets_its_response():
    lines = (VECTORS / "naming.jsonl").read_text()
    done = run("naming", lines)
    assert done.returncode == 0, done.stderr
    answers = {one["case"]: one["answer"] for one in map(json.loads, done.stdout.splitlines())}
    expected = {one["case"]: one["expect"] for one in map(json.loads, lines.splitlines())}
    assert answers == expected


@pytest.mark.slow
def test_a_bad_case_does_not_stop_the_others():
    good = '{"case": 2, "input": {"op": "combine_ids", "a": "x", "b": "y"}}'
    done = run("identity", '{"case": 1, "input": {"op": "no such"}}\n' + good + "\n")
    assert done.returncode == 0
    first, second = map(json.loads, done.stdout.splitlines())
    assert first == {"case": 1, "answer": {}}
    assert second == {"case": 2, "answer": {"id": "x.y"}}
    assert "case 1" in done.stderr
    assert "no such" in done.stderr


@pytest.mark.slow
@pytest.mark.parametrize("line", ["nonsense", "[]", '{"case": 1}', '{"case": 1, "input": 3}'])
def test_a_malformed_line_is_reported_with_its_number(line):
    done = run("naming", "\n" + line + "\n")
    assert done.returncode == 2
    assert "line 2" in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.slow
def test_an_unknown_component_lists_the_known_ones():
    done = run("nonsense", "")
    assert done.returncode == 2
    assert "scheduler" in done.stderr


@pytest.mark.parametrize("fips", [False, True])
def test_a_token_reads_back(fips):
    token = new_token("sha256:" + "0a" * 32, Entropy(3), fips=fips)
    assert parse_token(token.text) == token


@pytest.mark.parametrize("text", ["", "SWMTKN", "SWMTKN-1-x-y", "SWMTKN-3-1-" + "0" * 50])
def test_invalid_tokens_are_refused(text):
    with pytest.raises(InvalidSpec, match="invalid join token"):
        parse_token(text)
