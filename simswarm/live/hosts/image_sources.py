"""Choose the engine from which a live swarm gets one of the user's images.

Invariants:
    I1. An image on the local engine wins, because that is where the user builds. Other machines
        supply an image only if all that have its name agree on its ID.
    I2. The chosen image can run on every machine of the swarm.
    I3. Engines are only read: no image or tag on a machine is changed.
"""

from __future__ import annotations

import socket
from collections.abc import Sequence
from typing import NamedTuple

from docker import errors

from simswarm.live.hosts.choice import CONNECT_SECONDS, connect_to_engine, parse_machine_entry
from simswarm.live.hosts.plan import MachineRecord, UnusableImage
from simswarm.swarm.base.errors import Unavailable

_NATIVE_ARCHITECTURES = {
    "x86_64": ("amd64", "386"),
    "i686": ("386",),
    "aarch64": ("arm64", "arm"),
    **dict.fromkeys(("armv6l", "armv7l", "armv8l"), ("arm",)),
    "loongarch64": ("loong64",),
    "mips64": ("mips64le",),
}
"""Maps `uname -m` to the image architectures that run without emulation, the usual one first.

Other architectures, such as `riscv64`, have the same name in both places.
"""


class SourceImage(NamedTuple):
    """One of the user's images, on the engine that has it."""

    machine: MachineRecord
    id: str
    architecture: str
    size: int
    """The size in bytes."""
    ports: tuple[int, ...]
    """The TCP ports that it exposes."""

    def describe(self) -> str:
        """Return the short ID that `docker images` shows, and the engine."""
        return f"{self.id.rpartition(':')[2][:12]} from {self.machine.name}"


def find_image(machines: Sequence[MachineRecord], name: str) -> SourceImage | None:
    """Return the image that a swarm on `machines` runs as `name`, or None if no engine has one.

    Raises:
        UnusableImage: only other machines have the name and they disagree, or the image's
            architecture doesn't fit a machine.
        Unavailable: an engine fails.
    """
    local = _find_local_engine(machines)
    image = None if local is None else _inspect_image(local, name)
    if image is None:
        others = (_inspect_image(machine, name) for machine in machines if machine != local)
        if not (found := [other for other in others if other is not None]):
            return None
        if len({other.id for other in found}) > 1:
            raise UnusableImage(
                f"the machines have different images named {name} "
                f"({', '.join(other.describe() for other in found)})",
                "build or pull the right one on the local engine, which takes precedence",
            )
        image = found[0]
    for machine in machines:
        _check_architecture(name, image, machine)
    return image


def _find_local_engine(machines: Sequence[MachineRecord]) -> MachineRecord | None:
    """Return the local engine, or None if nothing listens on its socket.

    An engine that listens but then fails still counts, because it may have the newest image.
    """
    if not machines[0].context:
        return machines[0]
    try:
        local = parse_machine_entry("")
        with socket.socket(socket.AF_UNIX) as probe:
            probe.settimeout(CONNECT_SECONDS)
            probe.connect(local.url.removeprefix("unix://"))
    except (Unavailable, OSError):
        return None
    return local


def _inspect_image(machine: MachineRecord, name: str) -> SourceImage | None:
    with connect_to_engine(machine) as client:
        try:
            found = client.inspect_image(name)
        except errors.APIError as error:
            if error.is_client_error():  # The name is unknown or invalid.
                return None
            raise
    exposed = (found["Config"] or {}).get("ExposedPorts") or ()
    numbers = (port.removesuffix("/tcp") for port in exposed)  # The default protocol is TCP.
    ports = tuple(int(number) for number in numbers if number.isdecimal())
    return SourceImage(machine, found["Id"], found.get("Architecture", ""), found["Size"], ports)


def _check_architecture(name: str, image: SourceImage, machine: MachineRecord) -> None:
    native = _NATIVE_ARCHITECTURES.get(machine.architecture, (machine.architecture,))
    if machine.architecture and image.architecture not in ("", machine.architecture, *native):
        raise UnusableImage(
            f"the image {name} ({image.describe()}) is built for {image.architecture}, "
            f"but {machine.name} is {native[0]}",
            f"build or pull it with --platform linux/{native[0]}, or choose only "
            f"{image.architecture} machines with --on",
        )
