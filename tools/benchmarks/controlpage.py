"""Formats the control section of a detection-power page: hunts of the code without planted bugs.

The section lists false alarms and the faults that occurred. The hunts are run by `detection.py`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field

from simswarm.hunt.raft.run import NOT_RECOVERABLE, PASSED, UNKNOWN
from tools.benchmarks.catalogues import Catalogue
from tools.benchmarks.journal import Journal
from tools.benchmarks.survival import upper_bound

SECOND = 1_000_000_000


@dataclass
class Hunts:
    """Totals over the control hunts of one profile."""

    runs: int = 0
    cpu: float = 0.0
    steps: int = 0
    simulated: int = 0
    verdicts: dict[str, int] = field(default_factory=dict)
    alarms: int = 0

    def add(self, line: Mapping[str, object]) -> None:
        """Add a line of the journal."""
        self.runs += int(str(line["runs"]))
        self.cpu += float(str(line["cpu"]))
        self.steps += int(str(line["steps"]))
        self.simulated += int(str(line["simulated"]))
        alarms, verdicts = line["alarms"], line["verdicts"]
        assert isinstance(alarms, list)
        assert isinstance(verdicts, dict)
        self.alarms += len(alarms)
        for name, count in verdicts.items():
            self.verdicts[name] = self.verdicts.get(name, 0) + count


@dataclass
class Control:
    """All hunts of a catalogue's control targets, by profile."""

    catalogue: Catalogue
    profiles: dict[str, Hunts] = field(default_factory=dict)
    seen: dict[str, int] = field(default_factory=dict)
    """Kind of fault or probe → number of hunts in which it occurred."""
    alarms: list[str] = field(default_factory=list)

    @staticmethod
    def of(journal: Journal, catalogue: Catalogue) -> Control:
        """Read a catalogue's hunts from the journal."""
        control = Control(catalogue)
        for line in journal.of("control"):
            if line["profile"] not in catalogue.control:
                continue
            control.profiles.setdefault(line["profile"], Hunts()).add(line)
            for name, count in line["counters"].items():
                control.seen[name] = control.seen.get(name, 0) + count
            for seed, invariant, message in line["alarms"]:
                control.alarms.append(f"{line['profile']}, seed {seed}: {invariant}: {message}")
        return control

    @property
    def runs(self) -> int:
        """The number of all hunts of the correct code."""
        return sum(hunts.runs for hunts in self.profiles.values())

    def problems(self) -> list[str]:
        """Return the false alarms, and the faults and probes that never occurred."""
        if not self.runs:
            return []
        wanted = (*self.catalogue.faults, *self.catalogue.probes)
        never = [name for name in wanted if not self.seen.get(name)]
        return [f"false alarm: {alarm}" for alarm in self.alarms] + [
            f"never seen in {self.runs:,} hunts of the correct code: {name}" for name in never
        ]

    def summary(self) -> list[str]:
        """Return a line for the top of the page."""
        if not self.runs:
            return ["- the correct code was not hunted yet."]
        bound = upper_bound(len(self.alarms), self.runs)
        cpu = sum(hunts.cpu for hunts in self.profiles.values())
        return [
            f"- the correct code: **false alarms: {len(self.alarms)} in {self.runs:,} hunts** over "
            f"all profiles: below {bound:.1e} per hunt (95 %). A hunt takes "
            f"{1000 * cpu / self.runs:.1f} ms of CPU."
        ]

    def page(self) -> list[str]:
        """Return the tables of hunts, and of the faults that occurred."""
        if not self.runs:
            return []
        lines = [
            "### The correct code",
            "",
            "| profile | hunts | violations | passed | not recoverable | unknown | CPU ms per hunt "
            "| steps per hunt | simulated s per CPU s |",
            "| --- | ---: | ---: | ---: | ---: | ---: | ---: | ---: | ---: |",
        ]
        for profile, hunts in self.profiles.items():
            verdicts = [hunts.verdicts.get(name, 0) for name in (PASSED, NOT_RECOVERABLE, UNKNOWN)]
            cells = [
                profile,
                f"{hunts.runs:,}",
                str(hunts.alarms),
                *(f"{count:,}" for count in verdicts),
                f"{1000 * hunts.cpu / hunts.runs:.1f}",
                f"{hunts.steps / hunts.runs:,.0f}",
                f"{hunts.simulated / SECOND / hunts.cpu:,.0f}",
            ]
            lines.append("| " + " | ".join(cells) + " |")
        lines += [f"- {alarm}" for alarm in self.alarms]
        return [*lines, "", *self._coverage()]

    def _coverage(self) -> list[str]:
        lines = [
            "### Faults and probes in these hunts",
            "",
            "The number of hunts in which each kind of fault took effect, and in which each probe "
            "was true at least once. No count may be zero.",
            "",
            "| fault | hunts | | probe | hunts |",
            "| --- | ---: | --- | --- | ---: |",
        ]
        both = (self.catalogue.faults, self.catalogue.probes)
        for at in range(max(map(len, both))):
            row = []
            for names in both:
                name = names[at] if at < len(names) else ""
                row += [name, self._times(name)]
            lines.append(f"| {row[0]} | {row[1]} | | {row[2]} | {row[3]} |")
        return [*lines, ""]

    def _times(self, name: str) -> str:
        return "" if not name else f"{self.seen[name]:,}" if self.seen.get(name) else "**0**"
