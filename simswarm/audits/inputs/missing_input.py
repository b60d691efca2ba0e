"""Describes the variables and files that a stack lacks, and what an audit assumes instead.

`placeholders.py` chooses the placeholders.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from simswarm.docker.compose.loader import FileKind
from simswarm.scenario.empty_addresses import EmptyAddress
from simswarm.scenario.loading.stack_files import LoadedStack
from simswarm.scenario.secrets_configs import MissingFile
from simswarm.scenario.unset_variables import Effect, Keys, UnsetVariable

_ASSUMPTIONS = {
    Effect.IMAGE: "an image from an unset variable is an unknown image",
    Effect.MOUNT: "a mount from an unset variable keeps its data on the task's node",
    Effect.CONSTRAINT: "a constraint with an unset variable names an existing host or label",
}
_DECISIVE_SETTINGS: tuple[Keys, ...] = (
    *(("deploy", key) for key in ("mode", "replicas", "update_config", "restart_policy")),
    ("deploy", "placement"),
    ("deploy", "resources", "reservations"),
    *((key,) for key in ("healthcheck", "stop_grace_period", "command", "entrypoint")),
)
"""The settings whose real value could lead to other findings than Docker's default does."""


@dataclass(frozen=True)
class MissingInput:
    """The variables and files that were replaced by placeholders."""

    variables: Sequence[UnsetVariable] = ()
    files: Sequence[MissingFile] = ()
    dotenv: Path | None = None
    """A `.env` file next to the stack. Like `docker stack deploy`, the audit doesn't read it."""
    empty_addresses: Mapping[str, Sequence[EmptyAddress]] = field(default_factory=dict)
    """The addresses of each service that have no host, or a placeholder for it."""

    def find_variable_blocking_fix(self, services: Collection[str]) -> str | None:
        """Return an unset variable without which a change to `services` can't be trusted.

        For example, a pin that suits one replica is harmful to three.
        """
        uses = self._list_decisive_settings(services)
        return uses[0].name if uses else None

    def list_assumptions(self) -> Iterator[str]:
        """Yield the placeholders, except those for env files, which `list_caveats` names."""
        if self.variables:
            names = _join(use.name for use in self.variables)
            yield f"placeholders for unset variables: {names}; {self.hint}"
        for effect, assumption in _ASSUMPTIONS.items():
            if names := _join(use.name for use in self.variables if use.effect is effect):
                yield f"{assumption}: {names}"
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

    def _list_decisive_settings(self, services: Collection[str]) -> list[UnsetVariable]:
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
            service = None if use.service is None else stack.prefix + use.service
            variables.append(use._replace(service=service))
    candidates = (Path(stack.document.file).parent / ".env" for stack in stacks)
    return MissingInput(
        variables,
        [file for stack in stacks for file in stack.missing_files],
        next(filter(os.path.isfile, candidates), None),
        {name: found for stack in stacks for name, found in stack.empty_addresses.items()},
    )


def _starts_with(keys: Keys, prefix: Keys) -> bool:
    return keys[: len(prefix)] == prefix


def _join(words: Iterable[str]) -> str:
    return ", ".join(dict.fromkeys(words))
