"""Finds the services that need a file which they can't read or create, and so may not start."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.scenario.data_locations import is_inside

_SECRETS = "/run/secrets"
_SERVERS_WITH_SOCKET = {"postgres", "mysqld", "mariadbd", "mongod"}
"""The servers that exit if they can't create their Unix socket, by default in /run or /tmp."""
_SOCKET_DIRECTORIES = ("/run", "/var/run", "/tmp")


def describe_missing_secrets(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each variable that names a missing file in /run/secrets.

    Most programs exit without such a file, but the simulation doesn't execute them.
    """
    for name, profile in setup.profiles.items():
        container = profile.spec.task.container
        provided = [
            *(posixpath.join(_SECRETS, secret.file or secret.name) for secret in container.secrets),
            *(posixpath.join("/", config.file or config.name) for config in container.configs),
            *(mount.target for mount in container.mounts),
        ]
        for variable, _, path in (text.partition("=") for text in container.env):
            is_secret_file = posixpath.dirname(path) == _SECRETS and not path.endswith("/")
            if is_secret_file and not any(is_inside(path, target) for target in provided):
                yield (
                    f"whether {name} starts: {variable} names {path}, but none of its secrets has "
                    "that path; list the secret under the service's secrets"
                )


def describe_read_only_databases(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each read-only database without a mount for its socket."""
    for name, profile in setup.profiles.items():
        container, data = profile.spec.task.container, profile.storage.data
        needs_socket = data.runs_server and bool(_SERVERS_WITH_SOCKET & set(data.image.server))
        has_mount = any(
            is_inside(mount.target, directory)
            for mount in container.mounts
            for directory in _SOCKET_DIRECTORIES
        )
        if container.options.read_only and needs_socket and not has_mount:
            yield (
                f"whether {name} starts: with read_only, it can't create its socket; add mounts "
                "of type tmpfs for the socket's directory and /tmp to its volumes"
            )
