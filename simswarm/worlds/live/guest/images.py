"""Make task images available in this host's Docker engine, by tagging local images.

Each tag points to a copy of the user's image or to a variant of the stub image. When the image's
configured behaviour changes, the tag is moved, so that the engine itself fails to find the image,
or to create or start the container.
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
from simswarm.swarm.model.image_names import normalize_image_reference
from simswarm.worlds.live.guest import engine_api
from simswarm.worlds.live.guest.boot import DISK
from simswarm.worlds.live.guest.commands import Image, UseImages
from simswarm.worlds.live.guest.power import Power
from simswarm.worlds.live.guest.stub_image import RUNTIME, build_image_archive, format_variant_name
from simswarm.worlds.live.guest.subprocesses import run
from simswarm.worlds.sim.machine.images import CannotCreate, CannotStart, Missing

ATTEMPTS = 2
"""A fault can end the engine during a request; the second attempt then finds it down."""
_INVALID_NAME = ("invalid reference format", "invalid tag format", "repository name")


def resolve_source_image(image: Image, *, was_pulled: bool) -> str:
    """Return the name of the local image to tag as `image`, or "" to simulate a missing image.

    As in a simulation, `pull: missing` does not remove an image from a node that has already used
    it.
    """
    behaviour = image.behaviour
    if isinstance(behaviour.pull, Missing) and not was_pulled:
        return ""
    if isinstance(behaviour.create, CannotCreate):
        return format_variant_name(image.programs, "cannot-create")
    if isinstance(behaviour.start, CannotStart):
        return format_variant_name(image.programs, "cannot-start")
    has_healthy_setting = behaviour.healthy is not None
    is_checked = image.check == "always" or (image.check == "if written" and has_healthy_setting)
    return image.copy or format_variant_name(image.programs, "checked" if is_checked else "plain")


class Images:
    """The task images of this host, and their tags in its Docker engine."""

    def __init__(self, power: Power) -> None:
        self._power = power
        self._images: dict[str, Image] = {}
        self._sources: dict[str, str] = {}
        """The local image that each name is currently tagged to in the engine."""
        self._pulled: set[str] = set()
        self._loaded: set[tuple[str, ...]] = set()
        """The lists of program paths for which a stub image has been loaded."""
        self._lock = asyncio.Lock()

    def find(self, name: str) -> Image | None:
        """Return the image with this name (the tag may be implicit), or None if it is unknown."""
        return self._images.get(normalize_image_reference(name))

    def mark_pulled(self, name: str) -> None:
        """Record that a container was created from an image."""
        self._pulled.add(normalize_image_reference(name))

    async def use(self, command: UseImages) -> None:
        """Add or update images. If the engine is down, the changes are applied when it restarts.

        Raises:
            Unavailable, InvalidSpec: The engine refused an image.
        """
        before = dict(self._images)
        for image in command.images:
            if command.only_adds and (known := self.find(image.name)):
                programs = tuple(sorted({*known.programs, *image.programs}))
                copy = image.copy if image.copy and not known.is_mapped else known.copy
                image = replace(known, programs=programs, copy=copy)
            self._images[normalize_image_reference(image.name)] = image
        try:
            await self._update_engine_if_running()
        except SimswarmError:
            self._images = before
            raise

    async def _update_engine_if_running(self) -> None:
        """Load and tag changed images if dockerd is running, retrying if the connection breaks."""
        for _ in range(ATTEMPTS):
            try:
                return await self.update_engine()
            except (FileNotFoundError, ConnectionRefusedError):
                return None
            except OSError as error:
                reason = str(error)
        raise Unavailable(f"failed to load images into the host's Docker engine: {reason}")

    async def update_engine(self) -> None:
        """Load and tag the images that have changed.

        Raises:
            OSError: The engine is down.
            Unavailable, InvalidSpec: The engine refused an image.
        """
        async with self._lock:
            images = dict(self._images)
            wanted = {
                name: resolve_source_image(image, was_pulled=name in self._pulled)
                for name, image in images.items()
            }
            changed = {name: to for name, to in wanted.items() if to != self._sources.get(name, "")}
            if not changed:
                return
            await self._load_stub_images({images[name].programs for name in wanted} - self._loaded)
            for name, source in changed.items():
                await _tag_image(name, source)
            if digests := [name for name in changed if "@" in name and changed[name]]:
                await self._add_digests(digests)
            if DISK.is_mount():  # A power loss would discard unsynced images.
                await run("sync", "--file-system", str(DISK))
            self._sources.update(changed)

    async def _load_stub_images(self, program_lists: set[tuple[str, ...]]) -> None:
        if not program_lists:
            return
        archive = build_image_archive(RUNTIME.read_bytes(), sorted(program_lists))
        for step in await engine_api.request("POST", "/images/load", archive, quiet="1"):
            if "error" in step:
                raise Unavailable(f"failed to load the stub image: {step['error']}")
        self._loaded |= program_lists

    async def _add_digests(self, names: Sequence[str]) -> None:
        """Make digest references (`NAME@DIGEST`) resolve to the same images as their tags.

        An image only gets a digest when it is pulled from a registry. This method therefore stops
        the engine, edits its `repositories.json` and restarts it.
        """
        assert self._power.boot is not None, "the host must be powered on"
        (info,) = await engine_api.request("GET", "/info")
        if "node" in self._power.boot.programs or info["Swarm"]["LocalNodeState"] != "inactive":
            raise Unavailable(
                f"can't add the image {names[0]} to a running swarm: it is pinned by digest"
            )
        path = DISK / "docker/image" / info["Driver"] / "repositories.json"
        await self._power.kill("engine")
        listed = json.loads(path.read_bytes())
        for name in names:
            repository, tag = _split_repository_and_tag(name)
            known = listed["Repositories"].get(repository)
            if known is not None:
                known[f"{repository}@{name.partition('@')[2]}"] = known[f"{repository}:{tag}"]
        write_file(path, json.dumps(listed).encode())
        await self._power.start_engine()


async def _tag_image(name: str, source: str) -> None:
    repository, tag = _split_repository_and_tag(name)
    try:
        if source:
            await engine_api.request("POST", f"/images/{source}/tag", repo=repository, tag=tag)
        else:
            with contextlib.suppress(NotFound):
                await engine_api.request("DELETE", f"/images/{repository}:{tag}")
    except InvalidSpec as error:
        # Ignore an invalid name: the swarm will refuse it too, as it would for the user. Match on
        # the message, because the status is 500, as for any other failure.
        if not any(text in error.message for text in _INVALID_NAME):
            raise


def _split_repository_and_tag(name: str) -> tuple[str, str]:
    """Split an image reference into repository and tag; a digest is hashed to form a tag."""
    plain, _, digest = name.partition("@")
    repository, _, tag = normalize_image_reference(plain).rpartition(":")
    return repository, hashlib.sha256(digest.encode()).hexdigest() if digest else tag
