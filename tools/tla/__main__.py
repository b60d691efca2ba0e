"""Run a scenario, and write its Raft events with the TLA+ specification to check them against.

python -m tools.tla leader-crash raft-trace
cd raft-trace && java -cp tla2tools.jar tlc2.TLC -difftrace RaftTrace
"""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

from simswarm.scenario.grammar.durations import parse_duration_value
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.shipped import find_scenario
from simswarm.swarm.base.errors import SimswarmError
from tools.tla.export import record_raft_events, write_modules


def main(arguments: list[str] | None = None) -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(
        prog="python -m tools.tla",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("scenario", help="a file, or the name of a shipped scenario")
    parser.add_argument("folder", type=Path, help="the directory for the TLA+ modules")
    parser.add_argument("--seed", type=int, help="default: the scenario's seed")
    parser.add_argument("--until", type=parse_duration_value, metavar="TIME", help="such as 60s")
    options = parser.parse_args(arguments)
    settings = {} if options.seed is None else {"seed": options.seed}
    try:
        scenario = load_scenario(find_scenario(options.scenario), settings, runnable=True)
        recording = record_raft_events(scenario, options.until)
    except SimswarmError as error:
        parser.error(str(error))
    write_modules(options.folder, recording.events, recording.members, scenario.name)
    print(f"{options.folder}: {len(recording.events)} Raft events, and the specification")
    return 0


if __name__ == "__main__":
    sys.exit(main())
