"""Describes the variables and files that a stack lacks, and what an audit can't conclude then.

`placeholders.py` chooses the placeholders. A service whose image, mount or
constraint is unknown still takes part in the experiments, because other services may depend on it,
but nothing is reported about it.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from simswarm.docker.compose.loader import FileKind
from simswarm.docker.compose.stacks import add_stack_prefix
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.model.audit import Check
from simswarm.scenario.secrets_configs import MissingFile
from simswarm.scenario.unset_variables import Effect, Keys, UnsetVariable

_UNKNOWN_PARTS = {Effect.IMAGE: "image", Effect.MOUNT: "mounts", Effect.CONSTRAINT: "constraints"}
_RELEASE_CHECKS: tuple[Check, ...] = ("broken-release", "deploy-loses-requests")
_REPLICA_CHECKS: tuple[Check, ...] = (
    *_RELEASE_CHECKS,
    "single-replica",
    "patching",
    "moving-address",
)
_DECISIVE_SETTINGS: Mapping[Keys, tuple[Check, ...]] = {
    ("deploy", "mode"): (*_REPLICA_CHECKS, "data-left-behind", "single-node"),
    ("deploy", "replicas"): _REPLICA_CHECKS,
    ("deploy", "update_config", "order"): _RELEASE_CHECKS,
    ("deploy", "update_config", "failure_action"): ("broken-release",),
    ("deploy", "update_config", "monitor"): ("broken-release",),
    ("deploy", "update_config"): (),
    ("deploy", "restart_policy", "window"): ("never-restarted",),
    ("deploy", "restart_policy"): (),
    ("deploy", "placement"): ("quorum", "single-zone"),
    ("deploy", "resources", "reservations"): (),
    ("healthcheck",): ("slow-start",),
    ("stop_grace_period",): ("stop-timeout",),
    ("command",): (),
    ("entrypoint",): (),
}
"""The settings whose real value could lead to other findings than Docker's default does, each with
the checks that may report the default although the real value is fine.
"""


@dataclass(frozen=True)
class MissingInput:
    """The variables and files that were replaced by placeholders."""

    variables: Sequence[UnsetVariable] = ()
    files: Sequence[MissingFile] = ()
    dotenv: Path | None = None
    """A `.env` file next to the stack. Like `docker stack deploy`, the audit doesn't read it."""

    @cached_property
    def unchecked_services(self) -> dict[str, list[UnsetVariable]]:
        """The services that can't be checked, each with the uses of variables that prevent it."""
        services: dict[str, list[UnsetVariable]] = {}
        for use in self.variables:
            if use.effect in _UNKNOWN_PARTS and use.service is not None:
                services.setdefault(use.service, []).append(use)
        return services

    def find_deciding_variable(self, check: Check, service: str | None) -> str | None:
        """Return an unset variable with whose real value a finding might not exist."""
        if check == "unreachable":  # The variable may be at either end of the call.
            return next((use.name for use in self.variables if use.effect is Effect.NETWORK), None)
        for use in self._list_decisive_settings({service}):
            for keys, checks in _DECISIVE_SETTINGS.items():
                if check in checks and _starts_with(use.keys, keys):
                    return use.name
        return None

    def find_variable_blocking_fix(self, services: Collection[str]) -> str | None:
        """Return an unset variable without which a change to `services` can't be trusted.

        For example, a pin that suits one replica is harmful to three.
        """
        uses = self._list_decisive_settings(services)
        uses += [use for name in services for use in self.unchecked_services.get(name, ())]
        return uses[0].name if uses else None

    def describe_unchecked(self, services: Collection[str]) -> Iterator[str]:
        """Yield why some of `services` can't be checked. Those with one reason share a line."""
        by_reason: dict[str, list[str]] = {}
        for service, uses in self.unchecked_services.items():
            if service in services:
                parts = " and ".join(dict.fromkeys(_UNKNOWN_PARTS[use.effect] for use in uses))
                reason = f"{parts} can't be known without {_join(use.name for use in uses)}"
                by_reason.setdefault(reason, []).append(service)
        for reason, names in by_reason.items():
            yield f"{', '.join(names)}, since the {reason}; {self.hint}"

    def list_assumptions(self) -> Iterator[str]:
        """Yield the placeholders, except those for env files, which `list_caveats` names."""
        if self.variables:
            names = _join(use.name for use in self.variables)
            yield f"placeholders for unset variables: {names}; {self.hint}"
        kinds: tuple[FileKind, ...] = ("secret", "config")
        for kind in kinds:
            if paths := self._join_paths(kind):
                yield f"placeholders for missing {kind} files: {paths}"

    def list_caveats(self, services: Collection[str]) -> Iterator[str]:
        """Yield the placeholders whose real values could change the verdict on `services`."""
        if paths := self._join_paths("env_file"):
            yield f"missing env files were taken as empty, which can hide findings: {paths}"
        if uses := self._list_decisive_settings(services):
            settings = _join(f"{use.name} ({use.keys[-1]} of {use.service})" for use in uses)
            yield f"defaults replace unset variables, which can hide findings: {settings}"

    @property
    def hint(self) -> str:
        """The advice on how to set variables."""
        if self.dotenv is None:
            return "pass --env NAME=VALUE or --env-file"
        return f"pass --env NAME=VALUE or --env-file {self.dotenv}"

    def _list_decisive_settings(self, services: Collection[str | None]) -> list[UnsetVariable]:
        return [
            use
            for use in self.variables
            if use.effect is Effect.SETTING and use.service in services
            if any(_starts_with(use.keys, keys) for keys in _DECISIVE_SETTINGS)
        ]

    def _join_paths(self, kind: FileKind) -> str:
        return _join(file.path for file in self.files if file.kind == kind)


def collect_missing_input(stacks: Sequence[LoadedStack]) -> MissingInput:
    """Return the placeholders of the loaded stacks, with the services' names in the simulation."""
    variables = []
    for stack in stacks:
        for use in stack.unset_variables:
            if use.service is None or stack.namespace is None:
                variables.append(use)
            else:
                service = add_stack_prefix(stack.namespace.name, use.service)
                variables.append(use._replace(service=service))
    candidates = (Path(stack.document.file).parent / ".env" for stack in stacks)
    return MissingInput(
        variables,
        [file for stack in stacks for file in stack.missing_files],
        next(filter(os.path.isfile, candidates), None),
    )


def _starts_with(keys: Keys, prefix: Keys) -> bool:
    return keys[: len(prefix)] == prefix


def _join(words: Iterable[str]) -> str:
    return ", ".join(dict.fromkeys(words))
