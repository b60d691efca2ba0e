"""Reads what is audited: a stack, the cluster that it runs on, and what is known of its programs.

Invariant: a subject's data is a scenario without events that needs no file, so each experiment is
one too.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from typing import Any

from simswarm.analysis.surroundings import adapt_constraint, complete_cluster, dump_stated
from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.files.problems import Place, ScenarioErrors, did_you_mean
from simswarm.files.yamltext import Document
from simswarm.runner.results.result import Json
from simswarm.runner.runner import require_swarm
from simswarm.scenario.grammar.targets import Group, Labelled, Named, targets, write_target
from simswarm.scenario.guesses import Guess
from simswarm.scenario.loading.load import (
    Settings,
    default_name,
    load_data,
    looks_like_scenario,
    read_untrusted,
)
from simswarm.scenario.loading.node_traits import may_mean, nodes_of
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.stack_files import LOCKED, Source
from simswarm.scenario.loading.write import as_file
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.audit import AuditSettings
from simswarm.scenario.model.copy import Copy
from simswarm.scenario.text.confinement import Confinement, confine
from simswarm.scenario.text.files import read_text
from simswarm.scenario.text.settings import FlagValue, assign
from simswarm.swarm.base.errors import ScenarioError

_KEPT = {"simswarm", "cluster", "images", "applications", "traffic", "audit"}
"""The parts of a scenario that describe the swarm and its programs."""
_NODE_STATES = ("drain", "pause_node", "crash")
_FIXED_GROUPS = (Group.MANAGERS, Group.WORKERS, Group.ALL)


@dataclass(frozen=True)
class Subject:
    """A stack on a cluster."""

    data: Json
    """The scenario, without `stack`."""
    stacks: Mapping[str, Json]
    """The contents by name, as a locked scenario has them."""
    sources: Sequence[Source]
    is_cluster_known: bool
    """False if the nodes are made up."""
    guesses: Sequence[Guess]
    """The parts of the cluster that are made up."""
    node_states: Sequence[Json] = ()
    """The events at 0 s that leave nodes drained, paused or down."""
    warnings: Sequence[str] = ()
    earlier_labels: Mapping[str, str] = field(default_factory=dict)
    """The node label of each service in the override that this audit replaces."""

    @property
    def name(self) -> str:
        """The name of the scenario, or of the first stack file."""
        return str(self.data["name"])

    @property
    def scenario_data(self) -> Json:
        """The whole scenario."""
        return {**self.data, "stack": self.stacks.get("") or dict(self.stacks)}

    @cached_property
    def scenario(self) -> Scenario:
        """The scenario as it is read."""
        return load_data(deepcopy(self.scenario_data))

    @property
    def settings(self) -> AuditSettings:
        """The scenario's `audit`."""
        return AuditSettings.model_validate(self.data.get("audit", {}))

    @cached_property
    def unavailable_nodes(self) -> frozenset[str]:
        """The nodes that are drained, paused or down from the start."""
        cluster = self.scenario.cluster
        actions = (
            event[verb] for event in self.node_states for verb in event.keys() & _NODE_STATES
        )
        chosen = [target for action in actions for target in targets(action["target"])]
        racks = cluster.physical_network.racks
        in_racks = (node for rack in racks if Named(rack) in chosen for node in racks[rack])
        named = (one.name for one in nodes_of(cluster) if any(may_mean(t, one) for t in chosen))
        return frozenset((*named, *in_racks))

    @property
    def version(self) -> str | None:
        """The `version` of the first stack file."""
        version = next(iter(self.stacks.values())).get("version")
        return None if version is None else str(version)

    def place(self, service: str | None, *keys: str) -> Place:
        """Return where a key of a service is written; if nowhere, the service itself."""
        path = ("services", *([service] if service else []), *keys)
        # Of the files that have the whole path the last one counts, but it only adds to a service.
        ordered = self.sources[::-1] if keys else self.sources
        source = max(ordered, key=lambda one: _depth(one.document.data, (*one.base, *path)))
        whole = (*source.base, *path)
        if keys and _depth(source.document.data, whole) < len(whole):
            return self.place(service)
        return source.document.place(whole, key=True)

    def without(self, services: Collection[str]) -> Subject:
        """Return the subject without some services, and without what refers to them."""
        stacks = deepcopy(dict(self.stacks))
        for file in _files(stacks):
            file["services"] = {
                name: one for name, one in file.get("services", {}).items() if name not in services
            }
        return replace(self, data=_without(self.data, services), stacks=stacks)

    def overridden(
        self, services: Mapping[str, Json], labels: Mapping[str, str], version: str | None
    ) -> Subject:
        """Return the subject with an override file.

        Args:
            services: The keys of the override, by service.
            labels: The node that gets each of these labels, with the value `true`.
            version: The `version` of all stack files.
        """
        stacks, data = deepcopy(dict(self.stacks)), self.data
        for content in stacks.values():
            own = {name for file in _files({"": content}) for name in file.get("services", {})}
            override = {"services": {name: one for name, one in services.items() if name in own}}
            override |= {key: content[key] for key in content.keys() & {"version"}}
            locked = content.setdefault(LOCKED, {})
            locked["more"] = [*locked.get("more", ()), override]
        if version != self.version:
            for file in _files(stacks):
                file["version"] = version
        for label, node in labels.items():
            data, _ = assign(data, f'cluster.nodes.{node}.labels["{label}"]', "true")
        return replace(self, data=data, stacks=stacks)


def read_subject(
    files: Sequence[Path],
    on: Path | None,
    variables: Settings,
    newer: Sequence[Path] = (),
    *,
    allow_outside_files: bool = False,
) -> Subject:
    """Read stack files or a scenario, which may come from an untrusted pull request.

    Args:
        files: Stack files, which are merged, or one scenario.
        on: A scenario whose cluster, images, applications and traffic to use for the stack files.
        variables: The settings of `env`.
        newer: If `files` are an older version of a stack, the files of the present one.
        allow_outside_files: Follow links and references out of the project.

    Raises:
        ScenarioError: a file is wrong or outside the project, or there is no service.
    """
    flags = (value for value in variables.values() if isinstance(value, FlagValue))
    named = [*files, *newer, *dict.fromkeys(Path(flag.file) for flag in flags if flag.file)]

    def confine_to(*sources: Path) -> Confinement:
        return Confinement(None) if allow_outside_files else confine(sources, named)

    confinement = confine_to(files[0])
    if newer and is_scenario(newer[0]) and not is_scenario(files[0]):
        on = newer[0]
    if is_scenario(files[0]):
        if on is not None or files[1:]:
            raise ScenarioError(f"{files[0]} is a scenario, which has its own stack and cluster")
        reading = read_untrusted(files[0], variables, confinement)
        around, name = reading.scenario, reading.scenario.name
    else:
        given, present = None, newer or files
        if on is not None:
            given = _read_around(on, present, variables, confine_to(on, present[0]))
        reading = _read_stack(files, given, variables, confinement)
        around, name = given or reading.scenario, default_name(str(files[0]))
    require_swarm(around)
    if not reading.scenario.services:
        raise ScenarioError(f"{files[0]} has no service, so there is nothing to audit")
    return _on_cluster(_subject(name, reading, around))


def _read_around(
    on: Path, files: Sequence[Path], variables: Settings, confinement: Confinement
) -> Scenario:
    """Read the scenario of `--on`. Without a stack, it speaks of the services in `files`."""
    keys = set(re.findall(r"^(\w+):", read_text(on)[0], re.MULTILINE))
    if "stack" not in keys and keys & {"applications", "traffic"}:
        variables = {**variables, "stack": [str(file.absolute()) for file in files]}
    return read_untrusted(on, variables, confinement).scenario


def is_scenario(file: Path) -> bool:
    """Return True for a scenario, and False for a stack file."""
    return looks_like_scenario(read_text(file)[0])


def _read_stack(
    files: Sequence[Path], on: Scenario | None, variables: Settings, confinement: Confinement
) -> Reading:
    source: Json = {"simswarm": 1, "stack": [str(file) for file in files]}
    if on is not None:
        versions = on.cluster.model_dump(include={"engine", "client"}, exclude_defaults=True)
        source["cluster"] = versions
        # As a setting, the values are neither quoted in errors nor redacted a second time.
        variables = {"env": FlagValue(dict(on.all_variables), "--on", "env"), **variables}
    try:
        return read_untrusted(as_file(source), variables, confinement)
    except ScenarioErrors:
        if source.get("cluster"):
            raise
        variables = {**variables, "cluster.client": NEWEST_CLIENT}
        return read_untrusted(as_file(source), variables, confinement)


def _subject(name: str, reading: Reading, around: Scenario) -> Subject:
    """Put the stacks of a reading into the swarm that another scenario describes."""
    scenario = reading.scenario
    data = dump_stated(around, _KEPT)
    if scenario.cluster.client:
        data, _ = assign(data, "cluster.client", scenario.cluster.client)
    used = {variable for stack in scenario.stack for variable in stack.variables}
    variables = scenario.model_dump(include={"env"})["env"]
    if env := {key: value for key, value in variables.items() if key in used}:
        data["env"] = env
    own = {spec.name for spec in scenario.services}
    others = {spec.name for stack in around.all_stacks for spec in stack.services}
    node_states = list(_node_states(around))
    if around.copy_of is not None:
        node_states += _states_in_copy(around.copy_of)
        data |= _measurements(around.copy_of, own)
    return Subject(
        {"simswarm": 1, "name": name, **_without(data, {*others, *around.applications} - own)},
        {stack.name: deepcopy(dict(stack.content)) for stack in scenario.stack},
        [one for stack in reading.stacks[: len(scenario.stack)] for one in stack.sources],
        is_cluster_known=not around.origin.assumes,
        guesses=(),
        node_states=node_states,
        warnings=(*scenario.origin.file_warnings, *_unknown_services(around, own | others)),
    )


def _node_states(scenario: Scenario) -> Iterator[Json]:
    for event in scenario.events:
        if event.at != 0 or event.verb not in _NODE_STATES or event.undo_after is not None:
            continue
        keys = event.model_dump(exclude_none=True, exclude_defaults=True, exclude={"id"})
        for target in targets(keys[event.verb]["target"]):
            if not isinstance(target, Named | Labelled) and target not in _FIXED_GROUPS:
                raise ScenarioError(
                    f"an audit must know which nodes '{event.verb}: {write_target(target)}' at 0s "
                    "means: name them, or use managers, workers or a label"
                )
        yield keys


def _states_in_copy(copy: Copy) -> Iterator[Json]:
    for name, node in copy.nodes.items():
        verbs = {"drain": ["drain"], "pause": ["pause_node"]}.get(node.availability, [])
        for verb in (*verbs, *(["crash"] if node.down else [])):
            yield {"at": "0s", verb: {"target": name}}


def _measurements(copy: Copy, services: Collection[str]) -> Json:
    """Return a `copy` without the nodes of tasks, which experiments and fixes choose themselves."""
    known = {
        name: one.model_dump(exclude={"tasks"}, exclude_none=True)
        for name, one in copy.services.items()
        if name in services
    }
    return {"copy": {"services": known}} if known else {}


def _unknown_services(scenario: Scenario, known: Collection[str]) -> Iterator[str]:
    settings = scenario.audit or AuditSettings()
    for name in (*(settings.one_shot or ()), *(one.service for one in settings.accept)):
        if name is not None and name not in known:
            yield f"audit names '{name}', which is no service. {did_you_mean(name, known)}".strip()


def _on_cluster(subject: Subject) -> Subject:
    """Make up what the stack needs and the cluster lacks; on a known cluster, no labels."""
    subject = replace(subject, stacks=_with_labels_for_machines(subject))
    # A flow may name a node that the default cluster doesn't have yet.
    scenario = replace(subject, data=subject.data | {"traffic": []}).scenario
    completed = complete_cluster(scenario, is_cluster_known=subject.is_cluster_known)
    data = subject.data
    guesses = [Guess(entry.key, entry.value, entry.reason) for entry in completed.assumed]
    for guess in guesses:
        data, _ = assign(data, guess.key, Document(guess.value, guess.key).data)
    return replace(subject, data=data, guesses=guesses)


def _with_labels_for_machines(subject: Subject) -> dict[str, Json]:
    """Turn constraints that no simulated node can satisfy, as on `node.id`, into ones on labels."""
    keys = {
        (spec.name, _key_of(text))
        for spec in subject.scenario.services
        for text in spec.task.placement.constraints
        if adapt_constraint(text, is_cluster_known=subject.is_cluster_known) != text
    }
    stacks = deepcopy(dict(subject.stacks))
    for file in _files(stacks):
        for name, service in file.get("services", {}).items():
            placement = ((service or {}).get("deploy") or {}).get("placement") or {}
            for index, text in enumerate(placement.get("constraints") or ()):
                if (name, _key_of(text)) in keys:
                    placement["constraints"][index] = f"node.labels.{text.lstrip()}"
    return stacks


def _key_of(constraint: str) -> str:
    return re.split("[=!]=", constraint)[0].strip()


def _files(stacks: Mapping[str, Json]) -> Iterator[Json]:
    for content in stacks.values():
        yield from (content, *content.get(LOCKED, {}).get("more", ()))


def _without(data: Json, services: Collection[str]) -> Json:
    """Leave some services out of a scenario's `copy`, `applications` and `traffic`."""

    def application(keys: Json) -> Json:
        keys = dict(keys)
        if "calls" in keys:
            keys["calls"] = [call for call in keys["calls"] if call.get("to") not in services]
        if "needs" in keys:
            keys["needs"] = {to: how for to, how in keys["needs"].items() if to not in services}
        return keys

    if "copy" in data:
        known = data["copy"]["services"].items()
        data = data | {
            "copy": {"services": {key: one for key, one in known if key not in services}}
        }
    applications = data.get("applications", {}).items()
    return data | {
        "applications": {key: application(one) for key, one in applications if key not in services},
        "traffic": [
            one
            for one in data.get("traffic", ())
            if not any(one.get(key) in services for key in ("to", "through", "from"))
        ],
    }


def _depth(data: Any, path: Sequence[str | int]) -> int:
    """Count the steps of a path that exist in some data."""
    for depth, key in enumerate(path):
        if not isinstance(data, Mapping) or key not in data:
            return depth
        data = data[key]
    return len(path)
