"""A task that gets requests before it listens is not blamed on a patch or an election."""

import pytest

import simswarm
from simswarm.cli.app import run

SCENARIO = """
simswarm: 1
seed: 2
begin: converged
cluster: {managers: 3, workers: 2}
stack: {services: {web: {image: "ghost:5", ports: ["8080:2368"], deploy: {replicas: 2}}}}
traffic: [{name: customers, to: web, rate: 5/s, retries: 2, balancer: {check: 2s, failures: 3}}]
events: [{id: night, at: 15s, patch: {target: leader, down: 20s}}]
expect: [availability: {flow: customers, failed_requests: 0, during: night}]
"""


@pytest.mark.slow
def test_the_hint_names_the_missing_health_check(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "patch.yaml").write_text(SCENARIO)
    assert run(["run", "patch.yaml"]) == 1
    assert "Without a health check, tasks of web" in capsys.readouterr().out
    check = {"stack.services.web.healthcheck": {"test": "true", "interval": "2s"}}
    assert simswarm.run(SCENARIO, set=check).verdict == "pass"
