"""Resource arithmetic: what a node has left, and which resources a task was assigned.

CPU and memory are numbers. A generic resource is either a *count* (`value` empty) or one *named*
piece; a reservation is always a count. A count of N can be satisfied by N named pieces: the first N
names are claimed and recorded on the task, so that they can be returned.

Invariants:
    I1. `reclaim(*claim(available, wanted), offered)` restores `available`, up to order.
    I2. Nothing is claimed partly: a claim that fails takes nothing and assigns nothing.

Source: swarmkit api/genericresource (Claim, Reclaim, HasEnough, HasResource, sanitize).
Not here: when resources are reserved (`manager/scheduler/nodeinfo.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import GenericResource, Resources, TaskSpec

Generics = tuple[GenericResource, ...]


def is_named(resource: GenericResource) -> bool:
    """True for one named piece, False for a count."""
    return resource.value != ""


def reserves_nothing(spec: TaskSpec) -> bool:
    """True if tasks of this spec fit on any node as far as resources are concerned."""
    wanted = spec.reservations
    return not (wanted.nano_cpus or wanted.memory_bytes or wanted.generic)


def fits(wanted: Resources, nano_cpus: int, memory_bytes: int, generic: Generics) -> bool:
    """True if a reservation fits into the available resources."""
    if wanted.nano_cpus > nano_cpus or wanted.memory_bytes > memory_bytes:
        return False
    return all(has_enough(generic, resource) for resource in wanted.generic)


def has_enough(available: Generics, wanted: GenericResource) -> bool:
    """True if a reservation's count is available.

    The first resource of a kind decides whether the kind is counted or named.
    """
    if is_named(wanted):
        return False
    pieces = _of_kind(available, wanted.kind)
    if not pieces:
        return False
    if is_named(pieces[0]):
        return wanted.count <= len(pieces)
    return wanted.count <= pieces[0].count


def has_resource(assigned: GenericResource, resources: Generics, *, enough: bool = False) -> bool:
    """True if resources contain what a task holds: the same name, or a count of at most the task's.

    With `enough`, as in newer versions of Swarm, a count of at least the task's.
    """
    for offered in _of_kind(resources, assigned.kind):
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
    """Claim a task's reservations and return (what is left, what the task got).

    If one is missing, the task gets nothing.
    """
    taken: list[GenericResource] = []
    for reservation in wanted:
        selected = None if is_named(reservation) else _select(available, reservation)
        if selected is None:
            return available, ()
        taken += selected
    return consume(available, tuple(taken)), tuple(taken)


def consume(available: Generics, taken: Generics) -> Generics:
    """Return what is left after a task has taken its pieces.

    Ignores pieces whose kind has changed between counted and named.
    """
    left: list[GenericResource] = []
    for resource in available:
        remainder: GenericResource | None = resource
        for piece in taken:
            if piece.kind == resource.kind and remainder is not None:
                remainder = _without(remainder, piece)
        if remainder is not None:
            left.append(remainder)
    return tuple(left)


def reclaim(available: Generics, returned: Generics, offered: Generics) -> Generics:
    """Return what is available after a task returns its pieces; never more than the node offers."""
    pool = list(available)
    for piece in returned:
        if is_named(piece):
            pool.append(piece)
        else:
            _give_back(pool, piece)
    return _sane(pool, offered)


def _of_kind(resources: Generics, kind: str) -> list[GenericResource]:
    return [resource for resource in resources if resource.kind == kind]


def _select(available: Generics, wanted: GenericResource) -> list[GenericResource] | None:
    """Return the pieces that satisfy a count; None if the kind is missing."""
    selected: list[GenericResource] = []
    for resource in _of_kind(available, wanted.kind):
        if not is_named(resource):
            if resource.count >= wanted.count and wanted.count != 0:
                selected.append(GenericResource(wanted.kind, wanted.count))
            return selected
        selected.append(resource)
        if len(selected) == wanted.count:
            return selected
    return selected or None


def _without(resource: GenericResource, piece: GenericResource) -> GenericResource | None:
    if is_named(piece) != is_named(resource):
        return resource
    if is_named(piece):
        return None if piece.value == resource.value else resource
    left = resource.count - piece.count
    return replace(resource, count=left) if left > 0 else None


def _give_back(pool: list[GenericResource], piece: GenericResource) -> None:
    """Add a returned count to the pool, which lacks the kind if all of it was taken."""
    places = [number for number, resource in enumerate(pool) if resource.kind == piece.kind]
    if not places:
        pool.append(piece)
    elif len(places) == 1 and not is_named(pool[places[0]]):
        resource = pool[places[0]]
        pool[places[0]] = replace(resource, count=resource.count + piece.count)


def _sane(pool: list[GenericResource], offered: Generics) -> Generics:
    """Drop resources that the node no longer offers; reset a kind whose offer has changed."""
    kept: list[GenericResource] = []
    afresh: list[GenericResource] = []
    reset: dict[str, None] = {}
    for resource in pool:
        sane, instead = _sane_one(resource, offered)
        if sane:
            kept.append(resource)
        elif resource.kind not in reset:
            reset[resource.kind] = None
            afresh += instead
    return (*kept, *afresh)


def _sane_one(resource: GenericResource, offered: Generics) -> tuple[bool, list[GenericResource]]:
    of_kind = _of_kind(offered, resource.kind)
    if not is_named(resource):
        if len(of_kind) != 1 or is_named(of_kind[0]) or resource.count > of_kind[0].count:
            return False, of_kind
        return True, []
    if not of_kind:
        return False, of_kind
    for other in of_kind:
        if not is_named(other):
            return False, of_kind
        if other.value == resource.value:
            return True, []
    return False, []
