"""Download the packages of `downloads.lock` with pip and npm, from the user's own registries."""

from __future__ import annotations

import shutil
import subprocess
import sys
import tomllib
from collections.abc import Sequence
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal, NamedTuple

LOCK_FILE = Path(__file__).with_name("downloads.lock")
Registry = Literal["pypi", "npm"]
REGISTRIES: tuple[Registry, ...] = ("pypi", "npm")


class BuildError(Exception):
    """Raised if the playground can't be built."""


class Package(NamedTuple):
    """An entry of the lock file."""

    registry: Registry
    name: str
    version: str
    sha256: str


def read_packages() -> list[Package]:
    """Return the packages of the lock file."""
    lock = tomllib.loads(LOCK_FILE.read_text("utf-8"))
    return [
        Package(registry, name, **pin)
        for registry in REGISTRIES
        for name, pin in lock[registry].items()
    ]


def fetch(packages: Sequence[Package], cache: Path) -> dict[Package, Path]:
    """Return the path of each package's archive in `cache`, and download the missing ones.

    Raises:
        BuildError: A download has failed, or doesn't have the locked hash.
    """
    archives = {package: cache / package.sha256 for package in packages}
    missing = [
        package
        for package, archive in archives.items()
        if not archive.is_file() or _hash_file(archive) != package.sha256
    ]
    # pip and npm take longer to start than to download a package, so each is called only once.
    for registry in REGISTRIES:
        if wanted := [package for package in missing if package.registry == registry]:
            _download(registry, wanted, cache)
    return archives


def _download(registry: Registry, packages: Sequence[Package], cache: Path) -> None:
    cache.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=cache) as directory:
        run_program(_build_download_command(registry, packages, directory))
        for downloaded in sorted(Path(directory).iterdir()):
            found = _hash_file(downloaded)
            if found not in (package.sha256 for package in packages):
                raise BuildError(
                    f"{downloaded.name}: expected a SHA-256 hash of {LOCK_FILE.name}, found {found}"
                )
            downloaded.replace(cache / found)


def _build_download_command(
    registry: Registry, packages: Sequence[Package], directory: str
) -> list[str]:
    """Return a command that downloads archives, and runs none of their code."""
    if registry == "npm":
        names = (f"{package.name}@{package.version}" for package in packages)
        return ["npm", "pack", "--ignore-scripts", "--pack-destination", directory, *names]
    lock = tomllib.loads(LOCK_FILE.read_text("utf-8"))
    return [
        *(sys.executable, "-m", "pip", "download", "--no-deps", "--only-binary=:all:"),
        f"--python-version={lock['python']}",
        *(f"--platform={platform}" for platform in lock["platforms"]),
        f"--dest={directory}",
        *(f"{package.name}=={package.version}" for package in packages),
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
