"""A failure names its remedy, and following that hint makes the failure go away."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run as run_command

ON_WORKERS = {"placement": {"constraints": ["node.role == worker"]}}
PINNED = {"placement": {"constraints": ["node.hostname == w1"]}}
POSTGRES = {"image": "postgres:16"}
VOLUME = {"volumes": ["data:/var/lib/postgresql/data"]}
CRASH = {"id": "loss", "at": "5s", "crash": "random(running(api))", "for": "40s"}
DOWNTIME = {"availability": {"service": "web", "max_downtime": "12s"}}
FAILED_REQUESTS = {"availability": {"flow": "web", "failed_requests": 12}}
DATA_KEPT = {"data_kept": {"service": "api"}}
SECOND_REPLICA = "Run a second replica of api: set `replicas: 2` under `deploy`."


def build_scenario(api, *expect, events=(CRASH,), **keys):
    """Return a scenario in which `web` calls `api`, whose node crashes."""
    web = {"image": "web:1", "ports": ["80:80"], "environment": {"API_HOST": "api"}}
    services = {
        "web": web | {"deploy": {"placement": {"constraints": ["node.role == manager"]}}},
        "api": {"image": "api:1"} | api | {"deploy": ON_WORKERS | api.get("deploy", {})},
    }
    return {
        "simswarm": 1,
        "begin": "converged",
        "cluster": {"managers": 1, "workers": 2},
        "stack": {"services": services, "volumes": {"data": {}}},
        "traffic": [{"name": "web", "to": "web", "rate": "1/s"}]
        if FAILED_REQUESTS in expect
        else [],
        "events": list(events),
        "expect": list(expect),
        **keys,
    }


def run_for_hints(scenario, verdict="fail"):
    run = simswarm.run(scenario)
    assert run.verdict == verdict
    hints = [remark for remark in run.remarks if remark.effect == "hint"]
    assert len({hint.code for hint in hints}) == len(hints)
    return {hint.code: hint.message for hint in hints}


@pytest.mark.parametrize(
    "expectation",
    [
        DOWNTIME,
        pytest.param(FAILED_REQUESTS, marks=pytest.mark.slow),
        {"availability": {"service": "api", "min": 1}},
        {"availability": {"service": "api", "min": "50%"}},
        {"running": {"service": "api", "at_least": 1}},
    ],
)
def test_a_second_replica_is_advised_and_removes_the_failure(expectation):
    assert run_for_hints(build_scenario({}, expectation)) == {
        "single-replica": "api has one replica, and was down after the loss of its node. "
        + SECOND_REPLICA
    }
    assert run_for_hints(build_scenario({"deploy": {"replicas": 2}}, expectation), "pass") == {}


@pytest.mark.slow
def test_a_node_that_is_cut_off_is_lost_too():
    events = [{"at": "5s", "partition": [["running(api)"]], "for": "40s"}]
    hints = run_for_hints(build_scenario({}, FAILED_REQUESTS, events=events))
    assert hints["single-replica"].endswith(SECOND_REPLICA)


LARGE = {"resources": {"reservations": {"memory": "20g"}}}


@pytest.mark.parametrize(
    ("api", "nodes", "reason"),
    [
        (POSTGRES, {}, "api keeps data"),
        ({"volumes": ["data:/data"]}, {}, "api keeps data"),
        ({"deploy": PINNED}, {}, "no other node can run api"),
        ({}, {"w2": {"availability": "drain"}}, "no other node can run api"),
        ({"deploy": LARGE}, {"w1": {"memory": "32g"}}, "no other node can run api"),
    ],
)
@pytest.mark.slow
def test_an_outage_that_no_replica_can_prevent_is_expected(api, nodes, reason):
    cluster = {"managers": 1, "workers": 2, "nodes": nodes}
    hints = run_for_hints(build_scenario(api, DOWNTIME, cluster=cluster))
    assert f"node. As {reason}, the outage is expected: raise the limit" in hints["single-replica"]
    raised = {"availability": {"service": "web", "max_downtime": "1m"}}
    assert run_for_hints(build_scenario(api, raised, cluster=cluster), "pass") == {}


EXIT = {"at": "80s", "container": {"target": "api.1", "exit": 1}}
SLOW_RESTART = {"deploy": {"restart_policy": {"delay": "30s"}}}


@pytest.mark.parametrize(
    ("api", "expectation", "events"),
    [
        (SLOW_RESTART, DOWNTIME, [EXIT]),
        ({}, {"converged": {"after": "loss", "within": "5s"}}, [CRASH]),
        ({}, {"availability": {"service": "api", "min": "100%"}}, [CRASH]),
        ({"deploy": {"replicas": 2}}, DOWNTIME, [CRASH | {"crash": "workers"}]),
        (
            SLOW_RESTART,
            {"availability": {"service": "api", "min": 1, "during": "70s..end"}},
            [CRASH, EXIT],
        ),
    ],
)
def test_a_failure_with_another_cause_or_remedy_gets_no_hint(api, expectation, events):
    assert run_for_hints(build_scenario(api, expectation, events=events)) == {}


PIN = (
    "Pin api to the node that has its data: "
    "set `placement: {constraints: [node.hostname == NODE]}` under `deploy`. "
    "A pinned service is down for as long as its node is."
)
ADD_VOLUME = "Give api a named volume at /var/lib/postgresql/data."


@pytest.mark.parametrize(
    ("api", "advice"),
    [
        (POSTGRES | VOLUME, PIN),
        (POSTGRES, f"{ADD_VOLUME} {PIN}"),
        (POSTGRES | {"volumes": ["/var/lib/postgresql/data"]}, f"{ADD_VOLUME} {PIN}"),
        (POSTGRES | {"deploy": PINNED}, ADD_VOLUME),
    ],
)
def test_data_that_was_left_behind_needs_a_volume_and_a_constraint(api, advice):
    hints = run_for_hints(build_scenario(api, DATA_KEPT))
    assert hints == {"pin-data": f"The data of api was left behind. {advice}"}


def test_a_pinned_service_with_a_named_volume_keeps_its_data():
    scenario = build_scenario(POSTGRES | VOLUME | {"deploy": PINNED}, DATA_KEPT)
    assert run_for_hints(scenario, "pass") == {}


def test_replicas_of_a_database_must_not_be_pinned_together():
    api = POSTGRES | VOLUME | {"deploy": {"replicas": 2}}
    scenario = build_scenario(api, DATA_KEPT, events=[CRASH | {"crash": "w1"}])
    assert run_for_hints(scenario)["pin-data"].endswith("run only one of api.")


def test_no_constraint_is_advised_for_a_lost_disk():
    events = [CRASH | {"crash": {"target": "w1", "lose": "disk"}}]
    scenario = build_scenario(POSTGRES | VOLUME | {"deploy": PINNED}, DATA_KEPT, events=events)
    assert run_for_hints(scenario) == {}


def test_the_hints_follow_the_verdicts_and_name_the_line_of_the_limit(
    tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    scenario = build_scenario(POSTGRES | VOLUME)
    text = "".join(f"{key}: {json.dumps(scenario[key])}\n" for key in scenario if key != "expect")
    text += f"expect:\n- {json.dumps(DATA_KEPT)}\n- {json.dumps(DOWNTIME)}\n"
    Path("s.yaml").write_text(text)
    assert run_command(["run", "s.yaml"]) == 1
    place = f"at s.yaml:{len(text.splitlines())}"
    data, outage = capsys.readouterr().out.partition(f"{place}\n")[2].splitlines()[:2]
    assert data == f"  hint  The data of api was left behind. {PIN}"
    assert outage.endswith(f"raise the limit {place}.")
