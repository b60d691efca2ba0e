"""Requests follow the gossip of `cluster.engine`, and a report says if that version is assumed."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

import simswarm
from simswarm.cli.app import run
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import format_scenario
from simswarm.swarm.model.versions import DEFAULT_ENGINE
from tools.short_partitions import LATE_SECONDS, read_delays, simulate_delay

ASSUMED = "cluster.engine=29 (to see yours: docker version -f '{{.Server.Version}}')"
UPDATE = """\
simswarm: 1
begin: converged
cluster: {managers: 1, workers: 0}
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], deploy: {update_config: {order: start-first}}}
events:
  - {at: 1s, docker: service update --publish-rm 80 --publish-add 81:80 web}
traffic:
  - {to: web, rate: 1/s}
until: 20s
expect:
  - availability: {service: web, failed_requests: 0, during: 15s..end}
"""
OLD_TRAEFIK = """\
services:
  traefik:
    image: traefik:v2.10
    command: [--providers.docker.swarmMode=true, --entrypoints.web.address=:80]
    ports: ["80:80"]
    volumes: [/var/run/docker.sock:/var/run/docker.sock:ro]
    deploy: {placement: {constraints: [node.role == manager]}}
  web:
    image: nginx:1.27
    deploy:
      labels:
        - traefik.enable=true
        - traefik.http.routers.web.rule=Host(`a.example`)
        - traefik.http.services.web.loadbalancer.server.port=80
"""


def build_scenario(image: str, extra: str = "") -> str:
    stack = f"stack: {{services: {{web: {{image: '{image}', ports: ['80:80']}}}}}}"
    return f"simswarm: 1\nuntil: 1s\ncluster: {{managers: 1, workers: 0}}\n{stack}\n{extra}"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("engine", "build", "is_late"), [("29.7", "29.7-gossip", True), ("29", "29.8.0-dev", False)]
)
def test_a_name_can_return_late_after_a_short_partition_only_before_29_8(engine, build, is_late):
    delays = (simulate_delay(engine, seed) for seed in range(1, 9))
    assert any(delay is not None and delay > LATE_SECONDS for delay in delays) == is_late
    assert (max(read_delays(build)) > LATE_SECONDS) == is_late


@pytest.mark.slow
@pytest.mark.parametrize(("engine", "verdict"), [("29.6", "fail"), ("29.7", "pass")])
def test_a_changed_port_opens_since_29_7(engine, verdict):
    assert simswarm.run(UPDATE, set={"cluster.engine": engine}).verdict == verdict


@pytest.mark.parametrize(
    ("image", "extra", "is_assumed"),
    [
        ("web:1", "", False),
        ("web:1", "traffic: [{to: web, rate: 1/s}]", True),
        ("traefik:3", "", True),
    ],
)
def test_the_version_is_an_assumption_of_a_run_with_traffic_or_a_proxy(image, extra, is_assumed):
    finished = simswarm.run(build_scenario(image, extra))
    assert (ASSUMED in map(str, finished.assumptions)) == is_assumed
    assert simswarm.run(finished.lock()).assumptions == finished.assumptions


def test_the_default_is_no_assumption_if_it_is_written():
    scenario = load_scenario(build_scenario("traefik:3"), {"cluster.engine": "29"})
    assert ASSUMED not in map(str, simswarm.run(format_scenario(scenario)).assumptions)


@pytest.mark.slow
@pytest.mark.parametrize("cluster", ["", ", engine: '29'"])
def test_an_audit_finds_that_the_default_engine_refuses_an_old_traefik(cluster, tmp_path):
    (tmp_path / "stack.yml").write_text(OLD_TRAEFIK)
    (tmp_path / "on.yaml").write_text(f"simswarm: 1\ncluster: {{managers: 1, workers: 0{cluster}}}")
    report = simswarm.audit(tmp_path / "stack.yml", on=tmp_path / "on.yaml")
    assert any("traefik has no routes" in finding.message for finding in report.findings)
    assert (ASSUMED in report.assumptions) == (not cluster)


@pytest.mark.parametrize("has_stack", [False, True])
def test_init_writes_the_version_and_how_to_find_it(has_stack, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    if has_stack:
        Path("stack.yml").write_text("services: {web: {image: 'web:1'}}")
    assert run(["init"]) == 0
    text = Path("scenario.yaml").read_text()
    assert yaml.safe_load(text)["cluster"]["engine"] == DEFAULT_ENGINE
    assert "docker version -f '{{.Server.Version}}'" in text


REJOINS = """\
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 3}
stack:
  services:
    edge: {image: "nginx:1.27", ports: ["80:80"], deploy: {replicas: 2}}
    api: {image: "api:1", healthcheck: {test: check, interval: 10s}, deploy: {replicas: 2}}
applications:
  edge: {calls: [api], resolve: once}
traffic: [{to: edge, rate: 1/s}]
until: 1s
expect: [{always: "true"}]
"""


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["25", "29"])
@pytest.mark.parametrize("seed", [41, 54])
def test_tasks_that_restart_during_a_deploy_leave_no_false_tombstones(engine, seed):
    assert simswarm.run(REJOINS, seed, {"cluster.engine": engine}).verdict == "pass"
