"""Creates, lists, updates and removes secrets and configs, and checks the references of services.

Invariants:
    I1. No response contains a secret's data.
    I2. Data never changes. To replace it, users create another secret and update their services.
    I3. A secret or config that a service refers to can't be removed. Tasks are not checked.

Source: swarmkit manager/controlapi/secret.go, config.go, common.go; service.go
(validateSecretRefsSpec, validateConfigRefsSpec, checkSecretExistence, checkConfigExistence).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from simswarm.swarm.base.errors import InUse, InvalidSpec, NameConflict, NotFound
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.controlapi.listing import (
    get_existing_object,
    select,
    with_client_version,
)
from simswarm.swarm.model.objects import Config, Secret, SecretOrConfig, Service
from simswarm.swarm.model.secrets_configs import (
    CONFIG_SIZE_LIMIT,
    SECRET_SIZE_LIMIT,
    Reference,
    SecretOrConfigKind,
    SecretOrConfigSpec,
)
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec
from simswarm.swarm.store import Tx, View, by_name
from simswarm.swarm.wire.control import (
    ListSecretsOrConfigs,
    Removed,
    SecretOrConfigList,
    SecretOrConfigResult,
    UpdateSecretOrConfig,
)

NAME_LENGTH_LIMIT = 64
_NAME = re.compile(r"[a-zA-Z0-9]+(?:[a-zA-Z0-9\-_.]*[a-zA-Z0-9])?")


class UnknownPlugin(NotFound):
    """A secret's driver is not installed. swarmkit returns this error without a status code."""

    code = "unknown"


class _SecretOrConfigRules(NamedTuple):
    """The stored object type and the size limit, defined once for secrets and once for configs."""

    type: type[Secret] | type[Config]
    size_limit: int
    """The exclusive upper bound on the size of the data, in bytes."""


RULES: Mapping[SecretOrConfigKind, _SecretOrConfigRules] = {
    "secret": _SecretOrConfigRules(Secret, SECRET_SIZE_LIMIT),
    "config": _SecretOrConfigRules(Config, CONFIG_SIZE_LIMIT),
}


def list_references(spec: ServiceSpec, kind: SecretOrConfigKind) -> tuple[Reference, ...]:
    """Return a service's references to secrets or configs."""
    container = spec.task.container
    if kind == "secret":
        return container.secrets
    credentials = container.options.credential_spec
    if credentials is not None and credentials.config_name:
        return (*container.configs, Reference(credentials.location, credentials.config_name))
    return container.configs


def create_secret_or_config(
    kind: SecretOrConfigKind, spec: SecretOrConfigSpec, id: str, tx: Tx
) -> SecretOrConfigResult:
    """Add a secret or config.

    Raises:
        NameConflict: the name is taken.
    """
    object_type = RULES[kind].type
    if tx.find(object_type, by_name(spec.name)):
        raise NameConflict(f"{kind} {spec.name} already exists")
    return SecretOrConfigResult(without_secret_data(tx.create(object_type(id, spec))))


def update_secret_or_config(request: UpdateSecretOrConfig, tx: Tx) -> SecretOrConfigResult:
    """Replace the labels of a secret or config.

    Raises:
        NotFound, SequenceConflict: the object is gone, or was changed meanwhile.
        InvalidSpec: the request changes the name or the data.
    """
    stored = get_existing_object(tx, RULES[request.kind].type, request.id)
    new = request.spec
    if new.name != stored.spec.name or (new.data and new.data != stored.spec.data):
        raise InvalidSpec("only updates to Labels are allowed")
    changed = replace(
        with_client_version(stored, request.version), spec=replace(stored.spec, labels=new.labels)
    )
    return SecretOrConfigResult(without_secret_data(tx.update(changed)))


def remove_secret_or_config(kind: SecretOrConfigKind, id: str, tx: Tx) -> Removed:
    """Delete a secret or config. Nodes that have it keep it as long as their tasks need it.

    Raises:
        NotFound, InUse: the object doesn't exist, or a service references it.
    """
    object_type = RULES[kind].type
    stored = tx.get(object_type, id)
    if stored is None:
        raise NotFound(f"could not find {kind} {id}")
    users = [
        service.spec.name
        for service in tx.find(Service)
        if any(reference.id == id for reference in list_references(service.spec, kind))
    ]
    if users:
        plural = "s" if len(users) > 1 else ""
        raise InUse(
            f"{kind} '{stored.spec.name}' is in use by the following "
            f"service{plural}: {', '.join(users)}"
        )
    tx.delete(object_type, id)
    return Removed(id)


def validate_secret_or_config(kind: SecretOrConfigKind, spec: SecretOrConfigSpec) -> None:
    """Validate the spec of a new secret or config without consulting the store.

    Raises:
        InvalidSpec: invalid name or data.
    """
    if not spec.name:
        raise InvalidSpec("name must be provided")
    if len(spec.name) > NAME_LENGTH_LIMIT or not _NAME.fullmatch(spec.name):
        raise InvalidSpec(
            f"invalid name, only {NAME_LENGTH_LIMIT} [a-zA-Z0-9-_.] characters allowed, "
            "and the start and end character must be [a-zA-Z0-9]"
        )
    limit = RULES[kind].size_limit
    if not spec.driver and not 0 < len(spec.data) < limit:
        raise InvalidSpec(f"{kind} data must be larger than 0 and less than {limit} bytes")


def list_secret_or_config(view: View, request: ListSecretsOrConfigs) -> SecretOrConfigList:
    """Return secrets or configs with these names or ids, in order of id."""
    items = select(view, RULES[request.kind].type, request.names, request.ids)
    return SecretOrConfigList(tuple(map(without_secret_data, items)))


def without_secret_data(item: SecretOrConfig) -> SecretOrConfig:
    """Return a secret without its data; configs are returned unchanged."""
    if isinstance(item, Secret):
        return replace(item, spec=replace(item.spec, data=b""))
    return item


# ── references of services ───────────────────────────────────────────────────────────────────


def validate_references(container: ContainerSpec) -> None:
    """Validate a service's references to secrets and configs without consulting the store.

    Raises:
        InvalidSpec: a reference has no id, name or target file, or two share a target file.
    """
    _check_file_targets("secret", container.secrets)
    _check_file_targets("config", container.configs)


def _check_file_targets(kind: SecretOrConfigKind, file_references: tuple[Reference, ...]) -> None:
    files: dict[str, str] = {}
    for reference in file_references:
        if not reference.id or not reference.name:
            raise InvalidSpec(f"malformed {kind} reference")
        if reference.file is None:
            raise InvalidSpec(f"malformed {kind} reference, no target provided")
        if not reference.file:
            raise InvalidSpec(f"malformed file {kind} reference, invalid target file name provided")
        if reference.file in files:
            raise InvalidSpec(
                f"{kind} references '{files[reference.file]}' and '{reference.name}' have a "
                f"conflicting target: '{reference.file}'",
                f"{kind}s",
            )
        files[reference.file] = reference.name


def check_references(view: View, spec: ServiceSpec) -> None:
    """Check that the secrets and configs of a service exist under the given names.

    Raises:
        InvalidSpec: a referenced secret or config doesn't exist, or has a different name.
    """
    for kind, rules in RULES.items():
        missing = []
        for reference in list_references(spec, kind):
            stored = view.get(rules.type, reference.id)
            if stored is None or stored.spec.name != reference.name:
                missing.append(reference.name)
        if missing:
            plural = "s" if len(missing) > 1 else ""
            raise InvalidSpec(f"{kind}{plural} not found: {', '.join(missing)}")
