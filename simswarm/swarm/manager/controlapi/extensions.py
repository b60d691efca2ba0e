"""Manages extensions, which declare kinds of objects for other software, and resources of these
kinds.

Invariants:
    I1. A resource's kind is declared by an extension and never changes. An extension can't be
        removed while there are resources of its kind.

Source: swarmkit manager/controlapi/extension.go, resource.go, manager/state/store/extensions.go,
resources.go.
"""

from __future__ import annotations

from functools import partial

from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.errors import InUse, InvalidSpec, NameConflict, NotFound, SequenceConflict
from simswarm.swarm.base.values import label, replace
from simswarm.swarm.manager.controlapi.listing import Operation, at_version, get_existing
from simswarm.swarm.model.objects import Extension, Resource
from simswarm.swarm.model.specs import ExtensionSpec, ResourceSpec
from simswarm.swarm.store import Tx, View, by_kind, by_name
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire import control

NO_EXTENSION_ID, NO_RESOURCE_ID = "extension ID must be provided", "resource ID must be present"


class KindInUse(InUse):
    """There are resources of this kind."""

    code = "unknown"


def create_extension(spec: ExtensionSpec, id: str, tx: Tx) -> control.ExtensionResult:
    """Declare a kind.

    Raises:
        NameConflict: there is one of this name, perhaps one of Swarm's own.
    """
    if tx.find(Extension, by_name(spec.name)) or spec.name in [kind.lower() for kind in KINDS]:
        raise NameConflict(f"extension {spec.name} already exists")
    return control.ExtensionResult(tx.create(Extension(id, spec)))


def remove_extension(id: str, tx: Tx) -> control.Removed:
    """Delete a kind.

    Raises:
        NotFound, KindInUse: it doesn't exist, or there are resources of it.
    """
    known = tx.get(Extension, id)
    if known is None:
        raise NotFound(f"could not find extension {id}")
    if tx.find(Resource, by_kind(known.spec.name)):
        raise KindInUse(
            "cannot delete extension because objects of this type exist in the data store"
        )
    tx.delete(Extension, id)
    return control.Removed(id)


def create_resource(spec: ResourceSpec, id: str, tx: Tx) -> control.ResourceResult:
    """Add a resource.

    Raises:
        InvalidSpec: its kind is unknown.
        NameConflict: a resource, perhaps of another kind, has this name.
    """
    if not tx.find(Extension, by_name(spec.kind)):
        raise InvalidSpec(f"Kind {spec.kind} is not registered")
    if tx.find(Resource, by_name(spec.name)):
        raise NameConflict(f"A resource with name {spec.name} already exists")
    return control.ResourceResult(tx.create(Resource(id, spec)))


def update_resource(request: control.UpdateResource, tx: Tx) -> control.ResourceResult:
    """Replace a resource's labels and payload.

    Raises:
        NotFound: it doesn't exist.
        InvalidSpec: another name or kind, or an outdated version.
    """
    known, new = get_existing(tx, Resource, request.id), request.spec
    if new.name != known.spec.name:
        raise InvalidSpec("cannot change resource name")
    if new.kind != known.spec.kind:  # Swarm's request can't contain one
        raise InvalidSpec("cannot change resource kind")
    spec = replace(new, payload=new.payload or known.spec.payload)
    try:
        return control.ResourceResult(
            tx.update(replace(at_version(known, request.version), spec=spec))
        )
    except SequenceConflict as error:
        raise InvalidSpec(error.message) from None


def remove_resource(id: str, tx: Tx) -> control.Removed:
    """Delete a resource.

    Raises:
        NotFound: it doesn't exist.
    """
    tx.delete(Resource, get_existing(tx, Resource, id).id)
    return control.Removed(id)


def extension_operation(request: control.ExtensionWrite, entropy: Entropy) -> Operation:
    """Validate a request, and return the operation that carries it out.

    Raises:
        InvalidSpec: something is missing.
    """
    match request:
        case control.CreateExtension(spec):
            _require(spec.name, "extension name must be provided")
            return partial(create_extension, spec, new_id(entropy))
        case control.RemoveExtension(id):
            return partial(remove_extension, _require(id, NO_EXTENSION_ID))
        case control.CreateResource(spec):
            _require(spec.name, "Resource must have a name")
            _require(spec.kind, "Resource must belong to an Extension")
            return partial(create_resource, spec, new_id(entropy))
        case control.UpdateResource(id, version):
            _require(id if version else "", "must include ID and version")
            return partial(update_resource, request)
        case control.RemoveResource(id):
            return partial(remove_resource, _require(id, NO_RESOURCE_ID))


def read_extension(
    view: View, request: control.ExtensionRead
) -> control.ExtensionResult | control.ResourceResult | control.ResourceList:
    """Return the requested extension or resources.

    Raises:
        InvalidSpec: no id.
        NotFound: no object has it.
    """
    match request:
        case control.GetExtension(id):
            return control.ExtensionResult(
                get_existing(view, Extension, _require(id, NO_EXTENSION_ID))
            )
        case control.GetResource(id):
            return control.ResourceResult(
                get_existing(view, Resource, _require(id, NO_RESOURCE_ID))
            )
        case control.ListResources():
            return control.ResourceList(
                tuple(resource for resource in view.find(Resource) if _matches(resource, request))
            )


def _matches(resource: Resource, wanted: control.ListResources) -> bool:
    spec, name = resource.spec, resource.spec.name.lower()
    if wanted.names or wanted.name_prefixes or wanted.prefixes:
        named = (
            name in [name.lower() for name in wanted.names]
            or name.startswith(tuple(name_prefix.lower() for name_prefix in wanted.name_prefixes))
            or resource.id.startswith(wanted.prefixes)
        )
        if not named:
            return False
    if wanted.kind and spec.kind != wanted.kind:
        return False
    found = [(label(spec.labels, key), value) for key, value in wanted.labels]
    return all(actual is not None and value in ("", actual) for actual, value in found)


def _require(text: str, error: str) -> str:
    if not text:
        raise InvalidSpec(error)
    return text
