"""Deploying a changed stack restarts the same tasks as in Docker."""

from pathlib import Path

import pytest

import simswarm

SCENARIO = """
simswarm: 1
cluster: {managers: 1, workers: 0, existing: {secrets: [b], networks: [proxy]}}
stack: old.yml
events: [{at: 10s, deploy: new.yml, may_fail: true}]
expect: [converged: {after: 10s, within: 30s}]
"""
WHOLE = """
services:
  web:
    image: "web:1"
    env_file: a.env
    environment: {OVER: "1"}
    secrets: [a, b]
    networks: [proxy]
    volumes: ["data:/data", {type: volume, source: data, target: /b, volume: {nocopy: true}}]
volumes: {data: {driver_opts: {type: nfs, device: ":/old"}}}
secrets: {a: {file: a.env}, b: {external: true}}
networks: {proxy: {external: true}}
"""


@pytest.mark.parametrize(
    ("before", "after", "count"),
    [
        ("a.env\n    env", "same.env\n    env", 0),
        ("a.env\n    env", "other.env\n    env", 1),
        ("[a, b]", "[b, a]", 0),
        (":/old", ":/new", 1),
        ("{data: {driver_opts", "{data: {name: mine, driver_opts", 1),
        ("nocopy: true", "nocopy: false", 1),
        (":/data", ":/data:nocopy", 1),
        (":/data", ":/data:rw", 0),
        ("web:1", "web:2", 1),
    ],
)
@pytest.mark.slow
def test_a_deploy_restarts_the_tasks_that_docker_replaces(
    tmp_path: Path, before: str, after: str, count: int
) -> None:
    # found with docker 20.10.24 and 28.2.2: another spec of the task is another task
    (tmp_path / "a.env").write_text("MODE=old\nOVER=2\n")
    (tmp_path / "same.env").write_text("# a comment\nOVER=3\nMODE=old\n")
    (tmp_path / "other.env").write_text("MODE=new\n")
    assert before in WHOLE
    (tmp_path / "old.yml").write_text(WHOLE)
    (tmp_path / "new.yml").write_text(WHOLE.replace(before, after))
    (tmp_path / "scenario.yaml").write_text(SCENARIO)
    run = simswarm.run(tmp_path / "scenario.yaml", seed=1)
    assert run.verdict == "pass"
    assert len({record.get("task") for record in run.trace.records("task.state")}) == 1 + count
