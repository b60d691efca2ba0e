"""Checks the references inside a scenario, and reports each error with its line.

Ids are unique and exist; `after` forms no cycle; windows begin before they end; conditions name
existing variables and compare matching types; docker accepts the command lines; a sweep's measures
exist; so does every node that is named, at the start or after a `join`.

Not here: names of services and zones outside conditions (`lint.py`, W204): a command for
something that doesn't exist is a mistake that a scenario may want to show.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from pydantic_core import PydanticCustomError

from simswarm.docker.client import UsageError, parse
from simswarm.docker.client.commands.service import CreateCommand
from simswarm.docker.client.commands.stack import DeployCommand
from simswarm.docker.compose.stacks import scoped
from simswarm.docker.wording import reworded
from simswarm.files.problems import Place, Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.grammar import variables
from simswarm.scenario.grammar.cel import Condition
from simswarm.scenario.grammar.cel import Path as Variable
from simswarm.scenario.grammar.moments import (
    NEMESIS,
    AfterEvent,
    At,
    AtEnd,
    Between,
    Moment,
    Throughout,
    Window,
)
from simswarm.scenario.grammar.targets import WORDS
from simswarm.scenario.inference import flow_targets, infer
from simswarm.scenario.loading.applications import application_errors
from simswarm.scenario.loading.copy import copy_errors
from simswarm.scenario.loading.names import NameKind, find_used_names
from simswarm.scenario.loading.networks import topology_errors
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.cluster import client_choice
from simswarm.scenario.model.expect import KINDS, Availability, expectation_names
from simswarm.scenario.model.traffic import Flow, flow_names
from simswarm.scenario.services import Services
from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.model.image_names import tagged
from simswarm.worlds.sim.traffic.requests import ERRORS

METRICS = ("leader_changes", "term", "tasks")
"""The metrics of a sweep, besides expectations."""
_OWNERS = {
    "services": "a service",
    "tasks": "a task",
    "nodes": "a node",
    "flows": "a flow",
    "events": "an event",
    "raft": "raft",
}
_ANY_KEY: dict[str, object] = {
    variables.IMAGES: 0,
    variables.RESOLVES: ["10.0.1.2"],
}
"""Variables in which any key may be asked for, with an example of its value."""


class Names(NamedTuple):
    """All nodes, services and zones that can exist during the run, in the order of the file."""

    nodes: tuple[str, ...]
    services: tuple[str, ...]
    zones: tuple[str, ...]

    def hint_for(self, kind: str) -> str:
        """Return a hint that says which names of a kind there are."""
        known = {"node": self.nodes, "service": self.services, "zone": self.zones}[kind]
        if not known:
            return f"there are no {kind}s"
        return f"{kind}s: " + ", ".join(known[:6]) + (", …" if len(known) > 6 else "")


def names_of(scenario: Scenario) -> Names:
    """Return the names that a scenario can use: those of the start, and those that events add."""
    machines = scenario.cluster.machines
    joined = [
        event.action.node for event in scenario.events if isinstance(event.action, actions.Join)
    ]
    zones = [machine.zone for machine in machines if machine.zone is not None]
    return Names(
        nodes=tuple(dict.fromkeys([machine.name for machine in machines] + joined)),
        services=tuple(dict.fromkeys(_services(scenario))),
        zones=tuple(dict.fromkeys(zones)),
    )


def _services(scenario: Scenario) -> Iterator[str]:
    yield from (spec.name for spec in scenario.services)
    for event in scenario.events:
        match event.action:
            case actions.Deploy(name=prefix, stack=stack):
                for spec in stack.services:
                    yield spec.name if prefix is None else scoped(prefix, spec.name)
            case actions.Docker(parsed=(_, CreateCommand(spec=spec))) if spec.name:
                yield spec.name
            case actions.Docker(parsed=(_, DeployCommand(stack=prefix)), stack=content) if content:
                yield from (scoped(prefix, spec.name) for spec in content.services)


def flows_to(scenario: Scenario, service: str | None) -> dict[str, Flow]:
    """Return by name the flows whose requests can count for a service; for None, all flows."""
    services = Services(scenario)
    return {
        name: flow
        for name, flow in zip(flow_names(scenario.traffic), infer(scenario).flows, strict=True)
        if flow.service is None
        or service in (None, flow.service, flow.through)
        or any(one.name == service for one in flow_targets(flow, services))
    }


def _sample(scenario: Scenario, names: Names) -> dict[str, Any]:
    """Return a snapshot in which everything that can be named has a value of the right type."""
    service, task, node, flow, command, raft = (
        {name: variable.example for name, variable in branch.items()}
        for branch in (
            *(variables.SERVICE, variables.TASK, variables.NODE),
            *(variables.FLOW, variables.COMMAND, variables.RAFT),
        )
    )
    of_node = {**node, variables.LAST_COMMAND: command, variables.RESOLVES: {}}
    of_flow = {**flow, variables.ERRORS: dict.fromkeys(ERRORS, 0)}
    return {
        "services": {name: {**service, variables.IMAGES: {}} for name in names.services},
        "tasks": {f"{name}.1": task for name in names.services},
        "nodes": dict.fromkeys(names.nodes, of_node),
        "flows": dict.fromkeys(flow_names(scenario.traffic), of_flow),
        "events": {event.id: command for event in scenario.events if event.id is not None},
        "raft": raft,
        "time": variables.TIME.example,
    }


def reference_problems(reading: Reading) -> list[Problem]:
    """Return an error for every invalid reference in a scenario."""
    checker = _Checker(reading)
    checker.begin()
    checker.check_image_entries()
    checker.valid_commands()
    checker.events()
    checker.cycles()
    checker.expectations()
    checker.sweep()
    nodes = names_of(reading.scenario).nodes
    found = checker.problems + topology_errors(reading, nodes) + application_errors(reading)
    return [*found, *copy_errors(reading)]


def find_unknown_nodes(reading: Reading, may_join: Collection[str] = ()) -> Iterator[Problem]:
    """Yield an error for each name, outside conditions, of a node that can never exist.

    `may_join`: nodes that may have settings although no event of the scenario adds them.
    """
    scenario = reading.scenario
    if reading.is_incomplete or scenario.hunt is not None:
        return  # a hunt of managers alone has spare members, and checks its names itself
    names, network = names_of(scenario), scenario.cluster.physical_network
    hostnames = scenario.cluster.nodes_by_hostname
    known: dict[NameKind, Sequence[str]] = {
        "target": (*names.nodes, *hostnames, *network.racks, *network.switches, *WORDS),
        "host": (*names.nodes, *hostnames),
        "node": names.nodes,
    }
    if not any(event.call for event in scenario.events):  # recorded calls can create any service
        known["node or service"] = (*names.nodes, *names.services)
    for kind, name, path in find_used_names(scenario):
        if kind not in known or name in known[kind]:
            continue
        if path == ("cluster", "nodes") and name in may_join:
            continue
        ids = [event.id for event in scenario.events if event.id and path[-1] == "heal"]
        hint = _suggest_node(name, (*known[kind], *ids), hostnames) or names.hint_for("node")
        message = f"there is no {kind if kind == 'node or service' else 'node'} '{name}'"
        yield reading.document.problem("E132", message, reading.place_of(name, path), hint)


def _suggest_node(name: str, known: Sequence[str], hostnames: Mapping[str, str]) -> str:
    """Return a hint with the name that was probably meant, or an empty string."""
    if name in hostnames:
        return f"that is a host name: did you mean '{hostnames[name]}'?"
    # By spelling alone, `manager2` is closer to `managers` than to `m2`.
    if numbered := re.fullmatch(r"([mw])[a-z]*[-_]?0?([0-9]+)", name.lower()):
        short = numbered[1] + numbered[2]
        if short in known:
            return f"did you mean '{short}'?"
        known = [word for word in known if word not in WORDS]
    return did_you_mean(name, known)


class _Checker:
    def __init__(self, reading: Reading) -> None:
        self._reading = reading
        self._ids = [event.id for event in reading.scenario.events if event.id is not None]
        self._names = names_of(reading.scenario)
        self._sample = _sample(reading.scenario, self._names)
        self.problems: list[Problem] = []

    def _report(self, code: str, message: str, where: Place | Path, hint: str = "") -> None:
        self.problems.append(self._reading.document.problem(code, message, where, hint))

    def begin(self) -> None:
        """Report a scenario that waits for a swarm which only its events would create."""
        scenario = self._reading.scenario
        if scenario.begin is not None and not scenario.cluster.formed:
            message = "a swarm that isn't formed can't converge before the events begin"
            self._report("E125", message, ("begin",), "leave out begin or formed: false")

    def check_image_entries(self) -> None:
        """Report two spellings of one image that describe it differently."""
        images, spellings = self._reading.scenario.images, dict[str, str]()
        for name, behaviour in images.items():
            first = spellings.setdefault(tagged(name), name)
            if images[first] != behaviour:
                message = f"'{name}' and '{first}' are the same image, but their entries differ"
                self._report("E003", message, ("images", name), "merge the two entries")

    def valid_commands(self) -> None:
        """Report an `x-commands` that nothing would check."""
        scenario = self._reading.scenario
        if scenario.x_commands and not scenario.x_outcome:
            message = "only the checks by outcome look at 'x-commands'"
            self._report("E102", message, ("x-commands",), "add x-outcome: checked")

    # ── events ───────────────────────────────────────────────────────────────────────────────

    def events(self) -> None:
        """Check ids, triggers and command lines."""
        seen: list[str] = []
        for index, event in enumerate(self._reading.scenario.events):
            path: Path = ("events", index)
            if event.id is not None and event.id in seen:
                first = seen.index(event.id)
                hint = f"event number {first + 1} of the file has it"
                self._report("E122", f"the id '{event.id}' is taken", (*path, "id"), hint)
            seen.append(event.id or "")
            if (key := event.raft_only_key) and "x-hunt" not in self._reading.data:
                hint = "x-hunt: {} makes the file a hunt of managers alone"
                message = f"'{key}' doesn't work in a whole swarm"
                self._report("E110", message, (*path, event.verb), hint)
            if event.after is not None:
                self._known_event(event.after, (*path, "after"))
            if event.when is not None:
                self._condition(event.when, (*path, "when"))
            if isinstance(event.action, actions.Docker):
                self._command(event.action.command, (*path, "docker", "command"))
            if isinstance(event.action, actions.Heal) and event.action.event is not None:
                self._known_event(AfterEvent(event.action.event), (*path, "heal"))

    def _known_event(self, moment: AfterEvent, path: Path) -> None:
        if moment.id == NEMESIS:
            if self._reading.scenario.nemesis is None:
                self._report("E126", "there is no nemesis in this scenario", path)
        elif moment.id not in self._ids:
            hint = did_you_mean(moment.id, self._ids) or "events are named by their id"
            place = self._reading.place_of(moment.id, path)
            self._report("E120", f"no event has the id '{moment.id}'", place, hint)

    def cycles(self) -> None:
        """Report events that wait for each other."""
        events = self._reading.scenario.events
        waits = {
            event.id: event.after.id
            for event in events
            if event.id is not None and event.after is not None
        }
        for index, event in enumerate(events):
            chain: list[str] = []
            here = event.id
            while here is not None and here in waits and here not in chain:
                chain.append(here)
                here = waits[here]
            # report a cycle once, at its first event in the file
            if chain and here == event.id and _is_first(chain, self._ids):
                circle = " → ".join([*chain, chain[0]])
                self._report("E121", f"events wait for each other: {circle}", ("events", index))

    def _command(self, line: str, path: Path) -> None:
        versions = client_choice(self._reading.scenario.cluster)
        try:
            parse(line, versions)
        except UsageError as error:
            message = reworded(error.message, versions)
            self._report("E150", message, self._reading.place_of(error.word, path))
        except Unsupported:
            return  # not an error: supported.py

    # ── expectations ─────────────────────────────────────────────────────────────────────────

    def expectations(self) -> None:
        """Check names, windows, moments and conditions."""
        chosen: list[str | None] = []
        for index, expectation in enumerate(self._reading.scenario.expect):
            if expectation.name is not None and expectation.name in chosen:
                number = chosen.index(expectation.name) + 1
                message = f"the name '{expectation.name}' is taken"
                hint = f"expectation number {number} of the file has it"
                self._report("E122", message, ("expect", index, "name"), hint)
            chosen.append(expectation.name)
            kind = expectation.kind
            path: Path = ("expect", index, kind)
            condition = getattr(expectation, kind)
            base = path[:2] if isinstance(condition, Condition) else path
            for key in ("during", "after"):
                self._moments(getattr(expectation.check, key, None), (*base, key))
            if isinstance(condition, Condition):
                self._condition(condition, path)
            if expectation.availability is not None:
                self._flow(expectation.availability, path)

    def _flow(self, check: Availability, path: Path) -> None:
        """Check that `flow` names a flow, and that it fits the other keys."""
        if check.flow is None:
            return
        scenario = self._reading.scenario
        flows, where = flows_to(scenario, None), (*path, "flow")
        if check.flow not in flows:
            hint = _flow_hint(check.flow, flows)
            self._report("E127", f"there is no flow '{check.flow}'", where, hint)
            return
        to = flows[check.flow].service
        if check.flow not in flows_to(scenario, check.service):
            message = f"the flow '{check.flow}' doesn't go to '{check.service}'"
            self._report("E127", message, where, f"it goes to '{to}'; service can be left out")
        elif check.min is not None and check.service is None and to not in self._names.services:
            hint = "add service: the flow goes to a selector or an alias"
            self._report("E102", "'min' needs a service", (*path, "min"), hint)

    def _moments(self, when: Moment | Window | None, path: Path) -> None:
        match when:
            case AfterEvent():
                self._known_event(when, path)
            case Throughout(id):
                self._known_event(AfterEvent(id), path)
            case Between(start, end):
                self._moments(start, path)
                self._moments(end, path)
                late = isinstance(start, At) and isinstance(end, At) and start.at >= end.at
                if late or isinstance(start, AtEnd):
                    self._report("E126", "the window ends before it begins", path)

    # ── conditions ───────────────────────────────────────────────────────────────────────────

    def _condition(self, condition: Condition, path: Path) -> None:
        unknown = False
        for variable in condition.paths:
            found = self._unknown(variable)
            if found is None:
                continue
            unknown = True
            step, message, hint = found
            length = len(variable.parts[step])
            place = self._reading.document.within(path, variable.offsets[step], length)
            self._report("E141", message, place, hint)
        if unknown or self._reading.is_incomplete:
            return
        try:
            condition.check(self._sample)
        except PydanticCustomError as error:
            context = error.context or {}
            place = self._reading.document.within(
                path, context.get("offset", 0), context.get("length", 1)
            )
            self._report(error.type, context["message"], place, context["hint"])

    def _unknown(self, variable: Variable) -> tuple[int, str, str] | None:
        """Return the step of a variable's path that can never exist, with a message and a hint.
        Names that may exist but aren't listed are added to the sample."""
        here: Any = self._sample
        parts, root = variable.parts, variable.parts[0]
        for step, part in enumerate(parts):
            if not isinstance(here, dict):
                return step, f"'{parts[step - 1]}' has no '{part}'", ""
            if step == 3 and parts[2] in _ANY_KEY:
                here[part] = _ANY_KEY[parts[2]]
            elif step == 1 and root == "tasks" and self._is_task(part):
                here[part] = {name: one.example for name, one in variables.TASK.items()}
            elif part not in here:
                if step == 0:
                    return 0, f"there is no variable '{part}'", self._root_hint(part)
                if step == 1 and root != "raft":
                    return self._no_such(root.removesuffix("s"), variable, tuple(here))
                owner = _OWNERS[root] if step < 3 else parts[2]
                return step, f"{owner} has no '{part}'", did_you_mean(part, here) or _listed(here)
            here = here[part]
        return None

    def _is_task(self, name: str) -> bool:
        service, _, slot = name.rpartition(".")
        return service in self._names.services and (slot.isdecimal() or slot in self._names.nodes)

    def _root_hint(self, name: str) -> str:
        for root, known in (("services", self._names.services), ("nodes", self._names.nodes)):
            if name in known:
                return f"did you mean '{root}.{name}'?"
        return did_you_mean(name, self._sample) or _listed(self._sample)

    def _no_such(
        self, kind: str, variable: Variable, known: Sequence[str]
    ) -> tuple[int, str, str] | None:
        if self._reading.is_incomplete:
            return None  # it may be one that could not be read
        name = variable.parts[1]
        whole = name + variable.dashed
        if len(variable.parts) == 2 and variable.dashed and whole in known:
            hint = f"a name with dashes is written {variable.parts[0]}['{whole}']"
        elif kind == "task":
            hint = "write tasks['SERVICE.SLOT'], or tasks['SERVICE.NODE'] for a global service"
        elif kind == "node":
            hostnames = self._reading.scenario.cluster.nodes_by_hostname
            hint = _suggest_node(name, known, hostnames) or self._names.hint_for(kind)
        elif kind == "flow":
            hint = _flow_hint(name, known)
        elif kind == "event":
            hint = did_you_mean(name, known) or "events are named by their id"
        else:
            hint = did_you_mean(name, known) or self._names.hint_for(kind)
        return 1, f"there is no {kind} '{name}'", hint

    # ── sweeps ───────────────────────────────────────────────────────────────────────────────

    def sweep(self) -> None:
        """Check the metrics of a sweep."""
        sweep = self._reading.scenario.sweep
        if sweep is None:
            return
        expectations = self._reading.scenario.expect
        known = [*METRICS, *KINDS, *expectation_names(expectations)]
        for index, metric in enumerate(sweep.measure or ()):
            if metric not in known:
                hint = did_you_mean(metric, known) or _listed(METRICS)
                path: Path = ("sweep", "measure", index)
                self._report("E171", f"there is nothing to measure named '{metric}'", path, hint)


def _flow_hint(name: str, known: Collection[str]) -> str:
    if not known:
        return f"add: traffic: [{{name: {name}, to: SERVICE, rate: 10/s}}]"
    return did_you_mean(name, known) or _listed(known)


def _is_first(chain: Sequence[str], ids: Sequence[str]) -> bool:
    return min(ids.index(one) for one in chain) == ids.index(chain[0])


def _listed(words: Iterable[str]) -> str:
    return "there are: " + ", ".join(words)
