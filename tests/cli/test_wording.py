"""Totals, counts and labels that people read."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.cli import show
from simswarm.report.timeline import event_marks
from simswarm.scenario.loading.load import check

SMALL = "simswarm: 1\ncluster: {managers: 1, workers: 0}\nuntil: 2s\n"
HOLDS, FAILS = "at_end: time > 1", "at_end: time < 1"
OPEN = "{always: time > 1, during: 5s..9s}"


@pytest.mark.parametrize(
    ("expectations", "totals"),
    [
        ([], "PASS  no expectations were given; "),
        ([HOLDS], "PASS  1 of 1 expectation and "),
        ([HOLDS, FAILS], "FAIL  1 of 2 expectations failed; "),
        ([FAILS, OPEN], "FAIL  1 of 2 expectations failed, 1 undecided; "),
        ([HOLDS, OPEN], "UNDECIDED  1 of 2 expectations undecided; "),
    ],
)
def test_the_totals_say_what_decided_the_verdict(expectations, totals, monkeypatch):
    lines = []
    monkeypatch.setattr(show, "put_text", lambda text, style="": lines.append(text))
    show.verdicts(simswarm.run(f"{SMALL}expect: [{', '.join(expectations)}]"))
    assert lines[-1].startswith(f"  {totals}")


def test_too_few_places_for_the_replicas_get_a_hint():
    deploy = "{replicas: 3, placement: {max_replicas_per_node: 1}}"
    text = f"{SMALL}stack: {{services: {{web: {{image: 'x:1', deploy: {deploy}}}}}}}"
    (problem,) = (one for one in check(text) if one.code == "W206")
    assert problem.message == "1 node may run 1 task of 'web', fewer than its 3 replicas"
    assert problem.hint == "raise max_replicas_per_node to 3, or let 3 nodes run it"


def test_plots_name_an_event_by_its_id():
    event = "{id: release, at: 1s, deploy: {services: {web: {image: 'x:1'}}}}"
    records = [json.loads(one.line()) for one in simswarm.run(f"{SMALL}events: [{event}]").records]
    assert event_marks(records) == [(1.0, "release: stack deploy")]
