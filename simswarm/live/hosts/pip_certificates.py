"""Find the CA certificates that the user's pip trusts, which a build needs behind a TLS proxy."""

from __future__ import annotations

import ast
import os
import subprocess
from pathlib import Path

from simswarm.interpreter import python_command
from simswarm.swarm.base.errors import Unavailable

CERTIFICATE_HINT = "set PIP_CERT to a PEM file with the CA certificates that pip needs"
VARIABLES = ("PIP_CERT", "REQUESTS_CA_BUNDLE")
PIP_KEYS = ("install.cert", "global.cert")
"""The keys of pip's configuration that name certificates, in order of precedence."""
PIP_TIMEOUT_SECONDS = 30


def read_pip_certificates() -> bytes:
    """Return the certificates named by a variable or by pip's configuration; empty if none is.

    Raises:
        Unavailable: the file can't be read.
    """
    paths = {name: os.environ[name] for name in VARIABLES if os.environ.get(name)}
    if not paths:
        paths = _find_configured_paths()
    if not paths:
        return b""
    setting, path = next(iter(paths.items()))
    try:
        return Path(os.path.expanduser(path)).read_bytes()
    except OSError as error:
        raise Unavailable(
            f"can't read the certificates in {path} (from {setting}): {error.strerror}; "
            f"{CERTIFICATE_HINT}"
        ) from None


def _find_configured_paths() -> dict[str, str]:
    """Return the paths that pip's configuration has for `PIP_KEYS`, in order of precedence."""
    listed = {}
    for line in _list_pip_configuration().splitlines():
        key, _, quoted = line.partition("=")
        if key in PIP_KEYS:
            listed[key] = ast.literal_eval(quoted)
    return {key: listed[key] for key in PIP_KEYS if listed.get(key)}


def _list_pip_configuration() -> str:
    """Return the output of `pip config list`, which is empty if no pip can be run."""
    # An environment that uv has made has no pip, so the pip on the PATH is the fallback.
    for pip in (python_command("-m", "pip"), ["pip"]):
        try:
            process = subprocess.run(
                [*pip, "config", "list"],
                capture_output=True,
                text=True,
                timeout=PIP_TIMEOUT_SECONDS,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired):
            continue
        if process.returncode == 0:
            return process.stdout
    return ""
