"""A run that ends without a quorum fails, and following its hint brings the swarm back."""

from __future__ import annotations

import re

import pytest

import simswarm

pytestmark = pytest.mark.slow

CONVERGED = "{converged: {after: 30s, within: 20s}}"
AUTOLOCK = (
    "{at: 1s, docker: swarm update --autolock}",
    "{id: key, at: 5s, docker: swarm unlock-key -q}",
)


def run_swarm(managers, *events, expect=CONVERGED, until="60s"):
    return simswarm.run(f"""\
simswarm: 1
begin: converged
until: {until}
cluster: {{managers: {managers}, workers: 1}}
stack: {{services: {{web: {{image: "web:1", deploy: {{replicas: 4}}}}}}}}
events: [{", ".join(events)}]
expect: [{expect}]
""")


def read_hint(run):
    """Return the hint about the quorum, which must fit in one message, or an empty string."""
    assert run.verdict == "fail"
    hints = [remark.message for remark in run.remarks if remark.code == "lost-quorum"]
    assert len(hints) <= 1
    return "".join(hints)


def erase(target, at="10s"):
    return f"{{at: {at}, crash: {{target: {target}, lose: disk}}}}"


def obey(hint):
    """Return the events that carry out the orders of a hint, in their order."""
    actions = {
        "bring back": "restart: NODE",
        "unlock": "docker: {command: --host NODE swarm unlock, input: key}",
        "reconnect": "heal: cut",
        "--force-new-cluster` on": "docker: --host NODE swarm init --force-new-cluster",
    }
    hint = re.sub(r"at least 1 of (m\d) and m\d", r"\1", hint)
    orders = re.findall(rf"({'|'.join(actions)}) ((?:m\d(?:, | and )?)+)", hint)
    steps = dict.fromkeys(
        actions[verb].replace("NODE", node)
        for verb, nodes in orders
        for node in re.findall(r"m\d", nodes)
    )
    return [f"{{at: {60 + 15 * number}s, {step}}}" for number, step in enumerate(steps)]


@pytest.mark.parametrize(
    ("managers", "events", "advice"),
    [
        (
            1,
            ["{at: 10s, crash: m1}"],
            "To regain it, bring back m1. To survive the loss of one, run three managers.",
        ),
        (3, ["{at: 10s, crash: [m1, m2]}"], "To regain it, bring back at least 1 of m1 and m2."),
        (3, [erase("m1"), "{at: 10s, crash: m2}"], "To regain it, bring back m2."),
        (
            3,
            ["{id: cut, at: 10s, partition: [[m1], [m2], [m3, w1]]}"],
            "To regain it, reconnect m1, m2 and m3.",
        ),
        (
            3,
            [*AUTOLOCK, "{at: 10s, crash: m1}", "{at: 10s, crash: m2, for: 1s}"],
            "To regain it, bring back m1; unlock m1 and m2.",
        ),
        (
            3,
            [*AUTOLOCK, "{at: 10s, crash: [m1, m2], for: 1s}"],
            "To regain it, unlock m1 and m2.",
        ),
        (
            2,
            [erase("m1")],
            "Too few of them can return. As a last resort, run `docker swarm init "
            "--force-new-cluster` on m2. To survive the loss of one, run three managers.",
        ),
        (
            3,
            [erase("[m1, m2]"), "{at: 10s, crash: m3}"],
            "Too few of them can return. As a last resort, bring back m3, then run `docker swarm "
            "init --force-new-cluster` on m3.",
        ),
        (5, [erase("[m1, m2, m3]")], None),
        (
            3,
            [erase("m3"), "{at: 12s, join: {node: m4, role: manager}}", erase("m2", "29s")],
            "on m1. m3 still counted toward the quorum: demote and remove a dead manager before "
            "you replace it.",
        ),
    ],
)
def test_following_the_hint_restores_the_swarm(managers, events, advice):
    hint = read_hint(run_swarm(managers, *events))
    assert hint.startswith("The managers have no quorum")
    assert advice is None or hint.endswith(advice)
    converged = "{converged: {after: 100s, within: 2m}}"
    repaired = run_swarm(managers, *events, *obey(hint), expect=converged, until="230s")
    assert repaired.verdict == "pass", hint


def test_without_any_disk_only_a_backup_helps():
    run = run_swarm(3, erase("managers"))
    assert run.expectations[0].unrecoverable
    assert read_hint(run).endswith("only a backup helps: restore it on the same manager.")


@pytest.mark.parametrize(
    "expect",
    [
        "{leader_elected: {after: 30s, within: 20s}}",
        "{always: \"raft.leader != ''\", during: 40s..50s}",
        "{running: {service: web, exactly: 4, after: 30s, within: 20s}}",
    ],
)
def test_other_expectations_that_need_a_leader_get_the_hint(expect):
    assert "bring back m1" in read_hint(run_swarm(1, "{at: 10s, crash: m1}", expect=expect))


@pytest.mark.parametrize(
    ("events", "expect"),
    [
        (["{at: 29s, crash: m1, for: 25s}"], CONVERGED),
        (["{at: 10s, crash: m1, for: 45s}", "{at: 110s, crash: m1}"], CONVERGED),
        (["{at: 10s, crash: m1}"], "{running: {service: web, exactly: 5, within: 5s}}"),
        (["{at: 10s, pause: m1}"], "{always: 'services.web.healthy == 5', during: 20s..30s}"),
    ],
)
def test_there_is_no_hint_unless_the_final_loss_of_quorum_explains_the_failure(events, expect):
    assert read_hint(run_swarm(1, *events, expect=expect, until="120s")) == ""
