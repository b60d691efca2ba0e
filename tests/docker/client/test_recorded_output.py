"""Hundreds of recorded command lines print the same output as in docker.

`tests/data/docker-said.jsonl` was recorded from docker 20.10.24, client and engine, in six
consecutive swarms, with the files in `tests/data/docker-said/`. Usage texts, the warning that no
registry was contacted, and lists of tasks are omitted.
"""

from __future__ import annotations

import json
import re
import shutil
from pathlib import Path

import pytest

import simswarm
from simswarm.docker.client.script import Done
from simswarm.swarm.base.errors import SimswarmError
from tests.paths import DATA

SAID = [json.loads(line) for line in (DATA / "docker-said.jsonl").read_text().splitlines()]
DIFFERENT = json.loads((DATA / "docker-said" / "different.json").read_text())
"""Reason for another answer than docker's → the command lines."""
FIVE = [
    json.loads(line) for line in (DATA / "docker-said-five-nodes.jsonl").read_text().splitlines()
]
"""Command lines for a swarm of the managers m1 to m3 and the workers w1 and w2."""


def plain(text: str) -> str:
    """Without ids, keys and moments, which no two swarms share."""
    text = re.sub(r"\b[a-z0-9]{25}\b|\b[a-f0-9]{64}\b|(?m:^[a-z0-9]{12}\b)", "ID", text)
    text = re.sub(r"SWMKEY-1-\S+", "KEY", text)
    text = re.sub(r"\d{4}-\d\d-\d\d.\d\d:\d\d:\d\d\.\d+", "MOMENT", text)
    text = re.sub(r"(?i)(\d+|less than a) (second)s? ago", "MOMENT", text)
    # networks are removed in the order of their ids
    text = re.sub(
        r"(\nRemoving network .*)+", lambda lines: "\n".join(sorted(lines[0].split("\n"))), text
    )
    return text.strip()


def carried_out(swarm: simswarm.Cluster, line: str) -> Done:
    try:
        return Done(swarm.docker(line), "")
    except SimswarmError as error:
        return Done(getattr(error, "output", ""), str(error))


@pytest.mark.slow
@pytest.mark.parametrize("number", [1, 2, 3, 4, 5, 6])
def test_the_output_matches_docker(
    number: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shutil.copytree(DATA / "docker-said", tmp_path, dirs_exist_ok=True)
    (tmp_path / "big").write_bytes(bytes(1_100_000))
    monkeypatch.chdir(tmp_path)
    swarm = simswarm.Cluster(managers=1, workers=0, seed=1, engine="20.10")
    known = {line for lines in DIFFERENT.values() for line in lines}
    wrong: list[str] = []
    for one in SAID:
        if one["swarm"] != number:
            continue
        line = one["command"]
        ours = carried_out(swarm, line)
        texts = (one["stdout"], one["stderr"]), (ours.output, ours.error)
        theirs, own = (plain("\n".join(text for text in both if text)) for both in texts)
        same = theirs == own and bool(one["exit"]) == bool(ours.error)
        if same == (line in known):
            verdict = "no longer different" if same else f"docker: {theirs!r}, here: {own!r}"
            wrong.append(f"{line}\n    {verdict}")
    assert wrong == [], "\n".join(wrong)


@pytest.mark.slow
@pytest.mark.parametrize("number", [1, 2])
def test_the_output_matches_docker_on_five_nodes(number: int) -> None:
    swarm = simswarm.Cluster(managers=3, workers=2, engine="20.10.24")
    for one in FIVE:
        if one["swarm"] != number:
            continue
        if "wait" in one:
            swarm.advance(one["wait"])
            continue
        ours = carried_out(swarm, one["command"])
        said = [plain(text).replace("+dfsg1", "") for text in (one["stdout"], one["stderr"])]
        assert [plain(ours.output), plain(ours.error)] == said, one["command"]
        assert bool(one["exit"]) == bool(ours.error)
