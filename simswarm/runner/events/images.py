"""Gives docker commands access to images: the registry's digests, and a node's local images.

The events that change images and the registry are implemented in `handlers/images.py`.
"""

from __future__ import annotations

from simswarm.docker.client.pinning import DigestLookup
from simswarm.scenario.model import Scenario
from simswarm.worlds.sim.machine.engine import Engine
from simswarm.worlds.world import World


def build_digest_lookup(world: World, scenario: Scenario) -> DigestLookup | None:
    """Return the function that resolves image tags to digests, or None if digests aren't pinned."""
    return world.registry.resolve_digest if scenario.pins_digests else None


class EngineImageCommands:
    """Implements the `docker image` commands on one simulated engine."""

    def __init__(self, engine: Engine) -> None:
        self._images = engine.images
        self._containers = engine.containers

    def pull(self, name: str) -> list[str]:
        """Pull an image."""
        return self._images.pull(name)

    def tag(self, source: str, target: str) -> None:
        """Tag an image."""
        self._images.tag(source, target)

    def remove(self, name: str, *, force: bool) -> list[str]:
        """Remove a reference or an image."""
        removed = self._images.remove(name, self._containers.values(), force=force)
        return [f"{removal.kind}: {removal.name}" for removal in removed]

    def prune(self, *, with_tagged: bool) -> list[str]:
        """Remove the images that no container uses."""
        unused = self._images.list_unused(self._containers.values(), with_tagged=with_tagged)
        lines = [line for image in unused for line in self.remove(image.id, force=True)]
        listed = ["Deleted Images:", *(line[0].lower() + line[1:] for line in lines), ""]
        return [*(listed if lines else ()), "Total reclaimed space: 0B"]
