"""Control API handlers for custom resources and the extensions that define their types.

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
from simswarm.swarm.manager.controlapi.listing import (
    Operation,
    get_existing_object,
    with_client_version,
)
from simswarm.swarm.model.objects import Extension, Resource
from simswarm.swarm.model.specs import ExtensionSpec, ResourceSpec
from simswarm.swarm.store import Tx, View, by_kind, by_name
from simswarm.swarm.store.tables import KINDS
from simswarm.swarm.wire import control

NO_EXTENSION_ID, NO_RESOURCE_ID = "extension ID must be provided", "resource ID must be present"


class ExtensionInUse(InUse):
    """An extension can't be removed because resources of its kind still exist."""

    code = "unknown"


def create_extension(spec: ExtensionSpec, id: str, tx: Tx) -> control.ExtensionResult:
    """Create an extension, which declares a custom kind of resource.

    Raises:
        NameConflict: an extension or a built-in object kind already has this name.
    """
    if tx.find(Extension, by_name(spec.name)) or spec.name in [kind.lower() for kind in KINDS]:
        raise NameConflict(f"extension {spec.name} already exists")
    return control.ExtensionResult(tx.create(Extension(id, spec)))


def remove_extension(id: str, tx: Tx) -> control.Removed:
    """Delete an extension.

    Raises:
        NotFound, ExtensionInUse: the extension doesn't exist, or resources of its kind still exist.
    """
    extension = tx.get(Extension, id)
    if extension is None:
        raise NotFound(f"could not find extension {id}")
    if tx.find(Resource, by_kind(extension.spec.name)):
        raise ExtensionInUse(
            "cannot delete extension because objects of this type exist in the data store"
        )
    tx.delete(Extension, id)
    return control.Removed(id)


def create_resource(spec: ResourceSpec, id: str, tx: Tx) -> control.ResourceResult:
    """Create a custom resource of a type that an extension has registered.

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
        NotFound: the resource doesn't exist.
        InvalidSpec: the request changes the name or kind, or its version is outdated.
    """
    current, new = get_existing_object(tx, Resource, request.id), request.spec
    if new.name != current.spec.name:
        raise InvalidSpec("cannot change resource name")
    if new.kind != current.spec.kind:  # Swarm's own update request has no kind field
        raise InvalidSpec("cannot change resource kind")
    spec = replace(new, payload=new.payload or current.spec.payload)
    try:
        return control.ResourceResult(
            tx.update(replace(with_client_version(current, request.version), spec=spec))
        )
    except SequenceConflict as error:
        raise InvalidSpec(error.message) from None


def remove_resource(id: str, tx: Tx) -> control.Removed:
    """Delete a resource.

    Raises:
        NotFound: the resource doesn't exist.
    """
    tx.delete(Resource, get_existing_object(tx, Resource, id).id)
    return control.Removed(id)


def build_extension_operation(request: control.ExtensionWrite, entropy: Entropy) -> Operation:
    """Validate a write request for an extension or custom resource, and return its operation.

    Raises:
        InvalidSpec: a required field is missing.
    """
    match request:
        case control.CreateExtension(spec):
            _require_non_empty(spec.name, "extension name must be provided")
            return partial(create_extension, spec, new_id(entropy))
        case control.RemoveExtension(id):
            return partial(remove_extension, _require_non_empty(id, NO_EXTENSION_ID))
        case control.CreateResource(spec):
            _require_non_empty(spec.name, "Resource must have a name")
            _require_non_empty(spec.kind, "Resource must belong to an Extension")
            return partial(create_resource, spec, new_id(entropy))
        case control.UpdateResource(id, version):
            _require_non_empty(id if version else "", "must include ID and version")
            return partial(update_resource, request)
        case control.RemoveResource(id):
            return partial(remove_resource, _require_non_empty(id, NO_RESOURCE_ID))


def read_extension(
    view: View, request: control.ExtensionRead
) -> control.ExtensionResult | control.ResourceResult | control.ResourceList:
    """Handle a read request for an extension or for custom resources, and return the result.

    Raises:
        InvalidSpec: the request has no id.
        NotFound: no object has the requested id.
    """
    match request:
        case control.GetExtension(id):
            return control.ExtensionResult(
                get_existing_object(view, Extension, _require_non_empty(id, NO_EXTENSION_ID))
            )
        case control.GetResource(id):
            return control.ResourceResult(
                get_existing_object(view, Resource, _require_non_empty(id, NO_RESOURCE_ID))
            )
        case control.ListResources():
            return control.ResourceList(
                tuple(
                    resource
                    for resource in view.find(Resource)
                    if _matches_filters(resource, request)
                )
            )


def _matches_filters(resource: Resource, request: control.ListResources) -> bool:
    spec, name = resource.spec, resource.spec.name.lower()
    if request.names or request.name_prefixes or request.prefixes:
        matches_name_or_id = (
            name in [name.lower() for name in request.names]
            or name.startswith(tuple(name_prefix.lower() for name_prefix in request.name_prefixes))
            or resource.id.startswith(request.prefixes)
        )
        if not matches_name_or_id:
            return False
    if request.kind and spec.kind != request.kind:
        return False
    label_values = [(label(spec.labels, key), value) for key, value in request.labels]
    return all(actual is not None and value in ("", actual) for actual, value in label_values)


def _require_non_empty(text: str, error: str) -> str:
    if not text:
        raise InvalidSpec(error)
    return text
