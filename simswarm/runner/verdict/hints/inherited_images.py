"""Says which images behaved like an earlier version, and how to give them the defaults."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.runner.verdict.hints.failure import Failure
from simswarm.scenario.loading.write import format_flow_style
from simswarm.scenario.model import ImageBehaviour
from simswarm.worlds.sim.machine.images import find_matching_image_name


def explain_inherited_images(failure: Failure) -> Iterator[str]:
    """Yield a statement for each image of the run whose inherited entry isn't the default."""
    scenario = failure.run.scenario
    images = failure.committed.images
    used = {find_matching_image_name(image, scenario.images) for image in images}
    for name, source in scenario.origin.inherited_images.items():
        if name in used and scenario.image(name) != ImageBehaviour():
            line = format_flow_style({name: {}})[1:-1]
            yield f"{name} behaves like {source}. For the defaults, add `{line}` under `images`."
