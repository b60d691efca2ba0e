"""Hunts of managers alone as scenario files that a person can read, change and run again.

    simswarm: 1
    name: r06-swarm-78
    seed: 2754
    cluster: {managers: 5, workers: 0, network: perfect, raft: {tick: 50ms, election_tick: 4}}
    events:
    - {at: 500ms, crash: leader, for: 600ms}
    - {at: 700ms, crash: {target: all, on: vote}, for: 50ms}
    x-hunt:
      violated: leader completeness
      mutant: R06
      fault_phase: 1500ms

`cluster` and `events` mean the same as in every scenario. `x-hunt` holds the rest: the load, the
recovery phase and the planted bug. Defaults are left out.

Invariants:
    I1. `read(write(finding))` gives the same run as `finding`.
    I2. Whatever the input, `read` returns a `Finding` or raises `ScenarioErrors`.
    I3. Every problem has its place in the file.

Not here: the meaning of the fields (`plan.py`), events one by one (`planevents.py`).
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cache
from operator import attrgetter, itemgetter
from pathlib import Path as FilePath
from typing import Annotated, Any

import msgspec
from pydantic import ValidationError, create_model

from simswarm.files.problems import Problem, ScenarioErrors, did_you_mean, sorted_problems
from simswarm.files.yamltext import Path
from simswarm.hunt.mutants import MUTANTS
from simswarm.hunt.planevents import (
    ENDS,
    Timeline,
    Unplayable,
    event_of,
    faults_of,
    fields_of,
    milliseconds,
    span,
    unit_of,
)
from simswarm.hunt.raft.plan import Fault, Plan
from simswarm.scenario.grammar.durations import signed_duration
from simswarm.scenario.grammar.forms import CustomSyntax, FrozenModel, describe, invalid
from simswarm.scenario.grammar.quantities import AnyText, Flag, Integer
from simswarm.scenario.loading.load import load_scenario
from simswarm.scenario.loading.write import as_file, flow
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.model.cluster import Network
from simswarm.scenario.text.translate import Translator
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import Value, replace

HUNT = "x-hunt"
NETWORKS = ("perfect", "lan")
"""Networks that the public format has, too, with the same meaning."""
IN_CLUSTER = ("members", "tick", "election_ticks", "pre_vote", "check_quorum")
"""Fields of a plan that `cluster` holds."""
SETTABLE = ("managers", "workers", "network", "raft")
RAFT = ("tick", "election_tick", "pre_vote", "check_quorum")
SWARM_ONLY = ("stack", "images", "traffic", "nemesis", "expect", "sweep", "until")
"""Parts of a scenario that managers alone have no use for."""


class Finding(Value, frozen=True):
    """A plan and its result."""

    plan: Plan
    violated: str = ""
    """The violated invariant; empty: none, or it is not known."""
    mutant: str = ""
    """The planted bug; empty: none."""
    name: str = "hunt"
    title: str = ""


# ── writing ──────────────────────────────────────────────────────────────────────────────────


def write(finding: Finding) -> str:
    """Return the file's text."""
    plan = finding.plan
    data: dict[str, Any] = {"simswarm": 1, "name": finding.name}
    if finding.title:
        data["title"] = finding.title
    data |= {"seed": plan.seed, "cluster": _cluster(plan)}
    hunt = {name: value for name in ("violated", "mutant") if (value := getattr(finding, name))}
    if plan.faults:
        data["events"] = [event_of(fault, plan.names) for fault in plan.faults]
    return as_file(data | {HUNT: hunt | _hunt_settings(plan)})


def in_words(fault: Fault, plan: Plan) -> str:
    """Return one fault as it stands in the file."""
    return flow(event_of(fault, plan.names))


def _hunt_settings(plan: Plan) -> dict[str, Any]:
    """Return what `x-hunt` says about a plan besides its faults."""
    known = ("seed", "faults", *IN_CLUSTER, *(["network"] if plan.network in NETWORKS else []))
    fields = fields_of(replace(plan, faults=()), full=("network",))
    return {name: value for name, value in fields.items() if name not in known}


def _cluster(plan: Plan) -> dict[str, Any]:
    raft: dict[str, Any] = {"tick": span(plan.tick)}
    raft["election_tick"] = plan.election_ticks
    if plan.pre_vote:
        raft["pre_vote"] = True
    if not plan.check_quorum:
        raft["check_quorum"] = False
    # a network that only hunts have is named under x-hunt
    network = plan.network if plan.network in NETWORKS else NETWORKS[0]
    return {"managers": plan.members, "workers": 0, "network": network, "raft": raft}


# ── reading ──────────────────────────────────────────────────────────────────────────────────


def read(source: str | FilePath, settings: Mapping[str, Any] | None = None) -> Finding:
    """Read a hunt's file.

    Args:
        source: Its path, or its text.
        settings: Values to put in place of the file's, by path.

    Raises:
        ScenarioErrors: it can't be played; with every error there is.
    """
    return finding_of(load_scenario(source, settings))


def finding_of(scenario: Scenario) -> Finding:
    """Convert a hunt's scenario to its plan.

    Raises:
        ScenarioErrors: it can't be played; with every error there is.
    """
    reader = _Reader(scenario)
    finding = reader.finding()
    if finding is None:
        raise ScenarioErrors(sorted_problems(reader.problems))
    return finding


def check(source: str | FilePath, settings: Mapping[str, Any] | None = None) -> list[Problem]:
    """Return every error in a hunt's file."""
    try:
        read(source, settings)
    except ScenarioErrors as errors:
        return list(errors.problems)
    return []


def _milliseconds(value: object) -> int:
    whole, rest = divmod(signed_duration(value), MILLISECOND)
    if rest:
        raise invalid("E105", "a hunt counts in whole milliseconds")
    return whole


def _percent(value: object) -> int:
    text = str(value).strip()
    number = text.removesuffix("%").strip()
    if not text.endswith("%") or not number.removeprefix("-").isdecimal():
        raise invalid("E111", "a percentage is a whole number with a %, such as 5%")
    return int(number)


_UNITS: dict[str, Any] = {
    "Milliseconds": Annotated[int, CustomSyntax(_milliseconds, None, {})],
    "Percent": Annotated[int, CustomSyntax(_percent, None, {})],
}
_TYPES: dict[Any, Any] = {
    int: Integer,
    bool: Flag,
    str: AnyText,
    tuple[str, ...]: tuple[AnyText, ...],
}


@cache
def _settings_model() -> type[FrozenModel]:
    """Return the model of the fields of a plan that `x-hunt` holds."""
    fields: dict[str, Any] = {}
    for field in msgspec.structs.fields(Plan):
        if field.name not in ("faults", "seed", *IN_CLUSTER):
            unit = _UNITS.get(unit_of(Plan, field.name))
            fields[field.name] = (unit or _TYPES.get(field.type, field.type), field.default)
    return create_model("Plan", __base__=FrozenModel, **fields)


class _Reader:
    """One file being read."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._document = scenario.document
        self._hunt = scenario.hunt or {}
        self.problems: list[Problem] = []

    def finding(self) -> Finding | None:
        """Return the plan with everything else in the file; None if there is an error."""
        scenario = self._scenario
        self._only_managers()
        settings = dict(self._hunt)
        violated, mutant = (self._text(settings, name) for name in ("violated", "mutant"))
        if mutant and mutant.upper() not in MUTANTS:
            hint = did_you_mean(mutant.upper(), MUTANTS) or "simswarm hunt --mutant list"
            self._report("E104", f"there is no planted bug '{mutant}'", (HUNT, "mutant"), hint)
        plan = self._settings(settings)
        if plan is None:
            return None
        faults = self._events(plan)
        if self.problems:
            return None
        whole = replace(plan, faults=tuple(sorted(faults, key=attrgetter("at"))))
        return Finding(whole, violated, mutant.upper(), scenario.name, scenario.title)

    def _report(
        self, code: str, message: str, path: Path, hint: str = "", *, key: bool = False
    ) -> None:
        self.problems.append(self._document.problem(code, message, path, hint, key=key))

    # ── what every scenario has ──────────────────────────────────────────────────────────────

    def _only_managers(self) -> None:
        scenario, cluster = self._scenario, self._scenario.cluster
        hint = f"without '{HUNT}' it is a scenario of a whole swarm"
        for key in SWARM_ONLY:
            if getattr(scenario, key) not in (None, (), {}):
                message = f"a hunt of managers alone has no '{key}'"
                self._report("E110", message, (key,), hint, key=True)
        if scenario.x_mutant is not None:
            message, hint = "a hunt names its planted bug under x-hunt", "x-hunt: {mutant: R07}"
            self._report("E110", message, ("x-mutant",), hint, key=True)
        if cluster.workers:
            path: Path = ("cluster", "workers")
            self._report("E105", "a hunt is of managers alone", path, "workers: 0")
        for part, known, keys in ((cluster, SETTABLE, ()), (cluster.raft, RAFT, ("raft",))):
            for name, default in type(part)():
                if name not in known and getattr(part, name) != default:
                    message = f"a hunt doesn't support '{name}'"
                    self._report(
                        "E110", message, ("cluster", *keys, name), _choices(known), key=True
                    )
        network = cluster.network
        if network.profile not in NETWORKS or network != Network(profile=network.profile):
            hint = f"{_choices(NETWORKS)}; links can be made worse by events"
            self._report(
                "E104", "a hunt doesn't support this network", ("cluster", "network"), hint
            )

    def _settings(self, settings: dict[str, Any]) -> Plan | None:
        scenario = self._scenario
        raft = scenario.cluster.raft
        tick = self._tick(raft.tick)
        profile = scenario.cluster.network.profile
        shared: dict[str, Any] = {
            "seed": scenario.seed,
            "members": scenario.cluster.managers,
            "tick": tick,
            "election_ticks": raft.election_tick,
            "pre_vote": raft.pre_vote,
            "check_quorum": raft.check_quorum,
            "network": profile if profile in NETWORKS else NETWORKS[0],
        }
        for name in [name for name in ("seed", *IN_CLUSTER) if name in settings]:
            del settings[name]
            hint = "it stands above, under cluster or seed"
            self._report("E101", f"unknown key '{name}'", (HUNT, name), hint, key=True)
        plan = Plan(**shared | self._fields(settings))
        try:
            plan.validate()
        except InvalidSpec as error:
            message = error.message.removeprefix("hunt: ")
            field = message.split(" ")[0]
            path: Path = (HUNT, field) if field in self._hunt else (HUNT,)
            self._report("E105", message, path)
            return None
        return plan

    def _tick(self, tick: int) -> int:
        try:
            return milliseconds(tick, "tick")
        except Unplayable as refusal:
            self._report("E105", refusal.message, ("cluster", "raft", "tick"), refusal.hint)
            return 1

    def _text(self, settings: dict[str, Any], name: str) -> str:
        value = settings.pop(name, "") or ""
        if not isinstance(value, str):
            message = f"expected a text, found {describe(value)}"
            self._report("E103", message, (HUNT, name))
            return ""
        return value

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def _events(self, plan: Plan) -> list[Fault]:
        timed: list[tuple[int, int, Event]] = []
        for index, event in enumerate(self._scenario.events):
            try:
                timed.append((milliseconds(self._time_of(event, ()), "at"), index, event))
            except Unplayable as refusal:
                self._refuse(event, ("events", index), refusal)
        timeline = Timeline(plan.names)
        for at, index, event in sorted(timed, key=itemgetter(0, 1)):
            path: Path = ("events", index)
            try:
                if type(event.action) in ENDS:
                    timeline.end(event, at)
                    continue
                for fault in faults_of(event, plan, at):
                    if self._is_valid(plan, fault, path):
                        timeline.begin(event, fault)
            except Unplayable as refusal:
                self._refuse(event, path, refusal)
        return timeline.faults

    def _refuse(self, event: Event, path: Path, refusal: Unplayable) -> None:
        inner = (event.verb,) if refusal.key not in ("at", "for") else ()
        where: Path = (*path, *inner, *((refusal.key,) if refusal.key else ()))
        self._report("E110", refusal.message, where, refusal.hint, key=not refusal.key)

    def _time_of(self, event: Event, known: tuple[str, ...]) -> int:
        """Return the time of an event; a plan has no other triggers."""
        if event.at is not None:
            return event.at
        if event.after is not None and event.after.id not in known:
            before = self._scenario.event(event.after.id)
            if before is not None:
                return self._time_of(before, (*known, event.after.id)) + event.after.delay
        hint = "at: 500ms, or after: ID + 500ms"
        raise Unplayable("in a hunt every event has its exact time", hint)

    def _fields(self, settings: dict[str, Any]) -> dict[str, Any]:
        """Return the fields of a plan that `x-hunt` sets; none if there are errors, which are
        reported."""
        model = _settings_model()
        try:
            return model.model_validate(settings).model_dump(exclude_unset=True)
        except ValidationError as error:
            translator = Translator(self._document, (HUNT,), model, settings)
            self.problems += translator.problems(error)
            return {}

    def _is_valid(self, plan: Plan, fault: Fault, path: Path) -> bool:
        try:
            replace(plan, faults=(fault,)).validate()
        except InvalidSpec as error:
            self._report("E105", error.message.removeprefix("hunt: "), path)
            return False
        return True


def _choices(names: tuple[str, ...]) -> str:
    return f"there are {', '.join(names)}"
