"""Runs the jobs of one audit on a pool of workers, and each distinct job only once."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from concurrent.futures import Executor, as_completed

from simswarm.audits.experiments.observation import Job, Observation, observe
from simswarm.parallel.executor import get_job_result

Progress = Callable[[int, int, str], None]
"""Callback that receives the number of finished runs, the number of planned runs, and the name of
the current phase.
"""


class JobRunner:
    """Runs jobs in parallel, and remembers their observations.

    A run is deterministic. So the experiments on a service that a fix or a new version of the stack
    doesn't affect need not be repeated.
    """

    def __init__(self, pool: Executor, progress: Progress | None = None) -> None:
        self._pool = pool
        self._progress = progress
        self.observations: dict[Job, Observation] = {}
        """The result of each job that has finished, also after Ctrl-C."""
        self.phase = ""
        """The name of the audit's current phase, for the progress callback."""

    def run(self, jobs: Iterable[Job]) -> None:
        """Run the jobs that have no observation yet, and wait for them."""
        new = [job for job in dict.fromkeys(jobs) if job not in self.observations]
        planned = len(self.observations) + len(new)
        futures = {self._pool.submit(observe, job): job for job in new}
        for future in as_completed(futures):
            self.observations[futures[future]] = get_job_result(future)
            if self._progress is not None:
                self._progress(len(self.observations), planned, self.phase)
