"""Resource arithmetic: claim a node's CPU, memory and generic resources, and return them.

CPU and memory are numbers. A generic resource is either a *count* (`value` empty) or one *named*
unit; a reservation is always a count. A count of N can be satisfied by N named units: the first N
names are claimed and recorded on the task, so that they can be returned.

Invariants:
    I1. `reclaim(*claim(available, wanted), offered)` restores `available`, up to order.
    I2. Claims are atomic: a claim that fails takes nothing and assigns nothing.

Source: swarmkit api/genericresource (Claim, Reclaim, HasEnough, HasResource, sanitize).
The scheduler reserves resources in `manager/scheduler/nodeinfo.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import GenericResource, Resources, TaskSpec

Generics = tuple[GenericResource, ...]


def is_named(resource: GenericResource) -> bool:
    """Return True for a named resource, and False for a discrete count."""
    return resource.value != ""


def reserves_nothing(spec: TaskSpec) -> bool:
    """Return True if a task spec reserves no CPU, memory or generic resources."""
    wanted = spec.reservations
    return not (wanted.nano_cpus or wanted.memory_bytes or wanted.generic)


def fits(wanted: Resources, nano_cpus: int, memory_bytes: int, generic: Generics) -> bool:
    """Return True if the available CPU, memory and generic resources cover a reservation."""
    if wanted.nano_cpus > nano_cpus or wanted.memory_bytes > memory_bytes:
        return False
    return all(can_satisfy_reservation(generic, resource) for resource in wanted.generic)


def can_satisfy_reservation(available: Generics, wanted: GenericResource) -> bool:
    """True if a reservation's count is available.

    The first resource of a kind decides whether the kind is counted or named.
    """
    if is_named(wanted):
        return False
    units = _filter_by_kind(available, wanted.kind)
    if not units:
        return False
    if is_named(units[0]):
        return wanted.count <= len(units)
    return wanted.count <= units[0].count


def contains_assigned_resource(
    assigned: GenericResource, resources: Generics, *, enough: bool = False
) -> bool:
    """Return True if `resources` still contain a generic resource that was assigned to a task.

    A named resource must be present by name. For a count, older versions of Swarm require the
    offered count to be at most the assigned count; with `enough`, as in newer versions, it must be
    at least the assigned count.
    """
    for offered in _filter_by_kind(resources, assigned.kind):
        if not is_named(offered):
            if is_named(assigned):
                return False
            return offered.count >= assigned.count if enough else assigned.count >= offered.count
        if not is_named(assigned):
            return False
        if assigned.value == offered.value:
            return True
    return False


def claim(available: Generics, wanted: Generics) -> tuple[Generics, Generics]:
    """Claim a task's generic resources, and return the remaining and the claimed resources.

    If a requested kind of resource is missing, nothing is claimed.
    """
    taken: list[GenericResource] = []
    for reservation in wanted:
        selected = None if is_named(reservation) else _select_resources(available, reservation)
        if selected is None:
            return available, ()
        taken += selected
    return consume(available, tuple(taken)), tuple(taken)


def consume(available: Generics, taken: Generics) -> Generics:
    """Return the resources that remain after subtracting `taken`.

    Resources whose kind has changed between counted and named are not subtracted.
    """
    left: list[GenericResource] = []
    for resource in available:
        remainder: GenericResource | None = resource
        for unit in taken:
            if unit.kind == resource.kind and remainder is not None:
                remainder = _subtract_resource(remainder, unit)
        if remainder is not None:
            left.append(remainder)
    return tuple(left)


def reclaim(available: Generics, returned: Generics, offered: Generics) -> Generics:
    """Add a task's released generic resources to the available pool, up to the node's total."""
    pool = list(available)
    for unit in returned:
        if is_named(unit):
            pool.append(unit)
        else:
            _release_discrete_resource(pool, unit)
    return _reconcile_resource_pool(pool, offered)


def _filter_by_kind(resources: Generics, kind: str) -> list[GenericResource]:
    return [resource for resource in resources if resource.kind == kind]


def _select_resources(available: Generics, wanted: GenericResource) -> list[GenericResource] | None:
    """Return the resources that satisfy a reservation, or None if its kind is missing."""
    selected: list[GenericResource] = []
    for resource in _filter_by_kind(available, wanted.kind):
        if not is_named(resource):
            if resource.count >= wanted.count and wanted.count != 0:
                selected.append(GenericResource(wanted.kind, wanted.count))
            return selected
        selected.append(resource)
        if len(selected) == wanted.count:
            return selected
    return selected or None


def _subtract_resource(
    resource: GenericResource, claimed: GenericResource
) -> GenericResource | None:
    if is_named(claimed) != is_named(resource):
        return resource
    if is_named(claimed):
        return None if claimed.value == resource.value else resource
    left = resource.count - claimed.count
    return replace(resource, count=left) if left > 0 else None


def _release_discrete_resource(pool: list[GenericResource], unit: GenericResource) -> None:
    """Add released units of a countable resource to the pool, re-creating an exhausted kind."""
    indexes = [index for index, resource in enumerate(pool) if resource.kind == unit.kind]
    if not indexes:
        pool.append(unit)
    elif len(indexes) == 1 and not is_named(pool[indexes[0]]):
        resource = pool[indexes[0]]
        pool[indexes[0]] = replace(resource, count=resource.count + unit.count)


def _reconcile_resource_pool(pool: list[GenericResource], offered: Generics) -> Generics:
    """Reconcile the pool with the generic resources that the node currently advertises.

    Resources that are no longer advertised are dropped, and changed kinds are reset.
    """
    kept: list[GenericResource] = []
    replacements: list[GenericResource] = []
    reset: dict[str, None] = {}
    for resource in pool:
        is_valid, replacement = _sanitize_resource(resource, offered)
        if is_valid:
            kept.append(resource)
        elif resource.kind not in reset:
            reset[resource.kind] = None
            replacements += replacement
    return (*kept, *replacements)


def _sanitize_resource(
    resource: GenericResource, offered: Generics
) -> tuple[bool, list[GenericResource]]:
    """Return whether the node still advertises a generic resource and, if not, its replacement."""
    of_kind = _filter_by_kind(offered, resource.kind)
    if not is_named(resource):
        if len(of_kind) != 1 or is_named(of_kind[0]) or resource.count > of_kind[0].count:
            return False, of_kind
        return True, []
    for other in of_kind:
        if not is_named(other):
            return False, of_kind
        if other.value == resource.value:
            return True, []
    return False, []
