"""Find the engine of a Docker context, as the variables that name it: `DOCKER_HOST` and so on."""

from __future__ import annotations

import json
import os
from hashlib import sha256
from pathlib import Path

from simswarm.swarm.base.errors import Unavailable

LOCAL_SOCKET = "unix:///var/run/docker.sock"
DEFAULT_CONTEXT = "default"
"""As for `docker`, it stands for `DOCKER_HOST`, or else the local socket."""
_VARIABLES = ("DOCKER_HOST", "DOCKER_CERT_PATH", "DOCKER_TLS_VERIFY")


def context_variables(context: str) -> dict[str, str]:
    """Return the variables of a context. docker-py finds no context without `config.json`.

    Raises:
        Unavailable: there is no such context.
    """
    if context == DEFAULT_CONTEXT:
        given = {name: os.environ[name] for name in _VARIABLES if os.environ.get(name)}
        return {"DOCKER_HOST": LOCAL_SOCKET} | given
    folder = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker") / "contexts"
    id = sha256(context.encode()).hexdigest()
    try:
        description = json.loads((folder / "meta" / id / "meta.json").read_bytes())
        endpoint = description["Endpoints"]["docker"]
        variables = {"DOCKER_HOST": endpoint["Host"]}
    except (OSError, ValueError, KeyError):
        raise Unavailable(
            f"no Docker context '{context}': 'docker context ls' lists them"
        ) from None
    if (certificates := folder / "tls" / id / "docker").is_dir():
        variables["DOCKER_CERT_PATH"] = str(certificates.absolute())
        variables["DOCKER_TLS_VERIFY"] = "" if endpoint.get("SkipTLSVerify") else "1"
    return variables
