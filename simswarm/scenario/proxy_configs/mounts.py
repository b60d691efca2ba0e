"""Finds the configuration files of a proxy among a service's configs, secrets and mounts.

The path in the container tells which program a file is for, so custom images are covered too.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import NamedTuple

from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.files.userfiles import decode_text
from simswarm.scenario.secrets_configs import MAX_BYTES, Files
from simswarm.scenario.upstreams import Gap, GapReason, Program

_TARGETS: dict[Program, re.Pattern[str]] = {
    "nginx": re.compile(r"/(etc|conf|config)/nginx/|/nginx/conf/|/nginx[^/]*\.conf(\.template)?/$"),
    "caddy": re.compile(r"/etc/caddy/|caddyfile[^/]*/$", re.IGNORECASE),
    "haproxy": re.compile(r"/etc/haproxy/|/haproxy/conf/|/haproxy[^/]*\.cfg/$"),
    "other": re.compile(r"/etc/(apache2|httpd|envoy|varnish)/|/apache2/conf/"),
}
"""The paths of each program's configuration in a container, with a slash appended."""
_CONFIG_FILE = re.compile(
    r"\.(conf|cfg|template|tmpl|caddy|json|ya?ml|vcl)$|(?i:caddyfile(\.\w+)?)$"
    r"|/sites-(enabled|available)/[^/]+$"
)
_LOADED_FILE = re.compile(r"\.(conf|cfg|template|caddy)$|/Caddyfile$|/sites-\w+/[^/]+$")
"""The files of a mounted directory that a proxy's default configuration loads."""
_MAIN_FILES = ("nginx.conf", "Caddyfile")
_INCLUDED_DIRECTORY = re.compile(r"(\.d|/sites-\w+)$")
"""A directory whose files are all parts of a configuration, whatever their names."""
_DATA_NAME = re.compile(r"ssl|tls|cert|key|pki|secret|passw|auth|html|www|log|cache|errors|maps")
"""Words in the names of the directories and files beside a configuration that have no routes."""
_MAX_COMPARISONS = 100_000
"""The most paths to compare with patterns for one program."""


class Mount(NamedTuple):
    """A config, secret or mount, or a file or directory in one."""

    source: str | None
    """The path as written in the stack file, or None if the content isn't part of the project."""
    target: str

    def __str__(self) -> str:
        return f"{self.source or ''}:{self.target}"


def list_mounts(config: Config, service: ServiceConfig) -> list[Mount]:
    """Return the configs, secrets and mounts of a service."""
    declared = {key: item.written_file for key, item in config.configs}
    mounts = [
        *((declared.get(item.source), item.target or item.source) for item in service.configs),
        *((None, item.target) for item in service.secrets),
        *((item.relative_source, item.target) for item in service.volumes if item.type != "tmpfs"),
    ]
    return [Mount(source or None, _normalize(target)) for source, target in mounts]


def find_configured_program(target: str) -> Program | None:
    """Return the proxy whose configuration is at a path in a container, if there is one."""
    path = _normalize(target)
    programs = (program for program in _TARGETS if _TARGETS[program].search(f"{path}/"))
    return next(programs, None) if _may_hold_routes(path) else None


def _normalize(target: str) -> str:
    return posixpath.normpath(posixpath.join("/", target))


def _may_hold_routes(path: str) -> bool:
    """Return True if a path may be a configuration file, or a directory with such files."""
    name = posixpath.basename(path)
    is_plain = "." not in name or name.endswith(".d")
    return bool(_CONFIG_FILE.search(path)) or (is_plain and not _DATA_NAME.search(name))


class MountedFiles:
    """The files that a service's mounts put into its container, by their paths there.

    A directory is listed only when a pattern leads into it, so data beside the configuration isn't
    touched.
    """

    def __init__(self, mounts: Sequence[Mount], files: Files) -> None:
        # A mount hides what a mount of one of its parent directories has at its path.
        self._mounts = sorted(mounts, key=lambda mount: len(mount.target))
        self._files = files
        self._listings: dict[str, list[str] | None] = {}
        self._bytes_left = MAX_BYTES
        self._comparisons_left = _MAX_COMPARISONS
        self.gaps: list[Gap] = []
        """The files and directories that the proxy uses, but that couldn't be read."""

    def list_loaded(self, mount: Mount) -> list[Mount]:
        """Return the files of a mount that the proxy loads even if no other file includes them."""
        if self._list(mount) is None:
            return [mount]
        top = self.find(f"{mount.target}/*")
        main = [file for file in top if posixpath.basename(file.target) in _MAIN_FILES]
        if main and not _INCLUDED_DIRECTORY.search(mount.target):
            # The official image of nginx turns its templates into files that the main one includes.
            return [*main, *self.find(f"{mount.target}/templates/*.template")]
        loaded = [file for file in top if _LOADED_FILE.search(file.target)]
        if not loaded:
            self._add_gap(mount.target, "unreadable")
        return loaded

    def find(self, pattern: str) -> list[Mount]:
        """Return the files that match an absolute path, which may have wildcards."""
        parts = pattern.split("/")
        found: dict[str, Mount] = {}
        for mount in self._mounts:
            root = mount.target.split("/")
            if len(root) <= len(parts) and self._matches(mount.target, root, parts):
                entries = [mount]
                for part in parts[len(root) :]:
                    entries = [child for entry in entries for child in self._select(entry, part)]
                found |= {entry.target: entry for entry in entries}
        return [entry for entry in found.values() if self._list(entry) is None]

    def explain_absence(self, path: str) -> GapReason | None:
        """Return the reason why `find` lacks a path, or None if no mount contains the path."""
        around = [mount for mount in self._mounts if path.startswith(f"{mount.target}/")]
        if not around:
            return None
        return "outside" if around[-1].source is None else "unreadable"

    def read(self, file: Mount) -> str:
        """Return the text of a file; no text if it is unreadable, binary, or too much in all."""
        if file.source is None:
            self._add_gap(file.target, "outside")
            return ""
        if self._bytes_left:
            base = self._files.locate(file.source)
            with suppress(OSError):
                data = self._files.named.read(file.source, "hosts", self._bytes_left, base)
                self._bytes_left -= len(data)
                text = decode_text(data, errors="replace")
                # UTF-16 has null bytes too, but then decodes without errors.
                is_binary = "\0" in text or (b"\0" in data and "\ufffd" in text)
                if self._bytes_left and not is_binary:
                    return text
        self._add_gap(file.target, "unreadable" if self._bytes_left else "limit")
        return ""

    def _add_gap(self, path: str, reason: GapReason) -> None:
        self.gaps.append(Gap(path=path, reason=reason))

    def _select(self, directory: Mount, pattern: str) -> list[Mount]:
        """Return the entries of a directory whose names match a pattern, except hidden ones."""
        source, target = directory
        names = self._list(directory) or []
        if len(names) > self._comparisons_left:
            self._add_gap(target, "limit")
            return []
        return [
            Mount(f"{source}/{name}", f"{target}/{name}")
            for name in names
            if not name.startswith(".") and self._matches(target, [name], [pattern])
        ]

    def _matches(self, place: str, names: Sequence[str], patterns: Sequence[str]) -> bool:
        """Return True if each name matches its pattern. `place` is the path that they belong to."""
        if len(names) > self._comparisons_left:
            self._add_gap(place, "limit")
            return False
        self._comparisons_left -= len(names)
        return all(map(fnmatchcase, names, patterns))

    def _list(self, entry: Mount) -> list[str] | None:
        """Return the names in a directory of the project, or None for anything else."""
        source = entry.source
        if source is None:
            return None
        if source not in self._listings:
            try:
                names = self._files.named.list_directory(source, self._files.locate(source))
            except OSError:
                names = []
                self._add_gap(entry.target, "unreadable")
            self._listings[source] = names
        return self._listings[source]
