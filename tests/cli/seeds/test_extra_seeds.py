"""Seeds continue while a fault has spared, by chance, what an expectation names."""

from __future__ import annotations

import json
import math
import re
import subprocess
import sys
from pathlib import Path

import pytest

from simswarm.cli import progress, seeds
from simswarm.cli.app import run as run_command
from simswarm.parallel import executor
from simswarm.runner.results.coverage import FaultCoverage, Gap, find_gaps
from simswarm.scenario.loading.load import load_scenario

NAMED_NODE = """\
simswarm: 1
begin: converged
cluster: {managers: 3, workers: 3}
stack: {services: {web: {image: "shop/web:1", ports: ["80:8080"]}}}
events: [{id: loss, at: 10s, crash: w3}]
expect: [{availability: {service: web, max_downtime: 0s, during: loss}}]
"""
SEVEN_MANAGERS = """\
simswarm: 1
begin: converged
cluster: {managers: 7, workers: 0}
events: [{id: loss, at: 10s, crash: m7}]
expect: [{leader_elected: {after: loss, within: 5s}}]
"""
# w1 becomes suitable only after the placement, so every seed spares the replica.
ALWAYS_SPARED = """\
simswarm: 1
begin: converged
until: 3s
cluster: {managers: 1, workers: 1, nodes: {m1: {labels: {disk: ssd}}}}
stack:
  services:
    db: {image: "db:1", deploy: {placement: {constraints: [node.labels.disk == ssd]}}}
events:
  - {at: 1s, label: {w1: {disk: ssd}}}
  - {id: loss, at: 2s, crash: w1}
expect: [{availability: {service: db, min: 1}}]
"""
SHOP = """\
simswarm: 1
cluster: {managers: 7, workers: 3}
stack:
  services:
    web: {image: "web:1", ports: ["80:80"]}
    db: {image: "db:1"}
    cron: {image: "cron:1"}
applications: {web: {calls: [db]}}
traffic: [{name: users, to: web, rate: 1/s}]
"""
SERVICES = ["cron", "db", "web"]
REPLICAS_SPARED = FaultCoverage(
    frozenset(), frozenset(), dict.fromkeys(SERVICES, frozenset({"w3"}))
)
LEADER_SPARED = FaultCoverage(frozenset({"follower"}), frozenset(), {})


def load_shop(action, expectation="converged: {}", **settings):
    text = f"{SHOP}events: [{{at: 1s, {action}}}]\nexpect: [{{{expectation}}}]\n"
    return load_scenario(text, settings)


@pytest.mark.parametrize(
    ("expectation", "services"),
    [
        ("converged: {}", SERVICES),
        ("converged: web", ["web"]),
        ("availability: {service: web, max_downtime: 1s}", ["db", "web"]),
        ("availability: {flow: users, failed_requests: 0}", ["db", "web"]),
        ("running: {service: cron, at_least: 1}", ["cron"]),
        ("data_kept: db", ["db"]),
        ("always: services.db.running == 1", ["db"]),
        ("always: \"tasks['cron.1'].state == 'running'\"", ["cron"]),
        ("always: flows.users.failed_requests == 0", ["db", "web"]),
        ("always: 'services.all(s, services[s].running == 1)'", SERVICES),
        ("raft: {committed_lost: 0}", []),
    ],
)
def test_only_a_replica_that_an_expectation_names_is_a_gap(expectation, services):
    gaps = find_gaps(load_shop("crash: w3", expectation), [REPLICAS_SPARED])
    assert gaps == [Gap(0, service) for service in services]


@pytest.mark.parametrize(
    ("action", "is_gap"),
    [
        ("crash: w3", True),
        ("crash: [running(db), w3]", True),
        ("partition: [[w3]]", True),
        ("drain: w3", True),
        ("patch: w3", True),
        ("docker: node update --availability=drain w3", True),
        ("crash: random(workers)", True),
        ("crash: w1", False),
        ("crash: w3, may_fail: true", False),
        ("crash: running(db)", False),
        ("crash: random(running(db))", False),
        ("crash: leader", False),
        ("restart: w3", False),
    ],
)
def test_only_a_fault_that_misses_by_chance_leaves_a_gap(action, is_gap):
    assert bool(find_gaps(load_shop(action), [REPLICAS_SPARED])) == is_gap


@pytest.mark.parametrize(
    ("action", "settings", "seed_count", "is_gap"),
    [
        ("crash: m7", {}, 6, True),
        ("crash: m7", {}, 7, False),
        ("crash: m7", {"cluster.leader": "m1"}, 5, False),
        ("crash: [m7, random(workers)]", {"cluster.leader": "m1"}, 5, False),
        ("crash: random(managers)", {}, 7, True),
        ("crash: random(followers)", {}, 5, False),
    ],
)
def test_the_leader_is_a_gap_while_another_seed_may_hit_it(action, settings, seed_count, is_gap):
    gaps = find_gaps(load_shop(action, **settings), [LEADER_SPARED] * seed_count)
    assert gaps == ([Gap(0, None)] if is_gap else [])


def run_pytest():
    command = [sys.executable, "-m", "pytest", "test.swarm.yaml"]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


@pytest.fixture
def cli(capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, *options, cores=1):
        monkeypatch.setattr(seeds, "LONG_RUN_SECONDS", 0 if cores > 1 else math.inf)
        monkeypatch.setattr(executor, "count_available_cores", lambda: cores)
        Path("test.swarm.yaml").write_text(text)
        capsys.readouterr()
        code = run_command(["run", "test.swarm.yaml", *options])
        output, errors = capsys.readouterr()
        return code, re.sub(r" in [\d.]+ s\n", "\n", output), errors

    return run


@pytest.mark.slow
@pytest.mark.parametrize("text", [NAMED_NODE, SEVEN_MANAGERS], ids=["replica", "leader"])
def test_a_further_seed_finds_the_failure_with_any_number_of_cores(cli, text):
    code, report, _ = cli(text)
    assert code == 1
    seed = int(re.search(r"failed with seed (\d+); seeds 1 to \d+ passed", report)[1])
    assert seed > 5
    assert cli(text, cores=2)[:2] == (code, report)
    assert f"\nwith seed {seed}\n" in run_pytest()


@pytest.mark.slow
def test_the_seeds_end_as_soon_as_the_fault_has_hit(cli, monkeypatch):
    monkeypatch.setattr(progress, "LINE_PERIOD", 0)
    failing_seed = json.loads(cli(NAMED_NODE, "--format", "json")[1])["seed"]
    code, report, errors = cli(NAMED_NODE.replace("max_downtime: 0s", "max_downtime: 2m"))
    assert code == 0
    assert f"passed with {failing_seed} seeds" in report
    assert "no fault has hit the only replica of web yet; seed 6 of up to 30" in errors


@pytest.mark.slow
def test_a_gap_that_no_seed_closes_is_an_unmet_premise_with_the_line_to_add(cli):
    code, report, _ = cli(ALWAYS_SPARED)
    premise = "event 'loss': it spared the only replica of db with all 30 seeds; add `running(db)`"
    assert code == 3
    assert premise in report
    assert "add 'may_fail: true'" in report
    assert "  again     simswarm run test.swarm.yaml\n" in report
    assert run_command(["replay", "last", "--verify"]) == 0
    assert run_command(["replay", "last"]) == 3
    assert f"undecided  {premise}" in run_pytest()

    assert cli(ALWAYS_SPARED.replace("crash: w1", "crash: [w1, running(db)]"))[0] == 1
    code, report, _ = cli(ALWAYS_SPARED.replace("crash: w1", "crash: w1, may_fail: true"))
    assert code == 0
    assert "passed with 5 seeds" in report
    assert "only replica" not in report
