"""A program in the lab is isolated from the real system, and leaves no state behind."""

import asyncio
import contextlib
import gc
import importlib
import logging
import os
import random
import select
import signal
import socket
import sqlite3
import ssl
import subprocess
import sys
import threading
import time
import uuid
import weakref
from datetime import datetime
from pathlib import Path
from time import monotonic, sleep

import pytest

from simswarm import lab
from simswarm.hunt.raft.plan import Crash
from simswarm.lab import hangs
from tests.lab.process.running import Quiet, results_of

ONE = lab.Plan(members=1)


class EarlySocket(socket.socket):
    pass


def standard_library():
    owners = [one for name, one in sys.modules.items() if name in sys.stdlib_module_names]
    owners += [threading.Thread, random.Random, subprocess.Popen, sys.modules[__name__]]
    return (
        {(owner, name): id(value) for owner in owners for name, value in vars(owner).items()},
        signal.getsignal(signal.SIGINT),
        (gc.isenabled(), random.getstate(), os.getcwd(), dict(os.environ), list(sys.path)),
        (logging.root.level, list(logging.root.handlers), asyncio._get_running_loop()),
    )


def interrupt():
    raise_signal = sys.modules["_signal"].raise_signal
    while True:
        with contextlib.suppress(BaseException):
            raise_signal(signal.SIGINT)
        sleep(1)


@pytest.mark.parametrize(
    ("end", "error"),
    [
        (bool, None),
        (sys.exit, None),
        (lambda: os.fork(), lab.NotSimulated),
        (interrupt, KeyboardInterrupt),
    ],
)
@pytest.mark.slow
def test_the_standard_library_is_as_it_was(end, error):
    class Member(Quiet):
        async def main(self):
            logging.basicConfig(level=logging.DEBUG)
            os.environ["CHANGED"] = "1"
            os.chdir(self.folder)
            random.seed(1)
            sys.path.append("changed")
            await asyncio.to_thread(sleep, 1)
            end()

    lab.run_plan(Quiet, ONE)
    with contextlib.ExitStack() as stack:
        # a test run in the background ignores SIGINT
        former = signal.signal(signal.SIGINT, signal.default_int_handler)
        stack.callback(signal.signal, signal.SIGINT, former)
        before = standard_library()
        with pytest.raises(error) if error else contextlib.nullcontext():
            lab.run_plan(Member, ONE)
        assert standard_library() == before


@pytest.mark.parametrize(
    ("call", "named"),
    [
        (lambda: os.fork(), "os.fork"),
        (lambda: os.system("true"), "os.system"),
        (lambda: subprocess.run(["true"], check=True), "a subprocess"),
        (lambda: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).wrap_socket(socket.socket()), "TLS"),
        (EarlySocket, "defined before the simulation"),
        (lambda: sqlite3.connect("db"), "sqlite3"),
        (lambda: socket.socket(socket.AF_UNIX), "other than TCP or UDP"),
        (lambda: importlib.import_module("kiwisolver"), "add 'kiwisolver' to `extensions`"),
    ],
)
@pytest.mark.slow
def test_a_program_cannot_catch_the_refusal_of_what_is_not_simulated(call, named):
    def main(adapter):
        with contextlib.suppress(BaseException):
            call()

    with pytest.raises(lab.NotSimulated, match=named) as refusal:
        results_of(main)
    assert "test_seam.py, line" in str(refusal.value)


def test_the_user_can_allow_a_c_extension():
    class Member(Quiet):
        extensions = ("kiwisolver",)

        def main(self):
            importlib.import_module("kiwisolver")

    assert lab.run_plan(Member, ONE).invariant == "progress"


def test_real_files_are_read_but_never_changed(tmp_path):
    (tmp_path / "old").write_text("real")

    class Finalized:
        def __del__(self):
            (tmp_path / "late").touch()

    def main(adapter):
        adapter.cycle = adapter, Finalized()
        with open(tmp_path / "old", "a") as file:
            file.write(" and simulated")
        os.rename(tmp_path / "old", tmp_path / "new")
        return os.listdir(tmp_path), (tmp_path / "new").read_text()

    assert results_of(main) == [(["new"], "real and simulated")]
    gc.collect()
    assert (os.listdir(tmp_path), (tmp_path / "old").read_text()) == (["old"], "real")


def test_a_real_server_is_out_of_reach():
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = server.getsockname()
        assert results_of(lambda _: socket.socket().connect_ex(address)) != [0]
        assert select.select([server], [], [], 0)[0] == []


def test_a_thread_that_catches_everything_never_runs_after_its_run(tmp_path):
    def main(adapter):
        while True:
            with contextlib.suppress(BaseException):
                (tmp_path / "escaped").touch()
                sleep(1)

    results_of(main)
    gc.collect()
    assert os.listdir(tmp_path) == []


def test_each_boot_imports_its_own_modules_and_the_run_frees_them(tmp_path, monkeypatch):
    (tmp_path / "stateful.py").write_text("boots = []\nclass Entry: pass\n")
    monkeypatch.syspath_prepend(tmp_path)
    outside = importlib.import_module("stateful")

    def main(adapter):
        import pickle

        import stateful

        stateful.boots.append(adapter.name)
        sleep(0.01)
        return stateful.boots, weakref.ref(type(pickle.loads(pickle.dumps(stateful.Entry()))))

    results = results_of(main, Crash(100, "m1", "nothing", 10), members=2)
    assert [(boots, kind()) for boots, kind in results] == [
        ([one], None) for one in ("m1", "m2", "m1")
    ]
    assert (sys.modules.pop("stateful"), outside.boots) == (outside, [])


@pytest.mark.slow
def test_a_long_hunt_frees_its_earlier_runs():
    worlds = []

    class Member(Quiet):
        @classmethod
        def lab_group(cls, world, plan):
            worlds.append(weakref.ref(world))
            return super().lab_group(world, plan)

    for _ in range(50):
        lab.run_plan(Member, lab.Plan(members=1, fault_phase=0, clients=0))
    assert worlds[0]() is None


@pytest.mark.slow
def test_time_and_randomness_follow_the_seed():
    def main(adapter):
        chance = random.random(), random.Random().random(), random.SystemRandom().random()
        return (*chance, uuid.uuid4()), (monotonic(), time.time_ns(), str(datetime.now()))

    (first,), (again,), (other,) = (results_of(main, seed=seed) for seed in (1, 1, 2))
    assert first == again
    assert set(first[0]).isdisjoint(other[0])


@pytest.mark.parametrize(
    "poll", [bool, lambda: select.select([sys.stdin], [], [], 0), lambda: sleep(0)]
)
@pytest.mark.slow
def test_time_passes_in_a_busy_loop(poll):
    def main(adapter):
        began = monotonic()
        while monotonic() < began + 1:
            poll()
        return round(monotonic() - began, 1)

    assert results_of(main) == [1.0]


def test_a_loop_without_any_call_is_a_violation(monkeypatch):
    class Loops(Quiet):
        def main(self):
            with contextlib.suppress(Exception):
                for _ in range(10**10):
                    pass

    monkeypatch.setattr(hangs, "STEP_SECONDS", 0.3)
    assert lab.run_plan(Loops, ONE).invariant == "every step returns"


@pytest.mark.slow
def test_waiting_for_a_real_lock_is_a_violation_with_its_line(monkeypatch):
    lock = threading.Lock()

    class Waits(Quiet):
        def main(self):
            with lock:
                lock.acquire(timeout=60)

    monkeypatch.setattr(hangs, "STEP_SECONDS", 1.0)
    assert "slept for over 1 s (test_seam.py, line" in lab.run_plan(Waits, ONE).message


@pytest.mark.slow
def test_a_flood_of_messages_is_a_violation():
    class Floods(Quiet):
        def main(self):
            while True:
                socket.socket(type=socket.SOCK_DGRAM).sendto(b"", ("m2", 1))

    assert lab.run_plan(Floods, lab.Plan()).invariant == "no endless loop"


def test_other_real_threads_keep_the_real_standard_library(tmp_path):
    asked, answered = threading.Lock(), threading.Lock()
    asked.acquire()
    answered.acquire()

    def outside():
        with asked:
            Path(tmp_path, "real").touch()
        answered.release()

    thread = threading.Thread(target=outside, daemon=True)
    thread.start()
    results_of(lambda _: (asked.release(), answered.acquire()))
    thread.join()
    assert os.listdir(tmp_path) == ["real"]


def test_a_handler_of_signals_is_accepted_but_no_signal_can_be_sent():
    assert results_of(lambda _: signal.signal(signal.SIGTERM, print)) == [signal.SIG_DFL]
    for send in (lambda _: signal.alarm(1), lambda _: os.kill(os.getpid(), signal.SIGTERM)):
        with pytest.raises(lab.NotSimulated):
            results_of(send)
