"""Measures how many random changes to the swarm its hunts find.

    python -m tools.benchmarks.random_bugs hunt DIR [--commit HEAD] [-j 2]
        hunt each change of the published sample; resumes after an interruption
    python -m tools.benchmarks.random_bugs hunt DIR --sample training --size 70 --budget 8
        the sample to study when you improve checks and generators
    python -m tools.benchmarks.random_bugs hunt DIR --sample found --drawn-from COMMIT
        hunt the found changes of results/detection-power.csv again, such as after deleting a check
    python -m tools.benchmarks.random_bugs list DIR [--verdict unseen]
        the counts, and the changes with one verdict
    python -m tools.benchmarks.random_bugs show DIR KEY
        the place where an unseen change first alters a trace
    python -m tools.benchmarks.random_bugs page DIR
        write results/detection-power.{md,csv}

Only committed code is measured. The published sample predicts the detection of unknown bugs only
as long as it has not been used to improve the hunt.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import get_args

from simswarm.swarm.base.errors import FailedPrecondition
from tools.benchmarks.random_bugs import page
from tools.benchmarks.random_bugs.changes import SAMPLES
from tools.benchmarks.random_bugs.listing import first_difference, listing
from tools.benchmarks.random_bugs.measurement import FOUND, Plan, measure, read
from tools.benchmarks.random_bugs.trials import Verdict
from tools.origin import ROOT


def main(arguments: Sequence[str]) -> int:
    """Run the command."""
    options = _parser().parse_args(arguments)
    try:
        match options.command:
            case "list":
                print(listing(read(options.folder), options.verdict))
            case "page":
                page.write(read(options.folder), options.out)
            case _ if options.exports is None:
                return _repeat_in_export(_plan(options), arguments)
            case "show":
                root = options.exports / _plan(options).commit
                print(first_difference(read(options.folder), options.key, root))
            case "hunt":
                plan = _plan(options)
                root, origin = options.exports / plan.commit, options.exports / plan.drawn_from
                measure(plan, root, origin, options.folder, options.jobs)
                print(listing(read(options.folder), None))
    except FailedPrecondition as error:
        print(f"random_bugs: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        if options.exports is None:  # the process in the export gets Ctrl-C, too
            print("random_bugs: interrupted; run the same command to resume", file=sys.stderr)
        return 130
    return 0


def _plan(options: argparse.Namespace) -> Plan:
    if options.command == "show":
        return read(options.folder).plan
    commits = _resolve(options.commit), _resolve(options.drawn_from or options.commit)
    return Plan(*commits, options.sample, options.size, options.budget)


def _resolve(revision: str) -> str:
    command = ["git", "rev-parse", "--verify", "--quiet", f"{revision}^{{commit}}"]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise FailedPrecondition(f"commit '{revision}' was not found in {ROOT}")
    return done.stdout.strip()


def _repeat_in_export(plan: Plan, arguments: Sequence[str]) -> int:
    """Run the command again in a process that imports the simswarm of the plan's commit."""
    with TemporaryDirectory() as exports:
        for commit in {plan.commit, plan.drawn_from}:
            archive = ["git", "archive", f"--prefix={commit}/", commit, "simswarm", "scenarios"]
            tar = subprocess.check_output(archive, cwd=ROOT)
            subprocess.run(["tar", "-x", "-C", exports], input=tar, check=True)
        path = os.pathsep.join([str(Path(exports, plan.commit)), str(ROOT)])
        command = [sys.executable, "-P", "-m", __package__, "--exports", exports, *arguments]
        return subprocess.run(
            command, env=os.environ | {"PYTHONPATH": path}, check=False
        ).returncode


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m tools.benchmarks.random_bugs",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--exports", type=Path, help=argparse.SUPPRESS)
    commands = parser.add_subparsers(dest="command", required=True)
    hunt, listed, show, pages = map(commands.add_parser, ("hunt", "list", "show", "page"))
    for command in (hunt, listed, show, pages):
        command.add_argument("folder", type=Path, help="the directory of the journal")
    hunt.add_argument("--commit", default="HEAD", help="the commit to measure")
    hunt.add_argument("--drawn-from", help="the commit to draw the sample from (default: --commit)")
    hunt.add_argument("--sample", choices=(*SAMPLES, FOUND), default=SAMPLES[0])
    hunt.add_argument("--size", type=int, default=152, help="the number of changes")
    hunt.add_argument("--budget", type=float, default=30.0, help="CPU seconds for each change")
    hunt.add_argument("-j", "--jobs", type=int, default=1, help="number of worker processes")
    listed.add_argument("--verdict", choices=get_args(Verdict))
    show.add_argument("key", help="the key of a change, as printed by `list`")
    pages.add_argument("--out", type=Path, default=ROOT / "results")
    return parser


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
