"""Give the images that tasks may name to this host's engine, as tags.

A tag leads to a copy of the user's image, or to a variant of the stand-in. It moves when the
image's behaviour changes, so that the engine itself fails to find, create or start a container.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import json
from collections.abc import Sequence

from simswarm.files.userfiles import write_file
from simswarm.swarm.base.errors import InvalidSpec, NotFound, SimswarmError, Unavailable
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.image_names import tagged
from simswarm.worlds.live.guest import engine_api
from simswarm.worlds.live.guest.boot import DISK
from simswarm.worlds.live.guest.commands import run
from simswarm.worlds.live.guest.orders import Image, UseImages
from simswarm.worlds.live.guest.power import Power
from simswarm.worlds.live.guest.stand_in_image import RUNTIME, image_archive, variant_name
from simswarm.worlds.sim.machine.images import CannotCreate, CannotStart, Missing

ATTEMPTS = 5
_INVALID_NAME = ("invalid reference format", "invalid tag format", "repository name")


def source_of(image: Image, *, was_pulled: bool) -> str:
    """Return the image in the host to which a name leads now; empty if to none.

    As in a simulation, `pull: missing` doesn't take an image from a node that has used it.
    """
    behaviour = image.behaviour
    if isinstance(behaviour.pull, Missing) and not was_pulled:
        return ""
    if isinstance(behaviour.create, CannotCreate):
        return variant_name(image.programs, "cannot-create")
    if isinstance(behaviour.start, CannotStart):
        return variant_name(image.programs, "cannot-start")
    is_written = behaviour.healthy is not None
    is_checked = image.check == "always" or (image.check == "if written" and is_written)
    return image.copy or variant_name(image.programs, "checked" if is_checked else "plain")


class Images:
    """The images of this host."""

    def __init__(self, power: Power) -> None:
        self._power = power
        self._images: dict[str, Image] = {}
        self._sources: dict[str, str] = {}
        """By name: the image to which it leads in the engine."""
        self._pulled: set[str] = set()
        self._loaded: set[tuple[str, ...]] = set()
        """The lists of programs for which the engine has a stand-in."""
        self._changing = asyncio.Lock()

    def named(self, name: str) -> Image | None:
        """Return the image with this name in any spelling."""
        return self._images.get(tagged(name))

    def mark_pulled(self, name: str) -> None:
        """Note that a container was created from an image."""
        self._pulled.add(tagged(name))

    async def use(self, order: UseImages) -> None:
        """Add or change images. If the engine is down, it gets them when it is back.

        Raises:
            Unavailable, InvalidSpec: the engine refuses one.
        """
        before = dict(self._images)
        for image in order.images:
            if order.only_adds and (known := self.named(image.name)):
                image = replace(known, programs=tuple(sorted({*known.programs, *image.programs})))
            self._images[tagged(image.name)] = image
        try:
            await self._update_unless_down()
        except SimswarmError:
            self._images = before
            raise

    async def _update_unless_down(self) -> None:
        """Try again if the connection breaks: an engine that keeps running gets no other chance."""
        for _ in range(ATTEMPTS):
            try:
                return await self.update_engine()
            except (FileNotFoundError, ConnectionRefusedError):
                return None
            except OSError as error:
                reason = str(error)
        raise Unavailable(f"its engine doesn't take the images: {reason}")

    async def update_engine(self) -> None:
        """Load and tag what has changed.

        Raises:
            OSError: the engine is down.
            Unavailable, InvalidSpec: it refuses an image.
        """
        async with self._changing:
            images = dict(self._images)
            wanted = {
                name: source_of(image, was_pulled=name in self._pulled)
                for name, image in images.items()
            }
            changed = {name: to for name, to in wanted.items() if to != self._sources.get(name, "")}
            if not changed:
                return
            await self._load({images[name].programs for name in wanted} - self._loaded)
            for name, source in changed.items():
                await _tag(name, source)
            if digests := [name for name in changed if "@" in name and changed[name]]:
                await self._add_digests(digests)
            if DISK.is_mount():  # It loses what isn't synced.
                await run("sync", "--file-system", str(DISK))
            self._sources.update(changed)

    async def _load(self, program_lists: set[tuple[str, ...]]) -> None:
        if not program_lists:
            return
        archive = image_archive(RUNTIME.read_bytes(), sorted(program_lists))
        for step in await engine_api.ask("POST", "/images/load", archive, quiet="1"):
            if "error" in step:
                raise Unavailable(f"the stand-in image can't be loaded: {step['error']}")
        self._loaded |= program_lists

    async def _add_digests(self, names: Sequence[str]) -> None:
        """Let names with digests lead where their tags do.

        Only a pull from a registry gives an image a digest, so this edits the engine's list of
        names, which it reads at its start.
        """
        assert self._power.boot is not None, "the engine has just answered"
        (info,) = await engine_api.ask("GET", "/info")
        if "node" in self._power.boot.programs or info["Swarm"]["LocalNodeState"] != "inactive":
            raise Unavailable(f"{names[0]} has a digest, so it can't be added to a running swarm")
        path = DISK / "docker/image" / info["Driver"] / "repositories.json"
        await self._power.kill("engine")
        listed = json.loads(path.read_bytes())
        for name in names:
            repository, tag = _repository_and_tag(name)
            known = listed["Repositories"].get(repository)
            if known is not None:
                known[f"{repository}@{name.partition('@')[2]}"] = known[f"{repository}:{tag}"]
        write_file(path, json.dumps(listed).encode())
        await self._power.start_engine()


async def _tag(name: str, source: str) -> None:
    repository, tag = _repository_and_tag(name)
    try:
        if source:
            await engine_api.ask("POST", f"/images/{source}/tag", repo=repository, tag=tag)
        else:
            with contextlib.suppress(NotFound):
                await engine_api.ask("DELETE", f"/images/{repository}:{tag}")
    except InvalidSpec as error:
        # The swarm will refuse an invalid name too, as it would for the user. Only the text tells:
        # the status is 500, as for any other failure.
        if not any(text in error.message for text in _INVALID_NAME):
            raise


def _repository_and_tag(name: str) -> tuple[str, str]:
    """Split a full name. A digest can't be a tag, so one is made from it."""
    plain, _, digest = name.partition("@")
    repository, _, tag = tagged(plain).rpartition(":")
    return repository, hashlib.sha256(digest.encode()).hexdigest() if digest else tag
