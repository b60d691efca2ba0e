"""A task's path shows what each component did, and nothing that the trace doesn't show."""

from __future__ import annotations

import json

import pytest

import simswarm
from simswarm.cli.app import run as run_command
from simswarm.cli.bundles import open_bundle
from simswarm.report.task_path import COMPONENTS, TaskPaths, explain_task_path
from simswarm.report.viewer import path_data
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND
from tests.records import make_record

SCENARIO = """\
simswarm: 1
until: 110s
cluster: {managers: 3, workers: 2}
stack: {services: {first: {image: "first:1", deploy: {mode: global}}}}
images: {"gone:1": {pull: missing}, "job:1": {exit: {after: 1s, code: 0}}}
events:
  - at: 1s
    docker: service create --name web --replicas 2 -p 80:80 --constraint node.role==worker
      --health-cmd true --health-interval 1s web:1
  - {at: 1s, docker: "service create --name gpu --constraint node.labels.gpu==yes gpu:1"}
  - {at: 1s, docker: "service create --name job --mode replicated-job job:1"}
  - {at: 1s, docker: "service create --name gone --restart-max-attempts 1 gone:1"}
  - {at: 15s, docker: "service update --image web:2 web"}
  - {at: 40s, crash: w1}
  - at: 41s
    docker: service update --constraint-rm node.labels.gpu==yes
      --constraint-add node.hostname==w1 gpu
  - {at: 70s, crash: leader}
  - {at: 100s, docker: "service scale web=1"}
"""


@pytest.fixture(scope="module")
def run():
    return simswarm.run(SCENARIO)


def follow(run, reference, seconds):
    return TaskPaths(record for record in run.trace if record.t_ns <= seconds * SECOND).find(
        reference
    )


def describe(path, component):
    return " | ".join(step.text for step in path.list_steps() if step.component == component)


def test_a_running_task_has_passed_all_components_in_order(run):
    path = follow(run, "web.2", 14)
    steps = path.list_steps()
    assert tuple(dict.fromkeys(step.component for step in steps)) == COMPONENTS
    assert {step.status for step in steps} == {"done"}
    assert [step.t for step in steps] == sorted(step.t for step in steps)
    assert "slot 2, because the service needs 2 replicas" in describe(path, "orchestrator")
    assert describe(path, "allocator").endswith("/24 on ingress")
    assert describe(path, "scheduler").startswith(
        f"chose {path.node}: 2 of 5 nodes were eligible, "
        f"and {path.node} had the fewest tasks of the service (0)"
    )
    assert describe(path, "executor").split(" | ") == [
        "began to pull the image web:1",
        "created the container",
        "started the container",
        "the container became healthy",
        "reported the state running",
    ]


@pytest.mark.parametrize("service", ["web", "gpu", "gone"])
def test_overlapping_requests_are_attributed_to_their_own_services(run, service):
    assert f"`service create --name {service} " in describe(follow(run, f"{service}.1", 2), "API")


def test_a_global_task_of_the_initial_stack_is_preassigned(run):
    path = follow(run, "first.w2", 14)
    assert describe(path, "API").startswith("accepted `stack deploy`")
    assert describe(path, "scheduler") == "confirmed that the preassigned node w2 can run the task"
    assert "on default" in describe(path, "allocator")


def test_a_task_without_a_network_needs_no_address(run):
    assert "needed no address" in describe(follow(run, "gpu.1", 14), "allocator")


def test_a_pending_task_waits_for_the_scheduler_with_the_reason(run):
    path = follow(run, "gpu.1", 14)
    waiting = [step.component for step in path.list_steps() if step.status == "waiting"]
    assert waiting == ["scheduler", "dispatcher", "worker", "executor"]
    assert "scheduling constraints not satisfied on 5 nodes" in describe(path, "scheduler")


def test_a_placed_task_still_shows_how_long_it_had_no_suitable_node():
    run = simswarm.run("""
simswarm: 1
cluster: {managers: 1, workers: 0}
events:
  - {at: 1s, docker: "service create --name gpu --constraint node.labels.gpu==yes gpu:1"}
  - {at: 10s, docker: "node update --label-add gpu=yes m1"}
until: 15s
""")
    step = describe(follow(run, "gpu.1", 15), "scheduler")
    assert step.startswith("chose m1")
    assert "; the task had waited 9.0 s: no suitable node (scheduling constraints" in step


def test_a_task_that_is_sent_to_a_crashed_node_is_never_accepted(run):
    path = follow(run, "gpu.1", 45)
    first = next(step for step in path.list_steps() if step.status == "waiting")
    assert first.text == "Docker isn't running on w1"
    assert describe(path, "executor") == ""


def test_a_pending_task_waits_for_a_leader_during_an_election(run):
    assert describe(follow(run, "gpu.1", 71), "scheduler") == "the swarm has no leader"
    assert "no suitable node" in describe(follow(run, "gpu.1", 99), "scheduler")


def test_a_rejected_task_shows_the_error_and_its_replacement_the_cause(run):
    paths = TaskPaths(run.trace).paths.values()
    rejected, replacement = [path for path in paths if path.service == "gone"]
    (failed,) = [step for step in rejected.steps if step.status == "failed"]
    assert failed.text.startswith("reported the state rejected: manifest for gone:1 not found")
    cause = f"to replace task {rejected.id[:12]}, because it ended in the state rejected"
    assert cause in describe(replacement, "orchestrator")


def test_a_job_ends_complete(run):
    assert follow(run, "job.0", 14).list_steps()[-1].text == "reported the state complete"


def test_an_update_is_the_cause_of_the_new_task_and_of_the_end_of_the_old_one(run):
    old, new = follow(run, "web.1", 14), follow(run, "web.1", 39)
    assert "`service update --image web:2 web`" in describe(new, "API")
    assert f"{old.id[:12]}, because the service is being updated" in describe(new, "orchestrator")
    ended = follow(run, old.id[:6], 39)
    assert "shutdown, because the service is being updated" in describe(ended, "orchestrator")
    assert ended.steps[-1].text == "reported the state shutdown"


def test_a_crash_ends_the_container_and_the_task_is_replaced_later(run):
    lost = follow(run, "web.w1", 41)
    assert lost.steps[-1].text == "the container is gone: w1 loses power"
    replacement = follow(run, lost.name, 69)
    assert f"{lost.id[:12]}, because its node w1 is down" in describe(replacement, "orchestrator")


def test_scaling_down_is_decided_by_the_new_leader(run):
    steps = [step for path in TaskPaths(run.trace).paths.values() for step in path.steps]
    step = next(step for step in steps if "scaled to 1 replica" in step.text)
    assert step.node == [*run.trace.records("service.spec")][-1].node != steps[0].node


def test_steps_that_a_trace_lacks_are_marked_and_not_invented(run):
    kept = ("task.state", "service.spec", "engine.container")
    records = [record for record in run.trace if record.kind in kept and record.t_ns < 14 * SECOND]
    path = TaskPaths(records).find("web.1")
    unrecorded = [step.component for step in path.steps if step.status == "unrecorded"]
    assert unrecorded == ["dispatcher", "worker"]
    assert describe(path, "API") == "stored service web (2 replicas, web:1)"
    assert describe(path, "scheduler") == f"chose {path.node}"


@pytest.mark.parametrize(("count", "is_shown"), [(1, True), (2, False)])
def test_an_http_request_is_shown_unless_another_could_be_the_cause(run, count, is_shown):
    records = [record for record in run.trace if record.kind != "call" and record.t_ns < 2 * SECOND]
    fields = (("method", "POST /v1.41/services/create"), ("duration", 1.5))
    records += [make_record(2 * SECOND, "m2", "call", fields)] * count
    text = describe(TaskPaths(records).find("web.1"), "API")
    assert ("`POST /v1.41/services/create`, forwarded by m2" in text) == is_shown


def test_an_unknown_task_is_refused_with_the_known_names(run):
    with pytest.raises(ScenarioError, match=r"no task 'web\.9'; known tasks: .*web\.1, web\.2"):
        explain_task_path(run.trace, "web.9")


def test_explain_prints_the_path_as_text_and_as_json(run, tmp_path, capsys):
    arguments = ["explain", str(run.save(tmp_path / "run.swrun")), "task", "gpu.1", "--at", "5s"]
    assert run_command(arguments) == 0
    printed = capsys.readouterr().out
    assert all(component in printed for component in COMPONENTS)
    assert run_command(["--format", "json", *arguments]) == 0
    steps = json.loads(capsys.readouterr().out)["path"]
    assert tuple(step["component"] for step in steps) == COMPONENTS
    assert [step["at"] is not None for step in steps] == [True] * 3 + [False] * 4


def test_explain_reads_the_path_of_a_live_run_from_its_trace(run, tmp_path, capsys, monkeypatch):
    bundle = str(run.save(tmp_path / "run.swrun"))
    monkeypatch.setattr(type(open_bundle(bundle)), "result", {**run.result, "live": {}})
    assert run_command(["explain", bundle, "task", "job.0"]) == 0
    printed = capsys.readouterr().out
    assert printed.split() == " ".join(explain_task_path(run.trace, "job.0")).split()


def test_a_page_omits_the_paths_of_ended_tasks_first(run, monkeypatch):
    paths = TaskPaths(run.trace)
    is_current = [not path.has_ended for path in paths.paths.values()]
    monkeypatch.setattr(path_data, "MAX_PATHS", sum(is_current))
    tasks = path_data.pack_task_paths(paths, paths.paths)["tasks"]
    assert [len(task) > 1 for task in tasks] == is_current
    assert not all(is_current)
