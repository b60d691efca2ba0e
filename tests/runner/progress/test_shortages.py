"""Notes on services that are short of tasks at the end of a run."""

from __future__ import annotations

import re

import pytest

import simswarm

ON_W1 = "placement: {constraints: [node.hostname == w1]}"
ONCE = "restart_policy: {condition: none}"
LOSE_W1 = "{at: 5s, crash: w1}"


def notes(service: str, event: str = "", image: str = "{}") -> list[str]:
    done = simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 1, client: 28}}
stack: {{services: {{web: {{image: "web:1", {service}}}}}}}
images: {{"web:1": {image}}}
events: [{event}]
until: 30s
""")
    return [note for note in done.result["warnings"] if note.startswith("web ")]


EXITS = "{exit: {after: 1ms, code: 3}}"


@pytest.mark.parametrize(
    ("service", "event", "image", "note"),
    [
        (
            f"deploy: {{replicas: 2, {ON_W1}}}",
            LOSE_W1,
            "{}",
            r"is running 0 of 2 tasks at the end: web.1 is pending \(no suitable node .*; "
            "1 other task isn't running either",
        ),
        (
            f"deploy: {{mode: global, {ON_W1}}}",
            LOSE_W1,
            "{}",
            "has no task at the end: no ready, active node ",
        ),
        ("", "", EXITS, r"is running 0 of 1 task .* the previous task has failed on .*exit \(3\)"),
        (
            f"deploy: {{mode: global, {ONCE}}}",
            "",
            EXITS,
            "is running 0 of 2 tasks at the end: web.m1 has failed",
        ),
        (f"deploy: {{mode: replicated-job, {ONCE}}}", "", EXITS, "has completed 0 of 1 task "),
        ("healthcheck: {test: x, interval: 1s}", "", "{healthy: never}", r".*\(unhealthy\)"),
        (
            f"deploy: {{{ON_W1}}}",
            "{at: 5s, crash: [m1, w1]}",
            "{}",
            "is running 0 of 1 task at the end: there is no leader; web.1 is running on w1"
            " according to the managers",
        ),
    ],
)
@pytest.mark.slow
def test_a_service_that_is_short_of_tasks_gets_a_note_with_the_reason(service, event, image, note):
    (found,) = notes(service, event, image)
    assert re.match(f"web {note}", found), found


@pytest.mark.parametrize(
    ("service", "event", "image"),
    [
        ("deploy: {replicas: 0}", "", "{}"),
        ("deploy: {replicas: 2}", LOSE_W1, "{}"),
        ("deploy: {mode: global}", LOSE_W1, "{}"),
        ("deploy: {mode: replicated-job}", "", "{exit: {after: 1s, code: 0}}"),
        ("deploy: {mode: global-job}", "", "{exit: {after: 1s, code: 0}}"),
    ],
)
def test_a_service_that_has_its_tasks_gets_no_note(service, event, image):
    assert notes(service, event, image) == []


def test_a_global_job_that_misses_a_new_node_does_not_blame_constraints():
    (note,) = notes("deploy: {mode: global-job}", "{at: 15s, join: w2}", "{exit: {after: 1s}}")
    assert note.endswith("Swarm doesn't run a global job on a node that becomes eligible later")
