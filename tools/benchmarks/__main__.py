"""Runs all benchmarks, or the named ones: `python -m tools.benchmarks [NAME…]` (`make bench`).

Without names, the results are also written to `results/`; with names, only to the directory in
`--out`.
"""

from __future__ import annotations

import argparse
import json
import shlex
import sys
from collections.abc import Sequence
from pathlib import Path

from tools.benchmarks import deployment, raft_core
from tools.benchmarks.cluster import CASES
from tools.benchmarks.machine import describe, pin
from tools.benchmarks.report import Report
from tools.benchmarks.running import ROOT, rounds
from tools.origin import written_by

NAMES = ("deployments", "raft-core", *(case.name for case in CASES))
ROUNDS = 3


def measure(names: Sequence[str], count: int, origin: str, *, tiny: bool = False) -> Report:
    """Run the named benchmarks."""
    report = Report(describe(), count, origin)
    if "deployments" in names:
        for size in deployment.SIZES[:1] if tiny else deployment.SIZES:
            _log(f"deployment of {size} services")
            report.add_deployment(size, [deployment.time_commands(size) for _ in range(count)])
    # A child process inherits the pinning, and a deployment's commands need every core.
    report.machine = {**report.machine, "pinned": pin()}
    if "raft-core" in names:
        _log("raft-core")
        report.parts["raft-core"] = raft_core.measure(3)
    cases = [case for case in CASES if case.name in names]
    taken = rounds(cases, count, tiny=tiny, log=_log)
    for case in cases:
        report.add_swarm(case.tiny() if tiny else case, taken[case.name])
    report.add_pairs(taken)
    return report


def write(report: Report, folder: Path) -> None:
    """Write a report as JSON and Markdown."""
    folder.mkdir(parents=True, exist_ok=True)
    text = json.dumps(report.as_json(), indent=1, ensure_ascii=False)
    (folder / "benchmarks.json").write_text(text + "\n")
    (folder / "benchmarks.md").write_text(report.as_markdown())


def _log(line: str) -> None:
    print(line, file=sys.stderr, flush=True)


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(prog="python -m tools.benchmarks", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"any of {', '.join(NAMES)}")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--tiny", action="store_true", help="use small swarms, as a smoke test")
    parser.add_argument("--out", type=Path, help="directory to write benchmarks.json and .md to")
    options = parser.parse_args()
    if unknown := [name for name in options.names if name not in NAMES]:
        parser.error(f"no benchmark {unknown[0]!r}; there are {', '.join(NAMES)}")
    origin = written_by(shlex.join([*parser.prog.split(), *sys.argv[1:]]))
    report = measure(options.names or NAMES, options.rounds, origin, tiny=options.tiny)
    print(report.as_markdown())
    out = options.out or (None if options.names or options.tiny else ROOT / "results")
    if out is not None:
        write(report, out)


if __name__ == "__main__":
    main()
