"""Secrets and configs: named data that containers get as files.

They differ in size limits and in access: only nodes that run its
tasks get a secret's payload. Output, logs and traces contain only the payload's fingerprint.

Source: swarmkit api/specs.proto (SecretSpec, ConfigSpec), api/types.proto (SecretReference,
ConfigReference).
They are distributed by `manager/dispatcher` and validated by `manager/controlapi`.
"""

from __future__ import annotations

import hashlib
from typing import Literal

from simswarm.swarm.base.values import Labels, Value

SecretOrConfigKind = Literal["secret", "config"]
KINDS: tuple[SecretOrConfigKind, ...] = ("secret", "config")
SECRET_PROVIDER = "secretprovider"
"""The plugin type of secret drivers."""
FINGERPRINT_LENGTH = 6
SECRET_SIZE_LIMIT = 500 * 1024
"""Secrets must be smaller than this many bytes. Source: swarmkit api/validation/secrets.go."""
CONFIG_SIZE_LIMIT = 1000 * 1024


_PLACEHOLDER_PREFIX = b"\0stand-in:"


def fingerprint(data: bytes) -> str:
    """Return a short SHA-256 fingerprint of a secret's or config's payload.

    For a placeholder, return the fingerprint of the payload that it replaces.
    """
    if data.startswith(_PLACEHOLDER_PREFIX):
        return data[len(_PLACEHOLDER_PREFIX) :][:FINGERPRINT_LENGTH].decode("ascii", "replace")
    return hashlib.sha256(data).hexdigest()[:FINGERPRINT_LENGTH]


def build_placeholder(digest: str, size: int) -> bytes:
    """Return a placeholder of at least `size` bytes for the payload with this fingerprint.

    Simulations use placeholders so that a run can be replayed from its bundle without the bundle
    containing any real secret.
    """
    return (_PLACEHOLDER_PREFIX + digest.encode("ascii")).ljust(size, b"\0")


class SecretOrConfigSpec(Value, frozen=True):
    """A secret or config as the user specified it."""

    name: str
    data: bytes = b""
    labels: Labels = ()
    driver: str = ""
    """The plugin that provides the secret, if any."""
    templating: str = ""
    """The template language of the payload."""

    def __repr__(self) -> str:
        """Return a representation without the payload, so that secrets don't leak into logs."""
        summary = f"<{len(self.data)} bytes, {fingerprint(self.data)}>" if self.data else "<empty>"
        return f"SecretOrConfigSpec({self.name!r}, {summary}, {self.labels!r})"


class Reference(Value, frozen=True):
    """A container's reference to a secret or config, with the target file to mount it as."""

    id: str
    name: str
    file: str | None = None
    """The name or path of the target file, or None if the reference has no target."""
    uid: str = "0"
    gid: str = "0"
    mode: int = 0o444
