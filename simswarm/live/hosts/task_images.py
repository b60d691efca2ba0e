"""Put the images of tasks into the hosts: copies of the user's own, and else the stand-in.

Nothing is pulled. All hosts get an image from the same engine: the first machine that has it, or
the local one. Not here: the tags in a host (`guest/images.py`).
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

from simswarm.live.hosts.choice import CONNECT_SECONDS, named_machine
from simswarm.live.hosts.fleet import START_SECONDS, Fleet
from simswarm.live.hosts.host import Host
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import MachineRecord
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.docker import connect, engine_errors, has_image
from simswarm.worlds.live.guest import orders
from simswarm.worlds.sim.machine.images import Images

REPOSITORY = "simswarm-copy"
"""Of the user's images in a host; their tags are their ids."""


class RealImage(NamedTuple):
    """One of the user's images, which all hosts have."""

    copy: str
    """Its name in the hosts."""
    ports: tuple[int, ...]
    """The TCP ports that it exposes."""


class TaskImages:
    """The images that this supervisor has put into the hosts of a swarm."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._images: dict[str, orders.Image] = {}

    @property
    def stand_ins(self) -> list[str]:
        """The names of the images that the stand-in replaces."""
        return sorted(name for name, image in self._images.items() if not image.copy)

    def copy(self, name: str, say: Callable[[str], None]) -> RealImage | None:
        """Copy one of the user's images to the hosts that lack it; None if no engine has it.

        Raises:
            Unavailable: an engine fails.
        """
        with engine_errors(), contextlib.closing(_engines(self._fleet.plan.machines)) as engines:
            for client in engines:
                try:
                    found = client.inspect_image(name)
                except errors.APIError:
                    continue
                tag = found["Id"].rpartition(":")[2]
                if hosts := [one for one in self._fleet.hosts.values() if not _has(one, tag)]:
                    say(f"copying {name} ({found['Size'] / 1e6:.0f} MB) into the hosts")
                    _load(hosts, client.get_image(found["Id"]), tag)
                exposed = [port.split("/") for port in found["Config"].get("ExposedPorts") or ()]
                ports = tuple(int(number) for number, protocol in exposed if protocol == "tcp")
                return RealImage(f"{REPOSITORY}:{tag}", ports)
        return None

    def use(self, order: orders.UseImages) -> None:
        """Give images their names in all hosts.

        Raises:
            Unavailable: an engine refuses.
        """
        self._fleet.ask_all(lambda host: order, NoneType)
        for image in order.images:
            if not (order.only_adds and image.name in self._images):
                self._images[image.name] = image

    def follow(self, behaviours: Images) -> None:
        """Tell the hosts of the images whose behaviour has changed."""
        for name, image in self._images.items():
            if image.behaviour != behaviours.of(name):
                self._images[name] = replace(image, behaviour=behaviours.of(name))
                for host in self._fleet.hosts:
                    self._fleet.tell(host, orders.UseImages((self._images[name],)))


def is_available(machines: Sequence[MachineRecord], name: str) -> bool:
    """True if hosts on these machines can get a copy of an image.

    Raises:
        Unavailable: a machine doesn't answer.
    """
    with engine_errors(), contextlib.closing(_engines(machines)) as engines:
        return any(has_image(client, name) for client in engines)


def _engines(machines: Sequence[MachineRecord]) -> Generator[Any, None, None]:
    """Connect to each machine's engine in turn, and then to the local one if there is one."""
    for record in machines:
        with Machine(record) as machine:
            yield machine.client
    if all(record.context for record in machines):
        with (
            contextlib.suppress(Unavailable),
            contextlib.closing(
                connect(dict(named_machine("").variables), CONNECT_SECONDS)
            ) as local,
        ):
            yield local


@contextlib.contextmanager
def _engine_of(host: Host) -> Iterator[http.client.HTTPConnection]:
    with contextlib.closing(http.client.HTTPConnection("localhost")) as connection:
        connection.sock = host.open_channel("engine")
        connection.sock.settimeout(START_SECONDS)
        try:
            yield connection
        except (OSError, http.client.HTTPException) as error:
            raise Unavailable(f"an image can't be copied to {host.name}: {error}") from None


def _has(host: Host, tag: str) -> bool:
    with _engine_of(host) as engine:
        engine.request("GET", f"/images/{REPOSITORY}:{tag}/json")
        with engine.getresponse() as answer:
            return answer.status == http.HTTPStatus.OK


def _load(hosts: Sequence[Host], archive: Iterator[bytes], tag: str) -> None:
    """Send the output of `docker save` to all hosts at once, and tag the image there."""
    with contextlib.ExitStack() as connections:
        engines = {host: connections.enter_context(_engine_of(host)) for host in hosts}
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
