"""Check that a run is deterministic: repeat it in a second process with another hash seed.

    this process                         python -m simswarm.hunt.determinism
    Run ──digest, checkpoints──> compare <── digest, checkpoints ── Run   (other PYTHONHASHSEED)
                                    └─ different: repeat both, compare step by step

The execution digest and its checkpoints are computed in `sim/digest.py`.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Sequence
from contextlib import redirect_stdout
from functools import partial

import msgspec

from simswarm.files.strategy_file import load_strategy
from simswarm.hunt.planting import plant_scenario_bug
from simswarm.interpreter import python_command
from simswarm.runner.options import RunOptions
from simswarm.runner.results.run import Run
from simswarm.runner.runner import ScenarioRunner
from simswarm.scenario.loading.load import load_locked
from simswarm.swarm.base.errors import SimswarmError, StrategyError
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.strategies import EligibleNode, PendingTask, Strategy
from simswarm.worlds.sim.digest import (
    INTERVAL,
    Checkpoint,
    StepRecord,
    find_divergence_interval,
    first_difference,
)
from simswarm.worlds.sim.world import as_simulated


class Difference(Value, frozen=True):
    """The first step at which two runs differ; `step` is 0 if only their traces differ."""

    step: int
    mine: str
    other: str


def verify_determinism(run: Run, lock: str) -> Difference | None:
    """Rerun a scenario in a second process and compare the two runs.

    Args:
        run: The run that this process performed.
        lock: The locked (self-contained) scenario text of that run.

    Returns:
        The first difference, or None if the runs are identical.
    """
    request = {"lock": lock, "strategy": run.scenario.cluster.strategy.source}
    other = run_in_subprocess(request)
    if other["digest"] == run.digest and other["trace_digest"] == run.result["trace_digest"]:
        return None
    if other["digest"] == run.digest:
        text = "the two runs have the same execution digest, but different traces"
        return Difference(0, text, text)
    return _find_first_different_step(
        run, request, [(number, bytes.fromhex(text)) for number, text in other["checkpoints"]]
    )


def _find_first_different_step(
    run: Run, request: JsonObject, checkpoints: Sequence[Checkpoint]
) -> Difference:
    """Repeat both runs, recording the steps after their last equal checkpoint."""
    window = find_divergence_interval(run._checkpoints, checkpoints)
    if window is None:
        last = min(len(run._checkpoints), len(checkpoints)) * INTERVAL
        window = (last + 1, last + 10 * INTERVAL)
    request = {**request, "window": window}
    mine, other = (
        msgspec.convert(run(request)["records"], list[StepRecord])
        for run in (handle_request, run_in_subprocess)
    )
    number = first_difference(mine, other)
    if number is None:
        text = "the difference disappeared when both runs were repeated"
        return Difference(window[0], text, text)
    return Difference(
        number, _describe_recorded_step(mine, number), _describe_recorded_step(other, number)
    )


def _describe_recorded_step(records: Sequence[StepRecord], number: int) -> str:
    for record in records:
        if record.number == number:
            return f"t={record.t} {record.node} {record.input} -> {'; '.join(record.effects)}"
    return "(the run has ended)"


def run_in_subprocess(request: JsonObject, hash_seed: int | None = None) -> JsonObject:
    """Call `handle_request` in a subprocess, by default with a different PYTHONHASHSEED.

    Raises:
        StrategyError: The user's strategy failed in the subprocess.
        SimswarmError: The subprocess failed for another reason.
    """
    if hash_seed is None:
        hash_seed = 1 if os.environ.get("PYTHONHASHSEED") != "1" else 2
    process = subprocess.run(
        python_command("-m", "simswarm.hunt.determinism"),
        input=json.dumps({**request, "asks_twice": True}).encode(),
        env={**os.environ, "PYTHONHASHSEED": str(hash_seed)},
        capture_output=True,
        check=False,
    )
    if process.returncode != 0:
        text = process.stderr.decode(errors="replace").strip()
        raise SimswarmError(f"the rerun subprocess failed: {text.splitlines()[-1] if text else ''}")
    response: JsonObject = json.loads(process.stdout)
    if "strategy_error" in response:
        raise StrategyError(f"in the second process, {response['strategy_error']}")
    return response


def handle_request(request: JsonObject) -> JsonObject:
    """Run the self-contained scenario in `request["lock"]`, and return data for comparing runs.

    The response has the run's digests and checkpoints, and the steps in the range
    `request["window"]`. `request["strategy"]` is the value of `--strategy`, if any.
    """
    window = tuple(request["window"]) if request.get("window") else None
    scenario = load_locked(request["lock"])
    if source := request.get("strategy"):
        strategy = load_strategy(source)
        if request.get("asks_twice"):
            strategy = replace(strategy, function=partial(_ask_twice, strategy))
        scenario = scenario.with_strategy(strategy)
    run: Run
    if scenario.hunt is None:
        with plant_scenario_bug(scenario):
            runner = ScenarioRunner(
                scenario,
                RunOptions(record_steps=window, planted=scenario.x_mutant, shares_objects=False),
            )
            run = runner.run()
            steps = tuple(as_simulated(runner.world).recorded_steps)
    else:
        from simswarm.hunt.result import perform

        hunt = perform(scenario, record_steps=window)
        run = hunt
        steps = hunt.outcome.recorded_steps
    return {
        "digest": run.digest,
        "trace_digest": run.result["trace_digest"],
        "checkpoints": [(number, prefix.hex()) for number, prefix in run._checkpoints],
        "records": msgspec.to_builtins(steps),
    }


def _ask_twice(
    strategy: Strategy, task: PendingTask, nodes: Sequence[EligibleNode]
) -> EligibleNode:
    """Return a strategy's second answer, so that one that keeps state changes the run."""
    strategy.choose(task, list(nodes))
    return strategy.choose(task, nodes)


def _answer_parent_process() -> None:
    try:
        with redirect_stdout(sys.stderr):  # A user's strategy may print.
            response = handle_request(json.load(sys.stdin))
    except StrategyError as error:
        response = {"strategy_error": error.message}
    json.dump(response, sys.stdout)


if __name__ == "__main__":
    _answer_parent_process()
