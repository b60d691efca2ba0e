"""Secrets and configs: named data that containers get as files.

They differ in size limits and in access: only nodes that run its
tasks get a secret's payload. Output, logs and traces contain only the payload's fingerprint.

Source: swarmkit api/specs.proto (SecretSpec, ConfigSpec), api/types.proto (SecretReference,
ConfigReference). Not here: distribution (`manager/dispatcher`), validation (`manager/controlapi`).
"""

from __future__ import annotations

import hashlib
from typing import Literal

from simswarm.swarm.base.values import Labels, Value

SecretOrConfigKind = Literal["secret", "config"]
KINDS: tuple[SecretOrConfigKind, ...] = ("secret", "config")
SECRET_PROVIDER = "secretprovider"
"""The kind of the plugins that are drivers of secrets."""
FINGERPRINT_LENGTH = 6
SECRET_SIZE_LIMIT = 500 * 1024
"""Secrets must be smaller than this many bytes. Source: swarmkit api/validation/secrets.go."""


_STANDS_IN = b"\0stand-in:"


def fingerprint(data: bytes) -> str:
    """Return the first digits of a payload's SHA-256; for a stand-in, those of its original."""
    if data.startswith(_STANDS_IN):
        return data[len(_STANDS_IN) :][:FINGERPRINT_LENGTH].decode("ascii", "replace")
    return hashlib.sha256(data).hexdigest()[:FINGERPRINT_LENGTH]


def stand_in(shown: str, size: int) -> bytes:
    """Return bytes that replace the payload with this fingerprint, at least `size` of them.

    Simulations use them so that a run can be repeated from its bundle without the bundle containing
    any real secret.
    """
    return (_STANDS_IN + shown.encode("ascii")).ljust(size, b"\0")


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
        """Omit the payload, because the text ends up in logs."""
        shown = f"<{len(self.data)} bytes, {fingerprint(self.data)}>" if self.data else "<empty>"
        return f"SecretOrConfigSpec({self.name!r}, {shown}, {self.labels!r})"


class Reference(Value, frozen=True):
    """A secret or config of a container, by id and name, and the file that it becomes."""

    id: str
    name: str
    file: str | None = None
    """The file's name or path; None: no target."""
    uid: str = "0"
    gid: str = "0"
    mode: int = 0o444
