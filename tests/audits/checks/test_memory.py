"""Declared memory usage that exceeds a limit, or a node of known size, is an outage."""

from __future__ import annotations

import pytest

from simswarm.audits.checks.memory import list_memory_tests, may_run_out_of_memory
from simswarm.audits.experiments.kinds import Crash, MemoryTest, Patch, Release
from simswarm.audits.experiments.observation import observe
from simswarm.audits.experiments.scenarios import build_job
from tests.audits.audited import diagnosed
from tests.audits.probed import run_experiments, set_up

THREE_NODES = {"managers": 3, "workers": 0}
SMALL_NODES = THREE_NODES | {"node": {"memory": "4g"}}


def app(replicas=3, **deploy):
    return {"app": {"image": "app:1", "deploy": {"replicas": replicas, **deploy}}}


def uses(memory):
    return {"app:1": {"memory": memory}}


@pytest.mark.parametrize(
    "scenario",
    [
        {"images": uses("300g")},
        {"images": uses("300g"), "cluster": THREE_NODES},
        {"images": uses("1g"), "cluster": SMALL_NODES},
        {"cluster": SMALL_NODES},
    ],
)
def test_no_experiment_runs_on_assumed_sizes_or_if_everything_fits(tmp_path, scenario):
    assert not may_run_out_of_memory(set_up(tmp_path, app(), **scenario))


@pytest.mark.slow
def test_every_node_fails_with_several_seeds(tmp_path):
    setup = set_up(tmp_path, app(), images=uses("3g"), cluster=SMALL_NODES)
    faults = [
        test.fault for test in list_memory_tests(setup, observe(build_job(setup, MemoryTest())))
    ]
    assert {Crash((node,), seed=seed) for node in setup.nodes for seed in (1, 2)} < set(faults)
    assert Patch() in faults


@pytest.mark.slow
@pytest.mark.parametrize("memory", ["3g", {"from": "100m", "to": "3g", "over": "24h"}])
def test_a_node_failure_causes_a_kill_on_another_node(tmp_path, memory):
    setup = set_up(tmp_path, app(), images=uses(memory), cluster=SMALL_NODES)
    (finding,) = run_experiments(setup, [MemoryTest(), MemoryTest(Crash(("m1",)))])
    assert (finding.severity, finding.check) == ("outage", "out-of-memory")
    assert finding.message in {
        f"app is killed on {node} for lack of memory after m1 fails" for node in ("m2", "m3")
    }


@pytest.mark.slow
def test_two_tasks_that_fit_on_one_node_are_no_finding(tmp_path):
    setup = set_up(tmp_path, app(), images=uses("1500m"), cluster=SMALL_NODES)
    assert run_experiments(setup, [MemoryTest(Crash(("m1",))), MemoryTest(Patch())]) == []


@pytest.mark.slow
def test_with_reservations_the_finding_is_no_room(tmp_path):
    services = app(resources={"reservations": {"memory": "3g"}})
    setup = set_up(tmp_path, services, images=uses("3g"), cluster=SMALL_NODES)
    findings = run_experiments(setup, [Crash(("m1",)), MemoryTest(Crash(("m1",)))])
    assert [finding.check for finding in findings] == ["no-room"]


@pytest.mark.slow
def test_start_first_needs_memory_for_one_more_task(tmp_path):
    services = app(update_config={"order": "start-first"})
    setup = set_up(tmp_path, services, images=uses("3g"), cluster=SMALL_NODES)
    (finding,) = run_experiments(setup, [MemoryTest(Release("app", "good"))])
    assert finding.message.endswith("while a deploy starts a new task of app")


@pytest.mark.slow
def test_a_task_that_is_larger_than_its_node_is_killed_without_a_fault(tmp_path):
    cluster = SMALL_NODES | {"managers": 1}
    setup = set_up(tmp_path, app(1), images=uses("5g"), cluster=cluster)
    (finding,) = run_experiments(setup, [MemoryTest()])
    assert finding.message.endswith("even without a fault")


@pytest.mark.slow
def test_usage_above_the_limit_is_reported_once_and_hides_no_other_finding(tmp_path):
    services = app(1, resources={"limits": {"memory": "512m"}})
    cluster = {"managers": 1, "workers": 0}
    report = diagnosed(tmp_path, services, images=uses("1g"), cluster=cluster)
    entries = {entry.finding.check: entry for entry in report.entries}
    assert "broken-release" in entries
    assert "never-starts" not in entries
    assert entries["out-of-memory"].advice.startswith("raise resources.limits.memory")
    assert report.unchecked == ()


@pytest.mark.slow
def test_an_accepted_kill_without_a_fault_does_not_hide_the_other_experiments(tmp_path):
    cache = {"image": "cache:1", "deploy": {"resources": {"limits": {"memory": "512m"}}}}
    report = diagnosed(
        tmp_path,
        app() | {"cache": cache},
        images=uses("3g") | {"cache:1": {"memory": "700m"}},
        cluster=SMALL_NODES,
    )
    assert any(
        "tasks of cache are killed even without a fault" in line for line in report.unchecked
    )


def test_an_entry_for_another_tag_gets_a_warning(tmp_path):
    setup = set_up(tmp_path, app(), images={"app:2": {"memory": "3g"}})
    (warning,) = setup.audit_input.warnings
    assert "app:2, which doesn't apply to app:1" in warning
