"""The history behind the Trust layer follows crashes, demotions, rotations and removals."""

from __future__ import annotations

import re
from contextlib import closing
from dataclasses import replace

import pytest

from simswarm.play.trust_history import Holdings, TrustHistory
from simswarm.scenario.loading.load import load_scenario
from simswarm.serve.session import MANUAL, Session
from simswarm.swarm.base.time import SECOND

pytestmark = pytest.mark.slow

SCENARIO = f"""\
simswarm: 1
cluster: {{managers: 3, workers: 1}}
events:
  - at: 1s
    docker: secret create password '{__file__}'
  - at: 2s
    docker: service create -d --name db --secret password --constraint node.role==worker nginx
"""


def play(*events, until=40):
    """Return a function that reads a node's holdings at a time in seconds."""
    history = TrustHistory()
    scenario = load_scenario(SCENARIO + "".join(f"  - {{{event}}}\n" for event in events))
    with closing(Session(scenario, MANUAL, history.attach)) as session:
        session.runner.advance(until * SECOND)
    return lambda node, seconds: history.read(round(seconds * SECOND)).nodes[node]


def test_a_crash_keeps_the_disk_and_loses_the_memory():
    read = play("at: 10s, crash: [m2, w1]", "at: 20s, crash: {target: m3, lose: disk}")
    assert read("m2", 9).log.secrets == ("password",)
    assert read("m2", 11) == replace(read("m2", 9), access="closed")
    assert [secret.task for secret in read("w1", 9).memory] == ["db.1"]
    assert read("w1", 11) == Holdings(read("w1", 9).certificate)
    assert read("m3", 21) == Holdings()


def test_a_container_that_outlives_dockerd_keeps_its_secret():
    read = play("at: 10s, crash: {target: w1, lose: nothing, containers: run}")
    assert [secret.task for secret in read("w1", 30).memory] == ["db.1"]


def test_a_demoted_manager_and_a_node_that_leaves_delete_their_files():
    read = play("at: 10s, demote: m3", "at: 10s, leave: w1")
    assert read("m3", 40).certificate.role == "worker"
    assert read("m3", 40).log is None
    assert read("w1", 40) == Holdings()


def test_managers_hold_both_keys_during_a_rotation():
    read = play("at: 9s, pause: w1, for: 8s", "at: 10s, docker: swarm ca --rotate -d")
    old, new = read("m2", 16).log.ca_keys
    assert [read(node, 16).certificate.issuer for node in ("w1", "m2")] == [old, new]
    assert read("m2", 40).log.ca_keys == (new,)
    assert read("w1", 40).certificate.issuer == new


def test_a_removed_secret_leaves_the_memory_and_reaches_a_later_manager_in_the_log():
    read = play(
        "at: 10s, docker: service rm db",
        "at: 11s, docker: secret rm password",
        "at: 20s, promote: w1",
    )
    assert read("w1", 19).memory == ()
    for node in ("m1", "w1"):
        assert read(node, 40).log.secrets == ()
        assert read(node, 40).log.removed_secrets == ("password",)


def test_only_a_change_of_a_nodes_holdings_is_an_event():
    history = TrustHistory()
    events = "  - {at: 11s, docker: service create -d nginx}\n  - {at: 20s, crash: w1}\n"
    scenario = load_scenario(SCENARIO + events)
    with closing(Session(scenario, MANUAL, history.attach)) as session:
        session.runner.advance(19 * SECOND)
        assert history.describe_events(after=10 * SECOND) == []
        session.runner.advance(21 * SECOND)
    (event,) = history.describe_events(after=10 * SECOND)
    assert re.fullmatch(r"w1 no longer has \S+ in memory", event)
