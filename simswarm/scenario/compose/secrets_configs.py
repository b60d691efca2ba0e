"""The files that a stack file or a docker command names: secrets, configs, variables.

Of a secret's file a simulation keeps the fingerprint and the size, and runs on a stand-in: a
locked scenario, a bundle and a trace can't give away what was never in them. Live runs ask for the
content. Files of variables often hold passwords: a simulation keeps the fingerprints of the values.

Not here: what becomes of them in a swarm (`dockercli/stacks.py`).
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Mapping, Sequence
from pathlib import Path as FilePath
from typing import Annotated, Any, NamedTuple

from pydantic import Field

from simswarm.model.secrets_configs import SecretOrConfigKind, fingerprint, stand_in
from simswarm.scenario.compose.client import DEFAULT_CLIENT, ClientChoice
from simswarm.scenario.compose.loader import FileKind
from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.grammar.quantities import AnyText, Text
from simswarm.userfiles import open_file

MAX_BYTES = 2_000_000
"""More than the swarm takes: what is cut here is refused there."""
_VALUE = re.compile(rb"^([^\r\n#][^\r\n=]*=)([^\r\n]+)", re.MULTILINE)
_COMMENT = re.compile(rb"^[ \t]*#[^\n]*", re.MULTILINE)
_OTHERS = 0o044
"""The right to read, of a file's group and of everybody."""


class Payload(FrozenModel):
    """The entry of a locked scenario in place of a file."""

    sha256: Text | None = None
    """The fingerprint of a secret."""
    size: Annotated[int, Field(ge=0)] = 0
    base64: AnyText | None = None
    """The content of another file."""


class Files(NamedTuple):
    """The things outside of a stack file that its meaning depends on."""

    folder: FilePath | None
    """The folder that paths are relative to; None: no file is read."""
    keep_secrets: bool = False
    """True: secrets are kept as they are, for live runs and for `plan`."""
    remarks: list[str] | None = None
    """Receives remarks on private files that will be in bundles."""
    variables: Mapping[str, str] = {}
    client: ClientChoice = DEFAULT_CLIENT
    real_paths: bool = False
    """Relative paths of bind mounts begin at `folder`, as in live runs."""
    default_network: bool = False
    """Services that name no network share one, even if the stack has no name."""


class SecretOrConfigData(NamedTuple):
    """The data of a file, and what a locked scenario keeps of it."""

    data: bytes
    kept: Payload


class NoPayload(Exception):
    """There is no payload; the text says why."""


class LockedFiles(FrozenModel):
    """The files of a stack in a locked scenario."""

    files: Mapping[FileKind, Mapping[str, Payload]] = {}
    """Those that the stack names, by kind and path."""
    more: tuple[Mapping[str, Any], ...] = ()
    """The stack files after the first one."""


class StackFiles:
    """The files that a stack file names, in a folder or in a locked scenario."""

    def __init__(self, files: Files, locked: LockedFiles) -> None:
        self._files, self._locked = files, locked.files
        self.kept: dict[str, dict[str, Any]] = {}
        """The payloads for a locked scenario."""

    def read(self, kind: FileKind, path: str) -> bytes:
        """Return the content of a file, or its stand-in.

        Raises:
            OSError: it can't be read.
        """
        locked = self._locked.get(kind, {}).get(path)
        try:
            found = from_lock(locked) if locked else _read(kind, path, self._files)
        except NoPayload as error:
            raise OSError(22, str(error)) from None
        self.kept.setdefault(kind, {})[path] = found.kept.model_dump(exclude_defaults=True)
        return found.data


def read_payload(
    kind: SecretOrConfigKind, paths: Sequence[str], files: Files
) -> SecretOrConfigData:
    """Return the content of a file that a docker command names, or of several, one after the other.

    Raises:
        NoPayload: it can't be read.
    """
    found = []
    for path in paths:
        try:
            found.append(_read(kind, path, files))
        except OSError as error:
            raise NoPayload(f"open {path}: {(error.strerror or 'not a path').lower()}") from None
    return found[0] if len(found) == 1 else hold(kind, b"\n".join(one.data for one in found), files)


def _read(kind: FileKind, path: str, files: Files) -> SecretOrConfigData:
    if files.folder is None:
        raise PermissionError(1, "this scenario stands alone")
    try:
        with open_file(files.folder / path) as stream:
            data = stream.read(MAX_BYTES)
    except ValueError:
        raise OSError(22, "Invalid argument") from None
    if kind == "config" and files.remarks is not None:
        why = _why_private(files.folder / path, files.folder, data)
        if why:
            files.remarks.append(f"the content of {path} will be in the run's bundle, and {why}")
    if kind == "env_file":
        hidden = hold("config", _VALUE.sub(_fingerprinted, _COMMENT.sub(b"", data)), files)
        return SecretOrConfigData(data, hidden.kept) if files.keep_secrets else hidden
    return hold(kind, data, files)


def _fingerprinted(variable: re.Match[bytes]) -> bytes:
    return variable[1] + fingerprint(variable[2]).encode()


def hold(kind: SecretOrConfigKind, data: bytes, files: Files) -> SecretOrConfigData:
    """Return the data of a config; for a secret, placeholder data unless `keep_secrets` is set."""
    if kind == "config":
        return SecretOrConfigData(data, Payload(base64=base64.b64encode(data).decode()))
    kept = Payload(sha256=fingerprint(data), size=len(data))
    return SecretOrConfigData(data, kept) if files.keep_secrets or not data else from_lock(kept)


def from_lock(payload: Payload) -> SecretOrConfigData:
    """Return a payload from its entry in a locked scenario.

    Raises:
        NoPayload: it is damaged.
    """
    if payload.base64 is None:
        known = stand_in(payload.sha256 or "", payload.size) if payload.size else b""
        return SecretOrConfigData(known, payload)
    try:
        return SecretOrConfigData(base64.b64decode(payload.base64, validate=True), payload)
    except (binascii.Error, ValueError):
        raise NoPayload("the payload is not base64") from None


def _why_private(path: FilePath, folder: FilePath, data: bytes) -> str:
    if not path.resolve().is_relative_to(folder.resolve()):
        return f"it is outside {folder.resolve()}"
    if b"PRIVATE KEY-----" in data:
        return "it holds a private key"
    # where a folder is closed as well, that is its owner's habit and says nothing of the file
    if folder.stat().st_mode & _OTHERS and not path.stat().st_mode & _OTHERS:
        return "only its owner may read it"
    return ""
