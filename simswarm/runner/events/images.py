"""Executes the events and commands that change images and the registry.

`image` changes the behavior of all versions of an image, invisibly to Swarm. `push` adds a new
version, which a node gets only by pulling the tag or through a new digest in a service spec.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from simswarm.docker.client.pinning import DigestLookup
from simswarm.scenario.model import ImageBehaviour, Scenario, actions
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.containers import build_simulated_image
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.image_names import is_same_image, normalize_image_reference
from simswarm.worlds.sim.machine.engine import Engine
from simswarm.worlds.sim.machine.node_images import shorten_id
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World


def build_digest_lookup(world: World, scenario: Scenario) -> DigestLookup | None:
    """Return the function that resolves image tags to digests, or None if digests aren't pinned."""
    return world.registry.resolve_digest if scenario.pins_digests else None


class ImageEventHandler:
    """Applies the events that change image behaviour, push images or disable the registry."""

    def __init__(self, world: World, scenario: Scenario) -> None:
        self._world, self._scenario = world, scenario
        self._pushed: dict[str, ImageBehaviour] = {}
        """The behavior of pushed images, by image name with digest."""
        self._changes: dict[int, actions.ChangeImages] = {}
        """The active `image` changes, oldest first."""
        self._outages: list[object] = []
        """A token for each event that keeps the registry down."""

    def change(self, action: actions.ChangeImages) -> Callable[[], None]:
        """Change the behaviour of images; return the function that undoes it."""
        number = max(self._changes, default=0) + 1
        self._changes[number] = action
        self._apply_change(action)
        return lambda: self._apply_change(self._changes.pop(number))

    def _apply_change(self, change: actions.ChangeImages) -> None:
        for name in (*change.images, *self._pushed):
            self._set_behaviour(name)

    def _set_behaviour(self, name: str) -> None:
        """Recompute an image's behaviour from its base settings and all active changes."""
        behaviour = self._pushed.get(name) or self._scenario.image(name)
        tag = name.partition("@")[0] if name in self._pushed else None
        for action in self._changes.values():
            for changed, change in action.images.items():
                if is_same_image(changed, name) or normalize_image_reference(changed) == tag:
                    behaviour = behaviour.with_change(change)
        self._world.set_image(name, build_simulated_image(behaviour))

    def push(self, action: actions.Push) -> str:
        """Point tags at new image versions, and return a description for the trace."""
        self._require_digests("push")
        described = []
        for name, change in action.images.items():
            image = self._world.registry.push(name, self._world.now)
            first = self._scenario.image(name)
            self._pushed[image.name] = first.without_faults().with_change(change)
            self._set_behaviour(image.name)
            described.append(f"{shorten_image_name(name)} (digest {shorten_id(image.digest)})")
        return f"push {', '.join(described)}"

    def watch_pulls(self, action: actions.Push) -> Callable[[], str]:
        """Return a function that describes an image of the latest push that no node has pulled."""
        registry = self._world.registry
        digests = {name: registry.resolve_image(name).digest for name in action.images}

        def describe_unpulled_image() -> str:
            for name, digest in digests.items():
                if digest not in registry.pulled:
                    return (
                        f"no node pulled the pushed image '{name}': "
                        "a service keeps its digest until an update names the image again"
                    )
            return ""

        return describe_unpulled_image

    def set_registry(self, action: actions.RegistryFault) -> Callable[[], None]:
        """Start a registry outage or end all outages; return a function that ends this outage."""
        self._require_digests("registry")
        token = object()
        self._outages = [*self._outages, token] if action.down else []
        as_simulated(self._world).set_registry(is_down=action.down)
        return partial(self._end_outage, token)

    def _end_outage(self, token: object) -> None:
        if token in self._outages:
            self._outages.remove(token)
            as_simulated(self._world).set_registry(is_down=bool(self._outages), undone=True)

    @property
    def is_registry_down(self) -> bool:
        """True while a registry outage is active."""
        return bool(self._outages)

    def _require_digests(self, verb: str) -> None:
        """Raise `InvalidSpec` if the swarm was started without digest pinning being configured."""
        if not self._scenario.pins_digests and self._scenario.cluster.digests is None:
            raise InvalidSpec(
                f"'{verb}' requires image digest pinning: "
                "start the swarm with Cluster(digests=True), or with `cluster: {digests: on}`"
            )


class EngineImageCommands:
    """Implements the `docker image` commands on one simulated engine."""

    def __init__(self, engine: Engine) -> None:
        self._images, self._containers = engine.images, engine.containers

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
