"""Detects an override file that was passed as a stack of its own, with a space for the comma."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence

from simswarm.analysis.audit.inputs.override_header import is_override_file
from simswarm.analysis.audit.inputs.stack_directory import parse_stack_file
from simswarm.analysis.audit.inputs.stack_names import StackArgument, choose_stack_names
from simswarm.swarm.base.errors import ScenarioError


def reject_stray_overrides(stacks: Sequence[StackArgument]) -> None:
    """Require that none of several stacks only makes sense when merged into another one.

    Raises:
        ScenarioError: A stack is an override. The message shows how to merge it.
    """
    services = [_read_services(stack) for stack in stacks]
    defined = [{name for name, has_image in own.items() if has_image} for own in services]
    names = choose_stack_names(stacks)
    for index, stack in enumerate(stacks):
        file, partial = stack.paths[0], services[index].keys() - defined[index]
        if is_override_file(file):
            reason = "is an override that an audit wrote"
        elif partial and (not defined[index] or any(partial & other for other in defined)):
            reason = f"has no image for {', '.join(sorted(partial))}"
        else:
            continue
        likelihoods = {
            other: (
                names[other] in file.stem.split("."),  # as in fixes.wiki.yml
                bool(partial & defined[other]),
                stacks[other].paths[0].parent == file.parent,
                other == index - 1,
            )
            for other in range(len(stacks))
            if defined[other] and other != index
        }
        if likelihoods:
            base = stacks[max(likelihoods, key=likelihoods.__getitem__)]
            merged = shlex.quote(",".join(map(str, (*base.paths, *stack.paths))))
            raise ScenarioError(
                f"{file} {reason}, so it is not a stack of its own; "
                f"to merge files, join them with a comma: {merged}"
            )


def _read_services(stack: StackArgument) -> dict[str, bool]:
    """Return for each service of a stack whether one of the files defines its image."""
    services: dict[str, bool] = {}
    for path in stack.paths:
        section = (parse_stack_file(path) or {}).get("services")
        for name, keys in section.items() if isinstance(section, Mapping) else ():
            has_image = isinstance(keys, Mapping) and ("image" in keys or "build" in keys)
            services[str(name)] = has_image or services.get(str(name), False)
    return services
