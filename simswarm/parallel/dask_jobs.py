"""Runs jobs through a Dask client, and fails them when the cluster is lost.

Dask's own executor waits indefinitely for workers, and leaves futures unresolved if the scheduler
dies while their results are fetched. Here every job races against one watchdog, on the client's
event loop.

`executor.py` connects to the scheduler and checks its workers.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable
from concurrent import futures
from typing import Any, TypeVar

from simswarm.swarm.base.errors import FailedPrecondition

T = TypeVar("T")
POLL_SECONDS = 1.0
NO_WORKER_SECONDS = 30.0
"""The time that a new worker has to join after the last worker was lost."""
RESPONSE_SECONDS = 30.0
"""A scheduler that doesn't respond for this long counts as lost."""


class WorkersLost(FailedPrecondition):
    """A job can't finish, because its worker or the scheduler is gone."""


class DaskExecutor(futures.Executor):
    """An executor whose futures fail with `WorkersLost` instead of waiting indefinitely."""

    def __init__(self, client: Any, notify: Callable[[str], None]) -> None:
        """Wrap a connected Dask client.

        `notify` is called from another thread with status messages for the user.
        """
        self._client = client
        self._notify = notify
        self._scheduler = f"the Dask scheduler at {client.scheduler.address}"
        self._pending: set[futures.Future[Any]] = set()
        self._watchdog: asyncio.Task[str] | None = None

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> futures.Future[T]:
        """Call a function on a worker."""
        job = self._run_job(function, args, kwargs)
        future = asyncio.run_coroutine_threadsafe(job, self._client.loop.asyncio_loop)
        self._pending.add(future)
        future.add_done_callback(self._pending.discard)
        return future

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Disconnect from the Dask cluster and abandon unfinished jobs; the cluster stays up."""
        if wait and not cancel_futures:
            futures.wait(self._pending.copy())
        # Dask logs tracebacks if it is closed while it tries to reconnect.
        logger = logging.getLogger("distributed.client")
        was_disabled = logger.disabled
        logger.disabled = True
        try:
            for future in self._pending.copy():
                future.cancel()
            self._client.close()
        finally:
            logger.disabled = was_disabled

    async def _run_job(
        self, function: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> T:
        async def fetch() -> T:
            # `pure=True` would let Dask reuse the result of an equal job
            result: T = await self._client.submit(function, *args, pure=False, **kwargs)
            return result

        if self._watchdog is None:
            self._watchdog = asyncio.create_task(self._wait_for_cluster_failure())
        job = asyncio.create_task(fetch())
        try:
            await asyncio.wait([job, self._watchdog], return_when=asyncio.FIRST_COMPLETED)
            if job.done() and (job.cancelled() or job.exception()):
                # A job may notice the loss of the scheduler first, but the watchdog can name it.
                await asyncio.wait([self._watchdog], timeout=3 * POLL_SECONDS)
            if self._watchdog.done():
                raise WorkersLost(self._watchdog.result())
            if job.cancelled():
                raise WorkersLost(f"{self._scheduler} cancelled a job")
            return job.result()
        finally:
            job.cancel()

    async def _wait_for_cluster_failure(self) -> str:
        """Wait until the cluster can no longer finish jobs, and return the reason."""
        deadline = None
        while (workers := await self._count_workers()) is not None:
            if workers:
                deadline = None
            elif deadline is None:
                deadline = time.monotonic() + NO_WORKER_SECONDS
                self._notify(
                    f"{self._scheduler} has no workers left: "
                    f"waiting {NO_WORKER_SECONDS:g} s for a new worker"
                )
            elif time.monotonic() >= deadline:
                return f"{self._scheduler} has no workers left: start some with `dask worker`"
            await asyncio.sleep(POLL_SECONDS)
        return f"lost the connection to {self._scheduler}: check that it is running and reachable"

    async def _count_workers(self) -> int | None:
        """Return the number of workers, or None if the scheduler is unreachable."""
        if self._client.status != "running":
            return None
        try:
            return len(await asyncio.wait_for(self._client.nthreads(), RESPONSE_SECONDS))
        except (OSError, RuntimeError):  # RuntimeError: the client was closed meanwhile
            return None
