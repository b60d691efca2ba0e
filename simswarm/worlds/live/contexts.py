"""Resolve a Docker context to environment variables such as `DOCKER_HOST`."""

from __future__ import annotations

import json
import os
from hashlib import sha256
from pathlib import Path

from simswarm.swarm.base.errors import Unavailable

LOCAL_SOCKET = "unix:///var/run/docker.sock"
DEFAULT_CONTEXT = "default"
"""The context that, as in the docker CLI, uses `DOCKER_HOST` or else the local socket."""
_VARIABLES = ("DOCKER_HOST", "DOCKER_CERT_PATH", "DOCKER_TLS_VERIFY")


def get_context_variables(context: str) -> dict[str, str]:
    """Return the environment variables that select a context's Docker engine.

    The context's files are read directly, because docker-py finds no contexts without a
    `config.json`.

    Raises:
        Unavailable: The context does not exist.
    """
    if context == DEFAULT_CONTEXT:
        inherited = {name: os.environ[name] for name in _VARIABLES if os.environ.get(name)}
        return {"DOCKER_HOST": LOCAL_SOCKET} | inherited
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker") / "contexts"
    id = sha256(context.encode()).hexdigest()
    try:
        description = json.loads((folder / "meta" / id / "meta.json").read_bytes())
        endpoint = description["Endpoints"]["docker"]
        variables = {"DOCKER_HOST": endpoint["Host"]}
    except (OSError, ValueError, KeyError):
        raise Unavailable(
            f"no Docker context '{context}'; run 'docker context ls' to list the available contexts"
        ) from None
    if (certificates := folder / "tls" / id / "docker").is_dir():
        variables["DOCKER_CERT_PATH"] = str(certificates.absolute())
        variables["DOCKER_TLS_VERIFY"] = "" if endpoint.get("SkipTLSVerify") else "1"
    return variables
