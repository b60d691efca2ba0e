"""Counts the source files that a reader crosses to follow two flows of `ARCHITECTURE.md`.

    python -m tools.benchmarks.walks [--list]

A file counts if one of its functions runs during the flow, in a swarm of three managers and two
workers. Only the protocol and the docker client count, not the simulator or the invariants.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import simswarm
from simswarm.swarm.model.objects import TaskState

ROOT = Path(simswarm.__file__).parent
PACKAGES = ("swarm", "docker")


@contextmanager
def recording(files: list[str]) -> Iterator[None]:
    """Add the files whose functions run in this block to a list."""
    called: set[str] = set()
    sys.setprofile(lambda frame, event, _: event == "call" and called.add(frame.f_code.co_filename))
    try:
        yield
    finally:
        sys.setprofile(None)
    paths = [path.relative_to(ROOT) for path in map(Path, called) if path.is_relative_to(ROOT)]
    files += sorted(str(path) for path in paths if path.parts[0] in PACKAGES)


def walks() -> dict[str, list[str]]:
    """Return the files of each flow."""
    swarm = simswarm.Cluster(managers=3, workers=2)
    swarm.drain("managers")

    def wait_for_running(count: int) -> None:
        while sum(task.status.state is TaskState.RUNNING for task in swarm.tasks()) < count:
            swarm.advance("100ms")

    create: list[str] = []
    with recording(create):
        swarm.docker("service create --detach --name web nginx")
        wait_for_running(1)
    crash: list[str] = []
    with recording(crash):
        swarm.crash("running(web)")
        wait_for_running(2)  # the managers never learn that the first task has ended
    return {"service create until the task runs": create, "crash until the replacement runs": crash}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tools.benchmarks.walks", description=__doc__)
    parser.add_argument("--list", action="store_true", help="also print the files")
    args = parser.parse_args()
    for flow, files in walks().items():
        print(f"{flow}: {len(files)} files", *(files if args.list else ()), sep="\n  ")


if __name__ == "__main__":
    main()
