"""Repeats runs under other values of `PYTHONHASHSEED`, which decides the order of sets of texts.

A process can't change its hash seed, nor find out a random one, so this starts new processes.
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

COMPARED_SEEDS = 4
"""Hash seeds under which a run must be the same to count as independent of them."""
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
    """The result of repeating a failing run in other processes."""

    needed: int | None = None
    """A hash seed under which the run fails, if it depends on that."""
    note: str = ""


def own_hash_seed() -> int | None:
    """Return this process's hash seed; None if it is random."""
    if not sys.flags.hash_randomization:
        return 0
    given = "" if sys.flags.ignore_environment else os.environ.get("PYTHONHASHSEED", "")
    return int(given) if given.isdecimal() and int(given) else None


def play_elsewhere(play: Callable[[], Outcome], module: str, hash_seed: int) -> Outcome:
    """Call `play` in a new process with this hash seed. `module` is that of the node's class.

    Raises:
        FailedPrecondition: the node can't be passed to another process, or run there.
    """
    # The node may need the current directory, so the child loads the lab before it gets that path.
    lab_modules = [name for name in sys.modules if name.startswith(f"{__package__}.")]
    try:
        request = pickle.dumps((child_import_path(), lab_modules, sys.path)) + _pickled(
            play, module
        )
    except Exception as error:
        raise FailedPrecondition(f"the node can't be sent to a new process: {error}") from error
    env = os.environ | {"PYTHONHASHSEED": str(hash_seed)}
    command = python_command("-c", _CHILD)
    done = subprocess.run(command, input=request, env=env, capture_output=True, check=False)
    if done.returncode:
        reason = done.stderr.decode(errors="replace").strip().rpartition("\n")[2]
        raise FailedPrecondition(f"the node can't run in a new process: {reason}")
    outcome: Outcome = pickle.loads(done.stdout)
    return outcome


def _pickled(play: Callable[[], Outcome], name: str) -> bytes:
    """Include the code of the node's module if another process can't import that, like a test's."""
    package = name.partition(".")[0]
    module = sys.modules.get(name)
    if module is None or package == "simswarm" or PathFinder.find_spec(package):
        return bytes(cloudpickle.dumps(play))
    cloudpickle.register_pickle_by_value(module)
    try:
        return bytes(cloudpickle.dumps(play))
    finally:
        cloudpickle.unregister_pickle_by_value(module)


def find_hash_seed(play: Callable[[int], Outcome], failure: Outcome, max_runs: float) -> HashSeed:
    """Find out if a failing run depends on the hash seed. `play` runs it under a given one."""
    own = needed = own_hash_seed()
    depends = False
    note = "this run depends on the hash seed (PYTHONHASHSEED), probably by the order of a set"
    try:
        others = (seed for seed in range(SEARCHED_SEEDS) if seed != own)
        for count, seed in enumerate(others):
            if not depends and count == COMPARED_SEEDS:
                return HashSeed()
            if count + 1 > max_runs:
                unchecked = "not checked: if this run depends on the hash seed"
                return HashSeed(needed, f"{note if depends else unchecked}; the CPU time ran out")
            outcome = play(seed)
            depends |= (outcome.digest, outcome.invariant) != (failure.digest, failure.invariant)
            if needed is None and outcome.invariant == failure.invariant:
                needed = seed
            if depends and needed is not None:
                return HashSeed(needed, f"{note}; the test sets it to {needed}")
    except FailedPrecondition as error:
        return HashSeed(None, f"not checked: if this run depends on the hash seed; {error.message}")
    hint = "for a test that repeats it, hunt again with PYTHONHASHSEED=0"
    return HashSeed(None, f"{note}, and none of {SEARCHED_SEEDS} others shows the failure; {hint}")
