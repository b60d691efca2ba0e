"""Check that a run is deterministic: repeat it in a second process with another hash seed.

    this process                         python -m simswarm.hunt.determinism
    Run ──digest, checkpoints──> compare <── digest, checkpoints ── Run   (other PYTHONHASHSEED)
                                    └─ different: repeat both, compare step by step

Not here: the digest and its checkpoints (`sim/digest.py`).
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Sequence

import msgspec

from simswarm.hunt.planting import bug_of
from simswarm.interpreter import python_command
from simswarm.runner.results.result import Json
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_locked
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.values import Value
from simswarm.worlds.sim.digest import (
    INTERVAL,
    Checkpoint,
    StepRecord,
    differing_interval,
    first_difference,
)


class Difference(Value, frozen=True):
    """The first step in which two runs differ; `step` 0 where only the trace differs."""

    step: int
    mine: str
    other: str


def check_again(run: Run, lock: str) -> Difference | None:
    """Run a locked scenario in a second process and compare.

    Args:
        run: The run in this process.
        lock: Its locked scenario.

    Returns:
        None if both are the same.
    """
    other = ask_new_process({"lock": lock})
    if other["digest"] == run.digest and other["trace_digest"] == run.result["trace_digest"]:
        return None
    if other["digest"] == run.digest:
        text = "the trace differs although the execution is the same"
        return Difference(0, text, text)
    return _first_different_step(
        run, lock, [(number, bytes.fromhex(text)) for number, text in other["checkpoints"]]
    )


def _first_different_step(run: Run, lock: str, checkpoints: Sequence[Checkpoint]) -> Difference:
    """Repeat both runs, recording the steps after their last equal checkpoint."""
    window = differing_interval(run.checkpoints, checkpoints)
    if window is None:
        last = min(len(run.checkpoints), len(checkpoints)) * INTERVAL
        window = (last + 1, last + 10 * INTERVAL)
    request = {"lock": lock, "window": window}
    mine, other = (
        msgspec.convert(run(request)["records"], list[StepRecord])
        for run in (answer, ask_new_process)
    )
    number = first_difference(mine, other)
    if number is None:
        text = "the difference disappeared when both runs were repeated"
        return Difference(window[0], text, text)
    return Difference(number, _describe_step(mine, number), _describe_step(other, number))


def _describe_step(records: Sequence[StepRecord], number: int) -> str:
    for record in records:
        if record.number == number:
            return f"t={record.t} {record.node} {record.given} -> {'; '.join(record.effects)}"
    return "(the run is over)"


def ask_new_process(request: Json, hash_seed: int | None = None) -> Json:
    """Get the `answer` to a request from a second process, by default with another PYTHONHASHSEED.

    Raises:
        SimswarmError: the second process failed.
    """
    if hash_seed is None:
        hash_seed = 1 if os.environ.get("PYTHONHASHSEED") != "1" else 2
    done = subprocess.run(
        python_command("-m", "simswarm.hunt.determinism"),
        input=json.dumps(request).encode(),
        env={**os.environ, "PYTHONHASHSEED": str(hash_seed)},
        capture_output=True,
        check=False,
    )
    if done.returncode != 0:
        text = done.stderr.decode(errors="replace").strip()
        raise SimswarmError(f"the second process failed: {text.splitlines()[-1] if text else ''}")
    answer: Json = json.loads(done.stdout)
    return answer


def answer(request: Json) -> Json:
    """Run a locked scenario and return its digest, checkpoints and the steps in `window`."""
    window = tuple(request["window"]) if request.get("window") else None
    scenario = load_locked(request["lock"])
    run: Run
    if scenario.hunt is None:
        with bug_of(scenario):
            runner = ScenarioRunner(
                scenario, record_steps=window, planted=scenario.x_mutant, shares_objects=False
            )
            run, steps = runner.run(), tuple(runner.world.recorded_steps)
    else:
        from simswarm.hunt.result import perform

        hunt = perform(scenario, record_steps=window)
        run, steps = hunt, hunt.outcome.recorded_steps
    return {
        "digest": run.digest,
        "trace_digest": run.result["trace_digest"],
        "checkpoints": [(number, prefix.hex()) for number, prefix in run.checkpoints],
        "records": msgspec.to_builtins(steps),
    }


if __name__ == "__main__":
    json.dump(answer(json.load(sys.stdin)), sys.stdout)
