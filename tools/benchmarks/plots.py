"""Time each kind of a sweep's plot, with 100 and with 10,000 runs.

    python -m tools.benchmarks.plots

The large sweep repeats the rows of the small one under further seeds.
"""

from __future__ import annotations

import subprocess
import sys
import time
from pathlib import Path
from tempfile import TemporaryDirectory

from simswarm.report.plots.figure import read_csv, write_csv

SWEEP = "leader-crash --seeds 5 --grid cluster.managers=3,5,7,9 --grid cluster.workers=1,2,3,4,5"
PLOTS = {
    "ecdf": "",
    "band": "--by workers",
    "phases": "",
    "grid": "",
    "tradeoff": "--metric converged --metric leader_elected",
}


def main() -> None:
    """Run the command."""
    with TemporaryDirectory() as folder:
        simswarm = [sys.executable, "-m", "simswarm"]
        subprocess.run([*simswarm, "sweep", *SWEEP.split(), "--out", folder, "-q"], check=False)
        table = Path(folder, "runs.csv")
        rows = read_csv(table)
        for copies in (1, 100):
            repeated = [
                row | {"seed": str(int(row["seed"]) + 5 * copy)}
                for row in rows
                for copy in range(copies)
            ]
            write_csv(table, list(rows[0]), repeated)
            for kind, options in PLOTS.items():
                command = [*simswarm, "plot", folder, "--kind", kind, *options.split()]
                start = time.perf_counter()
                subprocess.run(command, check=True, capture_output=True)
                print(f"{kind:<9} {len(repeated):>6,} runs  {time.perf_counter() - start:.1f} s")


if __name__ == "__main__":
    main()
