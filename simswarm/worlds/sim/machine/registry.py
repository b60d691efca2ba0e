"""The registry from which all nodes pull: it tells the image that a name stands for.

It has every name that isn't `pull: missing`. A tag stands for its first image, whose digest is
derived from the name, until a push moves it. Older images can still be pulled by digest.

Invariants:
    I1. A lookup changes nothing, so clients of `serve` may ask without being recorded.

Not here: the behaviour of images (`images.py`), the images of one node (`node_images.py`).
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from hashlib import sha256

from simswarm.swarm.base.errors import NotFound, Unavailable
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.image_names import is_same_image, repository, tagged
from simswarm.worlds.sim.machine.images import ImageBehaviour, Images, Missing


class Image(Value, frozen=True):
    """One version of an image."""

    name: str
    """The name under which `Images` has its behaviour."""
    digest: str
    id: str
    pushed_at: Instant = 0
    """By the kernel's clock; 0 for the first image of a tag."""


def _hash(*parts: object) -> str:
    return f"sha256:{sha256(repr(parts).encode()).hexdigest()}"


def _image(name: str, digest: str, pushed_at: Instant = 0) -> Image:
    return Image(name, digest, _hash("image", digest), pushed_at)


@lru_cache(maxsize=1024)
def first_image(name: str) -> Image:
    """Return the image that a name stands for as long as nothing has been pushed."""
    plain, _, digest = name.partition("@")
    return _image(name, digest or _hash("manifest", tagged(plain)))


class Registry:
    """The one registry of a world, whichever host the names of images begin with."""

    def __init__(self, images: Images) -> None:
        self.images = images
        self.is_down = False
        self._pushed: dict[str, Image] = {}
        """By digest."""
        self._tags: dict[str, Image] = {}
        """The tags that have moved."""
        self._unpinned: set[str] = set()
        """Tags whose digest clients aren't told until they are pushed."""

    def adopt(self, names: Iterable[str]) -> None:
        """Let tags stand for the digests in these names. Those without one aren't pinned."""
        for name in names:
            tag, _, digest = name.partition("@")
            if digest:
                self._tags[tagged(tag)] = first_image(name)
            else:
                self._unpinned.add(tagged(tag))

    def push(self, name: str, now: Instant) -> Image:
        """Move a tag to a new image. The caller sets its behaviour, under `Image.name`."""
        tag = tagged(name)
        digest = _hash("manifest", tag, len(self._pushed))
        self._pushed[digest] = self._tags[tag] = _image(f"{tag}@{digest}", digest, now)
        return self._tags[tag]

    def image_of(self, name: str) -> Image:
        """Return the image that a name stands for now, even if it can't be pulled."""
        digest = name.partition("@")[2]
        if not digest:
            return (self._tags.get(tagged(name)) if self._tags else None) or first_image(name)
        if digest in self._pushed:
            return self._pushed[digest]
        firsts = (first_image(entry) for entry in self.images.names if "@" not in entry)
        described = (one for one in firsts if one.digest == digest)
        has_entry = any(is_same_image(name, entry) for entry in self.images.names)
        return first_image(name) if has_entry else next(described, first_image(name))

    def behaviour_of(self, name: str) -> ImageBehaviour:
        """Return the behaviour of the image that a name stands for now."""
        return self.images.of(self.image_of(name).name)

    def find(self, name: str) -> Image | None:
        """Return the image that a pull of this name gets; None if the pull fails."""
        image = self.image_of(name)
        is_missing = isinstance(self.images.of(image.name).pull, Missing)
        return None if self.is_down or is_missing else image

    def digest_of(self, name: str) -> str | None:
        """Return the digest that docker's client pins; None if it gets no answer."""
        image = self.find(name)
        is_unpinned = tagged(name) in self._unpinned and tagged(name) not in self._tags
        return None if image is None or is_unpinned else image.digest

    def get(self, name: str) -> Image:
        """Return the image that a pull of this name gets.

        Raises:
            Unavailable: the registry is down.
            NotFound: it doesn't have the image.
        """
        if self.is_down:
            raise Unavailable(f'Get "https://{_host(name)}/v2/": connect: connection refused')
        image = self.find(name)
        if image is None:
            raise NotFound(f"manifest for {tagged(name)} not found: manifest unknown")
        return image


def _host(name: str) -> str:
    first, slash, _ = repository(name).partition("/")
    is_host = slash and ("." in first or ":" in first or first == "localhost")
    return first if is_host else "registry.invalid"
