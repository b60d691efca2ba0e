"""Handles the actions that change images and the registry: `image`, `push` and `registry`.

`image` changes the behavior of all versions of an image, invisibly to Swarm. `push` adds a new
version, which a node gets only by pulling the tag or through a new digest in a service spec.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import TypeAlias, assert_never

from simswarm.runner.events.handler_interface import AppliedAction, NoEffect, PreparedAction
from simswarm.runner.events.image_steps import ImageSteps
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.loading.lint import list_service_images
from simswarm.scenario.model import ImageBehaviour, Scenario, actions
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.programs.containers import build_simulated_image
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.model.image_names import is_same_image, normalize_image_reference
from simswarm.worlds.sim.machine.node_images import shorten_id
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World

ImageAction: TypeAlias = actions.ChangeImages | actions.Push | actions.RegistryFault


@dataclass(slots=True, eq=False, repr=False)
class ImageHandler:
    """Changes the behavior of images, pushes images, and takes the registry down."""

    _world: World
    _view: ClusterView
    _scenario: Scenario
    _image_steps: ImageSteps
    _changes: dict[int, actions.ChangeImages] = field(default_factory=dict, init=False)
    """The active `image` changes, oldest first."""
    _pushed: dict[str, ImageBehaviour] = field(default_factory=dict, init=False)
    """The behavior of pushed images, by image name with digest."""
    _outages: list[object] = field(default_factory=list, init=False)
    """A token for each event that keeps the registry down."""

    def prepare(self, action: ImageAction) -> PreparedAction:
        """Return what an action does.

        Raises:
            InvalidSpec: The action needs a registry, but the swarm doesn't pin digests.
        """
        match action:
            case actions.ChangeImages():
                return self._prepare_change(action)
            case actions.Push():
                return self._push(action)
            case actions.RegistryFault():
                return self._set_registry(action)
            case _:
                assert_never(action)

    def describe_active_faults(self) -> list[str]:
        """Describe the outage of the registry, if there is one."""
        return ["the registry is down"] if self._is_registry_down() else []

    # ── image ────────────────────────────────────────────────────────────────────────────────

    def _prepare_change(self, action: actions.ChangeImages) -> PreparedAction:
        return PreparedAction(
            text=f"image {' '.join(action.images)}",
            remarks=self._describe_unaffected_containers(action),
            apply=partial(self._change, action),
        )

    def _describe_unaffected_containers(self, action: actions.ChangeImages) -> list[str]:
        """Return a warning if `healthy: never` or `memory` won't affect running containers."""
        changes = {shorten_image_name(name): change for name, change in action.images.items()}
        for container in self._view.truth.containers.values():
            change = changes.get(shorten_image_name(container.image))
            if change is not None and change.memory is not None:
                return [f"the new 'memory' of {container.service} affects only new containers"]
            if change is not None and change.healthy == "never":
                target = f"{container.service}.{container.slot or container.node}"
                return [
                    "'healthy: never' affects only new containers; for a running container, "
                    f"use container: {{target: {target}, unhealthy: true}}"
                ]
        return []

    def _change(self, action: actions.ChangeImages) -> AppliedAction:
        uses = self._count_image_uses(action)
        number = max(self._changes, default=0) + 1
        self._changes[number] = action
        self._update_behaviours(action)
        return AppliedAction(
            undo=partial(self._undo_change, number),
            pending=partial(self._describe_unused_change, action, uses),
        )

    def _undo_change(self, number: int) -> None:
        self._update_behaviours(self._changes.pop(number))

    def _update_behaviours(self, change: actions.ChangeImages) -> None:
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

    def _count_image_uses(self, action: actions.ChangeImages) -> dict[str, int]:
        return {
            name: self._image_steps.count_uses(name, change.model_fields_set)
            for name, change in action.images.items()
        }

    def _describe_unused_change(
        self, action: actions.ChangeImages, before: Mapping[str, int]
    ) -> str:
        """Describe the first image whose changed settings were not used since the event fired."""
        for name, count in self._count_image_uses(action).items():
            if count == before[name]:
                return self._describe_unused_image([name]) or (
                    f"no task used the changed settings of '{name}': "
                    "they apply only to containers that start while the change lasts"
                )
        return ""

    def _describe_unused_image(self, names: Sequence[str]) -> str:
        """Describe the first image that neither the scenario nor the run so far has used."""
        images = [*list_service_images(self._scenario), *self._view.committed.images]
        # `docker pull` and `docker tag` use an image without a service.
        commands = [event.docker.command.split() for event in self._scenario.events if event.docker]
        words = [word for line in commands if {"pull", "tag"} & {*line} for word in line]
        used = {shorten_image_name(image) for image in (*images, *words)}
        for name in names:
            if shorten_image_name(name) not in used:
                return f"no service uses the image '{name}'"
        return ""

    # ── push ─────────────────────────────────────────────────────────────────────────────────

    def _push(self, action: actions.Push) -> PreparedAction:
        """Point tags at new versions at once, because the event's record names their digests."""
        if self._is_registry_down():
            return PreparedAction(
                text=f"push {', '.join(action.images)}",
                remarks=["nothing was pushed because the registry is down"],
                no_effect=NoEffect.FAILED,
            )
        self._require_digests("push")
        registry = self._world.registry
        described = []
        for name, change in action.images.items():
            image = registry.push(name, self._world.now)
            first = self._scenario.image(name)
            self._pushed[image.name] = first.without_faults().with_change(change)
            self._set_behaviour(image.name)
            described.append(f"{shorten_image_name(name)} (digest {shorten_id(image.digest)})")
        digests = {name: registry.resolve_image(name).digest for name in action.images}
        applied = AppliedAction(
            pending=partial(self._describe_unused_image, tuple(action.images)),
            unobserved=partial(self._describe_unpulled_image, digests),
        )
        return PreparedAction(text=f"push {', '.join(described)}", apply=lambda: applied)

    def _describe_unpulled_image(self, digests: Mapping[str, str]) -> str:
        """Describe the first of the pushed images, given as name → digest, that no node pulled."""
        for name, digest in digests.items():
            if digest not in self._world.registry.pulled:
                return (
                    f"no node pulled the pushed image '{name}': "
                    "a service keeps its digest until an update names the image again"
                )
        return ""

    # ── registry ─────────────────────────────────────────────────────────────────────────────

    def _set_registry(self, action: actions.RegistryFault) -> PreparedAction:
        """Start an outage, or end all outages.

        This happens at once: in the trace, `registry.fault` precedes the event's own record.
        """
        self._require_digests("registry")
        is_up_already = not action.down and not self._is_registry_down()
        token = object()
        if action.down:
            self._outages.append(token)
        else:
            self._outages.clear()
        as_simulated(self._world).set_registry(is_down=action.down)
        applied = AppliedAction(
            undo=partial(self._end_outage, token), is_active=self._is_registry_down
        )
        return PreparedAction(
            text=f"the registry is {'down' if action.down else 'up'}",
            remarks=["the registry is already up"] if is_up_already else [],
            apply=lambda: applied,
        )

    def _end_outage(self, token: object) -> None:
        if token in self._outages:
            self._outages.remove(token)
            as_simulated(self._world).set_registry(is_down=bool(self._outages), undone=True)

    def _is_registry_down(self) -> bool:
        return bool(self._outages)

    def _require_digests(self, verb: str) -> None:
        """Raise `InvalidSpec` if the swarm was started without digest pinning being configured."""
        if not self._scenario.pins_digests and self._scenario.cluster.digests is None:
            raise InvalidSpec(
                f"'{verb}' requires image digest pinning: "
                "start the swarm with Cluster(digests=True), or with `cluster: {digests: on}`"
            )
