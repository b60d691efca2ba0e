"""Puts two versions of a stack on one cluster, so that one can be deployed over the other."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from simswarm.audits.inputs.assumed_cluster import assume_unknown_settings
from simswarm.audits.inputs.audit_input import AuditInput
from simswarm.audits.services.profiles import Profile
from simswarm.files.yamltext import Document
from simswarm.scenario.loading.assume import without_assumed_settings
from simswarm.scenario.loading.missing import list_external_resource_settings
from simswarm.scenario.loading.node_traits import build_scheduler_nodes
from simswarm.scenario.model import Scenario
from simswarm.scenario.text.settings import set_value_at_path
from simswarm.swarm.base import values
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.constraints import Subject, parse, satisfies
from simswarm.swarm.model.specs import ServiceSpec

_IDENTIFYING = (Subject.HOSTNAME, Subject.NODE_LABEL, Subject.ENGINE_LABEL)


def share_cluster(
    old: AuditInput, new: AuditInput, versions: Iterable[tuple[Profile, Profile]]
) -> tuple[AuditInput, AuditInput]:
    """Return both inputs with the same cluster, which fits both.

    Where labels are assumed, a pin that replaces another pin selects a different node. Any other
    new constraint is satisfied by a node on which the service could already run.

    Args:
        old: The deployed stack.
        new: The stack to deploy.
        versions: The old and the new profile of each service with data on its node.
    """
    data = _merge_settings(old, new)
    states = {
        name: keys["state"]
        for version in (old, new)
        for name, keys in version.data.get("applications", {}).items()
        if keys.get("state") in ("none", "volume")
    }
    wishes = [_choose_wanted_placement(before, after) for before, after in versions]
    scenario = replace(old, data=data).scenario
    # The old stack needs its external objects even if the new stack would create them.
    for setting in list_external_resource_settings(scenario):
        data, _ = set_value_at_path(data, setting.key, setting.value)
    old, new = replace(old, data=data), replace(new, data=data)
    completed = _complete_for_both(old, new, wishes)
    if _count_placeable(completed) < _count_placeable(plain := _complete_for_both(old, new, ())):
        completed = plain  # The cluster is too small to separate the pins.
    for entry in completed.assumed:
        data, _ = set_value_at_path(data, entry.key, Document(entry.value, entry.key).data)
    return _add_states(old, data, states), _add_states(new, data, states)


def _merge_settings(old: AuditInput, new: AuditInput) -> JsonObject:
    """Return the settings for both stacks, without the nodes that were assumed for only one."""
    assumed = [
        {"key": assumption.key}
        for assumption in new.assumptions
        if assumption.path[0] == "cluster" and assumption.path[:2] != ["cluster", "existing"]
    ]
    data = without_assumed_settings(new.data | {"x-assumed": assumed})
    for key in ("env", "images"):
        data[key] = {**old.data.get(key, {}), **new.data.get(key, {})}
    unneeded = ("x-assumed", "applications", "traffic", "copy")
    return {key: value for key, value in data.items() if key not in unneeded}


def _add_states(audit_input: AuditInput, data: JsonObject, states: Mapping[str, str]) -> AuditInput:
    """Return an input with the settings `data`, and the declared `state` of its own services."""
    names = [spec.name for spec in audit_input.scenario.services if spec.name in states]
    applications = {name: {"state": states[name], "calls": []} for name in names}
    return replace(audit_input, data=data | {"applications": applications})


def _choose_wanted_placement(before: Profile, after: Profile) -> ServiceSpec:
    """Return a spec whose constraints describe a node that the assumed cluster should have."""
    old, new = before.spec.task.placement.constraints, after.spec.task.placement.constraints
    dropped = list(_list_pins(old, new))
    added = list(_list_pins(new, old))
    is_still_named = after.is_pinned_by_name and not any("hostname" in text for text in added)
    if dropped and added and len(before.nodes) <= before.tasks and not is_still_named:
        old = tuple(text.replace("==", "!=", 1) for text in dropped)
    task = after.spec.task
    placement = values.replace(task.placement, constraints=tuple(dict.fromkeys((*old, *new))))
    return values.replace(after.spec, task=values.replace(task, placement=placement))


def _list_pins(constraints: Sequence[str], others: Sequence[str]) -> Iterator[str]:
    """Yield the constraints that require a host name or a label, and are not among `others`."""
    for text, constraint in zip(constraints, parse(constraints), strict=True):
        is_pin = constraint.equal and constraint.subject in _IDENTIFYING
        if is_pin and constraint not in parse(others):
            yield text


def _complete_for_both(
    old: AuditInput, new: AuditInput, wishes: Collection[ServiceSpec]
) -> Scenario:
    """Return a scenario with the stacks of both inputs, and a cluster that also fits `wishes`."""
    known = {spec.name: spec for spec in old.scenario.services}
    # An unchanged service must not count twice when the nodes are sized.
    stacks = [
        stack._replace(
            services=tuple(spec for spec in stack.services if spec != known.get(spec.name))
        )
        for stack in new.scenario.stack
    ]
    wanted = stacks[0]._replace(services=tuple(wishes))
    both = new.scenario.model_copy(update={"stack": (wanted, *old.scenario.stack, *stacks)})
    completed = assume_unknown_settings(both, new.cluster_knowledge)
    return completed.model_copy(update={"stack": both.stack[1:]})


def _count_placeable(scenario: Scenario) -> int:
    """Return the number of services whose constraints some node satisfies."""
    nodes = build_scheduler_nodes(scenario.cluster)
    return sum(
        any(satisfies(spec.task.placement.constraints, node) for node in nodes)
        for spec in scenario.services
    )
