"""Recognizes the workers of well-known job queues by their commands."""

from __future__ import annotations

import re

from simswarm.swarm.model.specs import ContainerSpec

_QUEUE_WORKER = re.compile(
    r"(^|[\s/])("
    r"(celery|rq|taskiq)( \S+){0,8} worker|rqworker|dramatiq|rundramatiq|huey_consumer(\.py)?"
    r"|run_huey|qcluster|arq|sidekiq|shoryuken|(resque|jobs):work|good_job start|solid_queue:start"
    r"|queue:(work|listen)|artisan horizon|messenger:consume"
    r")([\s;\"']|$)"
)
"""The commands of workers that finish their current job before they exit on SIGTERM."""


def is_queue_worker(container: ContainerSpec) -> bool:
    """Return True if a container runs the worker of a well-known job queue."""
    words = " ".join((*container.command, *container.args)).split()
    # In `celery -A worker beat`, "worker" names the application.
    command = re.sub(r" (-A|--app) \S+", "", " ".join(words))
    return _QUEUE_WORKER.search(command) is not None
