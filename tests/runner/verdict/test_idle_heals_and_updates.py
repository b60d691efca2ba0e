"""A `heal` that heals nothing and an `update` that changes nothing are reported."""

from __future__ import annotations

import pytest

import simswarm

HEAD = """simswarm: 1
begin: converged
cluster: {managers: 1, workers: 2, network: perfect}
stack: {services: {web: {image: "web:1"}}}
until: 6s
expect: [{eventually: time > 3, after: it}]
"""
CUT = "{id: cut, at: 2s, partition: [[w1]]}"


def run(*events: str) -> simswarm.Run:
    return simswarm.run(f"{HEAD}events: [{', '.join(events)}]\n")


def has_note(finished: simswarm.Run, words: str) -> bool:
    return any(words in warning for warning in finished.result["warnings"])


@pytest.mark.parametrize("healed", ["cut", "w1", "[[w1], [m1]]"])
def test_a_heal_counts_only_if_it_ends_a_fault(healed):
    early = run(f"{{id: it, at: 1s, heal: {healed}}}", CUT)
    assert (early.verdict, list(early.unmet_premises)) == ("undecided", [])
    assert has_note(early, "heal does nothing")
    assert run(CUT, f"{{id: it, at: 3s, heal: {healed}}}").verdict == "pass"


def test_healing_everything_is_harmless_without_a_fault():
    assert run("{id: it, at: 1s, heal: all}").verdict == "pass"


def test_a_crash_cannot_be_healed():
    with pytest.raises(simswarm.ScenarioError, match="not the crash event 'boom'"):
        run("{id: boom, at: 1s, crash: w1}", "{id: it, at: 2s, heal: boom}")


def test_an_update_that_changes_nothing_leaves_the_run_undecided():
    finished = run("{id: it, at: 1s, update: {service: web, image: 'web:1'}}")
    (premise,) = finished.unmet_premises
    assert "force: true" in premise.message
    assert finished.expectations[0].verdict == "undecided"


@pytest.mark.parametrize(
    "event",
    [
        "at: 1s, update: {service: web, image: 'web:1'}, may_fail: true",
        "at: 1s, update: {service: web, force: true}",
        "every: 2s, update: {service: web, labels: {a: b}}",
        "at: 1s, docker: service update --image web:1 web, may_fail: true",
    ],
)
def test_an_update_passes_if_it_changes_something_once_or_need_not(event):
    assert run(f"{{id: it, {event}}}").verdict == "pass"


@pytest.mark.parametrize(("image", "is_noted"), [("web:1", True), ("web:2", False)])
def test_a_docker_command_that_updates_nothing_gets_a_note(image, is_noted):
    finished = run(f"{{id: it, at: 1s, docker: service update --image {image} web}}")
    assert has_note(finished, "add '--force'") == is_noted


def test_the_story_does_not_say_that_an_intact_network_heals():
    run = simswarm.run("simswarm: 1\nevents: [{at: 1s, heal: all}]\nuntil: 2s\n")

    assert [line.text for line in run._story_lines() if "heal" in line.text] == [
        "no matching partition or link fault is active: heal does nothing"
    ]
