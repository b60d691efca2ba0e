"""Finds settings that name a secret's file, although the service doesn't have that secret."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator

from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.scenario.data_locations import is_inside

_SECRETS = "/run/secrets"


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
