"""Report that a real program would get a placeholder instead of a secret, a config or a password.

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
from simswarm.scenario.secrets_configs import is_masked_config, is_placeholder
from simswarm.scenario.specs import list_services, list_stacks
from simswarm.swarm.base.words import join_names
from simswarm.swarm.model.specs import ContainerSpec

_FILE_HINT = "give it a `file` with a test value, such as in a second stack file"
_CONFIG_HINT = "a saved run has only its fingerprint; run the original scenario file instead"
_VALUE_HINT = "this file has only its fingerprint; pass the value with --env, or write it back"


def check_placeholders(scenario: Scenario, real_images: Collection[str]) -> Iterator[Finding]:
    """Yield a finding for each service with one of `real_images` that would read a placeholder."""
    contents = list(_list_contents(scenario))
    masked = {name for kind, name, data in contents if kind == "config" and is_masked_config(data)}
    unknown = {name for _, name, data in contents if is_placeholder(data)} - masked
    unknown.update(scenario.cluster.existing.secrets, scenario.cluster.existing.configs)
    hidden = [item.value for item in scenario.all_variables.values() if item.is_hidden]
    findings: dict[str, Finding] = {}
    for path, spec in list_services(scenario):
        container = spec.task.container
        if shorten_image_name(container.image) not in real_images:
            continue
        mounted = [reference.name for reference in (*container.secrets, *container.configs)]
        for code, names, hint in (
            (
                "E401",
                [item.name for item in container.configs if item.name in masked],
                _CONFIG_HINT,
            ),
            ("W401", [name for name in mounted if name in unknown], _FILE_HINT),
            ("W401", list(_list_hidden_settings(container, hidden)), _VALUE_HINT),
        ):
            if names:
                subject = f"'{spec.name}' runs a real image"
                message = f"{subject}, but gets a placeholder for {join_names(names)}"
                findings.setdefault(message, (code, path, message, hint))
    yield from findings.values()


def _list_contents(scenario: Scenario) -> Iterator[tuple[str, str, bytes]]:
    """Yield the kind, the name and the data of each secret and config that a scenario creates."""
    for _, stack in list_stacks(scenario):
        for kind, files in (("secret", stack.config.secrets), ("config", stack.config.configs)):
            yield from ((kind, file.name or key, file.data) for key, file in files)
    for event in scenario.events:
        match event.action:
            case actions.Docker(
                parsed=(_, CreateSecretOrConfigCommand() as command), payload=payload
            ) if payload is not None:
                yield command.kind, command.name, payload.data


def _list_hidden_settings(container: ContainerSpec, fingerprints: Collection[str]) -> Iterator[str]:
    """Yield the variables, and the command, that have a fingerprint in place of a password."""
    settings = [entry.partition("=")[::2] for entry in container.env]
    settings.append(("its command", " ".join((*container.command, *container.args))))
    for name, value in settings:
        if has_hidden_value(value) or any(fingerprint in value for fingerprint in fingerprints):
            yield name
