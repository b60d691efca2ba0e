"""Reads the input of an audit from stack files or a scenario, and adds what must be assumed."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Mapping
from copy import deepcopy
from dataclasses import replace
from pathlib import Path

from simswarm.audits.inputs.assumed_cluster import (
    ClusterKnowledge,
    assume_unknown_settings,
    divide_into_roles,
    needs_label,
)
from simswarm.audits.inputs.audit_input import (
    NODE_STATES,
    AuditInput,
    list_stack_files,
)
from simswarm.audits.inputs.cluster_settings import (
    dump_explicit_settings,
    list_default_node_counts,
)
from simswarm.audits.inputs.declarations import read_stack_declarations
from simswarm.audits.inputs.missing_input import collect_missing_input
from simswarm.audits.inputs.options import InputOptions
from simswarm.audits.inputs.origin import build_stack_origin
from simswarm.audits.inputs.paths import (
    StackPaths,
    build_search_paths,
    build_stack_setting,
    list_files,
    list_first_files,
    make_absolute,
)
from simswarm.audits.inputs.service_references import remove_service_references
from simswarm.audits.inputs.stack_sharing import (
    declare_as_existing,
    declare_as_external,
    describe_unprefixed_names,
    find_shared_resources,
    require_distinct_networks,
    require_distinct_ports,
)
from simswarm.audits.inputs.unset_constraints import fill_constraints_from_cluster
from simswarm.audits.inputs.untrusted import build_file_allowlist, read_untrusted_scenario
from simswarm.docker.compose.client import NEWEST_CLIENT
from simswarm.files.problems import ScenarioErrors, did_you_mean, sort_problems
from simswarm.files.yamltext import Document
from simswarm.runner.support import require_spread, require_supported_scenario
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
)
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.secret_mask import SecretMask
from simswarm.scenario.loading.write import format_scenario_data
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.audit import AuditSettings
from simswarm.scenario.model.copy import Copy
from simswarm.scenario.programs.services import Services
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.text.confinement import Confinement
from simswarm.scenario.text.files import SearchPaths, read_text
from simswarm.scenario.text.settings import FlagValue, set_value_at_path
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.image_names import repository
from simswarm.swarm.model.specs import Availability
from simswarm.worlds.sim.machine.images import find_matching_image_name

_ENVIRONMENT_KEYS = {
    "simswarm",
    "cluster",
    "images",
    "applications",
    "traffic",
    "one_shot",
    "audit",
}
"""The parts of a scenario that describe the swarm and its programs."""
_FIXED_GROUPS = (Group.MANAGERS, Group.WORKERS, Group.ALL)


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
    on = options.on
    variables = options.variables
    files = list_files(stacks)
    newer_files = list_files(newer_stacks)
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
                f"{scenarios[0]} is a scenario, so it can't be combined with --on or with other "
                f"files; to audit a stack file on its cluster, write --on {scenarios[0]}"
            )
        reading = read_untrusted_scenario(files[0], variables, confinement, key=options.key)
        environment = reading.scenario
        name = reading.scenario.name
    else:
        cluster_scenario = None
        present = newer_stacks or stacks
        if on is not None:
            cluster_scenario = _read_cluster_scenario(
                on, present, variables, confine_to(on, *list_first_files(present)), options.key
            )
        search_paths = build_search_paths(stacks, newer_stacks)
        reading = _read_stack(
            stacks, cluster_scenario, variables, confinement, search_paths, key=options.key
        )
        environment = cluster_scenario or reading.scenario
        name = derive_default_name(str(files[0]))
        if isinstance(stacks, Mapping) and len(present) > 1:
            name = f"{len(present)}-stacks"
    require_spread(environment, "audit")
    require_supported_scenario(environment)
    if not reading.scenario.services:
        raise ScenarioError(f"{files[0]} has no services, so there is nothing to audit")
    initial_stacks = reading.stacks[: len(reading.scenario.stack)]
    require_distinct_ports(initial_stacks)
    require_distinct_networks(initial_stacks)
    audit_input = _build_audit_input(name, reading, environment)
    audit_input = _add_declarations(audit_input, reading, is_older=bool(newer_files))
    if options.nodes is not None:
        audit_input = _set_node_count(audit_input, options.nodes)
    if audit_input.is_cluster_known:
        audit_input = fill_constraints_from_cluster(audit_input, options.task_hosts)
    return _add_cluster_assumptions(audit_input)


def _read_cluster_scenario(
    on: Path, stacks: StackPaths, variables: Settings, confinement: Confinement, key: SecretKey
) -> Scenario:
    """Read the scenario given with `--on`, which describes the cluster.

    If that scenario has no stack, the service names in it refer to `stacks`.
    """
    keys = set(re.findall(r"^(\w+):", read_text(on)[0], re.MULTILINE))
    if "stack" not in keys and keys & {"applications", "traffic", "one_shot"}:
        variables = {**variables, "stack": build_stack_setting(make_absolute(stacks))}
    return read_untrusted_scenario(on, variables, confinement, key=key).scenario


def is_scenario(file: Path) -> bool:
    """Return True for a scenario, and False for a stack file."""
    return looks_like_scenario(read_text(file)[0])


def _read_stack(
    stacks: StackPaths,
    on: Scenario | None,
    variables: Settings,
    confinement: Confinement,
    search_paths: SearchPaths,
    *,
    key: SecretKey,
) -> Reading:
    source: JsonObject = {"simswarm": 1}
    variables = {**variables, "stack": build_stack_setting(stacks)}
    if on is not None:
        versions = on.cluster.model_dump(include={"engine", "client"}, exclude_defaults=True)
        source["cluster"] = versions
        # As a setting, the values are neither quoted in errors nor redacted a second time.
        variables = {"env": FlagValue(dict(on.all_variables), "--on", "env"), **variables}
    text = format_scenario_data(source)
    try:
        return read_untrusted_scenario(text, variables, confinement, search_paths, key=key)
    except ScenarioErrors:
        if source.get("cluster"):
            raise
        variables = {**variables, "cluster.client": NEWEST_CLIENT}
        return read_untrusted_scenario(text, variables, confinement, search_paths, key=key)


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
    if scenario.x_key is not None:
        data["x-key"] = scenario.x_key
    shared = find_shared_resources(scenario.stack)
    data = declare_as_existing(data, shared)
    own = {spec.name for spec in scenario.services}
    others = {spec.name for stack in environment.all_stacks for spec in stack.services}
    node_states = [*_list_initial_node_events(environment), *_build_node_events(environment)]
    # Some experiments need all nodes, so only the events in `node_states` make nodes unavailable.
    for node in data["cluster"].get("nodes", {}).values():
        node.pop("availability", None)
    if environment.copy_of is not None:
        data |= _strip_task_placements(environment.copy_of, own)
        data = _label_nodes_with_ids(environment.copy_of, data)
    absent = {*others, *environment.applications} - own
    data = remove_service_references(data, absent, Services(scenario))
    secrets = {**environment.origin.written_secrets, **scenario.origin.written_secrets}
    mask = SecretMask(scenario.origin.key, secrets)
    return AuditInput(
        {"simswarm": 1, "name": name, **data},
        {stack.name: declare_as_external(stack, shared) for stack in scenario.stack},
        list(map(build_stack_origin, scenario.stack, reading.stacks)),
        cluster_knowledge=(
            ClusterKnowledge.NONE if environment.origin.assumes else ClusterKnowledge.FULL
        ),
        missing=collect_missing_input(reading.stacks[: len(scenario.stack)]),
        assumptions=(),
        node_states=node_states,
        default_node_counts=list_default_node_counts(environment),
        unmasked_variables=mask.reveal(
            {name: item.value for name, item in scenario.env.items() if not item.sha256}
        ),
        warnings=(
            *scenario.origin.file_warnings,
            *describe_unprefixed_names(environment.applications.keys() - own, reading.stacks),
            *_describe_unknown_services(environment, own | others),
            *_describe_public_ports(reading),
        ),
    )


def _add_declarations(audit_input: AuditInput, reading: Reading, *, is_older: bool) -> AuditInput:
    """Add what the stack files declare for the audit.

    An older version of a stack can't be corrected any more, so its errors are ignored.
    """
    declarations = read_stack_declarations(reading)
    if declarations.problems and not is_older:
        raise ScenarioErrors(sort_problems(declarations.problems))
    data = _name_tags_of_images(declarations.add_to_scenario(audit_input.data), reading.scenario)
    if declarations.applications:
        try:
            load_data(deepcopy(replace(audit_input, data=data | {"traffic": []}).scenario_data))
        except ScenarioErrors as errors:
            if is_older:
                return audit_input
            problems = (problem for problem in errors.problems if problem.is_error)
            raise ScenarioErrors(map(declarations.locate_problem, problems)) from None
    other_tags = _describe_other_image_tags(data.get("images", {}), reading.scenario)
    warnings = (*audit_input.warnings, *declarations.warnings, *other_tags)
    return replace(audit_input, data=data, declarations=declarations, warnings=warnings)


def _list_initial_node_events(scenario: Scenario) -> Iterator[JsonObject]:
    for event in scenario.events:
        if event.at != 0 or event.verb not in NODE_STATES or event.undo_after is not None:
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


def _build_node_events(scenario: Scenario) -> Iterator[JsonObject]:
    """Yield an event for each node that is drained, paused or down at the start."""
    for name, availability in scenario.unavailable_nodes.items():
        verb = "drain" if availability is Availability.DRAIN else "pause_node"
        yield {"at": "0s", verb: {"target": name}}
    for name, node in (scenario.copy_of or Copy()).nodes.items():
        if node.down:
            yield {"at": "0s", "crash": {"target": name}}


def _label_nodes_with_ids(copy: Copy, data: JsonObject) -> JsonObject:
    """Label the copied nodes, so that a rewritten constraint on `node.id` selects the right one."""
    for name, node in copy.nodes.items():
        if node.id is not None:
            data, _ = set_value_at_path(data, f'cluster.nodes.{name}.labels["node.id"]', node.id)
    return data


def _strip_task_placements(copy: Copy, services: Collection[str]) -> JsonObject:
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
    for name in (acceptance.service for acceptance in settings.accept):
        if name is not None and name not in known:
            hint = did_you_mean(name, known)
            yield f"the audit section lists '{name}', which is not a service. {hint}".strip()


def _describe_public_ports(reading: Reading) -> Iterator[str]:
    """Yield Docker's warning for each port whose host address, such as 127.0.0.1, is ignored."""
    for stack in reading.stacks:
        for remark in stack.config.remarks:
            if remark.path[2:3] == ("ports",):
                source = stack.sources[min(remark.file, len(stack.sources) - 1)]
                place = source.document.place((*source.base, *remark.path))
                yield f"{place.file}:{place.line}: {remark.message}"


def _name_tags_of_images(data: JsonObject, audited: Scenario) -> JsonObject:
    """Replace each entry of `images` that has no tag with entries for the tags that it describes.

    The experiments add settings to these entries, which would otherwise end their inheritance.
    """
    written = data.get("images", {})
    images = dict(written)
    for spec in audited.services:
        name = find_matching_image_name(spec.task.container.image, audited.images)
        if (source := audited.origin.inherited_images.get(name)) in written:
            images[name] = written.get(name, {}) | written[source]
            images.pop(source, None)
    return data | {"images": images} if images else data


def _describe_other_image_tags(entries: Collection[str], audited: Scenario) -> Iterator[str]:
    """Yield a warning for each image of which `images` describes only other tags."""
    for image in dict.fromkeys(spec.task.container.image for spec in audited.services):
        others = [name for name in entries if repository(name) == repository(image)]
        if others and find_matching_image_name(image, entries) not in entries:
            yield f"images describes {others[0]}, which doesn't apply to {image}; tags must match"


def shrink_to_one_node(audit_input: AuditInput) -> AuditInput:
    """Replace an assumed cluster with that of `--nodes 1`, without traffic or absent nodes."""
    cluster = {key: value for key, value in audit_input.data["cluster"].items() if key != "nodes"}
    data = audit_input.data | {"cluster": cluster, "traffic": []}
    bare = replace(audit_input, data=data, node_states=())
    return _add_cluster_assumptions(_set_node_count(bare, 1))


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


def _rewrite_machine_constraints(audit_input: AuditInput) -> dict[str, JsonObject]:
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
