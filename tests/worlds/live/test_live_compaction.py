"""Live managers boot from their snapshots, and take over a leader's."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as simswarm

SCENARIO = """
simswarm: 1
name: compacted
cluster:
  managers: 3
  workers: 1
  raft: {tick: 100ms, snapshot_interval: 4, log_entries_for_slow_followers: 1}
  dispatcher_heartbeat: 1s
events:
  - {id: away, at: 500ms, crash: {target: m3, lose: nothing}}
  - {id: create, at: 1s, docker: "service create --name web --replicas 2 shop/web:1"}
  - {id: more, at: 2s, docker: "service scale web=4"}
  - {id: back, at: 4s, restart: m3}
  - {id: leader, at: 6s, crash: {target: m1, lose: nothing}}
  - {id: again, at: 9s, restart: m1}
expect:
  - {name: new leader, leader_elected: {after: leader, within: 20s}}
  - {name: calm, converged: {after: again, within: 60s}}
  - {name: nothing committed is lost, raft: {committed_lost: 0}}
"""


@pytest.mark.slow
def test_live_managers_come_back_from_snapshots(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: Any
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("compacted.yaml").write_text(SCENARIO)
    words = ["live", "run", "compacted.yaml", "--engine", "none", "--format", "json"]
    code = simswarm([*words, "--trace", "trace.ndjson"])
    captured = capsys.readouterr()
    assert code == 0, (captured.err, captured.out)
    records = [json.loads(line) for line in Path("trace.ndjson").read_text().splitlines()]
    actions = {
        (record["node"], record["action"])
        for record in records
        if record["kind"] == "raft.snapshot"
    }
    assert {("m1", "made"), ("m2", "made"), ("m3", "installed")} <= actions
    result = json.loads(captured.out)
    assert all(not invariant["violations"] for invariant in result["invariants"])
