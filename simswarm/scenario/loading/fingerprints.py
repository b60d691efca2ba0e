"""Tells whether a scenario has fingerprints of secrets, and which key they were made with."""

from __future__ import annotations

from collections.abc import Iterator

from simswarm.docker.client import CommandLine
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand
from simswarm.docker.compose.loader import FileKind
from simswarm.files.secret_values import is_secret
from simswarm.scenario.loading.event_strings import Text, list_events_with_stacks, map_event
from simswarm.scenario.loading.stack_files import LOCKED
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.environment import Variable
from simswarm.scenario.redaction import has_hidden_value
from simswarm.scenario.secret_key import SecretKey
from simswarm.scenario.secrets_configs import LockedFiles, Payload, is_public_payload
from simswarm.swarm.wire.control import CreateSecretOrConfig, UpdateSecretOrConfig


def has_fingerprints(scenario: Scenario) -> bool:
    """Return True if a scenario's locked form stands for a secret by a fingerprint."""
    return any(map(is_masked, scenario.env.values())) or any(
        map(sends_fingerprints, list_events_with_stacks(scenario))
    )


def is_masked(variable: Variable) -> bool:
    """Return True if a fingerprint stands for a variable's value, or for a part of it."""
    return bool(variable.sha256) or has_hidden_value(variable.value)


def has_secrets(scenario: Scenario) -> bool:
    """Return True if a masked scenario has fingerprints, or a readable variable like a secret."""
    commands = (event.docker.env for event in scenario.events if event.docker is not None)
    variables = (item for env in (scenario.env, *commands) for item in env.items())
    is_any_secret = any(is_secret(name, variable.value) for name, variable in variables)
    return is_any_secret or has_fingerprints(scenario)


def sends_fingerprints(event: Event) -> bool:
    """Return True if an event contains a fingerprint, or a secret variable of its own."""
    match event.action:
        case actions.Call(
            request=CreateSecretOrConfig(spec=spec) | UpdateSecretOrConfig(spec=spec)
        ):
            return bool(spec.data)
        case actions.Docker(env=env) if any(map(is_masked, env.values())):
            return True
    strings: list[str] = []

    def collect(text: Text) -> tuple[str, ...]:
        strings.extend(text.parts)
        return text.parts

    map_event(event, collect)
    return any(map(has_hidden_value, strings)) or any(_list_files_with_fingerprints(event))


def _list_files_with_fingerprints(event: Event) -> Iterator[Payload]:
    match event.action:
        case actions.Deploy(stack=stack) | actions.Docker(stack=stack) if stack is not None:
            locked = LockedFiles(files=stack.content.get(LOCKED, {}).get("files", {}))
            for kind, files in locked.files.items():
                yield from (file for file in files.values() if not is_public_payload(kind, file))
        case actions.Docker(payload=payload, parsed=parsed) if payload is not None:
            if not is_public_payload(_get_file_kind(parsed), payload.kept):
                yield payload.kept


def _get_file_kind(parsed: CommandLine | None) -> FileKind:
    match parsed:
        case (_, CreateSecretOrConfigCommand(kind=kind)):
            return kind
        case (_, CreateCommand()):
            return "env_file"
    return "secret"


def with_key_id(scenario: Scenario, key: SecretKey) -> Scenario:
    """Return the scenario with `key` as its `x-key`, if it has fingerprints and no other key."""
    if scenario.x_key is not None or not has_fingerprints(scenario):
        return scenario
    return scenario.model_copy(update={"x_key": key.id})


def has_other_key(scenario: Scenario) -> bool:
    """Return True if the user's secrets can't be compared with the scenario's fingerprints."""
    if scenario.x_key is None:
        return has_fingerprints(scenario)
    return scenario.x_key != scenario.origin.key.id
