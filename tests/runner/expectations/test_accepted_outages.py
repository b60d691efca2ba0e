"""`unless_down` accepts the outages of the listed services, and nothing else."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.files.problems import ScenarioErrors
from simswarm.scenario.loading.load import load_data
from simswarm.swarm.base.time import SECOND
from tests.runner.expectations.harness import Stage

Document = dict[str, Any]

CRASH = {"id": "e", "at": "5s", "crash": "w1", "for": "20s"}
REQUESTS = {"flow": "users", "failed_requests": 0}
DOWNTIME = {"service": "web", "max_downtime": "3s"}


def on(constraint: str) -> Document:
    return {"placement": {"constraints": [f"node.{constraint}"]}}


def build(events: list[Document], limit: Document = REQUESTS, **keys: Any) -> Document:
    """Return a scenario in which `web` on the manager calls `db`, which is pinned to w1."""
    web = {"image": "web:1", "ports": ["80:80"], "deploy": on("hostname == m1")}
    db = {"image": "db:1", "volumes": ["data:/data"], "deploy": on("hostname == w1")}
    scenario = {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": {"web": web, "db": db}, "volumes": {"data": {}}},
        "applications": {"web": {"calls": ["db"]}},
        "events": events,
        "expect": [{"availability": {"unless_down": ["db"], **limit}}],
    }
    if "flow" in limit:
        scenario["traffic"] = [{"name": "users", "to": "web", "rate": "1/s", "entry": ["m1"]}]
    return scenario | keys


def evaluate(scenario: Document) -> tuple[str, str]:
    (result,) = simswarm.run(scenario).expectations
    return result.verdict, result.message


slow = pytest.mark.slow


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME, DOWNTIME | {"flow": "users"}])
@pytest.mark.parametrize(
    "event",
    [CRASH, {"at": "5s", "update": {"service": "db", "force": True}}],
    ids=["crash", "update"],
)
def test_an_outage_of_a_listed_service_passes_and_is_reported(event, limit):
    verdict, message = evaluate(build([event], limit))
    assert verdict == "pass"
    assert re.search(r"; accepted: db down for \d+\.\d s$", message)
    assert evaluate(build([event], limit | {"unless_down": [], "max_downtime": "2s"}))[0] == "fail"


def test_requests_in_flight_are_accepted_but_earlier_failures_are_not():
    scenario = build([CRASH], applications={"web": {"calls": ["db"]}, "db": {"takes": "3s"}})
    assert evaluate(scenario)[0] == "pass"
    # These requests fail after a slow one was sent, but before the outage begins.
    scenario["traffic"][0]["entry"] = ["m1", "w2"]
    scenario["traffic"][0] |= {"balancer": "dns", "timeout": "4s"}
    scenario["events"] = [{"at": "0s", "crash": "w2", "for": "6s"}, CRASH | {"at": "12s"}]
    assert evaluate(scenario)[0] == "fail"


def test_a_percentage_refers_to_all_requests():
    limit = REQUESTS | {"failed_requests": "1%", "during": "0s..50s"}
    assert evaluate(build([CRASH], limit))[1].startswith("0 of 50 requests failed")


@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME])
def test_a_database_that_never_returns_does_not_pass(limit):
    scenario = build([{"at": "5s", "crash": "w1"}], limit, until="40s")
    assert evaluate(scenario) == ("undecided", "db was still down when the window ended")


@slow
@pytest.mark.parametrize("limit", [REQUESTS, DOWNTIME])
def test_a_caller_that_never_recovers_does_not_pass(limit):
    scenario = build([CRASH, {"at": "10s", "scale": {"web": 0}}], limit)
    assert evaluate(scenario)[0] == "fail"
    verdict, message = evaluate(scenario | {"until": "45s"})
    assert (verdict, message.endswith("after db had returned")) == ("undecided", True)


@slow
def test_a_caller_that_keeps_the_old_address_fails():
    scenario = build([CRASH], applications={"web": {"calls": ["db"], "resolve": "once"}})
    assert evaluate(scenario)[0] == "pass"
    scenario["stack"]["services"]["db"]["deploy"]["endpoint_mode"] = "dnsrr"
    assert evaluate(scenario)[0] == "fail"


def test_a_run_lasts_until_failures_count_again():
    scenario = build([CRASH], DOWNTIME)
    run = simswarm.run(scenario)
    downtime = float(re.findall(r"db down for ([\d.]+)", run.expectations[0].message)[0])
    assert run.result["simulated_seconds"] >= 5 + downtime + 30


def test_data_that_is_left_behind_still_fails():
    scenario = build([CRASH | {"crash": "running(db)", "for": "30s"}], DOWNTIME)
    scenario["stack"]["services"]["db"]["deploy"] = on("role == worker")
    scenario["expect"].append({"data_kept": "db"})
    run = simswarm.run(scenario)
    assert [result.verdict for result in run.expectations] == ["pass", "fail"]
    assert run.verdict == "fail"


@slow
def test_a_single_replica_that_could_be_doubled_still_fails():
    scenario = build([CRASH, {"at": "80s", "crash": "running(web)", "for": "20s"}])
    scenario["stack"]["services"]["web"]["deploy"] = on("hostname != w1")
    scenario["stack"]["services"]["web"]["deploy"]["placement"]["constraints"] += [
        "node.role == worker"
    ]
    scenario["cluster"]["workers"] = 3
    verdict, message = evaluate(scenario)
    assert (verdict, "accepted: db down" in message) == ("fail", True)


@slow
def test_the_stale_list_of_a_proxy_still_fails():
    release = {"service": "web", "force": True}
    scenario = build([CRASH, {"at": "80s", "update": release}])
    services = scenario["stack"]["services"]
    services["web"] = {"image": "web:1", "deploy": {"replicas": 2, **on("hostname == w2")}}
    services["proxy"] = {"image": "proxy:1", "ports": ["80:80"], "deploy": on("hostname == m1")}
    scenario["traffic"][0]["through"] = "proxy"
    scenario["applications"]["proxy"] = {"resolve": "15s"}
    assert evaluate(scenario)[0] == "fail"
    scenario["events"].pop()
    assert evaluate(scenario)[0] == "pass"


def test_each_occurrence_of_an_event_knows_the_earlier_outages():
    """The second occurrence's checker is created after the outage, but during the recovery."""
    events = [
        {"at": "1s", "update": {"service": "db", "force": True}},
        {"id": "tick", "every": {"period": "4s", "start": "12s", "times": 2}, "note": "tick"},
        {"at": "16s", "update": {"service": "web", "force": True}},
    ]
    limit = DOWNTIME | {"max_downtime": "1s", "during": "tick..tick + 12s"}
    assert evaluate(build(events, limit))[0] == "pass"


@given(st.lists(st.integers(1, 50), min_size=2, max_size=8), st.integers(0, 200))
def test_downtime_counts_only_outside_the_outages_and_their_recoveries(lengths, limit):
    """The checked service is down throughout, while the listed one alternates."""
    check = {"service": "other", "max_downtime": f"{limit}s", "unless_down": ["web"]}
    stage = Stage()
    checker = stage.expect(availability=check)
    counted = [0]
    now = recovered = 0
    for index, length in enumerate(lengths):
        is_down = index % 2 == 1
        stage.view.truth.serving["web"] = 0 if is_down else 1
        for _ in range(length):
            checker.observe(now * SECOND)
            recovered = now + 31 if is_down else recovered
            counted.append(counted[-1] + 1 if now >= recovered else 0)
            now += 1
    checker.observe(now * SECOND)
    assert checker.is_broken() == (max(counted) > limit)


def test_a_misspelt_name_is_reported_and_does_not_pass(tmp_path, capsys):
    scenario = build([CRASH], DOWNTIME | {"unless_down": ["db", "dbb"]})
    assert evaluate(scenario)[0] == "undecided"
    (tmp_path / "file.yaml").write_text(json.dumps(scenario, indent=1))
    run_command(["check", str(tmp_path / "file.yaml")])
    assert "there is no service 'dbb'" in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    "other", [{"min": 1}, {"latency": {"p99": "1s"}}, {"broken_connections": 0}]
)
def test_the_key_is_refused_with_limits_to_which_it_cannot_apply(other):
    with pytest.raises(ScenarioErrors, match="'unless_down' applies only to"):
        load_data(build([CRASH], REQUESTS | other))


@slow
@pytest.mark.parametrize("command", [["run"], ["sweep", "--seeds", "1..2", "--jobs", "1"]])
def test_a_pass_names_the_listed_services_once(command, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    scenario = build([CRASH], DOWNTIME | {"unless_down": ["web", "db"]})
    (tmp_path / "file.yaml").write_text(json.dumps(scenario, indent=1))
    assert run_command([*command, "file.yaml"]) == 0
    assert "".join(capsys.readouterr()).count("Outages of db and web are accepted") == 1
