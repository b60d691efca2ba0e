"""A number that would exhaust memory or time is an error that names the limit."""

from __future__ import annotations

import itertools

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.scenario import size_budget
from simswarm.scenario.loading.load import check
from simswarm.swarm.base.errors import ScenarioError

TINY = "simswarm: 1\ncluster: {managers: 1, workers: 0}\n"
HUGE = 5_000_000_000_000


def make_service(**keys):
    return {"services": {"web": {"image": "nginx", **keys}}}


def make_stack_with_secrets(size):
    return make_service() | {
        "secrets": {name: {"file": "key"} for name in "ab"},
        "x-simswarm": {"files": {"secret": {"key": {"sha256": "abcdef", "size": size}}}},
    }


def make_command(line):
    return {"events": [{"at": "1s", "docker": line}]}


@pytest.mark.parametrize(
    ("settings", "limit"),
    [
        ({"stack": make_stack_with_secrets(HUGE)}, "2,000,000 bytes"),
        ({"stack": make_service(deploy={"mode": "replicated-job", "replicas": HUGE})}, "100,000"),
        (
            make_command(f"service create --mode replicated-job --max-concurrent {HUGE} x"),
            "100,000",
        ),
        ({"sweep.seeds": f"1..{HUGE}"}, "1,000,000 seeds"),
        ({"cluster.raft.tick": "999h"}, "at most 1h"),
        ({"cluster.raft.election_tick": 10**9}, "at most 1h"),
        ({"traffic": [{"to": "web", "rate": "1/s", "timeout": "9999h"}]}, "at most 1h"),
        ({"until": "9999h"}, "at most 8760h"),
    ],
)
def test_check_names_the_limit(settings, limit):
    assert limit in " ".join(problem.message for problem in check(TINY, settings))


def test_the_files_of_a_stack_have_a_total_limit(monkeypatch):
    monkeypatch.setattr(size_budget, "MAX_TOTAL_BYTES", 1500)
    with pytest.raises(ScenarioError, match="1,500 bytes in total"):
        simswarm.load_scenario(TINY, {"stack": make_stack_with_secrets(1000)})


@pytest.mark.parametrize(
    "action",
    [
        {"deploy": make_stack_with_secrets(400)},
        {"deploy": make_service(environment=["B=$A$A"])},
        {"docker": {"command": "secret create a k", "payload": {"sha256": "abcdef", "size": 800}}},
    ],
)
@pytest.mark.parametrize("count", [1, 3])
def test_all_events_share_the_total_limit(monkeypatch, action, count):
    monkeypatch.setattr(size_budget, "MAX_TOTAL_BYTES", 1500)
    problems = check(TINY, {"env.A": "x" * 200, "events": [{"at": "1s", **action}] * count})
    assert any("1,500 bytes in total" in problem.message for problem in problems) == (count == 3)


@pytest.mark.parametrize(
    "settings",
    [
        {"events": [{"at": "999h", "note": "late"}]},
        {
            "begin": "converged",
            "stack": make_service(healthcheck={"test": "x", "interval": "999h"}),
        },
    ],
)
def test_a_run_does_not_wait_for_weeks_unless_it_is_asked_to(settings):
    with pytest.raises(ScenarioError, match="at most 168h of simulated time"):
        simswarm.run(TINY, set=settings)


@pytest.mark.parametrize(
    "line",
    [
        "run leader-crash --until 9999h",
        f"sweep leader-crash --seeds 1..{HUGE}",
        f"sweep leader-crash --jobs {HUGE}",
    ],
)
@pytest.mark.slow
def test_options_have_limits(line, capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert run(line.split()) == 2
    assert "expected at most" in capsys.readouterr().err


def test_arguments_in_python_have_limits():
    for seeds in (HUGE, itertools.count()):
        with pytest.raises(ValueError, match="at most 1,000,000 seeds"):
            simswarm.sweep(TINY, seeds)
    with pytest.raises(ScenarioError, match="at most 1,000,000 runs"):
        simswarm.sweep(TINY + "sweep: {seeds: 1..600000, grid: {cluster.workers: [0, 1]}}\n")
    cluster = simswarm.Cluster(managers=1, workers=0)
    with pytest.raises(ScenarioError, match="of simulated time"):
        cluster.advance("9999h")
    with pytest.raises(simswarm.CommandFailed, match="at most 10,000 spaces"):
        cluster.docker("node ls --format '{{pad .ID 5000000000000 0}}'")
