"""The simulated image registry, which resolves image names to images for all nodes.

Every name exists unless it is configured with `pull: missing`. A tag refers to its initial image,
whose digest is derived from the name, until a push moves the tag. Older images can still be pulled
by digest.

Invariants:
    I1. Lookups have no side effects, so those made by clients of `serve` needn't be recorded.

The behaviour of images is defined in `images.py`, and a node's image store in `node_images.py`.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from hashlib import sha256

from simswarm.swarm.base.engine import ContainerConfig
from simswarm.swarm.base.errors import NotFound, Unavailable
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.image_names import is_same_image, normalize_image_reference, repository
from simswarm.worlds.sim.machine.images import ImageBehaviour, Images, Missing


class Image(Value, frozen=True):
    """One version of an image."""

    name: str
    """The name under which the image's behaviour is stored in `Images`."""
    digest: str
    id: str
    pushed_at: Instant = 0
    """The kernel time of the push; 0 for the initial image of a tag."""


def _compute_digest(*parts: object) -> str:
    return f"sha256:{sha256(repr(parts).encode()).hexdigest()}"


def _build_image(name: str, digest: str, pushed_at: Instant = 0) -> Image:
    return Image(name, digest, _compute_digest("image", digest), pushed_at)


@lru_cache(maxsize=1024)
def get_initial_image(name: str) -> Image:
    """Return the image that a name resolves to before any push."""
    plain, _, digest = name.partition("@")
    return _build_image(
        name, digest or _compute_digest("manifest", normalize_image_reference(plain))
    )


class Registry:
    """The simulated image registry. It serves all images, whatever registry host they name."""

    def __init__(self, images: Images) -> None:
        self.images = images
        self.is_down = False
        self.pulled: set[str] = set()
        """The digests of the images that a node has begun to pull."""
        self._pushed: dict[str, Image] = {}
        """The pushed images, by digest."""
        self._tags: dict[str, Image] = {}
        """The current image of each tag that no longer refers to its initial image."""
        self._unpinned: set[str] = set()
        """Tags that clients can't resolve to a digest until they are pushed."""

    def adopt(self, names: Iterable[str]) -> None:
        """Register existing image references: each `tag@digest` points its tag at that digest.

        A reference without a digest is marked as unpinned.
        """
        for name in names:
            tag, _, digest = name.partition("@")
            if digest:
                self._tags[normalize_image_reference(tag)] = get_initial_image(name)
            else:
                self._unpinned.add(normalize_image_reference(tag))

    def push(self, name: str, now: Instant) -> Image:
        """Push a new image under a tag, and return the image.

        The caller must register the image's behaviour under `Image.name`.
        """
        tag = normalize_image_reference(name)
        digest = _compute_digest("manifest", tag, len(self._pushed))
        self._pushed[digest] = self._tags[tag] = _build_image(f"{tag}@{digest}", digest, now)
        return self._tags[tag]

    def resolve_image(self, name: str) -> Image:
        """Return the image that a name currently resolves to, even if it can't be pulled."""
        digest = name.partition("@")[2]
        if not digest:
            return (
                self._tags.get(normalize_image_reference(name)) if self._tags else None
            ) or get_initial_image(name)
        if digest in self._pushed:
            return self._pushed[digest]
        firsts = (get_initial_image(entry) for entry in self.images.names if "@" not in entry)
        described = (image for image in firsts if image.digest == digest)
        has_entry = any(is_same_image(name, entry) for entry in self.images.names)
        return get_initial_image(name) if has_entry else next(described, get_initial_image(name))

    def get_container_behaviour(self, config: ContainerConfig) -> ImageBehaviour:
        """Return the behaviour of a container that is created from the registry's current image."""
        return self.images.get_container_behaviour(config, self.resolve_image(config.image).name)

    def find(self, name: str) -> Image | None:
        """Return the image that pulling `name` would download, or None if the pull would fail."""
        image = self.resolve_image(name)
        is_missing = isinstance(self.images.of(image.name).pull, Missing)
        return None if self.is_down or is_missing else image

    def resolve_digest(self, name: str) -> str | None:
        """Return the digest to which the Docker CLI pins a name, or None if it can't resolve it."""
        image = self.find(name)
        is_unpinned = (
            normalize_image_reference(name) in self._unpinned
            and normalize_image_reference(name) not in self._tags
        )
        return None if image is None or is_unpinned else image.digest

    def get(self, name: str) -> Image:
        """Return the image that a pull of this name gets.

        Raises:
            Unavailable: the registry is down.
            NotFound: it doesn't have the image.
        """
        if self.is_down:
            raise Unavailable(
                f'Get "https://{_parse_registry_host(name)}/v2/": connect: connection refused'
            )
        image = self.find(name)
        if image is None:
            raise NotFound(
                f"manifest for {normalize_image_reference(name)} not found: manifest unknown"
            )
        return image


def _parse_registry_host(name: str) -> str:
    first, slash, _ = repository(name).partition("/")
    is_host = slash and ("." in first or ":" in first or first == "localhost")
    return first if is_host else "registry.invalid"
