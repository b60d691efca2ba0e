"""Repeats a hunt in a process with another hash seed, and compares the runs.

Not here: the same for whole swarms (`runner/determinism.py`).
"""

from __future__ import annotations

import json
import sys
from typing import Any

from simswarm.hunt.planfile import read
from simswarm.hunt.result import HuntRun, perform
from simswarm.runner.determinism import ask_new_process


def difference(run: HuntRun) -> str:
    """Repeat a run in a new process; return the first record that differs, or an empty string.

    Raises:
        SimswarmError: the second process failed.
    """
    other = run_in_new_process(run.lock())
    if other["digest"] == run.digest and other["trace_digest"] == run.result["trace_digest"]:
        return ""
    mine = [record.line().decode() for record in run.records]
    for number, (here, there) in enumerate(zip(mine, other["trace"], strict=False), 1):
        if here != there:
            return f"record {number}: {here} here, {there} there"
    if len(mine) != len(other["trace"]):
        return f"{len(mine)} records here, {len(other['trace'])} there"
    return f"the traces are equal; digest {run.digest} here, {other['digest']} there"


def run_in_new_process(text: str, hash_seed: int | None = None) -> dict[str, Any]:
    """Run a hunt's file in a new process; return `digest`, `trace_digest`, `invariant`, `trace`.

    Args:
        text: The file's text.
        hash_seed: Its PYTHONHASHSEED; by default another one than here.
    """
    return ask_new_process({"text": text}, "simswarm.hunt.verify", hash_seed)


def _answer(text: str) -> dict[str, Any]:
    run = perform(read(text))
    return {
        "digest": run.digest,
        "trace_digest": run.result["trace_digest"],
        "invariant": run.outcome.invariant,
        "trace": [record.line().decode() for record in run.records],
    }


if __name__ == "__main__":
    json.dump(_answer(json.load(sys.stdin)["text"]), sys.stdout)
