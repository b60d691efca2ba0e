"""The images that one node has, and the names that refer to them: pull, tag, remove, prune.

A reference is a tag (`web:1`) or a digest (`web@sha256:…`). A pull by tag adds both. A pull of
`web:1@sha256:…`, as for a pinned service, adds only the digest, so `web:1` stays unknown here.

Source: moby daemon/images (image_delete.go, image_prune.go), reference/store.go (favorDigest),
distribution/pull_v2.go; daemon/cluster/executor/container (pullImage, Prepare). This is the image
store of the overlay2 driver, not that of containerd.
Not here: layers and sizes; the registry (`registry.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterable, Sequence
from functools import lru_cache
from typing import Literal, NamedTuple, Protocol

from simswarm.swarm.base.errors import FailedPrecondition, NotFound
from simswarm.swarm.base.time import MILLISECOND, Duration, Instant
from simswarm.swarm.model.image_names import repository, tagged
from simswarm.worlds.sim.distributions import Distribution
from simswarm.worlds.sim.machine.images import Missing
from simswarm.worlds.sim.machine.registry import Image, Registry

LOOKUP_TIME: Duration = 20 * MILLISECOND
"""Time to look up an image or to list the containers."""
_ID = re.compile(r"sha256:[0-9a-f]{64}")


class ImageUser(Protocol):
    """A container, as far as it keeps its image from being removed."""

    id: str
    image: Image
    running: bool


class Removal(NamedTuple):
    """A reference that was removed, or the id of an image that was."""

    kind: Literal["Untagged", "Deleted"]
    name: str


@lru_cache(maxsize=1024)
def _reference(name: str) -> str:
    """Return the form in which a node stores a name: with a digest, it has no tag."""
    digest = name.partition("@")[2]
    return f"{repository(name)}@{digest}" if digest else tagged(name)


def short_id(id: str) -> str:
    """Return the first 12 digits of an image's or a container's id."""
    return id.removeprefix("sha256:")[:12]


class NodeImages:
    """The images of one node."""

    def __init__(self, registry: Registry) -> None:
        self.registry = registry
        self.by_id: dict[str, Image] = {}
        self.on_event: Callable[[str, str, str], None] | None = None
        """Gets the action, the actor's id and its name, as `docker events` shows them."""
        self._references: dict[str, str] = {}
        """The id that each stands for."""
        self._ready_at: dict[str, Instant] = {}
        """The ends of downloads, by id."""
        self._download_count = 0

    def copy(self) -> NodeImages:
        """Return a copy on which changes can be tried; it reports no events."""
        other = NodeImages(self.registry)
        other.by_id, other._references = dict(self.by_id), dict(self._references)
        return other

    def crash(self, *, wipe: bool) -> None:
        """Forget the downloads under way; with `wipe`, all images."""
        self._ready_at.clear()
        if wipe:
            self.by_id.clear()
            self._references.clear()

    def references(self, image: Image) -> list[str]:
        """List the tags and digests that refer to an image, sorted."""
        return sorted(name for name, id in self._references.items() if id == image.id)

    def find(self, name: str) -> Image | None:
        """Look an image up by a reference, by its id, or by the beginning of only its id."""
        if id := self._references.get(_reference(name)):
            return self.by_id[id]
        found = [image for id, image in self.by_id.items() if _is_prefix(name, id)]
        return found[0] if len(found) == 1 else None

    def get(self, name: str) -> Image:
        """Look an image up as `find` does; raise `NotFound` if the node doesn't have it."""
        image = self.find(name)
        if image is None:
            raise NotFound(f"No such image: {tagged(name)}")
        return image

    # ── adding ───────────────────────────────────────────────────────────────────────────────

    def pull_for_task(
        self, name: str, now: Instant, draw: Callable[[Distribution, str], Duration]
    ) -> Generator[Duration, None, bool]:
        """Pull for a task: yield the time that it takes, and return True if the image is there.

        A digest or an id that the node has isn't pulled. A tag always is, but if that fails, the
        image that the node has under it will do. Two pulls of one image share the download.
        """
        is_final = _ID.fullmatch(name) or ("@" in name and self.find(name))
        image = None if is_final else self.registry.find(name)
        time = None if image is None else self.registry.images.of(image.name).pull
        if image is None or image.id in self.by_id or time is None or isinstance(time, Missing):
            yield LOOKUP_TIME
        else:
            if self._ready_at.get(image.id, 0) <= now:
                self._download_count += 1
                self._ready_at[image.id] = now + draw(time, f"pull/{self._download_count}")
            yield self._ready_at[image.id] - now
        if image is not None and self.registry.find(name) is not None:
            self._add(name, image)
        return self.find(name) is not None

    def pull(self, name: str) -> list[str]:
        """Pull at once, and return the last lines that docker prints. Raises as `Registry.get`."""
        image = self.registry.get(name)
        is_new = self._references.get(_reference(name)) != image.id
        self._add(name, image)
        status = "Downloaded newer image" if is_new else "Image is up to date"
        return [f"Digest: {image.digest}", f"Status: {status} for {_reference(name)}"]

    def _add(self, name: str, image: Image) -> None:
        self.by_id.setdefault(image.id, image)
        self._references[_reference(name)] = image.id
        self._references[_reference(f"{name.partition('@')[0]}@{image.digest}")] = image.id
        self._report("pull", tagged(name), repository(name))

    def tag(self, source: str, target: str) -> None:
        """Let a tag refer to an image; raise `NotFound` if the node doesn't have the source."""
        id = self._references[tagged(target)] = self.get(source).id
        self._report("tag", id, tagged(target))

    # ── removing ─────────────────────────────────────────────────────────────────────────────

    def remove(self, name: str, containers: Iterable[ImageUser], *, force: bool) -> list[Removal]:
        """Remove a reference, and the image with its last one; by id, remove the image.

        Raises:
            NotFound: the node doesn't have it.
            FailedPrecondition: a container uses it, or an id has several references.
        """
        image = self.get(name)
        users = [one for one in containers if one.image.id == image.id]
        references = self.references(image)
        if _reference(name) not in references:
            _check_deletion(image, references, users, force=force)
            return self._delete(image)
        if users and not force and _are_one_name(references):
            raise FailedPrecondition(
                f'conflict: unable to remove repository reference "{name}" (must force) - container'
                f" {short_id(users[0].id)} is using its referenced image {short_id(image.id)}"
            )
        removed = [self._untag(_reference(name))]
        related = [one for one in self.references(image) if repository(one) == repository(name)]
        if "@" not in name and all("@" in one for one in related):
            for digest in related:  # they go with the repository's last tag, without an event
                del self._references[digest]
                removed.append(Removal("Untagged", digest))
        is_used = any(one.running or not force for one in users)
        return removed if is_used or self.references(image) else removed + self._delete(image)

    def unused(self, containers: Iterable[ImageUser], *, with_tagged: bool) -> list[Image]:
        """List the images that `docker image prune` removes; `with_tagged` is its `--all`."""
        used = {one.image.id for one in containers}
        return [
            image
            for image in self.by_id.values()
            if image.id not in used
            and (with_tagged or all("@" in name for name in self.references(image)))
        ]

    def _untag(self, reference: str) -> Removal:
        id = self._references.pop(reference)
        self._report("untag", id, id)
        return Removal("Untagged", reference)

    def _delete(self, image: Image) -> list[Removal]:
        removed = [self._untag(name) for name in self.references(image)]
        del self.by_id[image.id]
        self._report("delete", image.id, image.id)
        return [*removed, Removal("Deleted", image.id)]

    def _report(self, action: str, id: str, name: str) -> None:
        if self.on_event is not None:
            self.on_event(action, id, name)


def _is_prefix(text: str, id: str) -> bool:
    digits = text.removeprefix("sha256:")
    return bool(digits) and id.startswith(f"sha256:{digits}")


def _are_one_name(references: Sequence[str]) -> bool:
    """True for references to one repository, of which at most one is a tag."""
    tags = [name for name in references if "@" not in name]
    return len(tags) <= 1 and len(set(map(repository, references))) == 1


def _check_deletion(
    image: Image, references: Sequence[str], users: Sequence[ImageUser], *, force: bool
) -> None:
    """Raise `FailedPrecondition` if an image can't be removed by its id."""
    running = [one for one in users if one.running]
    if running:
        reason = f"image is being used by running container {short_id(running[0].id)}"
    elif force:
        return
    elif references and not _are_one_name(references):
        reason = "image is referenced in multiple repositories"
    elif users:
        reason = f"image is being used by stopped container {short_id(users[0].id)}"
    else:
        return
    how = "cannot be forced" if running else "must be forced"
    raise FailedPrecondition(f"conflict: unable to delete {short_id(image.id)} ({how}) - {reason}")
