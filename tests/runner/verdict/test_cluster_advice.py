"""A hint that changes a setting of the cluster names the harm that this does under other faults."""

from __future__ import annotations

import re
from functools import cache
from typing import NamedTuple

import pytest

import simswarm
from simswarm.swarm.base.time import SECOND, parse_duration
from tests.paths import ROOT

pytestmark = pytest.mark.slow

SEEDS = range(1, 11)
VICTIMS = {"follower": "m2", "worker": "w1", "leader": "m1"}
HARMS = {
    ("leader", "healthy nodes down"): "a failover can take healthy nodes down",
    **{(role, "slower"): "slows every failover" for role in VICTIMS},
}
"""The words with which a hint may name a harm, by the role of the crashed node."""


class Outcome(NamedTuple):
    """The effect of one crash, summed over all seeds."""

    healthy_nodes_down: int
    detection_time: float


@cache
def crash(victim: str, **cluster: object) -> Outcome:
    healthy_nodes_down = detection_time = 0
    for seed in SEEDS:
        scenario = {
            "simswarm": 1,
            "cluster": {"workers": 3, **cluster},
            "events": [{"at": "5s", "crash": victim}],
        }
        if cluster["managers"] == 1 and victim == "m1":
            scenario["events"][0]["for"] = "30s"
        changes = simswarm.run(scenario, seed).trace.records("node.state")
        down = {change.get("subject"): change.t for change in changes if change.get("to") == "down"}
        detection_time += down.pop(victim, 0)
        healthy_nodes_down += len(down)
    return Outcome(healthy_nodes_down, detection_time)


def find_unnamed_harms(hint: str, managers: int, setting: dict[str, str]) -> list[tuple[str, str]]:
    """Return the harms that a setting has and the default hasn't, unless the hint names them."""
    harms = []
    for role, victim in VICTIMS.items():
        if role == "follower" and managers == 1:
            continue
        default = crash(victim, managers=managers)
        advised = crash(victim, managers=managers, **setting)
        if advised.healthy_nodes_down > default.healthy_nodes_down:
            harms.append((role, "healthy nodes down"))
        if advised.detection_time > 1.2 * default.detection_time:
            harms.append((role, "slower"))
    return [harm for harm in harms if harm not in HARMS or HARMS[harm] not in hint]


def find_hint(code: str, managers: int, rest: str) -> str:
    run = simswarm.run(
        f"simswarm: 1\nbegin: converged\ncluster: {{managers: {managers}, workers: 2}}\n{rest}"
    )
    return " ".join(remark.message for remark in run.remarks if remark.code == code)


@pytest.mark.parametrize("managers", [1, 3])
def test_the_shortest_advised_heartbeat_does_only_the_harm_that_its_hint_names(managers):
    hint = find_hint(
        "slow-phase",
        managers,
        """
stack: {services: {web: {image: "web:1", deploy: {mode: replicated, replicas: 5}}}}
events: [{id: loss, at: 1s, crash: w1}]
expect: [converged: {after: loss, within: 10s}]
""",
    )
    (limit,) = re.findall(r"Lower `cluster.dispatcher_heartbeat` .*, but not below (\w+);", hint)
    assert find_unnamed_harms(hint, managers, {"dispatcher_heartbeat": limit}) == []
    if managers > 1:  # The limit is no higher than it needs to be.
        shorter = {"dispatcher_heartbeat": f"{parse_duration(limit) // SECOND - 1}s"}
        assert find_unnamed_harms(hint, managers, shorter) == [("follower", "healthy nodes down")]


def test_a_longer_heartbeat_does_only_the_harm_that_its_hint_names():
    hint = find_hint(
        "two-writers",
        3,
        """
stack:
  services:
    db: {image: "postgres:16", volumes: ["data:/var/lib/postgresql/data"]}
  volumes: {data: {driver_opts: {type: nfs, o: addr=nas, device: ":/db"}}}
copy: {services: {db: {tasks: [w1]}}}
events: [{at: 1s, partition: [[w1]]}]
expect: [data_kept: {service: db}]
""",
    )
    assert "A longer `cluster.dispatcher_heartbeat`" in hint
    assert find_unnamed_harms(hint, 3, {"dispatcher_heartbeat": "15s"}) == []


def test_no_other_setting_of_the_cluster_is_advised():
    sources = (ROOT / "simswarm" / "runner" / "verdict" / "hints").glob("*.py")
    text = "".join(path.read_text(encoding="utf-8") for path in sources)
    plugins = {"log_drivers", "volume_plugins"}  # These only state what is installed.
    assert set(re.findall(r"`cluster\.([\w.]+)", text)) == {"dispatcher_heartbeat", *plugins}
