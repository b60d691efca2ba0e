"""Build the image of the hosts on a machine: Debian, its Docker engine, and these sources.

The tag is a digest of everything that goes in, so an image is built once, and never runs other code
than the supervisor's.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import os
import re
import tarfile
import time
from collections.abc import Callable, Iterator
from importlib import metadata
from pathlib import Path

from docker import errors

from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import RELEASES
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.docker import engine_errors, has_image

REPOSITORY = "simswarm-host"
HERE = Path(__file__).parent
PACKAGE = HERE.parents[1]
SOURCES = (
    "__init__.py",
    "extras.py",
    "interpreter.py",
    "files/__init__.py",
    "files/userfiles.py",
    "swarm/**/*.py",
    "worlds/**/*.py",
)
"""The parts of simswarm that run inside a host."""
LIBRARIES = ("cryptography", "dnslib", "docker", "msgspec", "simpy")
"""A host gets the versions that the supervisor has."""
SHOWN_LINES = 8
_SLOW_STEP = re.compile(r"(apt-get|pip) install")
KEPT_SECONDS = 7 * 24 * 3600
"""The age from which a new image replaces others: another installation may still use those."""


def host_image(machine: Machine, release: str, say: Callable[[str], None]) -> str:
    """Return the name of the hosts' image on a machine; build it if it isn't there.

    Raises:
        Unavailable: there is no base image, or the build fails.
    """
    files = dict(_build_files())
    digest = hashlib.sha256(repr(sorted(files.items())).encode()).hexdigest()
    name = f"{REPOSITORY}:{release}-{digest[:12]}"
    with engine_errors():
        if not has_image(machine.client, name):
            base = _base_image(machine, release, say)
            place = machine.record.name
            say(f"building {name} from {base} on {place}; the first time takes a few minutes")
            _build(machine, name, base, {**files, "pip.pem": _pip_certificates()}, say)
            _remove_superseded(machine, name)
    return name


def built_images(machine: Machine) -> dict[str, int]:
    """Return the names of a machine's images of hosts, each with the Unix time of its build."""
    with engine_errors():
        return {
            name: image["Created"]
            for image in machine.client.images(REPOSITORY)
            for name in image["RepoTags"] or ()
            if name.startswith(f"{REPOSITORY}:")
        }


def _remove_superseded(machine: Machine, newest: str) -> None:
    same_release = newest.rpartition("-")[0]
    for name, created in built_images(machine).items():
        is_old = created < time.time() - KEPT_SECONDS
        if is_old and name != newest and name.startswith(same_release):
            with contextlib.suppress(errors.APIError):  # A container uses it.
                machine.client.remove_image(name)


def _build_files() -> Iterator[tuple[str, bytes]]:
    yield "Dockerfile", (HERE / "Dockerfile").read_bytes()
    versions = (f"{library}=={metadata.version(library)}\n" for library in LIBRARIES)
    yield "requirements.txt", "".join(versions).encode()
    for pattern in SOURCES:
        for path in sorted(PACKAGE.glob(pattern)):
            yield path.relative_to(PACKAGE.parent).as_posix(), path.read_bytes()


def _pip_certificates() -> bytes:
    path = os.environ.get("PIP_CERT") or os.environ.get("REQUESTS_CA_BUNDLE")
    return Path(path).read_bytes() if path else b""


def available_release(machine: Machine, wanted: str, say: Callable[[str], None]) -> str:
    """Return a release whose base a machine has or can pull: the wanted one, or else the newest.

    Raises:
        Unavailable: there is none.
    """
    with engine_errors():
        try:
            _base_image(machine, wanted, say)
        except Unavailable:
            present = [release for release in RELEASES if _present_base(machine, release)]
            if not present:
                raise
            say(f"{machine.record.name} can't pull debian:{wanted}, and uses {present[0]}")
            return present[0]
    return wanted


def _present_base(machine: Machine, release: str) -> str | None:
    names = f"debian:{release}", f"debian:{release}-slim"
    return next((name for name in names if has_image(machine.client, name)), None)


def _base_image(machine: Machine, release: str, say: Callable[[str], None]) -> str:
    if present := _present_base(machine, release):
        return present
    base = f"debian:{release}"
    say(f"pulling {base}")
    try:
        machine.client.pull(base)
    except errors.APIError as error:
        raise Unavailable(
            f"{machine.record.name} has no image {base} and can't pull it ({error.explanation}). "
            f"Without a registry, run this once as root: sh {HERE / 'import-base.sh'} {release}"
        ) from None
    return base


def _build(
    machine: Machine, name: str, base: str, files: dict[str, bytes], say: Callable[[str], None]
) -> None:
    context = io.BytesIO()
    with tarfile.open(fileobj=context, mode="w") as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    context.seek(0)
    steps = machine.client.build(
        fileobj=context,
        custom_context=True,
        tag=name,
        buildargs={"BASE": base},
        forcerm=True,
        decode=True,
    )
    output, error, current = "", "", ""
    for step in steps:  # To the end, which closes the connection.
        text = step.get("stream", "")
        output, error = output + text, step.get("error", error)
        if text.startswith("Step "):
            current = text
        elif "Running in" in text and (slow := _SLOW_STEP.search(current)):
            say(f"  installing packages with {slow[1]}")
    if error:
        last_lines = "\n".join(output.splitlines()[-SHOWN_LINES:])
        raise Unavailable(f"{name} can't be built: {error}\n{last_lines}")
