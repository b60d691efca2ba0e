"""Finds the configuration files of a proxy among a service's configs, secrets and mounts.

The path in the container tells which program a file is for, so custom images are covered too.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath
from typing import NamedTuple

from simswarm.docker.compose.model import Config, ServiceConfig
from simswarm.files.userfiles import decode_text
from simswarm.scenario.secrets_configs import MAX_BYTES, Files
from simswarm.scenario.upstreams import Program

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
_DATA_NAME = re.compile(r"ssl|tls|cert|key|pki|secret|passw|auth|html|www|log|cache|errors|maps")
"""Words in the names of the directories and files beside a configuration that have no routes."""
_MAX_ENTRIES = 2000
"""The most files and directories to list for one service."""


class ConfigMount(NamedTuple):
    """A config, secret or mount that provides a proxy's configuration, or a part of it."""

    program: Program
    source: str | None
    """The path as written in the stack file, or None if the content isn't part of the project."""
    target: str

    def __str__(self) -> str:
        return f"{self.source or ''}:{self.target}"


def list_config_mounts(config: Config, service: ServiceConfig) -> Iterator[ConfigMount]:
    """Yield what a service mounts at the paths where proxies keep their configuration."""
    declared = {key: item.written_file for key, item in config.configs}
    mounts = [
        *((declared.get(item.source), item.target or item.source) for item in service.configs),
        *((None, item.target) for item in service.secrets),
        *((item.relative_source, item.target) for item in service.volumes if item.type != "tmpfs"),
    ]
    for source, target in mounts:
        if program := find_configured_program(target):
            yield ConfigMount(program, source or None, _normalize(target))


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
    """The files that some mounts put into a container, by their paths there."""

    def __init__(self, mounts: Sequence[ConfigMount], files: Files) -> None:
        self._files = files
        self._sources: dict[str, str] = {}
        self.loaded: list[str] = []
        """The files that the proxy loads even if no other file includes them."""
        self.is_complete = True
        """False if a mount couldn't be listed, or a file couldn't be read."""
        for mount in mounts:
            try:
                loaded = self._add_mount(mount)
            except OSError:
                loaded = []
            self.loaded += loaded
            self.is_complete &= bool(loaded)

    def find(self, pattern: str) -> list[str]:
        """Return the files that match an absolute path, which may have wildcards."""
        return [path for path in self._sources if PurePosixPath(path).match(pattern)]

    def read(self, path: str) -> str | None:
        """Return the text of a file, or None if it is unreadable or too large."""
        source = self._sources[path]
        try:
            data = self._files.named.read(source, "hosts", MAX_BYTES, self._files.locate(source))
        except OSError:
            data = None
        if data is None or len(data) == MAX_BYTES:
            self.is_complete = False
            return None
        return decode_text(data, errors="replace")

    def _add_mount(self, mount: ConfigMount) -> list[str]:
        """Register the files of a mount, and return those that the proxy loads by itself."""
        if mount.source is None:
            return []
        pending = [(mount.source, mount.target)]
        for source, target in pending:
            names = self._files.named.list_directory(source, self._files.locate(source))
            if names is None:
                self._sources[target] = source
            elif len(pending) + len(names) > _MAX_ENTRIES:
                return []
            elif _may_hold_routes(target):
                visible = (name for name in names if not name.startswith("."))
                pending += [(f"{source}/{name}", f"{target}/{name}") for name in visible]
        if mount.target in self._sources:
            return [mount.target]
        top = [path for path in self._sources if posixpath.dirname(path) == mount.target]
        if main := [path for path in top if posixpath.basename(path) in _MAIN_FILES]:
            # The official image of nginx turns its templates into files that the main one includes.
            return [*main, *self.find(f"{mount.target}/templates/*.template")]
        return list(filter(_LOADED_FILE.search, top))
