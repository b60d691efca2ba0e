"""Reports the results of mutation testing of the Raft implementation.

Run it with `python -m tools.benchmarks.mutation` or `make mutation`.

`mutmut run` changes one place in `simswarm/swarm/raft/` at a time and runs only the tests of Raft
until one fails. This program reads the results, and `survivors.toml` with the reason for each
change that no test noticed. It writes `build/reports/mutation-raft.{md,csv}`. It fails if a
survivor has no reason, a reason has no survivor, or a mutant was not tested.

    --list    only show the survivors without a reason

`mutmut run "simswarm.swarm.raft.log.*"` repeats some of the mutants. The others keep their verdict
as long as their function has the same number of mutants.
"""

from __future__ import annotations

import argparse
import csv
import json
import sys
import tomllib
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from importlib.metadata import version
from pathlib import Path

from tools.origin import REPORTS, written_by

ROOT = Path(__file__).resolve().parents[2]
MUTANTS = ROOT / "mutants" / "simswarm" / "swarm" / "raft"
REASONS = Path(__file__).with_name("survivors.toml")
TARGET = 97.0
KILLED, TIMED_OUT, SURVIVED, UNTRIED = "killed", "timed out", "survived", "not tried"
CUT_OFF = "cut off"
"""Ended by mutmut's time limit before all tests could have run on a busy machine: no verdict."""
SHORT = 20.0
"""Seconds; a mutant that timed out earlier was cut off."""
STATUS = {0: SURVIVED, 33: SURVIVED, 1: KILLED, 3: KILLED} | dict.fromkeys(
    (-24, -9, 24, 36, 152, 255), TIMED_OUT
)
"""Meaning of mutmut's exit codes; 33: no test ran the code. Any other code means no verdict."""


@dataclass(frozen=True)
class Mutant:
    """One change and its result."""

    file: str
    place: str
    before: str
    after: str
    status: str
    seconds: float

    @property
    def key(self) -> str:
        """The key in `survivors.toml`, which doesn't depend on the rest of the file."""
        return f"{self.place} | {self.before} | {self.after}"


def read(folder: Path = MUTANTS) -> Iterator[Mutant]:
    """Return all mutants that mutmut has made."""
    from mutmut.mutation.diff_apply import get_diff_for_mutant

    for path in sorted(folder.glob("*.py.meta")):
        notes = json.loads(path.read_text())
        seconds = notes.get("durations_by_key", {})
        for name, code in notes["exit_code_by_key"].items():
            status = STATUS.get(code, UNTRIED)
            if status == TIMED_OUT and (seconds.get(name) or 0.0) < SHORT:
                status = CUT_OFF
            before, after = changed(get_diff_for_mutant(name)) if status == SURVIVED else ("", "")
            file = path.name.removesuffix(".meta")
            took = seconds.get(name) or 0.0
            yield Mutant(file, place(name), before, after, status, took)


def completed(mutants: Sequence[Mutant], before: Sequence[Mapping[str, str]]) -> list[Mutant]:
    """Return these mutants; those not tested this time get their results from the last report."""
    known: dict[tuple[str, str], list[Mapping[str, str]]] = {}
    for row in before:
        known.setdefault((row["file"], row["function"]), []).append(row)
    count = Counter((mutant.file, mutant.place) for mutant in mutants)
    seen: Counter[tuple[str, str]] = Counter()
    found = []
    for candidate in mutants:
        function = candidate.file, candidate.place
        rows, at = known.get(function, []), seen[function]
        seen[function] += 1
        if candidate.status == UNTRIED and len(rows) == count[function]:
            row = rows[at]
            texts = row["before"], row["after"], row["status"]
            candidate = Mutant(candidate.file, candidate.place, *texts, float(row["seconds"]))
        found.append(candidate)
    return found


def place(name: str) -> str:
    """Convert `simswarm.swarm.raft.log.xǁLogǁmerge__mutmut_7` to `log.Log.merge`."""
    module, _, function = name.removeprefix("simswarm.swarm.raft.").partition(".")
    function = function.rpartition("__mutmut_")[0]
    function = function.removeprefix("x_").removeprefix("xǁ").replace("ǁ", ".")
    return f"{module}.{function}"


def changed(diff: str) -> tuple[str, str]:
    """Return the lines before and after a change from a unified diff."""
    lines = [line for line in diff.splitlines() if not line.startswith(("---", "+++"))]
    before = [line[1:].strip() for line in lines if line.startswith("-")]
    after = [line[1:].strip() for line in lines if line.startswith("+")]
    return " / ".join(before), " / ".join(after)


def reasons(path: Path = REASONS) -> dict[str, str]:
    """Return the reason for each survivor by its key."""
    listed = tomllib.loads(path.read_text())["reason"]
    return {key: entry["why"] for entry in listed for key in entry["mutants"]}


def faults(mutants: Sequence[Mutant], why: Mapping[str, str]) -> list[str]:
    """Return the problems with the list of reasons or with the mutmut run."""
    survivors = {mutant.key for mutant in mutants if mutant.status == SURVIVED}
    wrong = [f"survivor without a reason: {key}" for key in sorted(survivors - why.keys())]
    wrong += [f"reason without a survivor: {key}" for key in sorted(why.keys() - survivors)]
    untried = sum(mutant.status == UNTRIED for mutant in mutants)
    cut_off = sum(mutant.status == CUT_OFF for mutant in mutants)
    wrong += [f"{untried} mutants were not tried"] if untried else []
    return wrong + (
        [f"{cut_off} mutants hit mutmut's time limit too early: run them again"] if cut_off else []
    )


def share(mutants: Sequence[Mutant]) -> float:
    """Return the percentage of mutants that the tests detected, including by a timeout."""
    noticed = sum(mutant.status in (KILLED, TIMED_OUT) for mutant in mutants)
    return 100 * noticed / len(mutants)


def as_markdown(mutants: Sequence[Mutant], why: Mapping[str, str], tool: str) -> str:
    """Return the report; `tool` is the program that made the mutants."""
    minutes = sum(mutant.seconds for mutant in mutants) / 60
    count = Counter(mutant.status for mutant in mutants)
    lines = [
        "# Mutation testing of Raft",
        "",
        f"{written_by('make mutation')}, with {tool}: one location in `simswarm/swarm/raft/` is "
        "changed at a time, and the"
        " Raft tests alone are run (`setup.cfg`) until one fails.",
        "",
        f"- **{share(mutants):.1f} %** of {len(mutants)} mutants were detected (target"
        f" {TARGET:.0f} %): {count[KILLED]} by a failing test, {count[TIMED_OUT]} by a timeout.",
        f"- {count[SURVIVED]} survived; each is listed below with its reason.",
        *(
            [
                f"- {count[CUT_OFF]} more were cut off by the tool's time limit before all tests"
                " could have run. They count as undetected."
            ]
            if count[CUT_OFF]
            else []
        ),
        f"- The whole run took {minutes:.0f} minutes of wall-clock time, testing one mutant at a "
        "time.",
        "- The tool changes functions and methods: operators, numbers, strings, arguments,"
        " assignments, conditions, `return` and `break`. It skips decorated functions"
        " (here: properties, of which only `Raft.in_lease` contains logic), tables and"
        " defaults outside functions, annotations and docstrings.",
        "",
        "| file | mutants | failing test | timeout | survived | detected |",
        "| --- | ---: | ---: | ---: | ---: | ---: |",
    ]
    for file in sorted({mutant.file for mutant in mutants}):
        own = [mutant for mutant in mutants if mutant.file == file]
        count = Counter(mutant.status for mutant in own)
        lines.append(
            f"| `{file}` | {len(own)} | {count[KILLED]} | {count[TIMED_OUT]}"
            f" | {count[SURVIVED]} | {share(own):.1f} % |"
        )
    lines += ["", "## Survivors", ""]
    survivors = [mutant for mutant in mutants if mutant.status == SURVIVED]
    for reason in dict.fromkeys(why.values()):
        own = [mutant for mutant in survivors if why.get(mutant.key) == reason]
        if own:
            lines += [f"{reason}", ""]
            lines += [f"- `{mutant.place}`: `{mutant.before}` → `{mutant.after}`" for mutant in own]
            lines.append("")
    return "\n".join(lines)


def write(mutants: Sequence[Mutant], why: Mapping[str, str], tool: str, folder: Path) -> None:
    """Write the report as Markdown and CSV."""
    (folder / "mutation-raft.md").write_text(as_markdown(mutants, why, tool))
    with (folder / "mutation-raft.csv").open("w", newline="") as file:
        table = csv.writer(file, lineterminator="\n")
        table.writerow(["file", "function", "status", "seconds", "before", "after", "reason"])
        for mutant in mutants:
            reason = why.get(mutant.key, "") if mutant.status == SURVIVED else ""
            seconds = f"{mutant.seconds:.2f}"
            table.writerow(
                [
                    mutant.file,
                    mutant.place,
                    mutant.status,
                    seconds,
                    mutant.before,
                    mutant.after,
                    reason,
                ]
            )


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command."""
    parser = argparse.ArgumentParser(
        prog="python -m tools.benchmarks.mutation",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("--list", action="store_true", help="only show survivors without a reason")
    options = parser.parse_args(arguments)
    mutants, why = list(read()), reasons()
    if not mutants:
        print("there are no mutants: run `mutmut run` first", file=sys.stderr)
        return 2
    results = REPORTS / "mutation-raft.csv"
    if results.exists():
        with results.open(newline="") as file:
            mutants = completed(mutants, list(csv.DictReader(file)))
    wrong = faults(mutants, why)
    for line in wrong:
        print(line, file=sys.stderr)
    if not options.list:
        REPORTS.mkdir(parents=True, exist_ok=True)
        write(mutants, why, f"mutmut {version('mutmut')}", REPORTS)
        print(f"{share(mutants):.1f} % of {len(mutants)} mutants noticed")
    return 1 if wrong or share(mutants) < TARGET else 0


if __name__ == "__main__":
    sys.exit(main())
