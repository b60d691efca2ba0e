"""Explains two writers after the managers gave up a task that kept running."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.expectations.data_kept import DataKeptChecker
from simswarm.runner.verdict.hints.failure import Failure
from simswarm.swarm.base.trace.nodes import DataConflicted


def advise_on_two_writers(failure: Failure) -> Iterator[str]:
    """Yield the explanation of the first such conflict."""
    services = {
        checker.check.service
        for checker in failure.checkers
        if isinstance(checker, DataKeptChecker) and checker.rivals
    }
    for record in failure.run.world.trace:
        if not isinstance(record, DataConflicted) or record.service not in services:
            continue
        old = failure.history.containers.get(record.other)
        if old is not None and old.lost_at is not None and old.lost_at <= record.t_ns:
            yield (
                f"{old.node} reached no leader in time, and was marked down while {old.service} "
                "kept running. Swarm started a new task without waiting for the old one. A longer "
                "`cluster.dispatcher_heartbeat` tolerates longer gaps, but slows every failover."
            )
            return
