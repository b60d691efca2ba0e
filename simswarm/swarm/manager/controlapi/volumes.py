"""Control API handlers that create, update, list and remove cluster volumes (CSI).

The handlers change only the store. The storage plugins are called asynchronously.

Invariants:
    I1. Only the labels and the availability of a volume can change.
    I2. A volume that is published to a node can only be removed by force, and then at once.

Source: swarmkit manager/controlapi/volume.go.
The calls to the plugins are implemented in `manager/volume_plugins.py`.
"""

from __future__ import annotations

from functools import partial

from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.errors import FailedPrecondition, InvalidSpec, SimswarmError
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.listing import (
    Operation,
    get_existing_object,
    with_client_version,
)
from simswarm.swarm.model.objects import Secret, Volume
from simswarm.swarm.model.volumes import VolumeSpec
from simswarm.swarm.store import Tx, View, by_name
from simswarm.swarm.wire import control

_IMMUTABLE_FIELDS = {
    "name": "Name",
    "group": "Group",
    "required": "AccessibilityRequirements",
    "preferred": "AccessibilityRequirements",
    "driver": "Driver",
    "access": "AccessMode",
    "secrets": "Secrets",
    "required_bytes": "CapacityRange",
    "limit_bytes": "CapacityRange",
}
"""Fields that can't be changed, in the order of the checks, with Swarm's names for them."""


def create_volume(spec: VolumeSpec, id: str, tx: Tx) -> control.VolumeResult:
    """Add a volume.

    Raises:
        InvalidSpec, SimswarmError: secrets are missing, or the name is taken.
    """
    missing = [
        secret.secret_id for secret in spec.secrets if tx.get(Secret, secret.secret_id) is None
    ]
    if missing:
        word = "secret" if len(missing) == 1 else "secrets"
        raise InvalidSpec(f"{word} not found: {', '.join(missing)}")
    if tx.find(Volume, by_name(spec.name)):
        # swarmkit passes on the error of its store, which has no code
        raise SimswarmError("name conflicts with an existing object")
    return control.VolumeResult(tx.create(Volume(id, spec)))


def update_volume(request: control.UpdateVolume, tx: Tx) -> control.VolumeResult:
    """Replace a volume's labels and availability.

    Raises:
        NotFound, SequenceConflict: the volume is gone, or was changed meanwhile.
        InvalidSpec: the request changes an immutable field.
    """
    volume = get_existing_object(tx, Volume, request.id)
    for field, swarm_name in _IMMUTABLE_FIELDS.items():
        if getattr(request.spec, field) != getattr(volume.spec, field):
            raise InvalidSpec(f"{swarm_name} cannot be updated")
    return control.VolumeResult(
        tx.update(replace(with_client_version(volume, request.version), spec=request.spec))
    )


def remove_volume(request: control.RemoveVolume, tx: Tx) -> control.Removed:
    """Mark a volume for removal by its plugin, or delete it immediately if forced.

    Raises:
        NotFound: the volume doesn't exist.
        FailedPrecondition: the volume is published to a node, and the removal is not forced.
    """
    volume = get_existing_object(tx, Volume, request.id)
    if request.force:
        tx.delete(Volume, volume.id)
    elif volume.publications:
        raise FailedPrecondition("volume is still in use")
    else:
        tx.update(replace(volume, pending_delete=True))
    return control.Removed(volume.id)


def build_volume_operation(
    request: control.CreateVolume | control.UpdateVolume | control.RemoveVolume, entropy: Entropy
) -> Operation:
    """Validate a request, and return the operation that carries it out.

    Raises:
        InvalidSpec: a required field is missing.
    """
    if isinstance(request, control.RemoveVolume):
        return partial(remove_volume, request)
    if isinstance(request, control.UpdateVolume):
        if not request.id:
            raise InvalidSpec("VolumeID must not be empty")
        if not request.version:
            raise InvalidSpec("VolumeVersion must not be empty")
        return partial(update_volume, request)
    spec = request.spec
    id = new_id(entropy)
    if spec.driver is None:
        raise InvalidSpec("driver must be specified")
    if not spec.name:
        raise InvalidSpec("meta: name must be provided")
    if spec.access is None:
        raise InvalidSpec("AccessMode must not be nil")
    if not spec.access.kind:
        raise InvalidSpec("Volume AccessMode must specify either Mount or Block access type")
    return partial(create_volume, spec, id)


def list_volumes(view: View, request: control.ListVolumes) -> control.VolumeList:
    """Return the volumes that match all filters, in order of id."""

    def matches(volume: Volume) -> bool:
        spec = volume.spec
        driver = "" if spec.driver is None else spec.driver.name
        return (
            (not request.names or spec.name in request.names)
            and (not request.prefixes or volume.id.startswith(request.prefixes))
            and (not request.groups or spec.group in request.groups)
            and (not request.drivers or driver in request.drivers)
        )

    return control.VolumeList(tuple(volume for volume in view.find(Volume) if matches(volume)))
