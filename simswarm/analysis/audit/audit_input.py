"""Loads the input of an audit: a stack, its cluster, and the known behavior of its images.

Invariant: `AuditInput.data` is a scenario without events that needs no file, so every experiment
is self-contained too.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from simswarm.analysis.audit.assumed_cluster import (
    ClusterKnowledge,
    assume_unknown_settings,
    divide_into_roles,
    needs_label,
)
from simswarm.analysis.audit.input_options import InputOptions
from simswarm.analysis.audit.missing_input import MissingInput, collect_missing_input
from simswarm.analysis.audit.stack_declarations import (
    AcceptanceRule,
    StackDeclarations,
    read_stack_declarations,
)
from simswarm.analysis.audit.stack_origin import (
    StackOrigin,
    build_stack_origin,
    find_origin,
    parse_minor_version,
)
from simswarm.analysis.audit.stack_paths import (
    StackPaths,
    build_search_paths,
    build_stack_setting,
    list_files,
    list_first_files,
    make_absolute,
)
from simswarm.analysis.audit.stack_sharing import (
    declare_as_existing,
    declare_as_external,
    describe_network_conflicts,
    describe_unprefixed_names,
    find_shared_resources,
    require_distinct_ports,
)
from simswarm.analysis.surroundings import (
    dump_explicit_settings,
)
from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.files.problems import Place, ScenarioErrors, did_you_mean, sort_problems
from simswarm.files.yamltext import Document
from simswarm.runner.results.result import Json
from simswarm.runner.runner import require_supported_scenario
from simswarm.scenario.assumptions import Assumption
from simswarm.scenario.grammar.targets import (
    Group,
    LabelSelector,
    Named,
    parse_targets,
    serialize_target,
)
from simswarm.scenario.loading.load import (
    Settings,
    derive_default_name,
    load_data,
    looks_like_scenario,
    read_untrusted_scenario,
)
from simswarm.scenario.loading.node_traits import build_scheduler_nodes, may_target_select_node
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.audit import AuditSettings
from simswarm.scenario.model.copy import Copy
from simswarm.scenario.text.confinement import Confinement, build_file_allowlist
from simswarm.scenario.text.files import SearchPaths, read_text
from simswarm.scenario.text.settings import FlagValue, set_value_at_path
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.model.constraints import Subject, parse
from simswarm.swarm.model.specs import Resources, ServiceSpec

_ENVIRONMENT_KEYS = {"simswarm", "cluster", "images", "applications", "traffic", "audit"}
"""The parts of a scenario that describe the swarm and its programs."""
_NODE_STATES = ("drain", "pause_node", "crash")
_FIXED_GROUPS = (Group.MANAGERS, Group.WORKERS, Group.ALL)


@dataclass(frozen=True)
class AuditInput:
    """The input of an audit: a stack and the cluster that it runs on."""

    data: Json
    """The scenario, without `stack`."""
    stacks: Mapping[str, Json]
    """The content of each stack by name, in the format of a locked scenario."""
    origins: Sequence[StackOrigin]
    cluster_knowledge: ClusterKnowledge
    assumptions: Sequence[Assumption]
    """The cluster settings that were assumed so that the stack can run."""
    node_states: Sequence[Json] = ()
    """The events at 0 s that leave nodes drained, paused or down."""
    warnings: Sequence[str] = ()
    earlier_labels: Mapping[str, str] = field(default_factory=dict)
    """The node label to which each service is pinned in the existing override file that this audit
    replaces.
    """
    inspected_images: Mapping[str, bool] = field(default_factory=dict)
    """For each image that was looked up on the local engine, whether it was found."""
    declarations: StackDeclarations = field(default_factory=StackDeclarations)
    """The declarations in the stack files. `data` includes the part that affects runs."""
    missing: MissingInput = field(default_factory=MissingInput)
    """The variables and files for which `stacks` contains placeholders."""

    @property
    def name(self) -> str:
        """The name of the scenario, or of the first stack file."""
        return str(self.data["name"])

    @property
    def is_cluster_known(self) -> bool:
        """True if the user has described the cluster, including its labels and node sizes."""
        return self.cluster_knowledge is ClusterKnowledge.FULL

    def has_known_nodes(self, spec: ServiceSpec) -> bool:
        """Return True if no assumption decides which nodes satisfy a service's constraints."""
        if self.cluster_knowledge is not ClusterKnowledge.NODE_COUNT:
            return self.is_cluster_known
        constraints = parse(spec.task.placement.constraints)
        return all(constraint.subject is Subject.ROLE for constraint in constraints)

    def has_known_capacity(self, spec: ServiceSpec) -> bool:
        """Return True if no assumption decides how many tasks of a service fit on the nodes."""
        is_size_relevant = spec.task.reservations != Resources()
        return self.is_cluster_known or (self.has_known_nodes(spec) and not is_size_relevant)

    @property
    def scenario_data(self) -> Json:
        """The scenario data, including `stack`."""
        return {**self.data, "stack": self.stacks.get("") or dict(self.stacks)}

    @cached_property
    def scenario(self) -> Scenario:
        """The parsed and validated scenario."""
        return load_data(deepcopy(self.scenario_data))

    @property
    def settings(self) -> AuditSettings:
        """The settings under the scenario's `audit` key."""
        return AuditSettings.model_validate(self.data.get("audit", {}))

    @cached_property
    def acceptance_rules(self) -> list[AcceptanceRule]:
        """The user's decisions to accept findings."""
        return self.declarations.list_rules(self.settings)

    def is_declared_one_shot(self, service: str) -> bool | None:
        """Return whether a service is listed in `one_shot`, or None if no such list applies."""
        in_stack, listed = self.declarations.is_one_shot.get(service), self.settings.one_shot
        if listed is None:
            return in_stack
        return service in listed or bool(in_stack)

    @cached_property
    def unavailable_nodes(self) -> frozenset[str]:
        """The nodes that are drained, paused or down from the start."""
        cluster = self.scenario.cluster
        actions = (
            event[verb] for event in self.node_states for verb in event.keys() & _NODE_STATES
        )
        chosen = [target for action in actions for target in parse_targets(action["target"])]
        racks = cluster.physical_network.racks
        in_racks = (node for rack in racks if Named(rack) in chosen for node in racks[rack])
        named = (
            node.name
            for node in build_scheduler_nodes(cluster)
            if any(may_target_select_node(t, node) for t in chosen)
        )
        return frozenset((*named, *in_racks))

    @property
    def version(self) -> str | None:
        """The oldest `version` of the stacks."""
        return min((origin.version for origin in self.origins), key=parse_minor_version)

    def locate_key(self, service: str | None, *keys: str) -> Place:
        """Return the source location of a service's key, or of the service if the key is absent."""
        return find_origin(self.origins, service).locate_key(service, *keys)

    def without_services(self, services: Collection[str]) -> AuditInput:
        """Return a copy without the given services and without any references to them."""
        stacks = deepcopy(dict(self.stacks))
        for prefix, file in list_stack_files(stacks):
            file["services"] = {
                key: definition
                for key, definition in file.get("services", {}).items()
                if f"{prefix}{key}" not in services
            }
        return replace(self, data=_remove_service_references(self.data, services), stacks=stacks)

    def with_override(
        self, services: Mapping[str, Json], labels: Mapping[str, str], version: str | None
    ) -> AuditInput:
        """Return a copy of the audit input with a Compose override file applied.

        Args:
            services: The keys of the override, by service.
            labels: The node that gets each of these labels, with the value `true`.
            version: The `version` to which older stack files are raised.
        """
        stacks, data = deepcopy(dict(self.stacks)), self.data
        for content in stacks.values():
            own = {
                f"{prefix}{key}": key
                for prefix, file in list_stack_files({"": content})
                for key in file.get("services", {})
            }
            override = {"services": {own[name]: services[name] for name in services if name in own}}
            override |= {key: content[key] for key in content.keys() & {"version"}}
            locked = content.setdefault(LOCKED, {})
            locked["more"] = [*locked.get("more", ()), override]
        if version != self.version:
            for _, file in list_stack_files(stacks):
                if parse_minor_version(file.get("version")) < parse_minor_version(version):
                    file["version"] = version
        for label, node in labels.items():
            data, _ = set_value_at_path(data, f'cluster.nodes.{node}.labels["{label}"]', "true")
        return replace(self, data=data, stacks=stacks)


def read_audit_input(
    stacks: StackPaths, options: InputOptions, newer_stacks: StackPaths = ()
) -> AuditInput:
    """Read stack files or a scenario, which may come from an untrusted pull request.

    Args:
        stacks: Stack files, which are merged, or several stacks by name, or one scenario.
        options: How to read them.
        newer_stacks: If `stacks` are an older version, the current version.

    Raises:
        ScenarioError: A file is invalid or outside the project, or there is no service.
    """
    on, variables = options.on, options.variables
    files, newer_files = list_files(stacks), list_files(newer_stacks)
    flags = (value for value in variables.values() if isinstance(value, FlagValue))
    named = [*files, *newer_files, *dict.fromkeys(Path(flag.file) for flag in flags if flag.file)]

    def confine_to(*sources: Path) -> Confinement:
        if options.allow_outside_files:
            return Confinement(None)
        return build_file_allowlist(sources, named)

    confinement = confine_to(*list_first_files(stacks), *list_first_files(newer_stacks))
    if newer_files and is_scenario(newer_files[0]) and not is_scenario(files[0]):
        on = newer_files[0]
    if scenarios := list(filter(is_scenario, files)):
        if on is not None or files[1:] or isinstance(stacks, Mapping):
            raise ScenarioError(
                f"{scenarios[0]} is a scenario, which has its own stack and cluster; "
                "it can't be combined with --on or with other files"
            )
        reading = read_untrusted_scenario(files[0], variables, confinement)
        environment, name = reading.scenario, reading.scenario.name
    else:
        cluster_scenario, present = None, newer_stacks or stacks
        if on is not None:
            cluster_scenario = _read_cluster_scenario(
                on, present, variables, confine_to(on, *list_first_files(present))
            )
        search_paths = build_search_paths(stacks, newer_stacks)
        reading = _read_stack(stacks, cluster_scenario, variables, confinement, search_paths)
        environment, name = cluster_scenario or reading.scenario, derive_default_name(str(files[0]))
        if isinstance(stacks, Mapping):
            name = f"{len(present)}-stacks"
    require_supported_scenario(environment)
    if not reading.scenario.services:
        raise ScenarioError(f"{files[0]} has no services, so there is nothing to audit")
    require_distinct_ports(reading.stacks[: len(reading.scenario.stack)])
    audit_input = _build_audit_input(name, reading, environment)
    audit_input = _add_declarations(audit_input, reading, is_older=bool(newer_files))
    if options.nodes is not None:
        audit_input = _set_node_count(audit_input, options.nodes)
    return _add_cluster_assumptions(audit_input)


def _read_cluster_scenario(
    on: Path, stacks: StackPaths, variables: Settings, confinement: Confinement
) -> Scenario:
    """Read the scenario given with `--on`, which describes the cluster.

    If that scenario has no stack, the service names in it refer to `stacks`.
    """
    keys = set(re.findall(r"^(\w+):", read_text(on)[0], re.MULTILINE))
    if "stack" not in keys and keys & {"applications", "traffic"}:
        variables = {**variables, "stack": build_stack_setting(make_absolute(stacks))}
    return read_untrusted_scenario(on, variables, confinement).scenario


def is_scenario(file: Path) -> bool:
    """Return True for a scenario, and False for a stack file."""
    return looks_like_scenario(read_text(file)[0])


def _read_stack(
    stacks: StackPaths,
    on: Scenario | None,
    variables: Settings,
    confinement: Confinement,
    search_paths: SearchPaths,
) -> Reading:
    source: Json = {"simswarm": 1}
    variables = {**variables, "stack": build_stack_setting(stacks)}
    if on is not None:
        versions = on.cluster.model_dump(include={"engine", "client"}, exclude_defaults=True)
        source["cluster"] = versions
        # As a setting, the values are neither quoted in errors nor redacted a second time.
        variables = {"env": FlagValue(dict(on.all_variables), "--on", "env"), **variables}
    text = format_scenario_data(source)
    try:
        return read_untrusted_scenario(text, variables, confinement, search_paths)
    except ScenarioErrors:
        if source.get("cluster"):
            raise
        variables = {**variables, "cluster.client": NEWEST_CLIENT}
        return read_untrusted_scenario(text, variables, confinement, search_paths)


def _build_audit_input(name: str, reading: Reading, environment: Scenario) -> AuditInput:
    """Build the audit input from the stacks in `reading` and the cluster in `environment`."""
    scenario = reading.scenario
    data = dump_explicit_settings(environment, _ENVIRONMENT_KEYS)
    if scenario.cluster.client:
        data, _ = set_value_at_path(data, "cluster.client", scenario.cluster.client)
    used = {variable for stack in scenario.stack for variable in stack.variables}
    variables = scenario.model_dump(include={"env"})["env"]
    if env := {key: value for key, value in variables.items() if key in used}:
        data["env"] = env
    shared = find_shared_resources(scenario.stack)
    data = declare_as_existing(data, shared)
    own = {spec.name for spec in scenario.services}
    others = {spec.name for stack in environment.all_stacks for spec in stack.services}
    node_states = list(_list_initial_node_events(environment))
    if environment.copy_of is not None:
        node_states += _build_node_events_from_copy(environment.copy_of)
        data |= _strip_task_placements(environment.copy_of, own)
    return AuditInput(
        {
            "simswarm": 1,
            "name": name,
            **_remove_service_references(data, {*others, *environment.applications} - own),
        },
        {stack.name: declare_as_external(stack, shared) for stack in scenario.stack},
        list(map(build_stack_origin, scenario.stack, reading.stacks)),
        cluster_knowledge=(
            ClusterKnowledge.NONE if environment.origin.assumes else ClusterKnowledge.FULL
        ),
        missing=collect_missing_input(reading.stacks[: len(scenario.stack)]),
        assumptions=(),
        node_states=node_states,
        warnings=(
            *scenario.origin.file_warnings,
            *describe_network_conflicts(scenario.stack),
            *describe_unprefixed_names(environment.applications.keys() - own, reading.stacks),
            *_describe_unknown_services(environment, own | others),
        ),
    )


def _add_declarations(audit_input: AuditInput, reading: Reading, *, is_older: bool) -> AuditInput:
    """Add what the stack files declare for the audit.

    An older version of a stack can't be corrected any more, so its errors are ignored.
    """
    declarations = read_stack_declarations(reading)
    if declarations.problems and not is_older:
        raise ScenarioErrors(sort_problems(declarations.problems))
    data = declarations.add_to_scenario(audit_input.data)
    if declarations.applications:
        try:
            load_data(deepcopy(replace(audit_input, data=data | {"traffic": []}).scenario_data))
        except ScenarioErrors as errors:
            if is_older:
                return audit_input
            problems = (problem for problem in errors.problems if problem.is_error)
            raise ScenarioErrors(map(declarations.locate_problem, problems)) from None
    return replace(audit_input, data=data, declarations=declarations)


def _list_initial_node_events(scenario: Scenario) -> Iterator[Json]:
    for event in scenario.events:
        if event.at != 0 or event.verb not in _NODE_STATES or event.undo_after is not None:
            continue
        keys = event.model_dump(exclude_none=True, exclude_defaults=True, exclude={"id"})
        for target in parse_targets(keys[event.verb]["target"]):
            if not isinstance(target, Named | LabelSelector) and target not in _FIXED_GROUPS:
                raise ScenarioError(
                    "the audit can't determine which nodes "
                    f"'{event.verb}: {serialize_target(target)}' "
                    "at 0s refers to: list node names, or use managers, workers or a label"
                )
        yield keys


def _build_node_events_from_copy(copy: Copy) -> Iterator[Json]:
    for name, node in copy.nodes.items():
        verbs = {"drain": ["drain"], "pause": ["pause_node"]}.get(node.availability, [])
        for verb in (*verbs, *(["crash"] if node.down else [])):
            yield {"at": "0s", verb: {"target": name}}


def _strip_task_placements(copy: Copy, services: Collection[str]) -> Json:
    """Return the scenario's `copy` section (a snapshot of a real swarm) without task placements.

    The audit's experiments and fixes place the tasks themselves.
    """
    known = {
        name: service.model_dump(exclude={"tasks"}, exclude_none=True)
        for name, service in copy.services.items()
        if name in services
    }
    return {"copy": {"services": known}} if known else {}


def _describe_unknown_services(scenario: Scenario, known: Collection[str]) -> Iterator[str]:
    settings = scenario.audit or AuditSettings()
    for name in (
        *(settings.one_shot or ()),
        *(acceptance.service for acceptance in settings.accept),
    ):
        if name is not None and name not in known:
            hint = did_you_mean(name, known)
            yield f"the audit section lists '{name}', which is not a service. {hint}".strip()


def _set_node_count(audit_input: AuditInput, nodes: int) -> AuditInput:
    if audit_input.is_cluster_known:
        raise ScenarioError("--nodes and the scenario both specify a cluster; use only one of them")
    cluster = audit_input.data["cluster"] | divide_into_roles(nodes)
    data = audit_input.data | {"cluster": cluster}
    return replace(audit_input, data=data, cluster_knowledge=ClusterKnowledge.NODE_COUNT)


def _add_cluster_assumptions(audit_input: AuditInput) -> AuditInput:
    """Add the cluster settings that the stack needs, and record them as assumptions."""
    audit_input = replace(audit_input, stacks=_rewrite_machine_constraints(audit_input))
    # A flow may name a node that the default cluster doesn't have yet.
    scenario = replace(audit_input, data=audit_input.data | {"traffic": []}).scenario
    completed = assume_unknown_settings(scenario, audit_input.cluster_knowledge)
    data = audit_input.data
    assumptions = [Assumption(entry.key, entry.value, entry.reason) for entry in completed.assumed]
    for assumption in assumptions:
        data, _ = set_value_at_path(
            data, assumption.key, Document(assumption.value, assumption.key).data
        )
    return replace(audit_input, data=data, assumptions=assumptions)


def _rewrite_machine_constraints(audit_input: AuditInput) -> dict[str, Json]:
    """Rewrite constraints that no simulated node can satisfy as node label constraints.

    An example is a constraint on `node.id`.
    """
    keys = {
        (spec.name, _parse_constraint_key(text))
        for spec in audit_input.scenario.services
        for text in spec.task.placement.constraints
        if needs_label(text, audit_input.scenario.cluster, audit_input.cluster_knowledge)
    }
    stacks = deepcopy(dict(audit_input.stacks))
    for prefix, file in list_stack_files(stacks):
        for name, service in file.get("services", {}).items():
            placement = ((service or {}).get("deploy") or {}).get("placement") or {}
            for index, text in enumerate(placement.get("constraints") or ()):
                if (f"{prefix}{name}", _parse_constraint_key(text)) in keys:
                    placement["constraints"][index] = f"node.labels.{text.lstrip()}"
    return stacks


def _parse_constraint_key(constraint: str) -> str:
    return re.split("[=!]=", constraint)[0].strip()


def list_stack_files(stacks: Mapping[str, Json]) -> Iterator[tuple[str, Json]]:
    """Yield the content of each stack file, with the prefix that the names of its services get."""
    for content in stacks.values():
        locked = content.get(LOCKED, {})
        prefix = f"{locked['namespace']['name']}_" if "namespace" in locked else ""
        yield from ((prefix, file) for file in (content, *locked.get("more", ())))


def _remove_service_references(data: Json, services: Collection[str]) -> Json:
    """Remove services from a scenario's `copy`, `applications` and `traffic`."""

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
            "copy": {"services": {key: service for key, service in known if key not in services}}
        }
    applications = data.get("applications", {}).items()
    return data | {
        "applications": {
            key: application(keys) for key, keys in applications if key not in services
        },
        "traffic": [
            flow
            for flow in data.get("traffic", ())
            if not any(flow.get(key) in services for key in ("to", "through", "from"))
        ],
    }
