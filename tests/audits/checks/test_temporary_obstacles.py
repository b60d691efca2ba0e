"""A node that is absent or full for now doesn't keep a task with its data."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.audits.experiments.kinds import Crash, Patch, Release
from simswarm.audits.experiments.planning import list_experiments
from simswarm.audits.fixes.proposing import build_proposals
from simswarm.audits.fixes.safety import is_data_safe_during_restart
from simswarm.audits.results import StackResults
from simswarm.audits.rounds import ExperimentRunner
from tests.audits.audited import InProcess
from tests.audits.probed import run_experiments, set_up, with_baseline

pytestmark = pytest.mark.slow

CLUSTER = {"managers": 1, "workers": 2}
DATA_ON_W2 = CLUSTER | {"existing": {"volumes": {"data": "w2"}}}
RELOCATED = Release("db", "relocated")


def deploy(constraint="node.role == worker", memory="1g", replicas=1, **placement):
    return {
        "replicas": replicas,
        "placement": {"constraints": [constraint], **placement},
        "resources": {"reservations": {"memory": memory}},
    }


def database(**keys):
    volumes = ["data:/var/lib/postgresql/data"]
    return {"image": "postgres:16", "volumes": volumes, "deploy": deploy(**keys)}


def advise(setup, finding):
    return build_proposals(setup, [finding])[finding.key].description


@pytest.mark.parametrize("state", ["drain", "crash", "pause_node"])
def test_an_absent_node_does_not_pin_a_task(tmp_path, state):
    events = [{"at": "0s", state: "w2"}]
    setup = with_baseline(set_up(tmp_path, {"db": database()}, cluster=CLUSTER, events=events))
    assert RELOCATED in list_experiments(setup)
    (finding,) = run_experiments(setup, [RELOCATED])
    assert finding.check == "data-left-behind"
    assert finding.assumptions == ("w2 becomes available again",)
    assert not is_data_safe_during_restart(setup, setup.profiles["db"])


def test_a_node_that_another_service_fills_does_not_pin_a_task(tmp_path):
    filler = {"image": "app:1", "deploy": deploy("node.hostname == w2", "4g")}
    cluster = CLUSTER | {"node": {"memory": "4g"}}
    setup = with_baseline(set_up(tmp_path, {"app": filler, "db": database()}, cluster=cluster))
    assert [item.check for item in run_experiments(setup, [RELOCATED])] == ["data-left-behind"]


@pytest.mark.parametrize(
    ("scenario", "advice"),
    [
        ({"cluster": DATA_ON_W2, "events": [{"at": "0s", "drain": "w2"}]}, "make w2, which has"),
        ({"cluster": DATA_ON_W2 | {"nodes": {"w2": {"memory": "512m"}}}}, "label only w2, which"),
    ],
)
def test_data_that_is_left_behind_without_a_fault_is_a_finding(tmp_path, scenario, advice):
    setup = with_baseline(set_up(tmp_path, {"db": database()}, **scenario))
    finding = run_experiments(setup, [Patch()])[0]
    assert finding.message == "db can start on w1 without its data, which is on w2"
    assert advise(setup, finding).startswith(advice)


def test_a_first_deploy_that_fails_with_some_seeds_is_a_finding(tmp_path):
    services = {
        "db": database(constraint="node.hostname == w1", memory="3g"),
        "api": {"image": "app:1", "deploy": deploy(memory="1536m", replicas=2)},
    }
    cluster = {"managers": 3, "workers": 3, "nodes": {"w1": {"memory": "4g"}}}
    setup = set_up(tmp_path, services, cluster=cluster)
    results = StackResults(setup.audit_input, setup)
    ExperimentRunner(InProcess()).run(results, [Crash(("m1",), seed=seed) for seed in (4, 5, 6)])
    finding = results.findings["no-room", "db"]
    assert finding.message.startswith("the first deploy can leave db without a node (seed ")
    assert simswarm.run(finding.scenario).verdict == "fail"
    assert advise(results.setup, finding).startswith("keep other services off its nodes")
    assert results.describe_unchecked() == ()


RAISE_LIMIT = "raise max_replicas_per_node (tasks can then fail together), or run fewer replicas"


@pytest.mark.parametrize(
    ("limit", "ending"),
    [
        (1, "reservations and also " + RAISE_LIMIT),
        (2, "reservations"),
    ],
)
def test_the_advice_on_room_names_every_obstacle(tmp_path, limit, ending):
    api = {"image": "app:1", "deploy": deploy(memory="3g", replicas=2, max_replicas_per_node=limit)}
    cluster = CLUSTER | {"node": {"memory": "4g"}}
    setup = with_baseline(set_up(tmp_path, {"api": api}, cluster=cluster))
    (finding,) = run_experiments(setup, [Crash(("w1",))])
    assert advise(setup, finding).endswith(ending)


def test_a_total_outage_is_reported_before_a_mere_lack_of_room(tmp_path):
    api = {"image": "app:1", "deploy": deploy(memory="3g", replicas=2)}
    cluster = {"workers": 3, "node": {"memory": "4g"}, "nodes": {"w3": {"memory": "1g"}}}
    setup = with_baseline(set_up(tmp_path, {"api": api}, cluster=CLUSTER | cluster))
    (finding,) = run_experiments(setup, [Crash(("w1",)), Crash(("w1", "w2"))])
    (milder,) = finding.alternatives
    assert finding.message.endswith("it is down until that node returns")
    assert milder.message.endswith("its other tasks keep serving")
    assert finding.causes > milder.causes
