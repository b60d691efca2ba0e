"""Workers: a pool of processes, and a real Dask cluster on this machine."""

from __future__ import annotations

import importlib
import json
import logging
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.parallel import dask_jobs, executor
from simswarm.parallel.executor import Workers, describe_version, get_job_result, open_workers
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.base.errors import FailedPrecondition
from simswarm.sweeps.sweep import Sweep, plan
from tests.paths import ROOT
from tests.strategy_files import SCENARIO


class Cluster:
    """A Dask scheduler and its workers, each a process of its own."""

    def __init__(self, folder: Path) -> None:
        with socket.socket() as free:
            free.bind(("127.0.0.1", 0))
            self.address = f"tcp://127.0.0.1:{free.getsockname()[1]}"
        self.processes: list[subprocess.Popen[bytes]] = []
        self._folder = folder
        self._start("scheduler", "--host", self.address, "--no-dashboard")

    def worker(self, package: Path = ROOT) -> None:
        """Start a worker that has the simswarm of this folder."""
        words = ("--host", "127.0.0.1", "--nthreads", "1", "--no-nanny", "--no-dashboard")
        self._start(
            "worker", self.address, *words, "--local-directory", str(self._folder), package=package
        )

    def _start(self, *words: str, package: Path = ROOT) -> None:
        self.processes.append(
            subprocess.Popen(
                [sys.executable, "-m", "dask", *words, "--dashboard-address", "127.0.0.1:0"],
                cwd=self._folder,
                env={**os.environ, "PYTHONPATH": str(package)},
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
            )
        )

    def wait_for(self, workers: int) -> None:
        """Wait until this number of workers has joined."""
        from distributed import Client

        with Client(self.address, timeout=30, set_as_default=False) as client:
            client.wait_for_workers(workers, timeout=30)

    def close(self) -> None:
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait(timeout=30)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    pytest.importorskip("distributed")
    found = Cluster(tmp_path_factory.mktemp("dask"))
    try:
        found.worker()
        found.worker()
        found.wait_for(2)
        yield found
    finally:
        found.close()


def where() -> int:
    return os.getpid()


def small_sweep(folder: Path) -> Sweep:
    scenario = load_scenario(find_scenario("leader-crash"), {"until": "25s"}, runnable=True)
    return Sweep(plan(scenario, range(1, 9)), folder)


@pytest.mark.soak  # Another test sweeps on a cluster, and one compares digests.
def test_a_sweep_on_a_cluster_gives_the_rows_of_one_here(cluster, tmp_path):
    local, far = small_sweep(tmp_path / "local"), small_sweep(tmp_path / "far")
    with ThreadPoolExecutor(1) as pool:
        local.run(pool, 1)
    with open_workers("dask", cluster.address, None) as workers:
        assert workers.count == 2
        far.run(workers, workers.count)
    assert far.build_table() == local.build_table()
    kept = [sorted(path.name for path in (sweep.folder / "failures").glob("*"))
            for sweep in (local, far)]  # fmt: skip
    assert kept[0] == kept[1]


@pytest.mark.slow
def test_a_function_measures_on_workers_that_cannot_import_it(cluster, tmp_path, monkeypatch):
    (tmp_path / "only_here.py").write_text("def double(run):\n    return 2 * run.seed\n")
    monkeypatch.syspath_prepend(tmp_path)
    module = importlib.import_module("only_here")
    scenario = {"simswarm": 1, "until": "1s", "cluster": {"managers": 1, "workers": 0}}
    measure = {"double": lambda run: module.double(run), "process": lambda run: os.getpid()}
    table = simswarm.sweep(scenario, seeds=3, measure=measure, scheduler=cluster.address)
    assert table["double"].tolist() == [2, 4, 6]
    assert set(table["process"]) <= {process.pid for process in cluster.processes}


@pytest.mark.slow
def test_a_strategy_of_the_main_module_gives_the_same_digests_on_a_cluster(cluster):
    notebook = {"__name__": "__main__"}
    exec("INDEX = -1\ndef last(task, nodes): return nodes[INDEX]", notebook)
    last = notebook["last"]
    table = simswarm.sweep(SCENARIO, 2, strategy=last, scheduler=cluster.address)
    digests = [simswarm.run(SCENARIO, seed, strategy=last).digest for seed in (1, 2)]
    assert table["digest"].tolist() == digests


@pytest.mark.slow
def test_both_workers_get_jobs(cluster):
    with open_workers("dask", cluster.address, None) as workers:
        futures = [workers.submit(where) for _ in range(20)]
        assert len({future.result(timeout=30) for future in futures}) == 2


@pytest.mark.slow
def test_the_command_line_sweeps_on_a_cluster(cluster, tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    words = ["sweep", "leader-crash", "--seeds", "1..2", "--executor", "dask"]
    assert run([*words, "--scheduler", cluster.address, "--format", "json", "-q"]) == 0
    assert json.loads(capsys.readouterr().out)["runs"] == 2


@pytest.mark.slow
def test_the_command_line_hunts_on_a_cluster(cluster, tmp_path, capsys, monkeypatch):
    monkeypatch.chdir(tmp_path)
    words = ["hunt", "--executor", "dask", "--scheduler", cluster.address]
    assert run([*words, "--profile", "no-faults", "--seeds", "40", "--format", "json", "-q"]) == 0
    held = json.loads(capsys.readouterr().out)
    assert (held["verdict"], held["runs"]) == ("passed", 40)
    assert run([*words, "--mutant", "E05", "--format", "json", "-q"]) == 1
    found = json.loads(capsys.readouterr().out)
    assert run(["run", found["file"], "--format", "json", "-q"]) == 1
    assert json.loads(capsys.readouterr().out)["digest"] == found["digest"]


@pytest.mark.slow
def test_finished_runs_are_kept_when_a_dask_scheduler_dies(tmp_path, caplog, monkeypatch):
    pytest.importorskip("distributed")
    cluster = Cluster(tmp_path)
    try:
        cluster.worker()
        cluster.wait_for(1)
        monkeypatch.setattr(logging.getLogger("distributed"), "propagate", True)
        sweep = small_sweep(tmp_path / "far")
        with (
            pytest.raises(FailedPrecondition, match=r"lost the connection .* command to resume"),
            open_workers("dask", cluster.address, None) as workers,
        ):
            sweep.run(workers, 1, lambda _: cluster.processes[0].kill())
        assert 0 < len(small_sweep(tmp_path / "far").rows) < 8
        assert [record for record in caplog.records if record.exc_info] == []
    finally:
        cluster.close()


@pytest.mark.slow
def test_jobs_fail_after_a_warning_when_the_last_dask_worker_dies(tmp_path, monkeypatch):
    pytest.importorskip("distributed")
    monkeypatch.setattr(dask_jobs, "NO_WORKER_SECONDS", 0.1)
    cluster, messages = Cluster(tmp_path), []
    try:
        cluster.worker()
        cluster.wait_for(1)
        with open_workers("dask", cluster.address, None, notify=messages.append) as workers:
            job = workers.submit(time.sleep, 60)
            cluster.processes[1].kill()
            with pytest.raises(FailedPrecondition, match=r"no workers left: .* `dask worker`$"):
                get_job_result(job)
        (message,) = messages
        assert "waiting 0.1 s for a new worker" in message
    finally:
        cluster.close()


@pytest.mark.slow
def test_a_worker_with_another_version_is_refused(cluster, tmp_path):
    old = tmp_path / "old"
    shutil.copytree(ROOT / "simswarm", old / "simswarm", ignore=shutil.ignore_patterns("*.pyc"))
    first = old / "simswarm" / "__init__.py"
    first.write_text(first.read_text().replace(simswarm.__version__, "0.0.1"))
    cluster.worker(old)
    cluster.wait_for(3)
    with pytest.raises(FailedPrecondition, match=r"has simswarm 0\.0\.1.*update it"):
        open_workers("dask", cluster.address, None)
    cluster.processes[-1].kill()
    cluster.processes.pop().wait()


def test_a_worker_of_another_version_refuses_a_job(monkeypatch):
    with ThreadPoolExecutor(1) as pool:
        workers = Workers(pool, 1)
        future = workers.submit(where)
        assert future.result() == os.getpid()
        mine = describe_version()
        monkeypatch.setattr(executor, "describe_version", lambda: mine)
        order = executor._run_in_worker, "simswarm 9.9.9, model version 1", where, (), {}
        with pytest.raises(FailedPrecondition, match=r"expected simswarm 9\.9\.9"):
            pool.submit(*order).result()


def test_threads_of_one_worker_take_turns():
    under_way: list[int] = []
    most: list[int] = []

    def work() -> None:
        under_way.append(threading.get_ident())
        time.sleep(0.01)
        most.append(len(under_way))
        under_way.pop()

    with ThreadPoolExecutor(4) as pool:
        workers = Workers(pool, 4)
        for future in [workers.submit(work) for _ in range(8)]:
            future.result()
    assert max(most) == 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "scheduler", "said"),
    [
        ("cloud", None, "local or dask"),
        ("local", "tcp://127.0.0.1:1", "--executor dask"),
        ("dask", None, "--scheduler"),
        ("dask", "nonsense://x", "no Dask scheduler"),
    ],
)
def test_an_invalid_executor_is_refused(kind, scheduler, said):
    with pytest.raises(FailedPrecondition, match=said):
        open_workers(kind, scheduler, 1)


@pytest.mark.slow
def test_a_missing_dask_scheduler_is_reported_with_a_hint(monkeypatch):
    pytest.importorskip("distributed")
    monkeypatch.setattr(executor, "CONNECT_SECONDS", 0.2)
    with pytest.raises(FailedPrecondition, match=r"dask scheduler --host 127\.0\.0\.1"):
        open_workers("dask", "tcp://127.0.0.1:9", None)


def test_the_recipe_for_dask_uses_loopback_or_tls():
    lines = (ROOT / "docs/how-to/hunting.md").read_text().splitlines()
    commands = [line for line in lines if line.startswith("dask ")]
    assert len(commands) == 4
    for command in commands:
        assert "--host 127.0.0.1" in command or "tls://" in command
        assert "--dashboard-address 127.0.0.1:" in command


def test_a_missing_dask_is_reported_with_a_hint(monkeypatch):
    monkeypatch.setitem(sys.modules, "distributed", None)
    with pytest.raises(FailedPrecondition, match=r"needs the extra \[cluster\]"):
        open_workers("dask", "tcp://127.0.0.1:8786", None)


@pytest.mark.slow
def test_a_pool_is_abandoned_while_its_workers_send_large_results():
    pool = executor.create_process_pool(2, imports_main=False)
    jobs = [pool.submit(bytes, 50_000_000) for _ in range(8)]
    jobs[0].result()
    ending = threading.Thread(target=pool.shutdown, kwargs={"wait": False}, daemon=True)
    ending.start()
    ending.join(60)
    assert not ending.is_alive()
