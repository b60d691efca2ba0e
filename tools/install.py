"""Install a lock file into the virtual environment that runs this script.

    .venv/bin/python -m tools.install requirements.lock

uv is several times faster than pip, but doesn't read pip's configuration, so this script translates
it. pip takes over if a setting has no translation, or if uv can't be installed or fails. Both check
every download against the hashes of the lock file.
"""

from __future__ import annotations

import argparse
import ast
import os
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

UV_LOCK = Path(__file__).with_name("install.lock")
PIP = (sys.executable, "-m", "pip", "--disable-pip-version-check")
PIP_INSTALL = ("install", "--quiet", "--require-hashes", "--requirement")
# With `--require-hashes`, uv would refuse a user's constraint that isn't an exact version. The
# guarantee is the same: it installs only what the lock file lists, and each entry has hashes.
UV_INSTALL = ("pip", "install", "--quiet", "--no-config", "--no-deps", "--verify-hashes")
TIMEOUT_SECONDS = 10
"""The time after which a silent index ends the attempt with uv. pip then waits as configured."""
PIP_SECTIONS = ("global", "install", ":env:")
"""The sections of the configuration that `pip install` reads. Later ones take precedence."""
IRRELEVANT_SETTINGS = (
    "break-system-packages",
    "config-file",
    "default-timeout",
    "disable-pip-version-check",
    "no-color",
    "no-input",
    "prefer-binary",
    "progress-bar",
    "quiet",
    "require-hashes",
    "require-virtualenv",
    "retries",
    "root-user-action",
    "timeout",
)
"""Settings of pip that affect neither what is downloaded, nor from where."""


class UvUnusable(Exception):
    """uv can't install the packages. The message gives the reason."""


def read_pip_settings() -> dict[str, str]:
    """Return the settings that `pip install` takes from its files and environment variables."""
    # `pip config list` prints nothing if the user has made pip quiet.
    environment = {**os.environ, "PIP_QUIET": "0"}
    listing = subprocess.run([*PIP, "config", "list"], env=environment, capture_output=True)
    if listing.returncode != 0:
        raise UvUnusable("pip's configuration can't be read")
    settings = {}
    for section in PIP_SECTIONS:
        for line in os.fsdecode(listing.stdout).splitlines():
            key, _, literal = line.partition("=")
            if key.startswith(f"{section}.") and (value := ast.literal_eval(literal)):
                settings[key.removeprefix(f"{section}.")] = value
    return settings


def translate_settings(settings: Mapping[str, str]) -> dict[str, str]:
    """Return the environment variables that give uv the settings of pip.

    Unlike options, variables keep the password in an index's URL out of the list of processes.

    Raises:
        UvUnusable: a setting has no translation, so only pip would respect it.
    """
    variables = {}
    for name, value in settings.items():
        match name:
            case "index-url":
                variables["UV_DEFAULT_INDEX"] = value
            case "extra-index-url":
                variables["UV_INDEX"] = " ".join(value.split())
                # Like pip, look beyond the first index that has a package. The hashes make it safe.
                variables["UV_INDEX_STRATEGY"] = "unsafe-best-match"
            case "find-links":
                variables["UV_FIND_LINKS"] = ",".join(value.split())
            case "constraint":
                variables["UV_CONSTRAINT"] = " ".join(value.split())
            case "trusted-host":
                variables["UV_INSECURE_HOST"] = " ".join(value.split())
            case "cert":
                variables["SSL_CERT_FILE"] = os.path.expanduser(value)
            case "client-cert":
                variables["SSL_CLIENT_CERT"] = os.path.expanduser(value)
            case "proxy":
                variables["HTTP_PROXY"] = variables["HTTPS_PROXY"] = value
            case "cache-dir":
                variables["UV_CACHE_DIR"] = os.path.join(os.path.expanduser(value), "uv")
            case "no-cache-dir":
                variables["UV_NO_CACHE"] = "1"  # Any value disables pip's cache, even `false`.
            case _ if name not in IRRELEVANT_SETTINGS:
                raise UvUnusable(f"uv can't be given pip's setting {name}")
    return variables


def install_with_uv(lock: Path) -> None:
    """Install uv with pip, and then a lock file with uv.

    Raises:
        UvUnusable: pip's settings can't be translated, or one of the two steps failed.
    """
    variables = translate_settings(read_pip_settings())
    # Without a wheel, pip would compile uv, which takes longer than uv saves.
    limits = ("--only-binary=:all:", "--retries=0", f"--timeout={TIMEOUT_SECONDS}", "--no-input")
    pip = subprocess.run([*PIP, *PIP_INSTALL, UV_LOCK, *limits], capture_output=True)
    if pip.returncode != 0:
        raise UvUnusable("uv can't be installed")
    variables |= {"UV_HTTP_RETRIES": "0", "UV_HTTP_TIMEOUT": str(TIMEOUT_SECONDS)}
    uv = subprocess.run(
        [sys.executable, "-m", "uv", *UV_INSTALL, "--python", sys.executable, "-r", lock],
        env=os.environ | variables,
        capture_output=True,
        errors="replace",
    )
    if uv.returncode != 0:
        first_line = uv.stderr.strip().partition("\n")[0]
        raise UvUnusable(f"uv failed ({first_line})")


def install(lock: Path) -> int:
    """Install a lock file with uv or else with pip, and return the exit code."""
    print(f"Installing the packages of {lock}", flush=True)
    # This file saves later installations in the environment from waiting for the same timeout.
    uv_failure = Path(sys.prefix, ".uv-failed")
    if not uv_failure.exists():
        try:
            install_with_uv(lock)
        except UvUnusable as reason:
            print(f"Using pip, which takes longer, because {reason}.", flush=True)
        else:
            return 0
    # Like uv, leave the compilation of a module to its first import. Most are never imported.
    code = subprocess.run([*PIP, *PIP_INSTALL, lock, "--no-compile"]).returncode
    if code == 0:  # Otherwise uv may not be at fault, for example without a network.
        uv_failure.touch()
    return code


def main() -> None:
    parser = argparse.ArgumentParser("python -m tools.install", description=__doc__)
    parser.add_argument("lock", type=Path, help="a requirements file with hashes")
    sys.exit(install(parser.parse_args().lock))


if __name__ == "__main__":
    main()
