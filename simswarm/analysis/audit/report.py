"""The result of an audit: its findings with their fixes, its assumptions, and its JSON."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from simswarm.analysis.audit.checks import FOR_GOOD, SEVERITIES, Observations, Severity, loss
from simswarm.analysis.audit.experiments import Crash, Experiment, Patch, Release, Setup
from simswarm.analysis.audit.findings import Finding
from simswarm.analysis.audit.fixes import Changes
from simswarm.analysis.audit.profiles import Profile
from simswarm.analysis.audit.storage import as_written
from simswarm.runner.results.result import Json
from simswarm.scenario.guesses import guess_lines
from simswarm.swarm.base.words import plural

COLUMNS = ("a node dies", "patch all nodes", "deploy", "broken release")


class Cell(NamedTuple):
    """The worst effect of one kind of experiment on one service."""

    seconds: float
    has_lost_data: bool


@dataclass(frozen=True)
class Fix:
    """A proposal that was tried, together with the others."""

    words: str
    changes: Changes
    left: Finding | None
    """The finding that remains with it; None if it is gone."""
    left_by_override: Finding | None
    """The finding that remains until the user has written `changes.by_hand`."""
    price: tuple[str, ...]

    @property
    def holds(self) -> bool:
        """True if the finding is gone with it."""
        return self.left is None


@dataclass(frozen=True)
class Entry:
    """A finding, and what to do about it."""

    finding: Finding
    fix: Fix | None
    advice: str
    """If there is no fix: the reason, or what only the user can do."""
    accepted: str
    """The user's reason to accept it; empty if it isn't accepted."""
    is_new: bool
    """False if the older stack has it too."""

    @property
    def file_name(self) -> str:
        """The name for its scenario."""
        return "-".join(filter(None, self.finding.key)) + ".yaml"

    def fails(self, limit: Severity) -> bool:
        """Return True if it is new, not accepted, and at least as bad as a severity."""
        is_bad = SEVERITIES.index(self.finding.severity) <= SEVERITIES.index(limit)
        return is_bad and self.is_new and not self.accepted


@dataclass(frozen=True, repr=False)
class Report:
    """The result of an audit."""

    name: str
    profiles: Mapping[str, Profile]
    entries: tuple[Entry, ...]
    """The worst first."""
    assumed: tuple[str, ...]
    unchecked: tuple[str, ...]
    """The services and experiments without a result, each with the reason."""
    effects: Mapping[str, Mapping[str, Cell]]
    """By service and by one of `COLUMNS`."""
    changes: Changes
    """All fixes together."""
    version: str | None
    """The stack's `version`."""
    runs: int
    is_interrupted: bool

    @property
    def findings(self) -> list[Finding]:
        """The findings, the worst first."""
        return [entry.finding for entry in self.entries]

    def __repr__(self) -> str:
        return f"<Audit of {self.name}: {self.counts()}>"

    def counts(self) -> str:
        """Count the findings: `1 data, 3 outages, 1 blip`."""
        found = [entry.finding.severity for entry in self.entries if not entry.accepted]
        plurals = {"data": "data"}
        parts = [
            plural(found.count(one), one, plurals.get(one, ""))
            for one in SEVERITIES
            if one in found
        ]
        if accepted := len(self.entries) - len(found):
            parts.append(f"{accepted} accepted")
        unchecked = [f"{len(self.unchecked)} not checked"] if self.unchecked else []
        return ", ".join((*(parts or ["no findings"]), *unchecked))

    def to_json(self, folder: Path | None = Path()) -> Json:
        """Return the report as `docs/how-to/audit.md` describes it; `folder` has its scenarios."""
        return {
            "findings": [self._entry_json(entry, folder) for entry in self.entries],
            "assumed": list(self.assumed),
            "unchecked": list(self.unchecked),
            "interrupted": self.is_interrupted,
            "runs": self.runs,
        }

    def _entry_json(self, entry: Entry, folder: Path | None) -> Json:
        finding = entry.finding
        return {
            "severity": finding.severity,
            "check": finding.check,
            "service": finding.service,
            "file": finding.place.file,
            "line": finding.place.line,
            "message": f"{finding.message}: {finding.cause}",
            "seconds": round(finding.seconds, 1) if 0 < finding.seconds < FOR_GOOD else None,
            "guesses": list(finding.guesses),
            "scenario": None if folder is None else str(folder / entry.file_name),
            "fix": None if entry.fix is None else self._fix_json(entry.fix),
            "advice": entry.advice or None,
            "accepted": entry.accepted or None,
            "new": entry.is_new,
        }

    def _fix_json(self, fix: Fix) -> Json:
        changes = fix.changes
        return {
            "text": fix.words,
            "override": _stack_file(changes.override, self.version),
            "by_hand": _stack_file(changes.by_hand, changes.version) if changes.by_hand else None,
            "labels": [pin.label for pin in changes.pins],
            "holds": fix.holds,
            "left": fix.left and fix.left.message,
            "price": "; ".join(fix.price),
        }


def _stack_file(services: Mapping[str, Json], version: str | None) -> Json:
    return ({} if version is None else {"version": version}) | {"services": dict(services)}


def effects(setup: Setup, observations: Observations) -> dict[str, dict[str, Cell]]:
    """Return for each service the worst effect of each kind of experiment."""
    found: dict[str, dict[str, Cell]] = {name: {} for name in setup.profiles}
    for experiment, seen in observations.items():
        column = _column(experiment)
        for name, effect in seen.services.items() if column and not seen.doubt else ():
            worst = found[name].get(column, Cell(0, False))
            has_lost_data = worst.has_lost_data or effect.has_lost_data
            found[name][column] = Cell(max(worst.seconds, loss(effect)), has_lost_data)
    return found


def _column(experiment: Experiment) -> str:
    match experiment:
        case Crash(domain=None):
            return COLUMNS[0]
        case Patch():
            return COLUMNS[1]
        case Release(kind="good", listen=None):
            return COLUMNS[2]
        case Release(kind="broken"):
            return COLUMNS[3]
    return ""


def assumptions(setup: Setup, left_out: Mapping[str, str]) -> Iterator[str]:
    """Yield what an audit takes for granted, with the keys that correct it."""
    subject, profiles = setup.subject, setup.profiles.values()
    cluster = subject.scenario.cluster
    if not subject.is_cluster_known:
        size = f"{plural(cluster.managers, 'manager')} and {plural(cluster.workers, 'worker')}"
        yield f"{size} with room for the stack; --on or --from-swarm checks your own"
    yield from guess_lines(map(str, subject.guesses))
    if not all(one.is_start_time_known for one in profiles):
        yield "a server listens 2 s after its start (images.IMAGE.listen)"
    if unreached := [one.name for one in profiles if one.route is None]:
        names = ", ".join(unreached)
        yield f"ranked last, since no call to them was found: {names} (applications.SERVICE.calls)"
    if proxied := [one.name for one in profiles if one.has_unknown_proxy]:
        yield (
            f"the proxy of {', '.join(proxied)} uses the virtual IP. One that polls the managers, "
            "as Traefik does by default, loses more requests: audit its stack file too"
        )
    if left_out:
        listed = ", ".join(f"{name} ({why})" for name, why in left_out.items())
        yield f"not meant to run all the time, and left out: {listed}"
    for members in dict.fromkeys(one.quorum for one in profiles if one.quorum):
        if not any(name in subject.scenario.applications for name in members):
            yield f"{', '.join(members)}: a majority must run (applications.SERVICE.state)"
    if folders := dict.fromkeys(
        as_written(path) for one in profiles for path in one.storage.doubtful
    ):
        yield f"shared, or without data: {', '.join(folders)} (applications.SERVICE.state)"
    if bare := [profile.name for profile in profiles if _may_lose_state(profile)]:
        yield f"may start empty, having no volume: {', '.join(bare)} (applications.SERVICE.state)"


def _may_lose_state(profile: Profile) -> bool:
    """Return True if a deploy erases whatever state a server has, and no finding says so."""
    storage = profile.storage
    if storage.has_data_mount or storage.is_database or storage.lacks_volume:
        return False
    return profile.may_hold_state and (storage.is_store or profile.route is not None)
