"""A user's function as a measure: it reaches the workers, and its errors are the user's."""

from __future__ import annotations

import linecache
import os
import subprocess
import sys
import threading

import numpy as np
import pytest

import simswarm
from simswarm.parallel.user_function import pack_function
from simswarm.swarm.base.errors import FailedPrecondition, ScenarioError
from simswarm.sweeps.functions import call_measure

SCENARIO = """
simswarm: 1
until: 2s
cluster: {managers: 1, workers: 0}
expect: [{name: settled, converged: {within: 1s}}]
"""
HELPER = """
import dataclasses, enum
class Role(enum.Enum):
    MANAGER = "manager"
@dataclasses.dataclass
class Weight:
    factor: int
def weigh(run):
    return Weight(FACTOR).factor * run.seed * (Role.MANAGER.value in {"manager", "a", "b", "c"})
FACTOR = %d
"""
SCRIPT = f"""
import simswarm, helper
def add(offset):
    return lambda run: run.seed + offset
def has_trace(run):
    return bool(run.trace and run.result["trace_digest"])
measure = [{{"weight": helper.weigh, "closure": add(10)}}, "tasks", has_trace]
table = simswarm.sweep({SCENARIO!r}, seeds=2, measure=measure, jobs=2, out="out")
print({{name: table[name].tolist() for name in table.measures}})
"""


def call(function):
    return call_measure(pack_function(function, "the measure 'mine'"), None, "seed 3")


@pytest.mark.slow
def test_a_script_measures_with_functions_and_resumes_only_with_the_same_ones(tmp_path):
    def run_script(factor, hash_seed):
        (tmp_path / "helper.py").write_text(HELPER % factor)
        env = os.environ | {"PYTHONHASHSEED": hash_seed}
        command = [sys.executable, "-B", "study.py"]
        return subprocess.run(command, cwd=tmp_path, env=env, capture_output=True, text=True)

    (tmp_path / "study.py").write_text(SCRIPT)
    columns = {"weight": [2.0, 4.0], "closure": [11.0, 12.0], "tasks": [0.0, 0.0]}
    for hash_seed in "12":
        done = run_script(2, hash_seed)
        assert done.stdout == f"{columns | {'has_trace': [1.0, 1.0]}}\n", done.stderr
    assert "choose another directory" in run_script(3, "1").stderr


def test_a_fingerprint_depends_on_code_and_values_but_not_on_the_place_of_a_cell():
    def fingerprint(source, file="cell"):
        namespace = {"__name__": "__main__"}
        exec(compile(source, file, "exec"), namespace)
        return pack_function(namespace["f"], "f").fingerprint

    source = "K = {'a'}\nclass C:\n def g(self): return 1\ndef f(run, n=5): return C().g() + len(K)"
    assert fingerprint(source) == fingerprint("\n" + source, "another cell")
    for old, new in [("'a'", "'b'"), ("1", "2"), ("5", "6"), ("+", "-"), ("len", "id")]:
        assert fingerprint(source.replace(old, new)) != fingerprint(source)


def test_a_function_takes_the_source_of_its_cell_to_a_worker(monkeypatch):
    lines = ["\n", "def f(run):\n", "    return 1\n"]
    namespace = {"__name__": "__main__"}
    exec(compile("".join(lines), "cell", "exec"), namespace)
    monkeypatch.setattr(linecache, "cache", {"cell": (0, None, lines, "cell")})
    packed = pack_function(namespace["f"], "f")
    linecache.clearcache()
    packed.load()
    assert linecache.getlines("cell") == lines


@pytest.mark.slow
def test_an_exception_stops_the_sweep_and_shows_the_users_line():
    def misspelt(run):
        return run.result["rafft"]

    with pytest.raises(ScenarioError) as caught:
        simswarm.sweep(SCENARIO, seeds=1, grid={"cluster.workers": [1]}, measure=misspelt, jobs=1)
    lines = caught.value.message.splitlines()
    assert lines[0] == "the measure 'misspelt' failed at seed 1 with cluster.workers=1:"
    assert lines[2].startswith(f'  File "{__file__}"')
    assert (lines[3].strip(), lines[-1]) == ('return run.result["rafft"]', "KeyError: 'rafft'")


@pytest.mark.parametrize(
    ("value", "expected"), [(np.int64(3), 3), (np.True_, 1), (None, None), (np.nan, None)]
)
def test_a_function_returns_a_number_or_no_value(value, expected):
    assert call(lambda run: value) == expected


@pytest.mark.parametrize("value", ["3", [1], np.inf, 1j, np.array([1, 2])])
def test_another_value_is_refused_with_the_functions_line(value):
    with pytest.raises(ScenarioError, match=r"measures\.py:\d+: the measure 'mine' returned"):
        call(lambda run: value)


def test_a_function_that_cannot_be_pickled_is_refused():
    lock = threading.Lock()
    with pytest.raises(FailedPrecondition, match=r"'mine' can't be sent .*lock"):
        call(lambda run: lock.locked())


@pytest.mark.parametrize(
    ("measure", "message"),
    [
        *(({name: len}, "another name") for name in ("seed", "term", "settled", "notes")),
        ({"mine": "term"}, "combine them in a list"),
        (3, "expected a name"),
        ([lambda run: 1, lambda run: 2], "two functions"),
    ],
)
def test_invalid_measures_are_refused_before_the_first_run(measure, message):
    with pytest.raises(ScenarioError, match=message):
        simswarm.sweep(SCENARIO, seeds=1, measure=measure)
