"""Reads and writes the test cases of the Raft-only fuzzer as editable scenario files.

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
recovery phase and the planted bug. Defaults are left out. The event of a fault that the plan
doesn't require has `may_fail: true`.

Invariants:
    I1. `read(write(finding))` gives the same run as `finding`.
    I2. Whatever the input, `read` returns a `Finding` or raises `ScenarioErrors`.
    I3. Every error is reported with its position in the file.

The fields are documented in `plan.py`. Individual events are converted in `planevents.py`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from functools import cache
from operator import itemgetter
from pathlib import Path as FilePath
from typing import Annotated, Any

import msgspec
from pydantic import ValidationError, create_model

from simswarm.files.problems import Problem, ScenarioErrors, did_you_mean, sort_problems
from simswarm.files.yamltext import Path
from simswarm.hunt.mutants import MUTANTS
from simswarm.hunt.mutants.patch import ALL
from simswarm.hunt.planevents import (
    ENDING_ACTIONS,
    Timeline,
    UnsupportedEvent,
    event_to_faults,
    fault_to_event,
    format_milliseconds,
    format_non_default_fields,
    get_field_unit_name,
    milliseconds,
)
from simswarm.hunt.raft.missed_faults import explain_late_fault
from simswarm.hunt.raft.plan import Fault, Plan
from simswarm.scenario.grammar.durations import parse_signed_duration
from simswarm.scenario.grammar.forms import CustomSyntax, FrozenModel, describe_value, invalid
from simswarm.scenario.grammar.quantities import AnyText, Flag, Integer
from simswarm.scenario.loading.load import load_scenario, read_document
from simswarm.scenario.loading.write import format_flow_style, format_scenario_data
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.model.cluster import Network
from simswarm.scenario.text.translate import Translator
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import Value, replace

HUNT = "x-hunt"
NETWORKS = ("perfect", "lan")
"""The network profiles that ordinary scenarios also support, with the same meaning."""
IN_CLUSTER = ("members", "tick", "election_ticks", "heartbeat_ticks", "pre_vote", "check_quorum")
"""The fields of a plan that are stored under the `cluster` key."""
SETTABLE = ("managers", "workers", "network", "raft")
RAFT = ("tick", "election_tick", "heartbeat_tick", "pre_vote", "check_quorum")
SWARM_ONLY = ("stack", "images", "traffic", "nemesis", "expect", "sweep", "until")
"""The scenario keys that a managers-only hunt doesn't support."""


class Finding(Value, frozen=True):
    """A saved test case of the Raft fuzzer: its fault plan, mutant and violated invariant."""

    plan: Plan
    violated: str = ""
    """The name of the violated invariant; empty if there is none or it is unknown."""
    mutant: str = ""
    """The id of the planted bug; empty if there is none."""
    name: str = "hunt"
    title: str = ""


# ── writing ──────────────────────────────────────────────────────────────────────────────────


def write(finding: Finding) -> str:
    """Serialize a finding as the text of a scenario file."""
    return format_scenario_data(build_scenario_data(finding))


def build_scenario_data(finding: Finding) -> dict[str, Any]:
    """Return the content of a finding's scenario file as a dictionary."""
    plan = finding.plan
    data: dict[str, Any] = {"simswarm": 1, "name": finding.name}
    if finding.title:
        data["title"] = finding.title
    data |= {"seed": plan.seed, "cluster": _build_cluster_section(plan)}
    hunt = {name: value for name in ("violated", "mutant") if (value := getattr(finding, name))}
    if plan.faults:
        data["events"] = [_build_event(fault, plan) for fault in plan.faults]
    return data | {HUNT: hunt | _build_hunt_section(plan)}


def format_fault(fault: Fault, plan: Plan) -> str:
    """Format a fault as a one-line YAML event."""
    return format_flow_style(fault_to_event(fault, plan.names))


def _build_event(fault: Fault, plan: Plan) -> dict[str, Any]:
    event = fault_to_event(fault, plan.names)
    return event if fault in plan.required else event | {"may_fail": True}


def _build_hunt_section(plan: Plan) -> dict[str, Any]:
    """Return the plan's settings that are stored under `x-hunt`."""
    known = ("seed", "faults", *IN_CLUSTER, *(["network"] if plan.network in NETWORKS else []))
    fields = format_non_default_fields(replace(plan, faults=(), required=()), full=("network",))
    return {name: value for name, value in fields.items() if name not in known}


def _build_cluster_section(plan: Plan) -> dict[str, Any]:
    raft: dict[str, Any] = {"tick": format_milliseconds(plan.tick)}
    raft["election_tick"] = plan.election_ticks
    if plan.heartbeat_ticks > 1:
        raft["heartbeat_tick"] = plan.heartbeat_ticks
    if plan.pre_vote:
        raft["pre_vote"] = True
    if not plan.check_quorum:
        raft["check_quorum"] = False
    # a network that only hunts have is named under x-hunt
    network = {"network": plan.network} if plan.network in NETWORKS else {}
    return {"managers": plan.members, "workers": 0, **network, "raft": raft}


# ── reading ──────────────────────────────────────────────────────────────────────────────────


def read(source: str | FilePath, settings: Mapping[str, Any] | None = None) -> Finding:
    """Load a scenario file of the Raft-only fuzzer, and return its test case as a `Finding`.

    Args:
        source: The path or the text of the file.
        settings: Overrides for values in the file, by dotted path.

    Raises:
        ScenarioErrors: The file is invalid; the exception lists all errors.
    """
    scenario = load_scenario(source, settings)
    if scenario.hunt is None:  # The loader keeps the positions for errors only with `x-hunt`.
        origin = dataclasses.replace(scenario.origin, document=read_document(source))
        scenario = scenario.with_origin(origin)
    return scenario_to_finding(scenario)


def scenario_to_finding(scenario: Scenario) -> Finding:
    """Convert the scenario of a managers-only hunt to a `Finding`.

    Raises:
        ScenarioErrors: The scenario is invalid; the exception lists all errors.
    """
    reader = _FindingReader(scenario)
    finding = reader.build_finding()
    if finding is None:
        raise ScenarioErrors(sort_problems(reader.problems))
    return finding


def check(source: str | FilePath, settings: Mapping[str, Any] | None = None) -> list[Problem]:
    """Validate a scenario file of the Raft-only fuzzer, and return all errors and warnings."""
    try:
        scenario = load_scenario(source, settings)
        plan = scenario_to_finding(scenario).plan
    except ScenarioErrors as errors:
        return list(errors.problems)
    late_events = {
        index: reason
        for fault, index in locate_faults(scenario)
        if fault in plan.required and (reason := explain_late_fault(fault, plan))
    }
    hint = f"move the event, or raise {HUNT}.fault_phase"
    return sort_problems(
        [
            scenario.document.problem("W203", reason, ("events", index), hint)
            for index, reason in late_events.items()
        ]
    )


def locate_faults(scenario: Scenario) -> list[tuple[Fault, int]]:
    """Return the faults of a valid managers-only scenario, each with the index of its event."""
    reader = _FindingReader(scenario)
    reader.build_finding()
    return reader.located_faults


def _parse_milliseconds(value: object) -> int:
    count, rest = divmod(parse_signed_duration(value), MILLISECOND)
    if rest:
        raise invalid("E105", "in a hunt, durations must be multiples of 1ms")
    return count


def _parse_percentage(value: object) -> int:
    text = str(value).strip()
    number = text.removesuffix("%").strip()
    if not text.endswith("%") or not number.removeprefix("-").isdecimal():
        raise invalid("E111", "expected an integer percentage, such as 5%")
    return int(number)


_UNITS: dict[str, Any] = {
    "Milliseconds": Annotated[int, CustomSyntax(_parse_milliseconds, None, {})],
    "Percent": Annotated[int, CustomSyntax(_parse_percentage, None, {})],
}
_TYPES: dict[Any, Any] = {
    int: Integer,
    bool: Flag,
    str: AnyText,
    tuple[str, ...]: tuple[AnyText, ...],
}


@cache
def _build_settings_model() -> type[FrozenModel]:
    """Build the pydantic model that validates the plan's fields under `x-hunt`."""
    fields: dict[str, Any] = {}
    for field in msgspec.structs.fields(Plan):
        if field.name not in ("faults", "required", "seed", *IN_CLUSTER):
            unit = _UNITS.get(get_field_unit_name(Plan, field.name))
            fields[field.name] = (unit or _TYPES.get(field.type, field.type), field.default)
    return create_model("Plan", __base__=FrozenModel, **fields)


class _FindingReader:
    """Converts one scenario to a `Finding`, and collects the errors."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario
        self._document = scenario.document
        self._hunt = scenario.hunt or {}
        self.problems: list[Problem] = []
        self.located_faults: list[tuple[Fault, int]] = []
        """The faults in order of time, each with the index of its event."""

    def build_finding(self) -> Finding | None:
        """Convert the scenario to a `Finding`.

        If the scenario is invalid, add the errors to `problems` and return None.
        """
        scenario = self._scenario
        self._check_managers_only()
        settings = dict(self._hunt)
        violated, mutant = (self._pop_string(settings, name) for name in ("violated", "mutant"))
        if mutant and mutant.upper() not in ALL:
            hint = did_you_mean(mutant.upper(), MUTANTS) or "simswarm hunt --mutant list"
            self._report_error(
                "E104", f"there is no planted bug '{mutant}'", (HUNT, "mutant"), hint
            )
        plan = self._read_settings(settings)
        if plan is None:
            return None
        self.located_faults = located = self._read_events(plan)
        if self.problems:
            return None
        complete_plan = replace(
            plan,
            faults=tuple(fault for fault, _ in located),
            required=tuple(
                fault for fault, index in located if not scenario.events[index].may_fail
            ),
        )
        return Finding(complete_plan, violated, mutant.upper(), scenario.name, scenario.title)

    def _report_error(
        self, code: str, message: str, path: Path, hint: str = "", *, key: bool = False
    ) -> None:
        self.problems.append(self._document.problem(code, message, path, hint, key=key))

    # ── common scenario keys ─────────────────────────────────────────────────────────────────

    def _check_managers_only(self) -> None:
        scenario = self._scenario
        cluster = self._scenario.cluster
        for key in SWARM_ONLY:
            if getattr(scenario, key) not in (None, (), {}):
                hint = f"remove '{key}'"
                if scenario.hunt is not None:
                    hint += f", or remove '{HUNT}' to simulate a complete swarm"
                message = f"a managers-only hunt doesn't support '{key}'"
                self._report_error("E110", message, (key,), hint, key=True)
        if scenario.x_mutant is not None:
            message = "a hunt doesn't support x-mutant; set x-hunt.mutant"
            hint = "x-hunt: {mutant: R02}"
            self._report_error("E110", message, ("x-mutant",), hint, key=True)
        if cluster.workers:
            path: Path = ("cluster", "workers")
            self._report_error(
                "E105", "a managers-only hunt can't have workers", path, "workers: 0"
            )
        for part, known, keys in ((cluster, SETTABLE, ()), (cluster.raft, RAFT, ("raft",))):
            for name, default in type(part)():
                if name not in known and getattr(part, name) != default:
                    message = f"a hunt doesn't support '{name}'"
                    self._report_error(
                        "E110", message, ("cluster", *keys, name), _format_choices(known), key=True
                    )
        network = cluster.network
        if network.profile not in NETWORKS or network != Network(profile=network.profile):
            hint = f"{_format_choices(NETWORKS)}; use `link` events to degrade the network"
            self._report_error(
                "E104", "a hunt doesn't support this network", ("cluster", "network"), hint
            )
        elif "network" in cluster.model_fields_set:
            other = self._hunt.get("network", network.profile)
            if other != network.profile:
                message = f"cluster.network is {network.profile}, but {HUNT}.network is {other}"
                hint = f"remove cluster.network, and choose the network with {HUNT}.network"
                self._report_error("E105", message, ("cluster", "network"), hint)

    def _read_settings(self, settings: dict[str, Any]) -> Plan | None:
        scenario = self._scenario
        raft = scenario.cluster.raft
        tick = self._read_tick_interval(raft.tick)
        profile = scenario.cluster.network.profile
        shared: dict[str, Any] = {
            "seed": scenario.seed,
            "members": scenario.cluster.managers,
            "tick": tick,
            "election_ticks": raft.election_tick,
            "heartbeat_ticks": raft.heartbeat_tick,
            "pre_vote": raft.pre_vote,
            "check_quorum": raft.check_quorum,
            "network": profile if profile in NETWORKS else NETWORKS[0],
        }
        for name in [name for name in ("seed", *IN_CLUSTER) if name in settings]:
            del settings[name]
            hint = f"set '{name}' with the top-level key 'cluster' or 'seed'"
            self._report_error("E101", f"unknown key '{name}'", (HUNT, name), hint, key=True)
        plan = Plan(**shared | self._read_plan_fields(settings))
        try:
            plan.validate()
        except InvalidSpec as error:
            path: Path = (HUNT, error.field) if error.field in self._hunt else (HUNT,)
            self._report_error("E105", error.message, path)
            return None
        return plan

    def _read_tick_interval(self, tick: int) -> int:
        try:
            return milliseconds(tick, "tick")
        except UnsupportedEvent as refusal:
            self._report_error("E105", refusal.message, ("cluster", "raft", "tick"), refusal.hint)
            return 1

    def _pop_string(self, settings: dict[str, Any], name: str) -> str:
        value = settings.pop(name, "") or ""
        if not isinstance(value, str):
            message = f"expected a string, found {describe_value(value)}"
            self._report_error("E103", message, (HUNT, name))
            return ""
        return value

    # ── faults ───────────────────────────────────────────────────────────────────────────────

    def _read_events(self, plan: Plan) -> list[tuple[Fault, int]]:
        timed: list[tuple[int, int, Event]] = []
        for index, event in enumerate(self._scenario.events):
            try:
                timed.append((milliseconds(self._resolve_time(event, ()), "at"), index, event))
            except UnsupportedEvent as refusal:
                self._report_unsupported_event(event, ("events", index), refusal)
        timeline = Timeline(plan.names)
        for at, index, event in sorted(timed, key=itemgetter(0, 1)):
            path: Path = ("events", index)
            try:
                if type(event.action) in ENDING_ACTIONS:
                    timeline.end(event, at)
                    continue
                for fault in event_to_faults(event, plan, at):
                    if self._validate_fault(plan, fault, path):
                        timeline.begin(event, index, fault)
            except UnsupportedEvent as refusal:
                self._report_unsupported_event(event, path, refusal)
        return list(zip(timeline.faults, timeline.events, strict=True))

    def _report_unsupported_event(
        self, event: Event, path: Path, refusal: UnsupportedEvent
    ) -> None:
        inner = (event.verb,) if refusal.key not in ("at", "for") else ()
        where: Path = (*path, *inner, *((refusal.key,) if refusal.key else ()))
        self._report_error("E110", refusal.message, where, refusal.hint, key=not refusal.key)

    def _resolve_time(self, event: Event, event_times: tuple[str, ...]) -> int:
        """Return an event's absolute time; only `at` and `after` triggers are supported."""
        if event.at is not None:
            return event.at
        if event.after is not None and event.after.id not in event_times:
            before = self._scenario.event(event.after.id)
            if before is not None:
                return (
                    self._resolve_time(before, (*event_times, event.after.id)) + event.after.delay
                )
        hint = "at: 500ms, or after: ID + 500ms"
        raise UnsupportedEvent("in a hunt, every event needs a fixed time", hint)

    def _read_plan_fields(self, settings: dict[str, Any]) -> dict[str, Any]:
        """Validate the settings in the `x-hunt` section, and return them as `Plan` fields.

        If a setting is invalid, report the error and return an empty dictionary.
        """
        model = _build_settings_model()
        try:
            return model.model_validate(settings).model_dump(exclude_unset=True)
        except ValidationError as error:
            translator = Translator(self._document, (HUNT,), model, settings)
            self.problems += translator.problems(error)
            return {}

    def _validate_fault(self, plan: Plan, fault: Fault, path: Path) -> bool:
        try:
            replace(plan, faults=(fault,)).validate()
        except InvalidSpec as error:
            self._report_error("E105", error.message, path)
            return False
        return True


def _format_choices(names: tuple[str, ...]) -> str:
    return f"supported: {', '.join(names)}"
