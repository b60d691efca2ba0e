"""Checkers are skipped if a change can't affect them, and that changes no result."""

from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from simswarm.runner.expectations.availability import AvailabilityChecker
from simswarm.runner.expectations.checker import ExpectationChecker
from simswarm.runner.expectations.occurrences import Occurrences
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from tests.searches import scale_examples

SCENARIO = """
simswarm: 1
name: shop
begin: converged
cluster: {managers: 1, workers: 3}
stack:
  services:
    web: {image: "web:1", ports: ["80:80"], deploy: {replicas: 2}}
    docs: {image: "docs:1", ports: ["81:80"]}
    queue: {image: "queue:1"}
    db:
      image: postgres:17
      volumes: ["data:/var/lib/postgresql/data"]
      deploy: {placement: {constraints: [node.hostname == w1]}}
  volumes: {data: {}}
applications: {web: {calls: [db]}}
traffic:
  - {name: web, to: web, rate: 2/s}
  - {name: docs, to: docs, rate: 1/s, timeout: 20s}
"""
EVENTS = [
    {"at": "5s", "crash": "each(workers)", "for": "20s"},
    {"crash": "random(workers)", "for": "10s", "every": {"period": "50s", "times": 3}},
    {
        "partition": [["w1", "w2"], ["m1", "w3"]],
        "for": "25s",
        "every": {"period": "30s", "times": 3},
    },
]


def run(event, limit, seed=1):
    limits = [
        {"flow": "web", "failed_requests": limit, "unless_down": ["db"]},
        {"flow": "docs", "failed_requests": limit},
        {"service": "web", "max_downtime": f"{limit}s", "unless_down": ["db"]},
        {"service": "queue", "max_downtime": f"{limit}s"},
        {"service": "web", "min": 1, "failed_requests": "10%"},
    ]
    expect = [{"availability": {**keys, "during": "outage"}} for keys in limits]
    expect += [{"data_kept": "db"}, {"converged": {"after": "outage", "within": "1m"}}]
    keys = {"events": [{"id": "outage", **event}], "expect": expect, "seed": seed}
    return play(load_scenario(SCENARIO, keys, runnable=True))


def skip_nothing(patch):
    patch.setattr(Occurrences, "is_affected_by_traffic", lambda self, flows: True)
    patch.setattr(ExpectationChecker, "is_retired", property(lambda _: False, lambda *_: None))
    patch.setattr(AvailabilityChecker, "_only_failure_limit", None)


@pytest.mark.slow
@settings(max_examples=scale_examples(6), deadline=None)
@given(st.sampled_from(EVENTS), st.integers(0, 30), st.integers(1, 1000))
def test_a_run_that_skips_nothing_has_the_same_results(event, limit, seed):
    skipping = run(event, limit, seed)
    with pytest.MonkeyPatch.context() as patch:
        skip_nothing(patch)
        complete = run(event, limit, seed)
    assert skipping.expectations == complete.expectations
    assert skipping.result["trace_digest"] == complete.result["trace_digest"]


def test_a_checker_is_not_run_after_its_window_has_closed(monkeypatch):
    closings = []
    close = AvailabilityChecker.close

    def record_closing(checker, now):
        closings.append(checker)
        close(checker, now)

    monkeypatch.setattr(AvailabilityChecker, "close", record_closing)
    run(EVENTS[1], 12)
    assert closings.count(closings[0]) == 2  # at the end of its window, and at the end of the run
