"""Before Engine 29.6, a change of a node makes a job run its completed tasks again, all at once."""

import pytest

import simswarm
from simswarm.swarm.manager.orchestrator import jobs

JOB = "--mode replicated-job --max-concurrent 1 --reserve-cpu 1 report:1"


def run_job(replicas: int, later: str = "") -> simswarm.Run:
    return simswarm.run(f"""
simswarm: 1
cluster: {{managers: 1, workers: 0, engine: "28", node: {{cpus: 2}}}}
images: {{"report:1": {{job: 2s}}}}
events:
  - {{at: 1s, docker: service create --name report --replicas {replicas} {JOB}}}
  - {{id: label, at: 40s, label: {{m1: {{rack: a}}}}}}
  {later}
until: 120s
expect:
  - {{eventually: services.report.failed >= 3, after: label, within: 5s}}
""")


@pytest.mark.parametrize("replicas", [5, 20], ids=["job is done", "job is still running"])
def test_completed_tasks_that_run_again_at_once_violate_no_invariant(replicas):
    """Engine 20.10.24 had 8 active tasks with a limit of 2 (moby/moby#52652)."""
    assert run_job(replicas).verdict == "pass"


def test_the_limit_is_checked_again_in_the_next_iteration(monkeypatch):
    split = jobs._split_by_iteration

    def ignore_limit_after_update(service, tasks):
        if service.job.iteration > 0:
            monkeypatch.setattr(
                jobs,
                "count_tasks_to_create",
                lambda mode, complete, running: mode.total_completions - complete - running,
            )
        return split(service, tasks)

    monkeypatch.setattr(jobs, "_split_by_iteration", ignore_limit_after_update)
    run = run_job(5, "- {at: 80s, docker: service update --force report}")
    assert run.verdict != "pass"
    assert "runs 5 tasks concurrently; expected at most 1" in str(run.result)
