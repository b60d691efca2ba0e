"""Download the packages of `downloads.lock` with pip and npm, from the user's own registries."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tomllib
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal, NamedTuple

LOCK_FILE = Path(__file__).with_name("downloads.lock")


class BuildError(Exception):
    """Raised if the playground can't be built."""


class Package(NamedTuple):
    """An entry of the lock file."""

    registry: Literal["pypi", "npm"]
    name: str
    version: str
    sha256: str


def read_packages() -> list[Package]:
    """Return the packages of the lock file."""
    lock = tomllib.loads(LOCK_FILE.read_text("utf-8"))
    return [
        Package(registry, name, **pin)
        for registry in ("pypi", "npm")
        for name, pin in lock[registry].items()
    ]


def fetch(package: Package, cache: Path) -> Path:
    """Return the path of a package's archive in `cache`, and download it if necessary.

    Raises:
        BuildError: The download has failed, or doesn't have the locked hash.
    """
    archive = cache / package.sha256
    if archive.is_file() and _hash_file(archive) == package.sha256:
        return archive
    cache.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=cache) as directory:
        run_program(_build_download_command(package, directory))
        (downloaded,) = Path(directory).iterdir()
        if (found := _hash_file(downloaded)) != package.sha256:
            raise BuildError(
                f"{package.name} {package.version}: expected the SHA-256 hash {package.sha256}, "
                f"found {found}"
            )
        downloaded.replace(archive)
    return archive


def _build_download_command(package: Package, directory: str) -> list[str]:
    """Return a command that downloads one archive, and runs none of its code."""
    if package.registry == "npm":
        name = f"{package.name}@{package.version}"
        return ["npm", "pack", "--ignore-scripts", "--pack-destination", directory, name]
    lock = tomllib.loads(LOCK_FILE.read_text("utf-8"))
    return [
        *(sys.executable, "-m", "pip", "download", "--no-deps", "--only-binary=:all:"),
        f"--python-version={lock['python']}",
        *(f"--platform={platform}" for platform in lock["platforms"]),
        f"--dest={directory}",
        f"{package.name}=={package.version}",
    ]


def run_program(command: list[str]) -> None:
    """Run a program quietly, or raise `BuildError` with the end of its errors."""
    if shutil.which(command[0]) is None:
        raise BuildError(f"there is no {command[0]}; building the site needs Node.js 18 and npm")
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode != 0:
        raise BuildError(f"{' '.join(command)} has failed:\n{result.stderr[-2000:]}")


def _hash_file(path: Path) -> str:
    return sha256(path.read_bytes()).hexdigest()
