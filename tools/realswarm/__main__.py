"""Records a real swarm of six engines.

    python -m tools.realswarm [NAME …] [--runs 3] [--out tests/data/recordings]

Needs root and a Docker engine on this machine, and about a minute and a half per run of a
situation. Then `python -m tools.fidelity` compares the simulation with the recordings.
"""

from __future__ import annotations

import argparse
import gzip
import tempfile
from pathlib import Path

import msgspec

from tools.realswarm.bed import TestBed
from tools.realswarm.situations import SITUATIONS, RecordedSwarm
from tools.realswarm.watching import Record, Watcher

ROOT = Path(__file__).resolve().parents[2]


def record(bed: TestBed, name: str, runs: int) -> list[Record]:
    """Record some runs of one situation, each in a new swarm."""
    records = []
    for run in range(1, runs + 1):
        bed.form()
        watcher = Watcher(bed, run)
        SITUATIONS[name](RecordedSwarm(watcher))
        seen = watcher.end()
        print(f"{name}, run {run}: {len(seen)} records in {watcher.now():.0f} s", flush=True)
        records += seen
    return records


def main() -> None:
    """Record the named situations, or all."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(SITUATIONS))
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--out", type=Path, default=ROOT / "tests" / "data" / "recordings")
    chosen = parser.parse_args()
    unknown = set(chosen.names) - set(SITUATIONS)
    if unknown:
        parser.error(f"no situation of this name: {', '.join(sorted(unknown))}")
    encode = msgspec.json.Encoder().encode
    with tempfile.TemporaryDirectory() as folder:
        bed = TestBed(Path(folder))
        try:
            bed.up()
            for name in chosen.names or SITUATIONS:
                lines = [encode(entry) + b"\n" for entry in record(bed, name, chosen.runs)]
                whole = gzip.compress(b"".join(lines), mtime=0)
                (chosen.out / f"{name}.jsonl.gz").write_bytes(whole)
        finally:
            bed.down()


if __name__ == "__main__":
    main()
