"""A pass of `simswarm run` says what the faults have spared: the leader, or a single replica."""

from __future__ import annotations

import json
import pickle
import random
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.runner.results.coverage import FaultCoverage, find_spared, measure_coverage
from tests.searches import sample

LEADER = {"leader": True, "services": []}
DB = {"leader": False, "services": ["db"]}


def build_scenario(events, services=None, *, managers=1, workers=2, until="3s", **more):
    stack = {name: {"image": f"shop/{name}:1"} | keys for name, keys in (services or {}).items()}
    cluster = {"managers": managers, "workers": workers, "zones": ["a", "b", "c"]}
    cluster |= more.pop("cluster", {})
    keys = {"cluster": cluster, "until": until, "expect": [{"at_end": "true"}]}
    if stack:
        keys |= {"begin": "converged", "stack": {"services": stack}}
    lines = [f"{key}: {json.dumps(value)}\n" for key, value in (keys | more).items()]
    return f"simswarm: 1\nevents: [{events}]\n{''.join(lines)}"


def find_spared_by(scenario, seed=1):
    return find_spared([measure_coverage(simswarm.run(scenario, seed))])


def constrain(*constraints):
    return {"deploy": {"placement": {"constraints": list(constraints)}}}


@pytest.fixture
def cli(capsys, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(text, *options, code=0):
        Path("scenario.yaml").write_text(text)
        assert run_command(["run", "scenario.yaml", *options]) == code
        return capsys.readouterr().out

    return run


# ── the leader ───────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize(
    "events",
    [
        "{at: 0s, crash: m2}",
        "{at: 1s, crash: m2}, {at: 2s, restart: m2}",
        "{at: 1s, crash: {target: m2, containers: stop}, for: 1s}",
        "{at: 1s, pause: m2, for: 1s}",
        "{at: 1s, partition: [[m2]], for: 1s}",
        "{at: 1s, patch: {target: m2, down: 1s}}",
        "{at: 1s, crash: zone=b}",
    ],
)
def test_the_loss_of_a_follower_is_named_until_the_advice_is_followed(events):
    assert find_spared_by(build_scenario(events, managers=3, workers=1)) == LEADER
    followed = events.replace("m2", "m1").replace("zone=b", "zone=a")
    assert find_spared_by(build_scenario(followed, managers=3, workers=1)) is None


@pytest.mark.parametrize(
    ("events", "managers"),
    [
        ("{at: 1s, crash: w1}", 3),
        ("{at: 1s, partition: [[w1]], for: 1s}", 3),
        ("{at: 1s, demote: m3}, {at: 20s, crash: m3}", 3),
        ("{at: 1s, crash: followers, for: 40s}", 3),  # The leader steps down.
        ("{at: 1s, crash: m1, for: 1s}", 1),
    ],
)
def test_other_losses_get_no_advice_about_the_leader(events, managers):
    assert find_spared_by(build_scenario(events, managers=managers, workers=1, until="40s")) is None


# ── single replicas ──────────────────────────────────────────────────────────────────────────

FAULTS = [
    "crash: NODE",
    "crash: {target: NODE, containers: stop}",
    "partition: [[NODE]]",
    "partition: {groups: [[NODE]], only: overlay}",
    "link: {from: NODE, loss: 100%, oneway: true}",
    "drain: NODE",
    "patch: NODE",
]
COMMAND = "docker: node update --availability drain NODE"


def find_node(run, service, before):
    starts = run.trace.records("engine.container")
    return [
        record.node
        for record in starts
        if (record.get("service"), record.get("action")) == (service, "start")
        if record.t < before
    ][-1]


@pytest.fixture(scope="module")
def nodes():
    """The worker on which seed 1 places `db`, and the other worker."""
    run = simswarm.run(build_scenario("", {"db": constrain("node.role == worker")}), 1)
    own = find_node(run, "db", before=0)
    return own, ({"w1", "w2"} - {own}).pop()


def find_spared_db(events, nodes, **more):
    events = events.replace("OWN", nodes[0]).replace("OTHER", nodes[1])
    return find_spared_by(build_scenario(events, {"db": constrain("node.role == worker")}, **more))


@pytest.mark.parametrize("fault", FAULTS)
def test_a_missed_replica_is_named_until_the_advice_is_followed(nodes, fault):
    event = f"{{at: 1s, {fault}}}"
    assert find_spared_db(event.replace("NODE", "OTHER"), nodes) == DB
    assert find_spared_db(event.replace("NODE", "running(db)"), nodes) is None


@pytest.mark.parametrize(
    ("events", "is_named"),
    [
        ("{at: 1s, docker: node update --availability drain OTHER}", True),
        ("{at: 1s, pause_node: OTHER}, {at: 2s, drain: OTHER}", True),
        ("{at: 1s, crash: OTHER}, {at: 2s, remove: db}", True),
        ("{at: 1s, crash: OTHER}, {at: 2s, scale: {db: 2}}", True),
        ("{at: 1s, crash: OTHER}, {at: 2s, crash: OWN}", False),
        ("{at: 1s, pause_node: OTHER}", False),
        ("{at: 1s, link: {from: OTHER, latency: 50ms}}", False),
        ("{at: 1s, remove: db}, {at: 2s, crash: OTHER}", False),
        ("{at: 1s, scale: {db: 0}}, {at: 2s, crash: OTHER}", False),
        ("{at: 1s, scale: {db: 2}}, {at: 2s, crash: m1}", False),
    ],
)
def test_a_fault_is_judged_by_the_state_in_which_it_begins(nodes, events, is_named):
    assert find_spared_db(events, nodes) == (DB if is_named else None)


@pytest.mark.parametrize("first", ["drain: w1", "pause_node: w1", "crash: w1"])
def test_a_node_that_was_unavailable_before_the_service_existed_is_not_suitable(first):
    create = "docker: service create -d --name db shop/db:1"
    events = f"{{at: 1s, {first}}}, {{at: 30s, {create}}}, {{at: 50s, partition: [[w1]]}}"
    run = simswarm.run(build_scenario(events, until="51s"), 1)
    assert find_node(run, "db", before=50) != "w1"
    assert find_spared([measure_coverage(run)]) is None


@pytest.mark.parametrize(("node", "hit"), [("w1", {"db"}), ("w2", set())])
def test_a_starting_replica_can_be_hit_but_is_no_target(node, hit):
    create = "service create -d --name db --constraint node.hostname==w1 shop/db:1"
    events = f"{{at: 1s, docker: {create}}}, {{at: 2s, crash: {node}}}"
    images = {"shop/db:1": {"pull": "20s"}}
    coverage = measure_coverage(simswarm.run(build_scenario(events, images=images), 1))
    assert (coverage.hit_replicas, coverage.missed_replicas) == (hit, {})


@pytest.mark.parametrize(
    ("mode", "one_shot", "spared"),
    [("replicated", [], DB), ("replicated", ["db"], None), ("replicated-job", [], None)],
)
def test_a_running_job_or_one_off_command_is_never_named(mode, one_shot, spared):
    db = {"image": "shop/db:1", "deploy": {"mode": mode, "restart_policy": {"condition": "none"}}}
    keys = {"stack": {"services": {"db": db}}, "images": {"shop/db:1": {"job": "1h"}}}
    events = "{at: 20s, crash: w1}"
    run = simswarm.run(build_scenario(events, until="21s", one_shot=one_shot, **keys), 1)
    assert find_node(run, "db", before=20) != "w1"
    assert find_spared([measure_coverage(run)]) == spared


def test_isolating_the_only_manager_hits_its_replica():
    scenario = build_scenario(
        "{at: 1s, partition: [[running(db)]]}", {"db": constrain("node.hostname != w2")}
    )
    runs = [simswarm.run(scenario, seed) for seed in range(1, 6)]
    assert {find_node(run, "db", before=0) for run in runs} == {"m1", "w1"}
    assert all(measure_coverage(run).hit_replicas == {"db"} for run in runs)


@pytest.mark.slow
@pytest.mark.parametrize("number", sample(range(24)))
def test_generated_stacks_agree_with_an_oracle(number):
    draw = random.Random(number)
    managers, workers = {"m1", "m2", "m3"}, {"w1", "w2", "w3"}
    everywhere = managers | workers
    large, arm = (set(draw.sample(sorted(everywhere), 3)) for _ in range(2))
    unavailable = draw.choice(["m1", "m3", "w2"])
    settings = {
        name: {
            "memory": "128G" if name in large else "8G",
            "platform": "linux/arm64" if name in arm else "linux/amd64",
            "availability": draw.choice(["pause", "drain"]) if name == unavailable else "active",
        }
        for name in sorted(everywhere)
    }
    never_named = {
        "pair": {"deploy": {"replicas": 2}},
        "none": {"deploy": {"replicas": 0}},
        "agent": {"deploy": {"mode": "global", **constrain("node.hostname == w1")["deploy"]}},
    }
    singles = {
        "free": ({}, everywhere),
        "worker": (constrain("node.role == worker"), workers),
        "manager": (constrain("node.role == manager"), managers),
        "zoned": (constrain("node.labels.zone == b"), {"m2", "w2"}),
        "pinned": (constrain("node.hostname == w3"), {"w3"}),
        "big": ({"deploy": {"resources": {"reservations": {"memory": "100G"}}}}, large),
        "arm": (constrain("node.platform.arch == aarch64"), arm),
    }
    fault = draw.choice([*FAULTS, COMMAND])
    affected = {draw.choice(sorted(everywhere))}
    if fault.startswith(("crash", "partition", "drain")):
        affected.add(draw.choice(sorted(workers)))
    names = ", ".join(sorted(affected))
    target = names if "[[" in fault or len(affected) == 1 else f"[{names}]"
    scenario = build_scenario(
        f"{{at: 1s, {fault.replace('NODE', target)}}}",
        never_named | {name: keys for name, (keys, _) in singles.items()},
        managers=3,
        workers=3,
        cluster={"nodes": settings},
    )
    run = simswarm.run(scenario, number)
    expected = [
        name
        for name, (_, suitable) in sorted(singles.items())
        if (suitable - {unavailable}) & affected and find_node(run, name, before=0) not in affected
    ]
    assert (find_spared([measure_coverage(run)]) or LEADER)["services"] == expected


# ── several seeds, and the report ────────────────────────────────────────────────────────────


def test_one_seed_that_hits_is_enough():
    first = FaultCoverage(
        frozenset({"follower"}), frozenset(), dict.fromkeys(["db", "cache", "mq"])
    )
    second = FaultCoverage(frozenset({"leader"}), frozenset({"mq"}), {})
    assert find_spared([first]) == {"leader": True, "services": ["cache", "db", "mq"]}
    both = pickle.loads(pickle.dumps([first, second]))
    assert find_spared(both) == {"leader": False, "services": ["cache", "db"]}


@pytest.mark.slow
def test_one_seed_that_loses_the_leader_is_enough(cli):
    scenario = build_scenario("{at: 1s, crash: random(managers)}", managers=3, workers=1)
    is_up = {simswarm.run(scenario, seed).result["nodes"]["m1"]["up"] for seed in range(1, 6)}
    assert is_up == {True, False}
    assert "spared" not in json.loads(cli(scenario, "--format", "json"))
    line = "  a manager was lost, but never the leader: also test with `m1` or its zone as target\n"
    assert line in cli(scenario.replace("random(managers)", "random(followers)"), "-q")


@pytest.mark.slow
def test_one_line_names_the_leader_and_the_replica_until_its_advice_is_followed(cli):
    # m2 becomes suitable only after the placement, so every seed spares the replica.
    events = "{at: 1s, label: {m2: {zone: c}}}, {at: 2s, crash: m2}"
    services = {"db": constrain("node.labels.zone == c")}
    scenario = build_scenario(
        events, services, cluster={"managers": 3, "workers": 0, "leader": "m1"}
    )
    line = (
        "  a manager was lost, but never the leader; no fault hit the only replica of db: "
        "also test with `m1` or its zone, and with `running(db)` as target\n"
    )
    assert line in cli(scenario, "-q")
    spared = json.loads(cli(scenario, "--format", "json"))["spared"]
    assert spared == {"leader": True, "services": ["db"]}
    assert run_command(["replay", "last", "--verify"]) == 0
    assert "also test" not in cli(scenario.replace("crash: m2", "crash: [m1, running(db)]"))
    failing = scenario.replace('"true"', '"false"')
    assert '"spared"' not in cli(failing, "--format", "json", code=1)
