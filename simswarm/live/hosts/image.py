"""Build the Docker image for host containers, which contains Debian, Docker Engine and simswarm.

The tag is a digest of everything that goes in, so an image is built once, and never runs other code
than the supervisor's.
"""

from __future__ import annotations

import contextlib
import hashlib
import io
import re
import tarfile
import time
from collections.abc import Callable, Iterator
from importlib import metadata
from pathlib import Path

from docker import auth, errors
from docker.credentials import StoreError

from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.pip_certificates import CERTIFICATE_HINT, read_pip_certificates
from simswarm.live.hosts.plan import RELEASES
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.docker import has_image, translate_engine_errors

REPOSITORY = "simswarm-host"
HERE = Path(__file__).parent
PACKAGE = HERE.parents[1]
SOURCES = (
    "__init__.py",
    "extras.py",
    "interpreter.py",
    "printable.py",
    "quoting.py",
    "files/__init__.py",
    "files/problems.py",
    "files/strategy_file.py",
    "files/userfiles.py",
    "swarm/**/*.py",
    "worlds/**/*.py",
    "worlds/sim/machine/known_images.toml",
)
"""The parts of simswarm that run inside a host."""
LIBRARIES = ("cryptography", "dnslib", "docker", "msgspec", "simpy")
"""The libraries installed in a host, pinned to the supervisor's versions."""
SHOWN_LINES = 8
_SLOW_STEP = re.compile(r"(apt-get|pip) install")
_COLOR_CODE = re.compile(r"\x1b\[[0-9;]*m")
KEPT_SECONDS = 7 * 24 * 3600
"""The minimum age for deleting a superseded image; another installation may still use it."""


class ImageBuildFailed(Unavailable):
    """The host image can't be built, so no run that needs hosts can start."""


def ensure_host_image(machine: Machine, release: str, say: Callable[[str], None]) -> str:
    """Return the name of the hosts' image on a machine; build it if it is missing.

    Raises:
        Unavailable: there is no base image, or the build fails.
    """
    files = dict(_list_build_context_files())
    digest = hashlib.sha256(repr(sorted(files.items())).encode()).hexdigest()
    name = f"{REPOSITORY}:{release}-{digest[:12]}"
    with translate_engine_errors():
        if not has_image(machine.client, name):
            base = _ensure_base_image(machine, release, say)
            place = machine.record.name
            say(f"building {name} from {base} on {place}; the first time takes a few minutes")
            _build_image(machine, name, base, {**files, "pip.pem": read_pip_certificates()}, say)
            _remove_superseded_images(machine, name)
    return name


def list_host_images(machine: Machine) -> dict[str, int]:
    """Return the names of the host images on a machine, each with its build time (Unix time)."""
    with translate_engine_errors():
        return {
            name: image["Created"]
            for image in machine.client.images(REPOSITORY)
            for name in image["RepoTags"] or ()
            if name.startswith(f"{REPOSITORY}:")
        }


def _remove_superseded_images(machine: Machine, newest: str) -> None:
    same_release = newest.rpartition("-")[0]
    for name, created in list_host_images(machine).items():
        is_old = created < time.time() - KEPT_SECONDS
        if is_old and name != newest and name.startswith(same_release):
            with contextlib.suppress(errors.APIError):  # A container uses it.
                machine.client.remove_image(name)


def _list_build_context_files() -> Iterator[tuple[str, bytes]]:
    yield "Dockerfile", (HERE / "Dockerfile").read_bytes()
    versions = (f"{library}=={metadata.version(library)}\n" for library in LIBRARIES)
    yield "requirements.txt", "".join(versions).encode()
    for pattern in SOURCES:
        for path in sorted(PACKAGE.glob(pattern)):
            yield path.relative_to(PACKAGE.parent).as_posix(), path.read_bytes()


def find_available_debian_release(machine: Machine, wanted: str, say: Callable[[str], None]) -> str:
    """Return a Debian release whose base image is available on a machine or can be pulled.

    The `wanted` release is preferred; the fallback is the newest available release.

    Raises:
        Unavailable: there is none.
    """
    with translate_engine_errors():
        try:
            _ensure_base_image(machine, wanted, say)
        except Unavailable:
            present = [release for release in RELEASES if _find_local_base_image(machine, release)]
            if not present:
                raise
            say(f"{machine.record.name} can't pull debian:{wanted}, and uses {present[0]}")
            return present[0]
    return wanted


def _find_local_base_image(machine: Machine, release: str) -> str | None:
    names = f"debian:{release}", f"debian:{release}-slim"
    return next((name for name in names if has_image(machine.client, name)), None)


def _ensure_base_image(machine: Machine, release: str, say: Callable[[str], None]) -> str:
    if present := _find_local_base_image(machine, release):
        return present
    base = f"debian:{release}"
    say(f"pulling {base}")
    if error := _pull_image(machine, base):
        raise Unavailable(
            f"{machine.record.name} has no image {base} and can't pull it ({error}). "
            f"Without a registry, run this once as root: sh {HERE / 'import-base.sh'} {release}"
        )
    return base


def _pull_image(machine: Machine, name: str) -> str:
    """Pull an image from Docker Hub; return the error, or an empty string."""
    login = None
    # Like Docker's client, pull anonymously if the credential helper is missing or fails.
    with contextlib.suppress(errors.DockerException, StoreError):
        login = auth.load_config().resolve_authconfig()
    try:
        steps = list(machine.client.pull(name, stream=True, decode=True, auth_config=login or {}))
    except errors.APIError as error:
        return str(error.explanation)
    # An error after the first byte of the response arrives inside the stream.
    return next((step["errorDetail"]["message"] for step in steps if "errorDetail" in step), "")


def _build_image(
    machine: Machine, name: str, base: str, files: dict[str, bytes], say: Callable[[str], None]
) -> None:
    context = io.BytesIO()
    with tarfile.open(fileobj=context, mode="w") as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(path)
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    context.seek(0)
    # The base is present, so no login is needed. The SDK would ask every credential helper, and
    # has no option against that.
    machine.client._set_auth_headers = lambda headers: None
    steps = machine.client.build(
        fileobj=context,
        custom_context=True,
        tag=name,
        buildargs={"BASE": base},
        forcerm=True,
        decode=True,
    )
    output = ""
    error = ""
    current = ""
    for step in steps:  # To the end, which closes the connection.
        text = step.get("stream", "")
        output = output + text
        error = step.get("error", error)
        if text.startswith("Step "):
            current = text
        elif "Running in" in text and (slow := _SLOW_STEP.search(current)):
            say(f"  installing packages with {slow[1]}")
    if error:
        raise ImageBuildFailed(_format_build_failure(name, error, output))


def _format_build_failure(name: str, error: str, output: str) -> str:
    last_lines = _COLOR_CODE.sub("", output).splitlines()[-SHOWN_LINES:]
    lines = [f"{name} can't be built: {error}", *last_lines]
    if "CERTIFICATE_VERIFY_FAILED" in output:
        lines.append(f"hint: pip doesn't trust the server, as behind a proxy; {CERTIFICATE_HINT}")
    return "\n".join(lines)
