"""The files that a stack file or a docker command names: secrets, configs, variables.

Of a secret's file a simulation keeps the fingerprint and the size, and runs on a stand-in: a
locked scenario, a bundle and a trace can't give away what was never in them. Live runs ask for the
content. Files of variables often hold passwords: a simulation redacts the values (`redaction.py`).

Not here: what becomes of them in a swarm (`docker/compose/stacks.py`).
"""

from __future__ import annotations

import base64
import binascii
import re
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path as FilePath
from typing import Annotated, Any, NamedTuple

from pydantic import Field

from simswarm.docker.compose.client import DEFAULT_CLIENT, ClientChoice
from simswarm.docker.compose.loader import FileKind
from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.grammar.quantities import AnyText, Text
from simswarm.scenario.redaction import redact
from simswarm.scenario.size_budget import SizeBudget
from simswarm.scenario.text.files import Kept, NamedFiles
from simswarm.swarm.model.secrets_configs import SecretOrConfigKind, fingerprint, stand_in

MAX_BYTES = 2_000_000
"""More than the swarm takes: what is cut here is refused there."""
_VALUE = re.compile(rb"^([^\r\n#][^\r\n=]*=)([^\r\n]+)", re.MULTILINE)
_COMMENT = re.compile(rb"^[ \t]*#[^\n]*", re.MULTILINE)
_QUOTED = re.compile(
    rb"""^[^\n#=]*=[ \t]*(?:"(?:[^"\\]|\\.)*"|'[^']*')[ \t\r]*(?:#[^\n]*)?$""",
    re.MULTILINE | re.DOTALL,
)
"""A variable with a value in quotes, which for a shell may have several lines."""
_NAME = re.compile(rb"[A-Za-z_][\w.-]*")
_BOM = b"\xef\xbb\xbf"
_IsSecret = Callable[[str, str], bool]
_KEPT: Mapping[FileKind, Kept] = {
    "config": "content",
    "env_file": "variables",
    "secret": "fingerprint",
}


class Payload(FrozenModel):
    """The entry of a locked scenario in place of a file."""

    sha256: Text | None = None
    """The fingerprint of a secret."""
    size: Annotated[int, Field(ge=0)] = 0
    base64: AnyText | None = None
    """The content of another file."""


class Files(NamedTuple):
    """The things outside of a stack file that its meaning depends on."""

    named: NamedFiles
    """Reads the files."""
    keep_secrets: bool = False
    """True: secrets are kept as they are, for live runs and for `plan`."""
    base: FilePath | None = None
    """The folder of the stack file; None: the stack is a part of the scenario."""
    variables: Mapping[str, str] = {}
    client: ClientChoice = DEFAULT_CLIENT
    real_paths: bool = False
    """Relative paths of bind mounts begin at `folder`, as in live runs."""
    default_network: bool = False
    """Services that name no network share one, even if the stack has no name."""
    budget: SizeBudget | None = None
    """Shared by all stacks and commands of a scenario; None for a stack on its own."""

    @property
    def folder(self) -> FilePath | None:
        """The folder that paths are relative to; None: no file is read."""
        return self.base or self.named.folder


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
        self.budget = files.budget or SizeBudget()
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
        self.budget.spend(len(found.data))
        self.kept.setdefault(kind, {})[path] = found.kept.model_dump(exclude_defaults=True)
        return found.data


def read_payload(
    kind: FileKind, paths: Sequence[str], files: Files, is_secret: _IsSecret
) -> SecretOrConfigData:
    """Return the content of a docker command's secret or config, or of its files of variables.

    `is_secret` gets the name and the value of each variable; of secrets, fingerprints are kept.

    Raises:
        NoPayload: it can't be read.
    """
    found, budget = [], files.budget or SizeBudget()
    for path in paths:
        try:
            found.append(files.named.read(path, _KEPT[kind], MAX_BYTES))
            budget.spend(len(found[-1]))
        except OSError as error:
            raise NoPayload(f"open {path}: {(error.strerror or 'not a path').lower()}") from None
    data = b"\n".join(found)
    if kind == "env_file":
        return _hold_variables(data, partial(_fingerprinted_if, is_secret), files)
    return hold(kind, data, keep_secrets=files.keep_secrets)


def _read(kind: FileKind, path: str, files: Files) -> SecretOrConfigData:
    data = files.named.read(path, _KEPT[kind], MAX_BYTES, files.base)
    if kind == "env_file":
        return _hold_variables(data, _fingerprinted, files)
    if files.named.is_untrusted:
        return hold("secret", data)  # a config can be any file, such as .git/config
    return hold(kind, data, keep_secrets=files.keep_secrets)


def _hold_variables(
    data: bytes, hide: Callable[[re.Match[bytes]], bytes], files: Files
) -> SecretOrConfigData:
    # comments often hold old passwords
    text = _COMMENT.sub(b"", _without_loose_lines(data))
    if files.named.is_untrusted:
        text = _hide_foreign_lines(text, files.variables)
    hidden = hold("config", _VALUE.sub(hide, text))
    return SecretOrConfigData(data, hidden.kept) if files.keep_secrets else hidden


def _without_loose_lines(data: bytes) -> bytes:
    """Hide the further lines of values, which docker takes for names of variables."""
    lines, start = data.split(b"\n"), 0
    quoted = {
        value.start() + newline.end()
        for value in _QUOTED.finditer(data)
        for newline in re.finditer(rb"\n", value[0])
    }
    for index, line in enumerate(lines):
        name, equals, value = line.removeprefix(_BOM).removesuffix(b"\r").lstrip().partition(b"=")
        if start in quoted:
            is_loose = not value.strip(b"=\"' \t")  # base64 may end with `=`
        else:
            is_loose = not equals and not _NAME.fullmatch(name)
        if is_loose and name and not name.startswith(b"#"):
            lines[index] = _hidden_name(name, index + 1) + equals + value
        start += len(line) + 1
    return b"\n".join(lines)


def _hide_foreign_lines(data: bytes, variables: Mapping[str, str]) -> bytes:
    """Hide the lines that neither set nor pass on a variable.

    An untrusted stack can name any file as its `env_file`. Docker takes a password on a line of its
    own for a name, and quotes invalid names in its errors.
    """
    lines = data.removeprefix(_BOM).split(b"\n")
    for index, line in enumerate(lines):
        name, equals, value = line.removesuffix(b"\r").lstrip().partition(b"=")
        # Without a value it may be base64 with padding, which rarely has upper case and `_` alone.
        is_set = value.strip(b"=") or (equals and name.isupper() and b"_" in name)
        if is_set and _NAME.fullmatch(name.removeprefix(b"export ")):
            continue
        if not name:
            lines[index] = equals
        elif name.decode(errors="replace") not in variables:
            lines[index] = _hidden_name(name, index + 1) + equals + value
    return b"\n".join(lines)


def _hidden_name(name: bytes, line: int) -> bytes:
    """Return a replacement that docker refuses if, and only if, it refuses the name."""
    try:
        text = name.decode().lstrip()
    except UnicodeDecodeError:
        return b"\xff"
    return (b"hidden line %d" if " " in text or "\t" in text else b"hidden-line-%d") % line


def _fingerprinted_if(is_secret: _IsSecret, variable: re.Match[bytes]) -> bytes:
    name, value = (part.decode(errors="replace") for part in variable.groups())
    return _fingerprinted(variable) if is_secret(name[:-1].strip(), value) else variable[0]


def _fingerprinted(variable: re.Match[bytes]) -> bytes:
    name = variable[1].decode("utf-8-sig", errors="replace").removesuffix("=").strip()
    return variable[1] + redact(name, variable[2]).encode()


def hold(
    kind: SecretOrConfigKind, data: bytes, *, keep_secrets: bool = False
) -> SecretOrConfigData:
    """Return the data of a config; for a secret, placeholder data unless `keep_secrets` is set."""
    if kind == "config":
        return SecretOrConfigData(data, Payload(base64=base64.b64encode(data).decode()))
    kept = Payload(sha256=fingerprint(data), size=min(len(data), MAX_BYTES))
    return SecretOrConfigData(data, kept) if keep_secrets or not data else from_lock(kept)


def from_lock(payload: Payload) -> SecretOrConfigData:
    """Return a payload from its entry in a locked scenario.

    Raises:
        NoPayload: it is damaged, or claims a size that no locked scenario has.
    """
    if payload.size > MAX_BYTES:
        raise NoPayload(f"expected a size of at most {MAX_BYTES:,} bytes, found {payload.size:,}")
    if payload.base64 is None:
        known = stand_in(payload.sha256 or "", payload.size) if payload.size else b""
        return SecretOrConfigData(known, payload)
    try:
        return SecretOrConfigData(base64.b64decode(payload.base64, validate=True), payload)
    except (binascii.Error, ValueError):
        raise NoPayload("the payload is not base64") from None
