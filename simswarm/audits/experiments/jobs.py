"""Runs the jobs of one audit on a pool of workers, and each distinct job only once."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future, as_completed

from simswarm.audits.experiments.observation import Job, Observation, observe
from simswarm.audits.experiments.site_outages import SiteJob, SiteRun, measure_sites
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
        self._site_runs: list[Future[SiteRun]] = []

    @property
    def finished(self) -> int:
        """The number of runs that have finished."""
        return len(self.observations) + sum(future.done() for future in self._site_runs)

    def run(self, jobs: Iterable[Job]) -> None:
        """Run the jobs that have no observation yet, and wait for them."""
        new = [job for job in dict.fromkeys(jobs) if job not in self.observations]
        planned = len(self.observations) + len(new) + len(self._site_runs)
        futures = {self._pool.submit(observe, job): job for job in new}
        for future in as_completed(futures):
            self.observations[futures[future]] = get_job_result(future)
            self._report_progress(planned)

    def start_site_run(self, job: SiteJob) -> Future[SiteRun]:
        """Begin to measure the sites, beside the jobs that follow."""
        self._site_runs.append(self._pool.submit(measure_sites, job))
        return self._site_runs[-1]

    def finish_site_run(self, future: Future[SiteRun]) -> SiteRun:
        """Wait for the result of `start_site_run`."""
        self.phase = "measuring the sites"
        self._report_progress(len(self.observations) + len(self._site_runs))
        return get_job_result(future)

    def _report_progress(self, planned: int) -> None:
        if self._progress is not None:
            self._progress(self.finished, planned, self.phase)
