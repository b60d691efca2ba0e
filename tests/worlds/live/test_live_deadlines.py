"""Invariants with a deadline are checked in live runs too, even while nothing is committed."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from simswarm.check.swarm import orchestration
from simswarm.check.swarm.orchestration import UnavailableNodesLoseTheirTasks
from simswarm.cli.app import run as simswarm
from simswarm.swarm.base.time import SECOND

IDLE = """
simswarm: 1
name: idle
until: 4s
cluster: {managers: 1, workers: 1, raft: {tick: 100ms}}
events: [{at: 500ms, drain: w1}]
"""


@pytest.mark.slow
def test_a_drained_node_is_evaluated_though_nothing_else_happens(
    tmp_path: Path, monkeypatch: Any, capsys: Any
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(orchestration, "TIME_LIMIT", SECOND)
    judged: list[str] = []

    def overdue(invariant: UnavailableNodesLoseTheirTasks, key: str) -> None:
        judged.append(invariant._history.nodes[key].name)

    monkeypatch.setattr(UnavailableNodesLoseTheirTasks, "on_deadline", overdue)
    Path("idle.yaml").write_text(IDLE)
    assert simswarm(["live", "run", "idle.yaml", "--engine", "none", "--format", "json"]) == 0
    watched = [one["name"] for one in json.loads(capsys.readouterr().out)["invariants"]]
    assert "unavailable nodes lose their tasks" in watched
    assert "w1" in judged
