"""Load task images into the hosts: a copy of the user's image if it exists, otherwise a stub.

Nothing is pulled. All hosts get an image from the same engine: the first machine that has it, or
the local engine. Images are tagged inside a host by `guest/images.py`.
"""

from __future__ import annotations

import contextlib
import http.client
import itertools
import re
from collections.abc import Callable, Generator, Iterator, Sequence
from types import NoneType
from typing import Any, NamedTuple

from docker import errors

from simswarm.live.hosts.choice import CONNECT_SECONDS, parse_machine_entry
from simswarm.live.hosts.fleet import START_SECONDS, Fleet
from simswarm.live.hosts.host import Host
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import MachineRecord
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.docker import connect, has_image, translate_engine_errors
from simswarm.worlds.live.guest import commands
from simswarm.worlds.sim.machine.images import Images

REPOSITORY = "simswarm-copy"
"""The repository name for copies of the user's images in a host, which are tagged by id."""
PING_SECONDS = 10.0
"""The time after which an engine that doesn't respond, such as a frozen one, counts as down."""


class RealImage(NamedTuple):
    """An image from the user's Docker Engine that has been copied to all hosts."""

    copy: str
    """The name of the image's copy on the hosts."""
    ports: tuple[int, ...]
    """The TCP ports that it exposes."""


class TaskImages:
    """The images that the supervisor has loaded into the hosts of a live swarm."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._images: dict[str, commands.Image] = {}
        self._skipped: dict[str, set[Host]] = {}
        """The hosts that were down when an image was copied, by the name of the copy."""

    @property
    def stub_images(self) -> list[str]:
        """The names of the images that the stub replaces."""
        return sorted(name for name, image in self._images.items() if not image.copy)

    def copy(
        self, name: str, say: Callable[[str], None], *, skips_down_hosts: bool = False
    ) -> RealImage | None:
        """Copy one of the user's images to the hosts that don't have it.

        The result is None if no engine has the image. With `skips_down_hosts`, hosts whose engine
        is down get the image from a later call of `catch_up`.

        Raises:
            Unavailable: an engine fails.
        """
        with (
            translate_engine_errors(),
            contextlib.closing(_connect_to_engines(self._fleet.plan.machines)) as engines,
        ):
            for client in engines:
                try:
                    found = client.inspect_image(name)
                except errors.APIError:
                    continue
                tag = found["Id"].rpartition(":")[2]
                copy, hosts = f"{REPOSITORY}:{tag}", set(self._fleet.hosts.values())
                if skips_down_hosts:
                    self._skipped[copy] = {host for host in hosts if not _is_engine_up(host)}
                    hosts -= self._skipped[copy]
                if lacking := [host for host in hosts if not _has_image_copy(host, tag)]:
                    say(f"copying {name} ({found['Size'] / 1e6:.0f} MB) into the hosts")
                    _load_image_archive(lacking, client.get_image(found["Id"]), tag)
                exposed = [port.split("/") for port in found["Config"].get("ExposedPorts") or ()]
                ports = tuple(int(number) for number, protocol in exposed if protocol == "tcp")
                return RealImage(copy, ports)
        return None

    def catch_up(self, say: Callable[[str], None]) -> None:
        """Copy images to the hosts that `copy` skipped, if their engines are up by now.

        Raises:
            Unavailable: an engine fails. That image isn't tried again.
        """
        for copy, hosts in self._skipped.items():
            if any(map(_is_engine_up, hosts)):
                hosts.clear()
                if self.copy(copy.rpartition(":")[2], say, skips_down_hosts=True):
                    images = tuple(image for image in self._images.values() if image.copy == copy)
                    self.use(commands.UseImages(images, only_adds=True))

    def use(self, command: commands.UseImages) -> None:
        """Tag images with their scenario names in all hosts, except where `copy` skipped them.

        Raises:
            Unavailable: an engine refuses.
        """

        def build_command(host: Host) -> commands.UseImages:
            images = [
                image for image in command.images if host not in self._skipped.get(image.copy, ())
            ]
            return replace(command, images=tuple(images))

        self._fleet.ask_all_hosts(build_command, NoneType)
        for image in command.images:
            if not (command.only_adds and image.name in self._images):
                self._images[image.name] = image

    def follow(self, behaviours: Images) -> None:
        """Send the hosts the new behavior of each image whose behavior has changed."""
        for name, image in self._images.items():
            if image.behaviour != behaviours.of(name):
                self._images[name] = replace(image, behaviour=behaviours.of(name))
                for host in self._fleet.hosts:
                    self._fleet.tell(host, commands.UseImages((self._images[name],)))


def is_available(machines: Sequence[MachineRecord], name: str) -> bool:
    """Return True if an image exists on an engine from which it can be copied to the hosts.

    Raises:
        Unavailable: a machine doesn't respond.
    """
    with translate_engine_errors(), contextlib.closing(_connect_to_engines(machines)) as engines:
        return any(has_image(client, name) for client in engines)


def _connect_to_engines(machines: Sequence[MachineRecord]) -> Generator[Any, None, None]:
    """Connect to each machine's engine in turn, and then to the local one if there is one."""
    for record in machines:
        with Machine(record) as machine:
            yield machine.client
    if all(record.context for record in machines):
        with (
            contextlib.suppress(Unavailable),
            contextlib.closing(
                connect(dict(parse_machine_entry("").variables), CONNECT_SECONDS)
            ) as local,
        ):
            yield local


@contextlib.contextmanager
def _connect_to_host_engine(
    host: Host, seconds: float = START_SECONDS
) -> Iterator[http.client.HTTPConnection]:
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = host.open_channel("engine")
        connection.sock.settimeout(seconds)
        try:
            yield connection
        except (OSError, http.client.HTTPException) as error:
            reason = "its Docker engine is down" if isinstance(error, ConnectionError) else error
            raise Unavailable(f"an image can't be copied to {host.name}: {reason}") from None


def _is_engine_up(host: Host) -> bool:
    try:
        with _connect_to_host_engine(host, PING_SECONDS) as engine:
            engine.request("GET", "/_ping")
            engine.getresponse().close()
    except Unavailable:
        return False
    return True


def _has_image_copy(host: Host, tag: str) -> bool:
    with _connect_to_host_engine(host) as engine:
        engine.request("GET", f"/images/{REPOSITORY}:{tag}/json")
        with engine.getresponse() as response:
            return response.status == http.HTTPStatus.OK


def _load_image_archive(hosts: Sequence[Host], archive: Iterator[bytes], tag: str) -> None:
    """Send the output of `docker save` to all hosts at once, and tag the image there."""
    with contextlib.ExitStack() as connections:
        engines = {host: connections.enter_context(_connect_to_host_engine(host)) for host in hosts}
        for engine in engines.values():
            engine.putrequest("POST", "/images/load?quiet=1")
            engine.putheader("Transfer-Encoding", "chunked")
            engine.endheaders()
        for piece in itertools.chain(filter(None, archive), [b""]):
            for engine in engines.values():
                engine.send(b"%x\r\n%b\r\n" % (len(piece), piece))
        for host, engine in engines.items():
            output = engine.getresponse().read().decode(errors="replace")
            loaded = re.search(r"Loaded image ID: (sha256:\w+)", output)
            if loaded is None:
                raise Unavailable(f"an image can't be copied to {host.name}: {output.strip()}")
            engine.request("POST", f"/images/{loaded[1]}/tag?repo={REPOSITORY}&tag={tag}")
            engine.getresponse().read()
