"""Carry out the events and commands that change images and the registry.

`image` changes how a name behaves, in all its versions and without anything that Swarm could
notice. `push` adds a version, which only a pull of the tag or a new digest in a spec reaches.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from simswarm.docker.client.pinning import DigestLookup
from simswarm.runner.sim_settings import simulated_image
from simswarm.scenario.model import ImageBehaviour, Scenario, actions
from simswarm.scenario.model.images import plain_name
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.image_names import is_same_image, tagged
from simswarm.worlds.sim.machine.engine import Engine
from simswarm.worlds.sim.machine.node_images import short_id
from simswarm.worlds.sim.world import World


def digest_lookup(world: World, scenario: Scenario) -> DigestLookup | None:
    """Return the registry as the scenario's docker commands ask it; None if they pin nothing."""
    return world.registry.digest_of if scenario.pins_digests else None


class ImageEvents:
    """The changes of images and of the registry in one run."""

    def __init__(self, world: World, scenario: Scenario) -> None:
        self._world, self._scenario = world, scenario
        self._pushed: dict[str, ImageBehaviour] = {}
        """By name with digest."""
        self._changes: dict[int, actions.ChangeImages] = {}
        """Those that have not been undone, in the order they were made."""
        self._outages: list[object] = []
        """A token for each event that keeps the registry down."""

    def change(self, action: actions.ChangeImages) -> Callable[[], None]:
        """Change the behaviour of images; return the function that undoes it."""
        number = max(self._changes, default=0) + 1
        self._changes[number] = action
        self._apply(action)
        return lambda: self._apply(self._changes.pop(number))

    def _apply(self, change: actions.ChangeImages) -> None:
        for name in (*change.images, *self._pushed):
            self._set_behaviour(name)

    def _set_behaviour(self, name: str) -> None:
        """Give an image the behaviour from the scenario or its push, plus all active changes."""
        behaviour = self._pushed.get(name) or self._scenario.image(name)
        tag = name.partition("@")[0] if name in self._pushed else None
        for action in self._changes.values():
            for changed, change in action.images.items():
                if is_same_image(changed, name) or tagged(changed) == tag:
                    behaviour = behaviour.changed(change)
        self._world.set_image(name, simulated_image(behaviour))

    def push(self, action: actions.Push) -> str:
        """Move tags to new images, and describe that."""
        self._require_digests("push")
        described = []
        for name, change in action.images.items():
            image = self._world.registry.push(name, self._world.now)
            first = self._scenario.image(name)
            self._pushed[image.name] = first.without_faults().changed(change)
            self._set_behaviour(image.name)
            described.append(f"{plain_name(name)} (digest {short_id(image.digest)})")
        return f"push {', '.join(described)}"

    def set_registry(self, action: actions.RegistryFault) -> Callable[[], None]:
        """Begin an outage, or end all; return the function that ends this one."""
        self._require_digests("registry")
        token = object()
        self._outages = [*self._outages, token] if action.down else []
        self._world.registry.is_down = action.down
        return partial(self._end_outage, token)

    def _end_outage(self, token: object) -> None:
        self._outages = [other for other in self._outages if other is not token]
        self._world.registry.is_down = bool(self._outages)

    @property
    def is_registry_down(self) -> bool:
        """True while an event keeps the registry down."""
        return bool(self._outages)

    def _require_digests(self, verb: str) -> None:
        """Refuse an event that came too late to turn the pinning of digests on."""
        if not self._scenario.pins_digests and self._scenario.cluster.digests is None:
            raise InvalidSpec(
                f"'{verb}' needs a swarm whose services pin digests as on Docker: "
                "start it with Cluster(digests=True), or with `cluster: {digests: on}`"
            )


class EngineImages:
    """The images of one engine, as the commands of docker's client change them."""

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
        return [f"{one.kind}: {one.name}" for one in removed]

    def prune(self, *, with_tagged: bool) -> list[str]:
        """Remove the images that no container uses."""
        unused = self._images.unused(self._containers.values(), with_tagged=with_tagged)
        lines = [line for image in unused for line in self.remove(image.id, force=True)]
        listed = ["Deleted Images:", *(line[0].lower() + line[1:] for line in lines), ""]
        return [*(listed if lines else ()), "Total reclaimed space: 0B"]
