"""Warn if a real program would get a placeholder instead of a secret, a config or a password.

A simulation needs no real content, so a valid scenario may lack it. A real program then tends to
crash in a loop, for a reason that nothing in the stack shows.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.live.fault_support import Finding
from simswarm.scenario.model import Scenario, actions
from simswarm.scenario.model.images import shorten_image_name
from simswarm.scenario.redaction import has_hidden_value
from simswarm.scenario.secrets_configs import is_placeholder
from simswarm.scenario.specs import list_services, list_stacks
from simswarm.swarm.base.words import join_names
from simswarm.swarm.model.specs import ContainerSpec

_FILE_HINT = "give it a `file` with a test value, such as in a second stack file"
_VALUE_HINT = "this file has only its fingerprint; pass the value with --env, or write it back"


def check_placeholders(scenario: Scenario, real_images: Collection[str]) -> Iterator[Finding]:
    """Yield a warning for each service with one of `real_images` that would read a placeholder."""
    unknown = set(_list_unknown_contents(scenario))
    hidden = [item.value for item in scenario.all_variables.values() if item.is_hidden]
    findings: dict[str, Finding] = {}
    for path, spec in list_services(scenario):
        container = spec.task.container
        if shorten_image_name(container.image) not in real_images:
            continue
        mounted = [reference.name for reference in (*container.secrets, *container.configs)]
        for names, hint in (
            ([name for name in mounted if name in unknown], _FILE_HINT),
            (list(_list_hidden_settings(container, hidden)), _VALUE_HINT),
        ):
            if names:
                subject = f"'{spec.name}' runs a real image"
                message = f"{subject}, but gets a placeholder for {join_names(names)}"
                findings.setdefault(message, ("W401", path, message, hint))
    yield from findings.values()


def _list_unknown_contents(scenario: Scenario) -> Iterator[str]:
    """Yield the names of the secrets and configs whose real content the scenario lacks."""
    yield from (*scenario.cluster.existing.secrets, *scenario.cluster.existing.configs)
    for _, stack in list_stacks(scenario):
        for key, file in (*stack.config.secrets, *stack.config.configs):
            if is_placeholder(file.data):
                yield file.name or key
    for event in scenario.events:
        match event.action:
            case actions.Docker(
                parsed=(_, CreateSecretOrConfigCommand() as command), payload=payload
            ) if payload is not None and is_placeholder(payload.data):
                yield command.name


def _list_hidden_settings(container: ContainerSpec, fingerprints: Collection[str]) -> Iterator[str]:
    """Yield the variables, and the command, that have a fingerprint in place of a password."""
    settings = [entry.partition("=")[::2] for entry in container.env]
    settings.append(("its command", " ".join((*container.command, *container.args))))
    for name, value in settings:
        if has_hidden_value(value) or any(fingerprint in value for fingerprint in fingerprints):
            yield name
