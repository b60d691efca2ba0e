"""Load task images into the hosts: a copy of the user's image if it exists, otherwise a stub.

Nothing is pulled. All hosts get an image from the same engine, which `image_sources.py` chooses.
Images are tagged inside a host by `guest/images.py`.
"""

from __future__ import annotations

import contextlib
import http.client
import itertools
import re
from collections.abc import Callable, Iterator, Sequence
from types import NoneType
from typing import NamedTuple

from simswarm.live.hosts.choice import connect_to_engine
from simswarm.live.hosts.fleet import START_SECONDS, Fleet
from simswarm.live.hosts.host import Host
from simswarm.live.hosts.image_sources import SourceImage, find_image
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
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
    source: SourceImage


class TaskImages:
    """The images that the supervisor has loaded into the hosts of a live swarm."""

    def __init__(self, fleet: Fleet) -> None:
        self._fleet = fleet
        self._images: dict[str, commands.Image] = {}
        self._copied: dict[str, SourceImage] = {}
        """The origin of each copy, by the name of the copy."""
        self._skipped: dict[str, set[Host]] = {}
        """The hosts that were down when an image was copied, by the name of the copy."""

    @property
    def stub_images(self) -> list[str]:
        """The names of the images that the stub replaces."""
        return sorted(name for name, image in self._images.items() if not image.copy)

    @property
    def real_images(self) -> dict[str, SourceImage]:
        """The user's images that the hosts run, by their names in the scenario."""
        images = sorted(self._images.items())
        return {name: self._copied[image.copy] for name, image in images if image.copy}

    def copy(
        self, name: str, say: Callable[[str], None], *, skips_down_hosts: bool = False
    ) -> RealImage | None:
        """Copy one of the user's images to the hosts that don't have it.

        The result is None if no engine has the image. With `skips_down_hosts`, hosts whose engine
        is down get the image from a later call of `catch_up`.

        Raises:
            Unavailable: an engine fails, or the machines can't use the image.
        """
        source = find_image(self._fleet.plan.machines, name)
        if source is None:
            return None
        return self._copy_from(source, name, say, skips_down_hosts=skips_down_hosts)

    def _copy_from(
        self, source: SourceImage, name: str, say: Callable[[str], None], *, skips_down_hosts: bool
    ) -> RealImage:
        tag = source.id.rpartition(":")[2]
        copy = f"{REPOSITORY}:{tag}"
        hosts = set(self._fleet.hosts.values())
        self._copied[copy] = source
        if skips_down_hosts:
            self._skipped[copy] = {host for host in hosts if not _is_engine_up(host)}
            hosts -= self._skipped[copy]
        if lacking := [host for host in hosts if not _has_image_copy(host, tag)]:
            say(f"copying {name} ({source.describe()}, {source.size / 1e6:.0f} MB) into the hosts")
            with connect_to_engine(source.machine) as client:
                _load_image_archive(lacking, client.get_image(source.id), tag)
        return RealImage(copy, source)

    def catch_up(self, say: Callable[[str], None]) -> None:
        """Copy images to the hosts that `copy` skipped, if their engines are up by now.

        Raises:
            Unavailable: an engine fails. That image isn't tried again.
        """
        for copy, hosts in self._skipped.items():
            if any(map(_is_engine_up, hosts)):
                hosts.clear()
                images = tuple(image for image in self._images.values() if image.copy == copy)
                if images:  # Otherwise a newer build has replaced it.
                    self._copy_from(self._copied[copy], images[0].name, say, skips_down_hosts=True)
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
            if image.copy or not (command.only_adds and image.name in self._images):
                self._images[image.name] = image

    def follow(self, behaviours: Images) -> None:
        """Send the hosts the new behavior of each image whose behavior has changed."""
        for name, image in self._images.items():
            if image.behaviour != behaviours.of(name):
                self._images[name] = replace(image, behaviour=behaviours.of(name))
                for host in self._fleet.hosts:
                    self._fleet.tell(host, commands.UseImages((self._images[name],)))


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
