"""Finds the services that need a file which they can't read or create, and so may not start."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.scenario.data_locations import is_inside

_SECRETS = "/run/secrets"
_SOCKET_DIRECTORIES = {
    "postgres": "/run/postgresql",
    "mysqld": "/run/mysqld",
    "mariadbd": "/run/mysqld",
    "mongod": "/tmp",
}
"""The default directory of the Unix socket of each server that exits if it can't create one."""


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
        if not (container.options.read_only and data.runs_server and data.image.server):
            continue
        directory = _SOCKET_DIRECTORIES.get(data.image.server[0])
        has_own_setting = any("socket" in word for word in (*container.command, *container.args))
        # Bitnami's images, which start with run.sh, put the socket elsewhere.
        if directory is None or has_own_setting or "run.sh" in data.image.server:
            continue
        # In these images, /var/run is a symbolic link to /run.
        targets = (mount.target.replace("/var/run", "/run", 1) for mount in container.mounts)
        if not any(is_inside(directory, target) for target in targets):
            yield (
                f"whether {name} starts: with read_only, it can't create its socket in "
                f"{directory}; add a mount of type tmpfs there to its volumes"
            )
