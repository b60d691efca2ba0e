"""Repeats a published experiment, and compares its results with the published results.

    python -m tools.papers swim --out results/papers
    python -m tools.papers lifeguard --alpha 2 4 --beta 2 6 --configs lifeguard
    python -m tools.papers raft --timeouts 12-24 25-50

The defaults are the paper's parameters. A journal records finished runs, so the same command
resumes after Ctrl-C, and a larger sample reuses a smaller one.
"""

from __future__ import annotations

import argparse
import shlex
import sys
from pathlib import Path

from simswarm.runner.results.journal import lock_directory
from simswarm.swarm.base.errors import SimswarmError
from tools.origin import written_by
from tools.papers import demers, elections, lifeguard, networkdb, swim
from tools.papers.experiment import Runs

EXPERIMENTS = {
    "swim": (swim.add_options, swim.report),
    "lifeguard": (lifeguard.add_options, lifeguard.report),
    "demers": (demers.add_options, demers.report),
    "raft": (elections.RAFT.add_options, elections.RAFT.report),
    "refloated": (elections.REFLOATED.add_options, elections.REFLOATED.report),
    "networkdb": (networkdb.add_options, networkdb.report),
}


def main(arguments: list[str]) -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(
        "python -m tools.papers",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    commands = parser.add_subparsers(dest="paper", required=True)
    for name, (add_options, _) in EXPERIMENTS.items():
        command = commands.add_parser(name, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
        add_options(command)
        command.add_argument("--out", type=Path, help="also write the page into this directory")
        command.add_argument(
            "--journal",
            type=Path,
            default=Path(".simswarm/papers"),
            help="directory of the journal",
        )
        command.add_argument("--fresh", action="store_true", help="discard the recorded runs")
    options = parser.parse_args(arguments)
    _, report = EXPERIMENTS[options.paper]
    folder = options.journal / options.paper
    try:
        with lock_directory(folder):
            runs = Runs(folder, fresh=options.fresh)
            title, *parts = report(options, runs)
    except SimswarmError as error:
        parser.error(error.message)
    except KeyboardInterrupt:
        print("interrupted; run the same command to resume", file=sys.stderr)
        return 130
    origin = written_by(f"{parser.prog} {shlex.join(arguments)}")
    origin += f" in {runs.cpu:.0f} CPU seconds."
    page = "\n\n".join([title, origin, *parts])
    print(page)
    if options.out is not None:
        options.out.mkdir(parents=True, exist_ok=True)
        (options.out / f"{options.paper}.md").write_text(page + "\n")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
