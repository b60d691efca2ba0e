"""Resolve a Docker context to environment variables such as `DOCKER_HOST`.

Source: docker/cli cli/flags/options.go, cli/context/docker/load.go.
"""

from __future__ import annotations

import json
import os
from hashlib import sha256
from pathlib import Path

from simswarm.swarm.base.errors import Unavailable

LOCAL_SOCKET = "unix:///var/run/docker.sock"
DEFAULT_CONTEXT = "default"
"""The context that, as in the docker CLI, uses `DOCKER_HOST` or else the local socket."""


def get_context_variables(context: str) -> dict[str, str]:
    """Return the environment variables that select a context's Docker engine.

    `DOCKER_TLS_VERIFY` is present if the engine needs TLS, and empty if it isn't to be verified.
    The context's files are read directly, because docker-py finds no contexts without a
    `config.json`.

    Raises:
        Unavailable: The context does not exist.
    """
    config = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker")
    if context == DEFAULT_CONTEXT:
        variables = {"DOCKER_HOST": os.environ.get("DOCKER_HOST") or LOCAL_SOCKET}
        if os.environ.get("DOCKER_TLS_VERIFY") or os.environ.get("DOCKER_TLS"):
            variables["DOCKER_CERT_PATH"] = os.environ.get("DOCKER_CERT_PATH") or str(config)
            variables["DOCKER_TLS_VERIFY"] = os.environ.get("DOCKER_TLS_VERIFY", "")
        return variables
    folder = config / "contexts"
    id = sha256(context.encode()).hexdigest()
    try:
        description = json.loads((folder / "meta" / id / "meta.json").read_bytes())
        endpoint = description["Endpoints"]["docker"]
        variables = {"DOCKER_HOST": endpoint["Host"]}
    except (OSError, ValueError, KeyError):
        raise Unavailable(
            f"no Docker context '{context}'; run 'docker context ls' to list the available contexts"
        ) from None
    certificates = folder / "tls" / id / "docker"
    if certificates.is_dir() or endpoint.get("SkipTLSVerify"):
        variables["DOCKER_CERT_PATH"] = str(certificates.absolute())
        variables["DOCKER_TLS_VERIFY"] = "" if endpoint.get("SkipTLSVerify") else "1"
    return variables
