"""Compare the results of the shipped scenarios with those pinned in `digests.json`.

    python -m tests.digests [FILE…]    compare all scenarios, or the given ones
    python -m tests.digests --update   pin the current results

A refactoring must leave every result unchanged. A deliberate change of behavior must raise the
model version, so `--update` refuses to replace a result that was pinned under the current number.
Add `--force` if the scenario itself was edited, or if only the wording of a trace record changed.

`tests/determinism.py` makes the same comparison with the runs that it needs anyway.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import msgspec

from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.model_version import MODEL_VERSION

ROOT = Path(__file__).resolve().parents[1]
PINNED = ROOT / "tests" / "digests.json"
HINT = (
    "If the change is intended, raise MODEL_VERSION in simswarm/swarm/base/model_version.py and "
    "run `python -m tests.digests --update`. If you edited the scenario, add `--force` instead."
)


class Result(msgspec.Struct, frozen=True):
    """The pinned part of a run's result."""

    verdict: str
    digest: str
    trace_digest: str


class Baseline(msgspec.Struct, frozen=True):
    """The contents of `digests.json`."""

    model_version: int
    scenarios: dict[str, Result]


def shipped() -> list[str]:
    """Return the path of every scenario in the repository."""
    return sorted(str(path.relative_to(ROOT)) for path in (ROOT / "scenarios").rglob("*.yaml"))


def read_baseline() -> Baseline:
    return msgspec.json.decode(PINNED.read_bytes(), type=Baseline)


def run_scenario(file: str) -> Result:
    run = play(load_scenario(ROOT / file, {"x-trace": "normal"}, runnable=True))
    return msgspec.convert(run.result, Result)


def describe_changes(baseline: Baseline, results: Mapping[str, Result]) -> list[str]:
    """Return one line for each pinned scenario whose result differs from the baseline."""
    lines = []
    for file, result in results.items():
        pinned = baseline.scenarios.get(file)
        if pinned is None or pinned == result:
            continue
        changed_fields = [
            field
            for field in Result.__struct_fields__
            if getattr(pinned, field) != getattr(result, field)
        ]
        lines.append(f"CHANGED  {file}: {', '.join(changed_fields)}")
    return lines


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("files", nargs="*", help="all shipped scenarios by default")
    parser.add_argument("--update", action="store_true", help="pin the current results")
    parser.add_argument(
        "--force", action="store_true", help="replace results of the same model version"
    )
    options = parser.parse_args()
    baseline, all_files = read_baseline(), shipped()
    files = options.files or all_files
    for file in files:
        if file not in all_files:
            parser.error(f"{file} is not a shipped scenario; expected a path like {all_files[0]}")
        if file not in baseline.scenarios and not options.update:
            parser.error(f"{file} is not pinned yet; add --update")
    if options.update and baseline.model_version != MODEL_VERSION:
        files = all_files  # A new model version must not vouch for old results.

    print(f"Running {len(files)} scenarios", flush=True)
    with ProcessPoolExecutor(2) as processes:
        results = dict(zip(files, processes.map(run_scenario, files), strict=True))
    changes = describe_changes(baseline, results)
    print(*changes, f"{len(changes)} of {len(files)} results changed", sep="\n")
    may_change = options.update and (options.force or baseline.model_version < MODEL_VERSION)
    if changes and not may_change:
        print(HINT)
        return 1
    if options.update:
        known = baseline.scenarios | results
        updated = Baseline(
            MODEL_VERSION, {file: known[file] for file in all_files if file in known}
        )
        PINNED.write_bytes(msgspec.json.format(msgspec.json.encode(updated)) + b"\n")
    return 0


if __name__ == "__main__":
    sys.exit(main())
