"""Compare the CPU time of everyday commands with that in another checkout.

    python -m tools.benchmarks.commands DIRECTORY [--rounds 5] [--only WORD]

The commands read the files of the README and the tutorial, a stack of eight services, or scenarios
with traffic. The two checkouts take turns, in new processes.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from tools.benchmarks.audit import get_child_cpu_seconds

ROOT = Path(__file__).parents[2]
COMMANDS = (
    "run outage.yaml",
    "sweep outage.yaml --seeds 1..10 --grid cluster.dispatcher_heartbeat=1s,3s,5s -j 1",
    "audit stack.yml --fix fixes.yml -j 1",
    "hunt outage.yaml --set expect=[] --seeds 1..20 -j 1",
    "init eight-services.yml && run scenario.yaml",
    "run requests",
    "run proxy",
    "sweep short-partition.yaml --seeds 10 -j 1",
    "sweep optional-cache.yaml --seeds 10 -j 1",
    # A sweep that fails does one more run, to save a bundle. This one passes with any model.
    "sweep optional-cache.yaml --seeds 10 -j 1 --set expect=[]",
)
DATA_FILES = ("first-answers/eight-services.yml", "short-partition.yaml", "optional-cache.yaml")


def measure(command: str, checkout: Path) -> float:
    """Run a command with the package of a checkout, and return its CPU time in seconds."""
    pages = "".join((ROOT / name).read_text("utf-8") for name in ("README.md", "docs/tutorial.md"))
    before = get_child_cpu_seconds()
    with TemporaryDirectory() as directory:
        for name, text in re.findall(r"```yaml\n# (\S+)\n(.*?)```", pages, re.DOTALL):
            Path(directory, name).write_text(text, encoding="utf-8")
        for name in DATA_FILES:
            shutil.copy(ROOT / "tests/data" / name, directory)
        for step in command.split(" && "):
            done = subprocess.run(
                [sys.executable, "-m", "simswarm", *step.split()],
                cwd=directory,
                env=os.environ | {"PYTHONPATH": str(checkout.resolve())},
                capture_output=True,
                text=True,
            )
            if done.returncode not in (0, 1):  # Only a pass and a failure are complete results.
                raise SystemExit(f"'{step}' ended with code {done.returncode}:\n{done.stderr}")
    return get_child_cpu_seconds() - before


def main() -> None:
    """Run the command."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("other", type=Path, help="the checkout to compare with")
    parser.add_argument("--rounds", type=int, default=5, help="runs of each command and checkout")
    parser.add_argument("--only", default="", help="measure the commands that contain this word")
    options = parser.parse_args()
    if not (options.other / "simswarm").is_dir():
        parser.error(f"expected a checkout of simswarm in {options.other}")
    for command in (command for command in COMMANDS if options.only in command):
        rounds = range(options.rounds)
        ratios = [measure(command, ROOT) / measure(command, options.other) for _ in rounds]
        print(f"{median(ratios):.2f} ({min(ratios):.2f}..{max(ratios):.2f})  {command}", flush=True)


if __name__ == "__main__":
    main()
