"""Reports running tasks that are missing from DNS and the load balancer (moby/moby#35508).

Swarm counts such a task as running and never replaces it, so most expectations pass.
"""

from __future__ import annotations

from collections import defaultdict

from simswarm.runner.state.ground_truth import GroundTruth

UNBOUND_TASKS = "running tasks were missing from DNS and the load balancer at the end"
"""The beginning of a run's note, by which a sweep recognizes it."""


def format_unbound_task_notes(truth: GroundTruth) -> list[str]:
    """Return a note for each service that has unbound tasks at the end of a run."""
    names: defaultdict[str, list[str]] = defaultdict(list)
    for container in truth.containers.values():
        if not container.is_bound:
            names[container.service].append(
                f"{container.service}.{container.slot or container.node}"
            )
    return [
        f"{UNBOUND_TASKS} ({', '.join(sorted(tasks))}), so they get no requests through either. "
        "A write to a task, such as a new leader's, interrupted its wait for the first health "
        f"check (moby#35508); `docker service update --force {service}` replaces the tasks"
        for service, tasks in sorted(names.items())
    ]
