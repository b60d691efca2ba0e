"""Gives an image without an entry under `images` the entry of its earlier version.

A program that needs a minute to start still does so under its next tag. Only faults aren't
inherited, because the next version is meant to fix them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import NamedTuple

from simswarm.docker.compose.stacks import add_stack_prefix
from simswarm.scenario.model import Event, ImageBehaviour, Scenario
from simswarm.scenario.specs import find_deployed_stack, list_event_services
from simswarm.swarm.model.image_names import repository
from simswarm.worlds.sim.machine.images import find_matching_image_name


class _Version(NamedTuple):
    """An image that a service gets."""

    service: str
    image: str


def inherit_images(scenario: Scenario) -> Scenario:
    """Return the scenario with its inherited entries, which `Origin.inherited_images` lists."""
    images = dict(scenario.images)
    sources: dict[str, str] = {}
    steps = list(_list_steps(scenario)) if images else []
    used = {find_matching_image_name(version.image, images) for step in steps for version in step}
    # If a service runs the image of such an entry, it means the tag `latest`.
    untagged = {repository(name): name for name in images if name not in used if _has_no_tag(name)}
    history: list[_Version] = []
    for step in steps:
        # An image that an existing and a new service share continues the existing one's history.
        existing = {version.service for version in history}
        for version in sorted(step, key=lambda version: version.service not in existing):
            name = find_matching_image_name(version.image, images)
            if name in images:
                continue
            if source := _find_earlier_entry(version, history, images):
                images[name] = images[source].without_faults()
                sources[name] = sources.get(source, source)
            elif source := untagged.get(repository(name)):
                images[name] = images[source]
                sources[name] = source
        history += step
    if not sources:
        return scenario
    origin = replace(scenario.origin, inherited_images=sources)
    return scenario.model_copy(update={"images": images}).with_origin(origin)


def with_explicit_images(scenario: Scenario) -> Scenario:
    """Return the scenario with an empty entry for each image that would inherit when it is loaded.

    Such an image stems from an earlier release, or from a change after loading.
    """
    added = [name for name in inherit_images(scenario).images if name not in scenario.images]
    if not added:
        return scenario
    images = {**scenario.images, **dict.fromkeys(added, ImageBehaviour())}
    return scenario.model_copy(update={"images": images})


def without_inherited_images(scenario: Scenario) -> Scenario:
    """Return the scenario without its inherited entries, if loading it would restore them.

    A setting that changes an entry of the locked scenario then reaches the later versions too.
    """
    inherited = scenario.origin.inherited_images
    written = {name: entry for name, entry in scenario.images.items() if name not in inherited}
    bare = scenario.model_copy(update={"images": written})
    is_restored = inherit_images(bare).images == scenario.images
    return bare if is_restored else with_explicit_images(scenario)


def _has_no_tag(name: str) -> bool:
    return ":" not in name.rpartition("/")[2]


def _find_earlier_entry(
    version: _Version, history: Sequence[_Version], images: Mapping[str, ImageBehaviour]
) -> str | None:
    """Return the name of the latest entry of an image's repository, preferring its service's."""
    related = [item for item in history if repository(item.image) == repository(version.image)]
    own = [item for item in related if item.service == version.service]
    entries = (find_matching_image_name(item.image, images) for item in own or related)
    names = [name for name in entries if name in images]
    # An entry that has only faults says nothing about the program.
    descriptive = [name for name in names if not _has_only_faults(images[name])]
    return next(reversed(descriptive or names), None)


def _has_only_faults(entry: ImageBehaviour) -> bool:
    return entry != ImageBehaviour() and entry.without_faults() == ImageBehaviour()


def _list_steps(scenario: Scenario) -> Iterator[list[_Version]]:
    """Yield the images of the initial services, and then those of each event."""
    yield [_Version(spec.name, spec.task.container.image) for spec in scenario.services]
    # A recorded session didn't know its injected events in advance, so its replay mustn't either.
    for event in _sort_by_time(scenario.events[: scenario.x_inference_limit]):
        deployed = find_deployed_stack(event.action)
        prefix = None if deployed is None else deployed.prefix
        yield [
            _Version(add_stack_prefix(prefix, spec.name), spec.task.container.image)
            for spec in list_event_services(event.action)
            if spec.task.container.image
        ]


def _sort_by_time(events: Sequence[Event]) -> list[Event]:
    """Sort events by `at`. Any other event follows all events above it in the file."""
    times: list[int] = []
    latest = 0
    for event in events:
        times.append(latest if event.at is None else event.at)
        latest = max(latest, times[-1])
    return [events[index] for index in sorted(range(len(events)), key=times.__getitem__)]
