"""Reruns a test with other `PYTHONHASHSEED` values, which change the iteration order of sets.

A process can't change its hash seed, nor read a randomly chosen seed, so this starts new processes.
"""

from __future__ import annotations

import os
import pickle
import subprocess
import sys
from collections.abc import Callable
from importlib.machinery import PathFinder
from typing import NamedTuple

import cloudpickle

from simswarm.hunt.raft.run import Outcome
from simswarm.interpreter import child_import_path, python_command
from simswarm.swarm.base.errors import FailedPrecondition

SEARCHED_SEEDS = 32
STARTUP_SECONDS = 1.0
"""The estimated CPU time for starting a process that imports the lab."""
_CHILD = """
import os, pickle, sys
results = os.fdopen(os.dup(1), "wb")
os.dup2(2, 1)
sys.path[:], lab_modules, node_path = pickle.load(sys.stdin.buffer)
for name in lab_modules:
    __import__(name)
sys.path[:] = node_path
with results:
    pickle.dump(pickle.load(sys.stdin.buffer)(), results)
"""


class HashSeed(NamedTuple):
    """The `PYTHONHASHSEED` that reproduces a failure, or an explanation of why none was found."""

    needed: int | None = None
    """A hash seed under which the run fails."""
    note: str = ""


def get_current_hash_seed() -> int | None:
    """Return this process's hash seed, or None if it is random."""
    if not sys.flags.hash_randomization:
        return 0
    setting = "" if sys.flags.ignore_environment else os.environ.get("PYTHONHASHSEED", "")
    return int(setting) if setting.isdecimal() and int(setting) else None


def run_in_subprocess(run: Callable[[], Outcome], module: str, hash_seed: int) -> Outcome:
    """Call `run` in a new Python process whose `PYTHONHASHSEED` is `hash_seed`.

    `module` names the module that defines the node's class.

    Raises:
        FailedPrecondition: the node can't be passed to another process, or run there.
    """
    # The node may need the current directory, so the child loads the lab before it gets that path.
    lab_modules = [name for name in sys.modules if name.startswith(f"{__package__}.")]
    try:
        request = pickle.dumps(
            (child_import_path(), lab_modules, sys.path)
        ) + _pickle_with_embedded_module(run, module)
    except Exception as error:
        raise FailedPrecondition(f"the node can't be sent to a new process: {error}") from error
    env = os.environ | {"PYTHONHASHSEED": str(hash_seed)}
    command = python_command("-c", _CHILD)
    process = subprocess.run(command, input=request, env=env, capture_output=True, check=False)
    if process.returncode:
        reason = process.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise FailedPrecondition(f"the node can't run in a new process: {reason}")
    outcome: Outcome = pickle.loads(process.stdout)
    return outcome


def _pickle_with_embedded_module(run: Callable[[], Outcome], name: str) -> bytes:
    """Pickle `run`, embedding the node's module if a subprocess can't import it (a test module)."""
    package = name.partition(".")[0]
    module = sys.modules.get(name)
    if module is None or package == "simswarm" or PathFinder.find_spec(package):
        return bytes(cloudpickle.dumps(run))
    cloudpickle.register_pickle_by_value(module)
    try:
        return bytes(cloudpickle.dumps(run))
    finally:
        cloudpickle.unregister_pickle_by_value(module)


def find_hash_seed(run: Callable[[int], Outcome], failure: Outcome, max_runs: float) -> HashSeed:
    """Find a hash seed that reproduces a failure which was seen under a random hash seed.

    `run` repeats the run under a given hash seed. One run is enough unless the failure depends on
    the order of a set.
    """
    try:
        for seed in range(SEARCHED_SEEDS):
            if seed + 1 > max_runs:
                return explain_missing_seed("the CPU time ran out")
            if run(seed).invariant == failure.invariant:
                return HashSeed(seed)
    except FailedPrecondition as error:
        return explain_missing_seed(error.message)
    return explain_missing_seed(f"none of {SEARCHED_SEEDS} hash seeds reproduces the failure")


def explain_missing_seed(reason: str) -> HashSeed:
    """Return a `HashSeed` result that explains why no reproducing seed was found."""
    return HashSeed(None, f"the test pins no hash seed: {reason}; hunt with PYTHONHASHSEED=0")
