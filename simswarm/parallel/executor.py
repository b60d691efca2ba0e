"""Runs jobs in parallel, in local worker processes or on a Dask cluster.

    local   a pool of processes, forked from one that has imported simswarm and run nothing
    dask    `--scheduler ADDRESS`: all workers of that scheduler

Both are a `concurrent.futures.Executor`, and sweeps and hunts use them in the same way. They pass
plain values and names of functions; only a user's own code is sent (`user_function.py`). So all
workers need the same simswarm; one with another version is refused, even if it joins later.

Invariants:
    I1. No run is done by a worker with another version or model version.
    I2. A worker process does one job at a time, however many threads it has: planted bugs and
        generators of faults exist once per process.

The jobs are defined in `sweeps/job.py` and `hunt/search.py`.
"""

from __future__ import annotations

import contextlib
import gc
import multiprocessing
import os
import signal
import sys
import threading
import warnings
from collections.abc import Callable, Iterator
from concurrent.futures import BrokenExecutor, CancelledError, Executor, Future, ProcessPoolExecutor
from multiprocessing.connection import wait
from multiprocessing.context import BaseContext
from multiprocessing.shared_memory import SharedMemory as SharedMemory
from types import ModuleType, TracebackType
from typing import Any, TypeVar

from simswarm import __version__
from simswarm.extras import needed_by
from simswarm.interpreter import safe_multiprocessing
from simswarm.parallel.dask_jobs import DaskExecutor, WorkersLost
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.swarm.base.model_version import MODEL_VERSION

T = TypeVar("T")
KINDS = ("local", "dask")
CONNECT_SECONDS = 10
"""The timeout for connecting to a Dask scheduler."""


def describe_version() -> str:
    """Return the simswarm version and model version of this process. Workers must match them."""
    return f"simswarm {__version__}, model version {MODEL_VERSION}"


class Workers(Executor):
    """An executor that runs jobs only on workers with the same version of simswarm."""

    def __init__(self, inner: Executor, count: int) -> None:
        """Wrap an executor that runs `count` jobs concurrently."""
        self.count = count
        self._inner = inner

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        """Schedule a simswarm function on a worker, and return its future."""
        return self._inner.submit(_run_in_worker, describe_version(), function, args, kwargs)

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        """Wait for the workers; after an error or Ctrl-C, abandon the unfinished jobs."""
        self.shutdown(wait=kind is None)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Release the workers; with `wait` false, abandon the unfinished jobs."""
        # a pool forgets its processes and its thread during shutdown
        processes = dict(getattr(self._inner, "_processes", None) or {})
        thread = getattr(self._inner, "_executor_manager_thread", None)
        results = getattr(self._inner, "_result_queue", None)
        # Killed workers fail all their jobs. In Python 3.11 a cancelled one among them
        # ends the pool's thread with a traceback, so that none is cancelled then.
        self._inner.shutdown(wait=wait, cancel_futures=cancel_futures and wait)
        if not wait:
            for process in processes.values():
                with contextlib.suppress(OSError, ValueError):
                    process.terminate()
            if results is not None:
                # If a worker was killed while sending a result, the thread would wait for the rest.
                results._writer.close()
            if thread is not None and thread.is_alive():
                # the interpreter still uses it at exit
                thread.join()


class _SafePathProcessPool(ProcessPoolExecutor):
    """A process pool whose workers don't import modules from the current directory."""

    def __init__(self, count: int, context: BaseContext) -> None:
        with safe_multiprocessing():  # The pool's queues start the resource tracker.
            super().__init__(count, context, _init_worker)

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        with safe_multiprocessing():  # Workers and the fork server are started on demand.
            return super().submit(function, *args, **kwargs)


class _WorkersWithoutMainModule(Workers):
    """Local workers that don't import the main module, which would run a user's script again."""

    def submit(self, function: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        # The pool starts its processes here, and multiprocessing has no option for this.
        main = sys.modules["__main__"]
        sys.modules["__main__"] = ModuleType("__main__")
        try:
            return super().submit(function, *args, **kwargs)
        finally:
            sys.modules["__main__"] = main


def get_job_result(future: Future[T], *, resumable: bool = False) -> T:
    """Return the result of a job.

    Args:
        future: The job.
        resumable: True if the caller keeps finished runs in a journal; the error then says so.

    Raises:
        WorkersLost: its worker or the scheduler is gone.
    """
    hint = "; finished runs are kept, so rerun the command to resume" if resumable else ""
    try:
        return future.result()
    except WorkersLost as error:
        raise WorkersLost(error.message + hint) from None
    except Exception as error:
        gone = isinstance(error, BrokenExecutor | CancelledError)
        if not gone and type(error).__name__ not in _WORKER_LOST:
            raise
        why = f"{type(error).__name__}: {error}".removesuffix(": ")
        raise WorkersLost(f"a worker was lost ({why}){hint}") from error


_WORKER_LOST = ("KilledWorker", "CommClosedError", "FutureCancelledError")
"""Dask's errors for a lost worker, by name, because Dask is imported only when needed."""
_job_lock = threading.Lock()


def _run_in_worker(
    expected: str, function: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> T:
    """Run a job in a worker.

    Raises:
        FailedPrecondition: The worker has a different version of simswarm.
    """
    if describe_version() != expected:
        raise FailedPrecondition(
            f"a worker has {describe_version()}, expected {expected}: update it"
        )
    with _job_lock:
        return function(*args, **kwargs)


def open_workers(
    kind: str,
    scheduler: str | None,
    count: int | None,
    *,
    fork: bool = False,
    notify: Callable[[str], None] = warnings.warn,
) -> Workers:
    """Start or connect to workers.

    Args:
        kind: `local` or `dask`.
        scheduler: the address of a Dask scheduler.
        count: the number of local processes; default: one per core.
        fork: see `create_process_pool`.
        notify: called with a message when a cluster has lost its last worker.

    Raises:
        FailedPrecondition: no workers are available; the message says what to do.
    """
    if kind not in KINDS:
        raise FailedPrecondition(f"unknown executor '{kind}'; expected {' or '.join(KINDS)}")
    if kind == "local":
        if scheduler is not None:
            raise FailedPrecondition("--scheduler requires --executor dask")
        return create_process_pool(count, fork=fork)
    if scheduler is None:
        raise FailedPrecondition("--executor dask needs --scheduler, such as tcp://127.0.0.1:8786")
    return connect_to_dask(scheduler, notify)


# ── this machine ─────────────────────────────────────────────────────────────────────────────


def count_available_cores() -> int:
    """Return the number of cores that this process may use, which `taskset` can restrict."""
    if hasattr(os, "sched_getaffinity"):  # macOS and Windows lack it.
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def create_process_pool(
    count: int | None = None, *, fork: bool = False, imports_main: bool = True
) -> Workers:
    """Return a pool of local worker processes.

    Args:
        count: The number of processes, or None for one per core.
        fork: Allow forking this process, which saves importing simswarm again (about 1 CPU second).
            The process must not have changed any state that affects a run.
        imports_main: Pass False to support scripts without `if __name__ == "__main__"`.
    """
    cores = count_available_cores()
    count = count or cores
    limit = max(64, 4 * cores)  # Each process takes about 100 MB.
    if count > limit:
        raise FailedPrecondition(
            f"jobs: expected at most {limit} processes, found {count:,}; "
            f"more than one per core ({cores}) isn't faster"
        )
    if sys.platform == "win32":
        count = min(count, 61)  # The limit of `ProcessPoolExecutor` there.
    if fork and sys.platform == "linux" and threading.active_count() == 1:
        pool = ProcessPoolExecutor(count, multiprocessing.get_context("fork"), _init_worker)
        workers = Workers(pool, count)
        try:
            pool.submit(describe_version)  # Forks all workers now, before a progress bar's thread.
        except BaseException:
            workers.shutdown(wait=False)  # Python would wait at exit for those that have started.
            raise
        return workers
    method = "forkserver" if "forkserver" in multiprocessing.get_all_start_methods() else "spawn"
    context = multiprocessing.get_context(method)
    context.set_forkserver_preload(["simswarm.sweeps.job"])
    pool = _SafePathProcessPool(count, context)
    return Workers(pool, count) if imports_main else _WorkersWithoutMainModule(pool, count)


@contextlib.contextmanager
def share_memory(size: int) -> Iterator[SharedMemory]:
    """Yield `size` zero bytes that the local workers can change, if a job passes them along."""
    with safe_multiprocessing():  # Shared memory starts the resource tracker.
        memory = SharedMemory(create=True, size=size)
    try:
        yield memory
    finally:
        memory.close()
        memory.unlink()


def _init_worker() -> None:
    """Initialise a local worker process."""
    # Ctrl-C reaches every process of a terminal; only the first one handles it
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    gc.freeze()  # The imported modules are no garbage, and each collection would visit them.
    threading.Thread(target=_exit_with_parent, daemon=True).start()


def _exit_with_parent() -> None:
    """End this worker when its parent process was killed."""
    parent = multiprocessing.parent_process()
    if parent is not None:
        wait([parent.sentinel])
        os._exit(1)


# ── a cluster ────────────────────────────────────────────────────────────────────────────────

_LOOPBACK = "--host 127.0.0.1 --dashboard-address 127.0.0.1:0"
"""Options that bind Dask to localhost. By default it listens on all interfaces, and executes code
from any client that connects.
"""


def connect_to_dask(scheduler: str, notify: Callable[[str], None] = warnings.warn) -> Workers:
    """Connect to a Dask scheduler and return its workers.

    Raises:
        FailedPrecondition: Dask is not installed, the scheduler doesn't respond, or there are no
            workers with the same simswarm.
    """
    with needed_by("--executor dask"):
        import distributed
    try:
        # distributed has no type hints
        make: Any = distributed.Client
        client = make(scheduler, timeout=CONNECT_SECONDS, set_as_default=False)
    except (OSError, ValueError, TypeError) as error:
        hint = f"start one with `dask scheduler {_LOOPBACK}`, or with TLS (docs/how-to/hunting.md)"
        why = str(error).splitlines()[0] if str(error) else type(error).__name__
        raise FailedPrecondition(f"no Dask scheduler at {scheduler} ({why}): {hint}") from None
    try:
        count = _check_workers(client, scheduler)
    except BaseException:
        client.close()
        raise
    return Workers(DaskExecutor(client, notify), count)


def _check_workers(client: Any, scheduler: str) -> int:
    """Check that all workers have this version of simswarm, and return their number."""
    workers = client.scheduler_info(n_workers=-1)["workers"]
    if not workers:
        options = "" if scheduler.startswith("tls://") else f" {_LOOPBACK}"
        hint = f"start some with `dask worker {scheduler} --nthreads 1{options}`"
        raise FailedPrecondition(f"the Dask scheduler at {scheduler} has no workers: {hint}")
    try:
        versions: dict[str, str] = client.run(describe_version)
    except Exception as error:
        why = f"{type(error).__name__}: {error}"
        message = (
            f"a Dask worker can't load simswarm {__version__} ({why}); install it on the worker"
        )
        raise FailedPrecondition(message) from None
    for address, version in versions.items():
        if version != describe_version():
            message = f"the Dask worker {address} has {version}"
            raise FailedPrecondition(f"{message}, expected {describe_version()}: update it")
    return len(versions)
