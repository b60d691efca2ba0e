"""Every kind of expectation obeys the rules that keep it from passing without evidence.

A new kind needs one row in `EXAMPLES`. All cases are derived from that row.
"""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import get_args

import pytest
import yaml

import simswarm
from simswarm.scenario.model.expect import KINDS, Expectation

SCENARIO = """\
simswarm: 1
cluster: {managers: 1, workers: 2, nodes: {w2: {availability: pause}}}
stack:
  services:
    web: {image: "web:1", deploy: {replicas: 2}}
    app: {image: "app:1"}
    db:
      image: "db:1"
      volumes: ["rows:/data"]
      secrets: [token]
      deploy: {placement: {constraints: [node.role == worker]}}
  volumes: {rows: {}}
  secrets: {token: {external: true}}
events:
  - {at: 1s, activate: w2}
  - {id: calm, at: 1s, update: {service: app, force: true}}
  - {id: tick, every: 10s, note: tick}
"""
EXIT = {"container": {"target": "web.1", "exit": 1}}
NEVER = {"when": "time > 99.0", "note": "never"}
EXAMPLES = [
    ("always", "services.web.healthy == 2", EXIT),
    ("at_end", "services.web.running == 2", {"scale": {"web": 1}}),
    ("availability", {"service": "web", "min": 2}, EXIT),
    ("converged", {"service": "web"}, EXIT),
    ("data_kept", {"service": "db"}, {"crash": {"target": "w1", "lose": "disk"}}),
    ("eventually", "services.web.healthy == 2", EXIT),
    ("exposure", {"secret": "token", "only": ["w1"]}, {"drain": "w1"}),
    ("leader_elected", {}, {"crash": "m1"}),
    ("never", "services.web.healthy < 2", EXIT),
    ("placement", {"service": "db", "only": ["w1"]}, {"drain": "w1"}),
    ("raft", {"committed_lost": 0}, {"crash": {"target": "m1", "lose": "disk"}}),
    ("raft", {"leader_changes": 0}, {"crash": "m1"}),
    ("running", {"service": "web", "at_least": 2}, EXIT),
    ("spread", {"service": "db", "by": "node"}, {"scale": {"db": 3}}),
    ("update", {"service": "app", "state": "completed"}, EXIT),
]
"""A kind, its keys, and an event that violates it, if possible at once. Otherwise, it holds."""
NAME = re.compile(r"\b(web|app|db|token)\b")

for_each_example = pytest.mark.parametrize(("kind", "keys", "fault"), EXAMPLES)


def has_window(kind):
    model = get_args(Expectation.model_fields[kind].annotation)[0]
    return kind in ("always", "never") or "during" in getattr(model, "model_fields", ())


def has_deadline(kind):
    model = get_args(Expectation.model_fields[kind].annotation)[0]
    return kind == "eventually" or "within" in getattr(model, "model_fields", ())


def judge(kind, keys, timings, event, *later, is_deployed=True, until="30s"):
    """Return the verdict for each timing, in a run with an event called `it` and later ones."""
    scenario = yaml.safe_load(SCENARIO) | {"until": until}
    if is_deployed:  # Without its external secret, the stack is refused.
        scenario["cluster"]["existing"] = {"secrets": ["token"]}
        scenario["begin"] = "converged"
    scenario["events"] = [{"id": "it", **event}, *scenario["events"], *later]
    scenario["expect"] = [
        {kind: keys, **timing} if isinstance(keys, str) else {kind: keys | timing}
        for timing in timings
    ]
    return [result.verdict for result in simswarm.run(scenario).expectations]


def time_from(kind, start, length):
    """Return the keys of a window or, if the kind has none, of a deadline."""
    if kind == "at_end":
        return {}
    if has_window(kind):
        return {"during": f"{start}..{start} + {length}"}
    return {"after": start, "within": length}


def test_every_kind_has_an_example():
    assert {kind for kind, _, _ in EXAMPLES} == set(KINDS)


@pytest.mark.slow
@for_each_example
def test_a_violation_counts_from_the_first_instant_of_a_window(kind, keys, fault):
    timings = [time_from(kind, "it", "5s" if has_window(kind) else "1s")]
    if has_window(kind):  # The second `tick` fires at the same instant, but after `it`.
        timings += [
            {"during": "19999ms..25s"},
            {"during": "20s..25s"},
            time_from(kind, "tick", "5s"),
        ]
    assert judge(kind, keys, timings, {"at": "20s", **fault}) == ["fail"] * len(timings)


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "keys", "fault"), [e for e in EXAMPLES if has_window(e[0])])
def test_a_recovery_after_a_window_does_not_undo_its_failure(kind, keys, fault):
    recovery = [{"at": "26s", "restart": "all"}, {"at": "26s", "activate": "w1"}]
    recovery = [event | {"may_fail": True} for event in recovery]
    timings = [time_from(kind, "it", "5s")]
    assert judge(kind, keys, timings, {"at": "20s", **fault}, *recovery, until="90s") == ["fail"]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "keys", "fault"), [e for e in EXAMPLES if has_deadline(e[0])])
@pytest.mark.parametrize("event", [{"drain": "all"}, {"partition": [["m1"]]}])
def test_the_end_of_the_run_is_the_default_deadline(kind, keys, fault, event):
    timings = []
    for after, rest in (("it", "40s"), ("it + 1s", "39s"), ("21s", "39s")):
        timings += [{"after": after}, {"after": after, "within": rest}]
    verdicts = judge(kind, keys, timings, {"at": "20s", **event}, until="60s")
    assert verdicts[::2] == verdicts[1::2]


@pytest.mark.slow
@for_each_example
def test_only_a_complete_measurement_passes(kind, keys, fault):
    timings = [time_from(kind, "calm", "20s")]
    if kind != "at_end":
        timings += [time_from(kind, "it", "20s")]
    if has_window(kind):
        timings += [time_from(kind, "calm", "60s")]
    assert judge(kind, keys, timings, NEVER) == ["pass", *["undecided"] * (len(timings) - 1)]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "keys", "fault"), [e for e in EXAMPLES if NAME.search(str(e[1]))])
def test_a_thing_that_never_existed_does_not_pass(kind, keys, fault):
    timings = [time_from(kind, "calm", "20s")]
    assert judge(kind, keys, timings, NEVER, is_deployed=False) == ["fail"]
    text = json.dumps(keys)
    for name in NAME.finditer(text):
        misspelt = json.loads(f"{text[: name.end()]}x{text[name.end() :]}")
        with suppress(simswarm.ScenarioError):  # To refuse the name is as good.
            assert judge(kind, misspelt, timings, NEVER) != ["pass"]


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "keys", "fault"), [e for e in EXAMPLES if has_window(e[0])])
def test_a_window_does_not_hide_a_deadline(kind, keys, fault):
    timing = {"during": "calm..it", "after": "it + 9s", "within": "1ms"}
    with pytest.raises(simswarm.ScenarioError, match=r"E125|E101"):
        judge(kind, keys, [timing], {"at": "20s", **fault})


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "keys", "fault"), [e for e in EXAMPLES if isinstance(e[1], dict)])
def test_an_expectation_without_limits_does_not_pass_a_violation(kind, keys, fault):
    names = {key: value for key, value in keys.items() if NAME.fullmatch(str(value))}
    with suppress(simswarm.ScenarioError):
        assert judge(kind, names, [time_from(kind, "it", "1s")], {"at": "20s", **fault}) != ["pass"]
