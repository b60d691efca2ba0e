"""The images that one node has, and the names that refer to them: pull, tag, remove, prune.

A reference is a tag (`web:1`) or a digest (`web@sha256:…`). A pull by tag adds both. A pull of
`web:1@sha256:…`, as for a pinned service, adds only the digest, so `web:1` stays unknown here.

Source: moby daemon/images (image_delete.go, image_prune.go), reference/store.go (favorDigest),
distribution/pull_v2.go; daemon/cluster/executor/container (pullImage, Prepare). This is the image
store of the overlay2 driver, not that of containerd.
Layers and image sizes are not modelled. The registry is implemented in `registry.py`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterable, Sequence
from functools import lru_cache
from typing import Literal, NamedTuple, Protocol

from simswarm.swarm.base.errors import FailedPrecondition, NotFound, Unavailable
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.model.image_names import normalize_image_reference, repository
from simswarm.worlds.sim.distributions import Distribution
from simswarm.worlds.sim.machine.checks.space import NO_SPACE_TO_PULL
from simswarm.worlds.sim.machine.images import Missing
from simswarm.worlds.sim.machine.registry import Image, Registry

LOOKUP_TIME: Duration = 20 * MILLISECOND
"""Time to look up an image or a plugin, to list the containers, or to read a log."""
_ID = re.compile(r"sha256:[0-9a-f]{64}")


class ContainerUsingImage(Protocol):
    """The attributes of a container that determine whether its image can be removed."""

    id: str
    image: Image
    running: bool


class ImageRemoval(NamedTuple):
    """One result of removing an image: an untagged reference or a deleted image id."""

    kind: Literal["Untagged", "Deleted"]
    name: str


@lru_cache(maxsize=1024)
def _normalize_reference(name: str) -> str:
    """Normalize an image name for storage. A name with a digest loses its tag."""
    digest = name.partition("@")[2]
    return f"{repository(name)}@{digest}" if digest else normalize_image_reference(name)


def shorten_id(id: str) -> str:
    """Return the first 12 digits of an image's or a container's id."""
    return id.removeprefix("sha256:")[:12]


class NodeImages:
    """The local image store of one node."""

    def __init__(self, registry: Registry) -> None:
        self.registry = registry
        self.by_id: dict[str, Image] = {}
        self.on_event: Callable[[str, str, str], None] | None = None
        """Callback that receives the action, actor id and actor name, as in `docker events`."""
        self.is_disk_full = False
        """True while no image can be downloaded."""
        self._references: dict[str, str] = {}
        """The image id for each tag or digest reference."""
        self._ready_at: dict[str, Instant] = {}
        """The time at which each download completes, by image id."""
        self._download_count = 0

    def copy(self) -> NodeImages:
        """Return a copy for dry runs, which emits no events."""
        other = NodeImages(self.registry)
        other.by_id = dict(self.by_id)
        other._references = dict(self._references)
        other.is_disk_full = self.is_disk_full
        return other

    def crash(self, *, wipe: bool) -> None:
        """Abort all downloads in progress. With `wipe`, also delete all images."""
        self._ready_at.clear()
        if wipe:
            self.by_id.clear()
            self._references.clear()

    def references(self, image: Image) -> list[str]:
        """List the tags and digests that refer to an image, sorted."""
        return sorted(name for name, id in self._references.items() if id == image.id)

    def find(self, name: str) -> Image | None:
        """Look up an image by reference, id or unique id prefix. Return None if there is none."""
        if id := self._references.get(_normalize_reference(name)):
            return self.by_id[id]
        matches = [image for id, image in self.by_id.items() if _is_id_prefix(name, id)]
        return matches[0] if len(matches) == 1 else None

    def get(self, name: str) -> Image:
        """Look an image up as `find` does; raise `NotFound` if the node doesn't have it."""
        image = self.find(name)
        if image is None:
            raise NotFound(f"No such image: {normalize_image_reference(name)}")
        return image

    # ── adding ───────────────────────────────────────────────────────────────────────────────

    def pull_for_task(
        self, name: str, now: Instant, draw: Callable[[Distribution, str], Duration]
    ) -> Generator[Duration, None, bool]:
        """Pull a task's image: yield the duration, then return True if the node has the image.

        A digest or id that is already present isn't pulled. A tag is always pulled, but if that
        fails, the local image with that tag is used. Concurrent pulls of one image share the
        download.
        """
        is_immutable = _ID.fullmatch(name) or ("@" in name and self.find(name))
        image = None if is_immutable else self.registry.find(name)
        if image is not None:
            self.registry.pulled.add(image.digest)
            if not self._has_space_for(image):
                image = None
        time = None if image is None else self.registry.images.of(image.name).pull
        if image is None or image.id in self.by_id or time is None or isinstance(time, Missing):
            yield LOOKUP_TIME
        else:
            if self._ready_at.get(image.id, 0) <= now:
                self._download_count += 1
                self._ready_at[image.id] = now + draw(time, f"pull/{self._download_count}")
            yield self._ready_at[image.id] - now
        if (
            image is not None
            and self.registry.find(name) is not None
            and self._has_space_for(image)
        ):
            self._store_pulled_image(name, image)
        return self.find(name) is not None

    def describe_pull_failure(self, name: str) -> str | None:
        """Return the error with which a pull would fail now, or None if there is none."""
        try:
            self._get_from_registry(name)
        except (NotFound, Unavailable) as error:
            return error.message
        return None

    def pull(self, name: str) -> list[str]:
        """Pull an image instantly, and return the final output lines of `docker pull`.

        Raises the same errors as `Registry.get`, and `Unavailable` if the disk is full.
        """
        image = self._get_from_registry(name)
        self.registry.pulled.add(image.digest)
        is_new = self._references.get(_normalize_reference(name)) != image.id
        self._store_pulled_image(name, image)
        status = "Downloaded newer image" if is_new else "Image is up to date"
        return [f"Digest: {image.digest}", f"Status: {status} for {_normalize_reference(name)}"]

    def _has_space_for(self, image: Image) -> bool:
        return not self.is_disk_full or image.id in self.by_id

    def _get_from_registry(self, name: str) -> Image:
        image = self.registry.get(name)
        if not self._has_space_for(image):
            raise Unavailable(NO_SPACE_TO_PULL)
        return image

    def _store_pulled_image(self, name: str, image: Image) -> None:
        self.by_id.setdefault(image.id, image)
        self._references[_normalize_reference(name)] = image.id
        self._references[_normalize_reference(f"{name.partition('@')[0]}@{image.digest}")] = (
            image.id
        )
        self._emit_image_event("pull", normalize_image_reference(name), repository(name))

    def tag(self, source: str, target: str) -> None:
        """Tag image `source` as `target`. Raise `NotFound` if the node doesn't have `source`."""
        id = self._references[normalize_image_reference(target)] = self.get(source).id
        self._emit_image_event("tag", id, normalize_image_reference(target))

    # ── removing ─────────────────────────────────────────────────────────────────────────────

    def remove(
        self, name: str, containers: Iterable[ContainerUsingImage], *, force: bool
    ) -> list[ImageRemoval]:
        """Remove an image reference or an image, like `docker image rm`.

        The image itself is deleted if `name` is its id or its last reference.

        Raises:
            NotFound: the node doesn't have it.
            FailedPrecondition: a container uses it, or an id has several references.
        """
        image = self.get(name)
        users = [container for container in containers if container.image.id == image.id]
        references = self.references(image)
        if _normalize_reference(name) not in references:
            _check_image_deletable(image, references, users, force=force)
            return self._delete_image(image)
        if users and not force and _is_one_repository_with_at_most_one_tag(references):
            raise FailedPrecondition(
                f'conflict: unable to remove repository reference "{name}" (must force) - container'
                f" {shorten_id(users[0].id)} is using its referenced image {shorten_id(image.id)}"
            )
        removed = [self._untag(_normalize_reference(name))]
        related = [
            reference
            for reference in self.references(image)
            if repository(reference) == repository(name)
        ]
        if "@" not in name and all("@" in reference for reference in related):
            for digest in related:  # they go with the repository's last tag, without an event
                del self._references[digest]
                removed.append(ImageRemoval("Untagged", digest))
        is_used = any(user.running or not force for user in users)
        return removed if is_used or self.references(image) else removed + self._delete_image(image)

    def list_unused(
        self, containers: Iterable[ContainerUsingImage], *, with_tagged: bool
    ) -> list[Image]:
        """List the images that `docker image prune` removes; `with_tagged` is its `--all`."""
        used = {container.image.id for container in containers}
        return [
            image
            for image in self.by_id.values()
            if image.id not in used
            and (with_tagged or all("@" in name for name in self.references(image)))
        ]

    def _untag(self, reference: str) -> ImageRemoval:
        id = self._references.pop(reference)
        self._emit_image_event("untag", id, id)
        return ImageRemoval("Untagged", reference)

    def _delete_image(self, image: Image) -> list[ImageRemoval]:
        removed = [self._untag(name) for name in self.references(image)]
        del self.by_id[image.id]
        self._emit_image_event("delete", image.id, image.id)
        return [*removed, ImageRemoval("Deleted", image.id)]

    def _emit_image_event(self, action: str, id: str, name: str) -> None:
        if self.on_event is not None:
            self.on_event(action, id, name)


def _is_id_prefix(text: str, id: str) -> bool:
    digits = text.removeprefix("sha256:")
    return bool(digits) and id.startswith(f"sha256:{digits}")


def _is_one_repository_with_at_most_one_tag(references: Sequence[str]) -> bool:
    """True for references to one repository, of which at most one is a tag."""
    tags = [name for name in references if "@" not in name]
    return len(tags) <= 1 and len(set(map(repository, references))) == 1


def _check_image_deletable(
    image: Image, references: Sequence[str], users: Sequence[ContainerUsingImage], *, force: bool
) -> None:
    """Raise `FailedPrecondition` if an image can't be removed by its id."""
    running = [user for user in users if user.running]
    if running:
        reason = f"image is being used by running container {shorten_id(running[0].id)}"
    elif force:
        return
    elif references and not _is_one_repository_with_at_most_one_tag(references):
        reason = "image is referenced in multiple repositories"
    elif users:
        reason = f"image is being used by stopped container {shorten_id(users[0].id)}"
    else:
        return
    how = "cannot be forced" if running else "must be forced"
    raise FailedPrecondition(
        f"conflict: unable to delete {shorten_id(image.id)} ({how}) - {reason}"
    )
