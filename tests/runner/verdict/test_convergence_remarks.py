"""A run explains a convergence time that its story alone would make misleading."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.report.story.story import Story
from simswarm.sweeps.notes import describe_run

pytestmark = pytest.mark.slow


def run_event(event, *, after="it", loss="0%", replicas=6, managers=5, seed=1, until=None):
    return simswarm.run(
        "simswarm: 1\nbegin: converged\n"
        f"cluster: {{managers: {managers}, workers: 2}}\n"
        "stack:\n  services:\n    api:\n      image: blog/api:1\n      networks: [default]\n"
        f"      deploy: {{replicas: {replicas}, update_config: {{parallelism: 6, delay: 5s}}}}\n"
        f"events: [{{id: noise, at: 1s, link: {{loss: {loss}}}}}, {{id: it, at: 5s, {event}}}]\n"
        f"expect: [{{converged: {{after: {after}, within: 60s}}}}]\n",
        seed,
        until=until,
    )


def test_the_crash_of_an_idle_worker_is_not_reported_as_a_recovery():
    run = run_event("crash: w1", replicas=3)
    (converged,) = run.expectations
    assert "stayed converged after the event (never disturbed up to 10.0 s)" in converged.message
    (note,) = describe_run(run)
    assert "`random(running(SERVICE))`" in note
    assert "leader" not in note
    assert not any(line.text.endswith(": ") for line in Story().tell(run.trace))


@pytest.mark.parametrize(
    ("event", "after", "notes"),
    [
        ("crash: w1", "it+60s", []),
        ("pause: w1, for: 2s", "it", ["no task was lost, so 'converged' timed no replacement"]),
    ],
)
def test_services_that_were_hit_are_not_called_undisturbed(event, after, notes):
    run = run_event(event, after=after, replicas=7)
    (converged,) = run.expectations
    assert converged.measured == 0
    assert "stayed converged" not in converged.message
    assert describe_run(run) == notes


def test_convergence_waits_for_the_node_that_registers_last():
    run = run_event("crash: leader")
    (converged,) = run.expectations
    *_, last = (record for record in run.trace.records("node.state") if record.get("to") == "ready")
    assert converged.at == pytest.approx(last.t)
    assert list(converged.phases)[-1] == "registration"


def test_a_slow_update_names_its_short_stable_period():
    update = "update: {service: api, image: 'blog/api:2'}"
    run = run_event(update, loss="60%", managers=3, seed=22, until=300)
    (converged,) = run.expectations
    assert "but that lasted only" in converged.message


def test_an_update_that_begins_late_names_its_event():
    update = "update: {service: api, image: 'blog/api:2'}"
    run = run_event(update, loss="60%", managers=3, seed=4, until=300)
    remarks = {line.text: line.remark for line in Story().tell(run.trace)}
    assert remarks["update of api begins"] == "event it at 5.0s"


def run_drain_after_update(drain_at, after, service="api"):
    return simswarm.run(
        "simswarm: 1\nbegin: converged\ncluster: {managers: 1, workers: 1}\n"
        "stack: {services: {api: {image: 'api:1'}, web: {image: 'web:1'}}}\n"
        "images: {'api:2': {pull: 20s}}\n"
        "events:\n  - {id: deploy, at: 1s, update: {service: api, image: 'api:2'}}\n"
        f"  - {{id: drain, at: {drain_at}, drain: w1}}\n"
        f"expect: [{{converged: {{service: {service}, after: {after}, within: 60s}}}}]\n",
        1,
    )


def test_a_time_that_begins_during_an_earlier_update_says_so():
    run = run_drain_after_update("10s", "drain")
    assert "an earlier update of api was still in progress" in run.expectations[0].message
    assert any("the effects of another event" in note for note in describe_run(run))


@pytest.mark.parametrize(
    "case", [("50s", "drain"), ("10s", "deploy"), ("10s", "deploy+5s"), ("10s", "drain", "web")]
)
def test_a_finished_unrelated_or_own_update_is_not_called_an_earlier_update(case):
    run = run_drain_after_update(*case)
    assert "earlier update" not in str(run.result["expectations"])
    assert "another event" not in str(describe_run(run))
