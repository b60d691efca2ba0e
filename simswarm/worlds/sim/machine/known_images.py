"""Looks up facts about well-known container images, which are stored in `known_images.toml`.

    postgres:16, library/postgres@sha256:…      the entry
    registry.example/postgres:16                the entry, as a mirror of the image
    shop/postgres:3                             only the kind of program: its paths may differ

The file is read on first use. `scenario/programs/service_data.py` applies the facts to a service.
"""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from functools import cache, lru_cache
from pathlib import Path
from typing import Literal, TypeAlias

import msgspec

from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.model.image_names import repository

Holds: TypeAlias = Literal["database", "store", "files", "nothing"]
"""The state that a program holds. The loss of a `store`, such as a cache, may be acceptable."""


class KnownImage(Value, frozen=True, array_like=False, forbid_unknown_fields=True):
    """The facts about an image. The defaults describe an unknown image."""

    names: tuple[str, ...] = ()
    """The repositories, without a registry host."""
    programs: tuple[str, ...] | None = None
    """Patterns for the last part of the names of similar images; default: that of `names`."""
    before_version: int | None = None
    """The first major version to which the next entry with these names applies instead."""
    variant: str | None = None
    """The word in a tag, such as `rootless`, that selects this entry instead of the next one."""
    holds: Holds | None = None
    exclusive: bool | None = None
    """True if only one server may use a data directory; default: for a database or a store."""
    data: tuple[str, ...] = ()
    """The default data directories."""
    volumes: tuple[str, ...] = ()
    """The paths of the image's `VOLUME` instructions."""
    data_variables: tuple[str, ...] = ()
    """The environment variables that move the data directories, in the order of `data`."""
    data_flags: tuple[str, ...] = ()
    """The flags that move the first data directory."""
    data_without_flag: str | None = None
    """The program's own default for the first data directory, if the image's `CMD` overrides it
    with a flag. It is relative to the working directory, which the image sets to `data`.
    """
    data_by_flag: tuple[tuple[str, str], ...] = ()
    """The flags that select another default for the first data directory, each with that path."""
    data_by_variable: tuple[tuple[str, str], ...] = ()
    """Regular expressions for the variables (`NAME=value`) that select another default for the
    first data directory, each with that path, which may refer to groups. The last match applies.
    """
    configuration: str | None = None
    """A regular expression for the mounted paths from which the server reads a configuration that
    can move its data, even if its command names no file.
    """
    data_only_with: str | None = None
    """A regular expression for the flags that turn on the program's storage. Without them, `data`
    doesn't apply.
    """
    data_unknown_with: str | None = None
    """A regular expression for the variables (`NAME=value`) and mounted paths with which the data
    may be anywhere, so that `data` doesn't apply.
    """
    external_database: str | None = None
    """A regular expression for the variables (`NAME=value`) that replace the program's embedded
    database by a server. Its data directory is then not exclusive.
    """
    external_key: str | None = None
    """A regular expression for the variables (`NAME=value`) that replace the key which the program
    would generate. Together with `external_database`, they leave nothing to keep in `data`.
    """
    needs_manual_upgrade: bool = False
    """True if a new major version may refuse to start on the data of an older one."""
    refuses_other_versions: bool = False
    """True if the server never starts on the data of another major version, like PostgreSQL."""
    needs_volume: bool = False
    """True if the program's state is not disposable, although it is no database."""
    volume_optional_with: str | None = None
    """A regular expression for the variables (`NAME=value`) and mounted paths with which the state
    may be kept elsewhere or be recreated. Like `external_database`, they lift `needs_volume`.
    """
    in_memory_command: str | None = None
    """A regular expression for the commands with which the server writes no data to disk."""
    no_data_with: tuple[str, ...] = ()
    """The variables (`NAME=value`) that together give the server a role without data."""
    node_name: str | None = None
    """The default `node`, if the server writes to a subdirectory that is named `node@host`."""
    node_name_variable: str | None = None
    """The variable that sets `node` or `node@host`. The default `host` is the container's."""
    server: tuple[str, ...] = ()
    """The programs or subcommands that start the server."""
    ports: tuple[int, ...] = ()
    """The verified, complete list of TCP ports on which the unconfigured image listens."""
    variable_prefix: str | None = None
    """The prefix of the environment variables that set up this database in a custom image."""
    needs_manager: bool = False
    """True if the program uses the Docker socket for requests that only a manager serves."""
    has_quorum: bool = False
    calls_nothing: bool = False
    """True if the program serves requests without calling other services."""
    is_tool: bool = False
    """True if the program serves operators rather than clients."""
    is_web_server: bool = False
    proxy: Literal["traefik", "caddy", "nginx"] | None = None
    command: tuple[str, ...] = ()
    """The default command, if it doesn't start a server."""
    source: str = ""

    @property
    def is_exclusive(self) -> bool:
        """True if two servers on one data directory can damage the data."""
        return self.holds in ("database", "store") if self.exclusive is None else self.exclusive


@cache
def load_known_images() -> tuple[KnownImage, ...]:
    """Return all entries of the data file, in order."""
    text = Path(__file__).with_suffix(".toml").read_bytes()
    return msgspec.toml.decode(text, type=dict[str, tuple[KnownImage, ...]])["image"]


def is_data_variable(name: str) -> bool:
    """Return True if an environment variable moves the data directory of a well-known image."""
    return any(name in entry.data_variables for entry in load_known_images())


def find_known_image(image: str) -> KnownImage:
    """Return the facts about an image; those of the newest version if its tag names none."""
    return find_known_versions(image)[-1]


@lru_cache(maxsize=1024)
def find_known_versions(image: str) -> tuple[KnownImage, ...]:
    """Return the entries that may apply to an image, oldest first; there is at least one."""
    full_name = repository(image)
    name = re.sub(r"^([^/]*[.:][^/]*|localhost)/", "", full_name)
    name = re.sub(r"^(.*/)?library/", "", name)
    entries = [entry for entry in load_known_images() if name in entry.names]
    if not entries:
        return (_find_similar_program(name.rpartition("/")[2]),)
    is_custom_build = name != full_name and full_name not in entries[0].names
    if is_custom_build:
        entries = [_as_custom_build(entry) for entry in entries]
    if any(entry.variant for entry in entries):
        tag = _parse_tag(image)
        if named := [entry for entry in entries if entry.variant in tag.split("-")]:
            return tuple(named)
        if is_custom_build or ("@" in image and not tag):
            return tuple(entries)  # A private tag or a digest may refer to any variant.
        entries = [entry for entry in entries if entry.variant is None]
    version = parse_major_version(image)
    if version is None:
        return tuple(entries)
    return (
        next(
            entry
            for entry in entries
            if entry.before_version is None or version < entry.before_version
        ),
    )


def _find_similar_program(program: str) -> KnownImage:
    for entry in load_known_images():
        patterns = entry.programs
        if patterns is None:
            patterns = tuple(name.rpartition("/")[2] for name in entry.names)
        if any(fnmatchcase(program, pattern) for pattern in patterns):
            return replace(_as_custom_build(entry), data=(), volumes=(), needs_volume=False)
    return KnownImage()


def _as_custom_build(entry: KnownImage) -> KnownImage:
    """Drop the facts that are false if a user has added an application to the image."""
    holds = None if entry.holds == "nothing" else entry.holds
    return replace(
        entry, holds=holds, is_web_server=False, command=(), ports=(), needs_manual_upgrade=False
    )


def _parse_tag(image: str) -> str:
    return image.partition("@")[0].rpartition("/")[2].partition(":")[2]


def parse_major_version(image: str) -> int | None:
    """Return the major version that an image's tag names, if any."""
    tag = _parse_tag(image)
    # The tag of a PostgreSQL extension, such as `2.17.2-pg16`, starts with its own version.
    version = re.search(r"\bpg([0-9]{1,4})", tag) or re.match(r"v?([0-9]{1,4})", tag)
    return int(version[1]) if version else None
