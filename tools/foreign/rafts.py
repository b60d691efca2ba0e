"""Fuzzes our two Raft servers: `python -m tools.foreign.rafts alarms|mistakes [RUNS]`.

alarms     RUNS (1,000) runs of the correct ones, a tenth of them with many commands
mistakes   the run in which each planted mistake is found

Both are tested with all kinds of faults. The TCP server exposes a view of its state to the checks;
the Maelstrom server cannot.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable
from pathlib import Path

from simswarm import lab
from tools.foreign.server import CORRECT, MISTAKES
from tools.foreign.tcp_member import tcp_member

PROGRAMS = ("tcp", "maelstrom")
SCRIPT = Path(__file__).with_name("maelstrom_raft.py")
COMMANDS = 200


def hunt(program: str, version: str, seeds: Iterable[int], commands: int | None) -> lab.Report:
    return lab.hunt(
        tcp_member(version) if program == "tcp" else lab.maelstrom(SCRIPT, version),
        seeds=seeds,
        max_election_timeout=400,
        assumes=lab.Assumes(crash="power", clocks="wrong"),
        clients=lab.Clients(("read", "write", "cas"), commands=commands),
        budget=0,
    )


def alarms(runs: int) -> bool:
    reports = []
    for program in PROGRAMS:
        for seeds, commands in ((range(runs // 10), COMMANDS), (range(runs // 10, runs), None)):
            reports.append(hunt(program, CORRECT, seeds, commands))
            print(reports[-1], flush=True)
    return all(report.held for report in reports)


def mistakes(runs: int) -> bool:
    missed = 0
    for program in PROGRAMS:
        for mistake in MISTAKES:
            report = hunt(program, mistake, range(runs), None)
            kind = report.findings[0].kind if report.findings else "NOT FOUND"
            print(f"{program:<10} {mistake:<9} run {report.runs:>4}  {kind}", flush=True)
            missed += not report.findings
    return not missed


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("measurement", choices=("alarms", "mistakes"))
    parser.add_argument("runs", type=int, nargs="?", default=1000)
    asked = parser.parse_args()
    sys.exit(not (alarms if asked.measurement == "alarms" else mistakes)(asked.runs))
