"""Reads the stacks that a scenario contains or names by path, and inserts them into its data.

    stack: ./stack.yml     stack: {services: …}     stack: {shop: ./shop.yml, …}
    stack: [./stack.yml, ./production.yml]
    deploy: ./stack.yml    deploy: {shop: ./shop.yml}    deploy: {name: shop, stack: …, prune: …}

A stack that can't be read is replaced by an empty one, so that the rest of the scenario is still
checked.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path as FilePath
from typing import Any

from pydantic import ValidationError

from simswarm.docker.client import Command, FollowableCommand, UsageError, parse
from simswarm.docker.client.commands.secrets import STDIN, CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand, DeferredUsageError
from simswarm.docker.client.commands.stack import ConfigCommand, DeployCommand
from simswarm.docker.client.commands.swarm import UnlockCommand
from simswarm.docker.compose.client import client as client_of
from simswarm.docker.compose.loader import FileKind
from simswarm.docker.compose.model import Config, Purpose
from simswarm.docker.compose.variables import TrackedVariables, VariableUse
from simswarm.docker.compose.yaml import StackDocument
from simswarm.docker.wording import reword_for_versions
from simswarm.files.problems import Problem, ScenarioErrors
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.grammar.forms import describe_value
from simswarm.scenario.loading.stack_files import (
    LoadedStack,
    Source,
    find_stack_variable_uses,
    read_stack,
)
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.actions import Docker
from simswarm.scenario.model.cluster import get_client_and_engine_versions
from simswarm.scenario.model.environment import is_secret
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.secrets_configs import (
    Files,
    Payload,
    PayloadReadError,
    SecretOrConfigData,
    build_secret_or_config_data,
    read_payload,
    restore_locked_data,
)
from simswarm.scenario.size_budget import SizeBudget
from simswarm.scenario.text.files import NamedFiles, UnreadableFileError
from simswarm.swarm.base.errors import Unsupported

_DEPLOY_KEYS = ("stack", "name", "prune")


class StackReader:
    """Loader for the stacks and files that a scenario's data refers to."""

    def __init__(self, document: Document, settings: Files) -> None:
        """Create a reader for the scenario `document`; `settings` controls how files are read."""
        self._document, self._client, self._budget = document, settings.client, SizeBudget()
        self._settings = settings._replace(budget=self._budget)
        self._files: dict[str, StackDocument] = {}
        self._stdin: str | None = None
        self.problems: list[Problem] = []
        self.read: list[LoadedStack] = []
        self.uses: list[VariableUse] = []
        self.remarks: list[str] = []
        """Remarks on variables that look like secrets, and whose values a stack needs."""

    @property
    def uses_networks(self) -> bool:
        """True if any stack has networks or ports."""
        return any(
            stack.config.networks
            or any(service.ports or service.networks for service in stack.config.services)
            for stack in self.read
        )

    def use_stdin(self, text: str) -> None:
        """Set the content of the stack file `-`, which stands for standard input."""
        self._stdin = text

    def load_referenced_files(self, data: dict[str, Any]) -> dict[str, Any]:
        """Load the stacks and files that raw scenario data refers to, and return the updated data.

        Each stack path or inline stack is replaced by a `Stack` object.
        """
        data = dict(data)
        if data.get("stack") is not None:
            data["stack"] = self._load_initial_stacks(data["stack"])
        else:
            data.pop("stack", None)
        events = data.get("events")
        if isinstance(events, list):
            data["events"] = [
                self._load_event_files(index, event) for index, event in enumerate(events)
            ]
        return data

    def _load_initial_stacks(self, value: Any) -> Any:
        if not isinstance(value, dict) or _is_inline_stack(value):
            return (self._load_stack("", value, ("stack",)),)
        stacks = tuple(
            self._load_stack(name, content, ("stack", name)) for name, content in value.items()
        )
        self._refuse_duplicate_services(stacks)
        return stacks

    def _refuse_duplicate_services(self, stacks: tuple[Stack, ...]) -> None:
        seen: dict[str, str] = {}
        for stack in stacks:
            for service in stack.services:
                if service.name in seen:
                    message = f"the stack '{seen[service.name]}' has a service '{service.name}' too"
                    self._report_problem("E162", message, ("stack", stack.name))
                seen[service.name] = stack.name

    def _load_event_files(self, index: int, event: Any) -> Any:
        if not isinstance(event, dict):
            return event
        if event.get("docker") is not None:
            return {
                **event,
                "docker": self.load_command_files(event["docker"], ("events", index, "docker")),
            }
        if event.get("deploy") is None:
            return event
        path: Path = ("events", index, "deploy")
        value = event["deploy"]
        if isinstance(value, str | list) or _is_inline_stack(value):
            return {**event, "deploy": {"stack": self._load_stack("", value, path)}}
        if isinstance(value, dict) and "stack" in value:
            stack = self._load_stack("", value["stack"], (*path, "stack"))
            return {**event, "deploy": {**value, "stack": stack}}
        is_named = isinstance(value, dict) and not any(key in value for key in _DEPLOY_KEYS)
        if is_named and len(value) == 1:
            ((name, content),) = value.items()
            stack = self._load_stack("", content, (*path, name))
            return {**event, "deploy": {"name": name, "stack": stack}}
        return event

    def load_command_files(self, value: Any, path: Path = ()) -> Any:
        """Load the files that a docker command reads, and return the command with their content."""
        settings = dict(value) if isinstance(value, dict) else {"command": value}
        try:
            command = parse(str(settings.get("command"))).command
        except (UsageError, Unsupported):
            return value  # references.py reports it
        match command:
            case CreateSecretOrConfigCommand() | CreateCommand() if settings.get("unreadable"):
                return value  # as in a locked scenario, which must not find the file elsewhere
            case DeployCommand(files=files):
                settings["stack"] = self._load_stack("", settings.get("stack", files), path)
            case ConfigCommand(files=files, purpose=purpose):
                settings["stack"] = self._load_stack(
                    "", settings.get("stack", files), path, purpose
                )
            case CreateSecretOrConfigCommand(kind=kind, file=file) if file:
                settings |= self._read_command_files(kind, (file,), settings.pop("payload", None))
            case CreateCommand(env_files=files) if files:
                settings |= self._read_command_files(
                    "env_file", files, settings.pop("payload", None)
                )
            case _:
                return value
        return settings

    def _read_command_files(
        self, kind: FileKind, paths: Sequence[str], locked: Any
    ) -> dict[str, SecretOrConfigData | str]:
        """Return the content of a command's files, or the error that the command will report."""
        try:
            if locked is not None:
                payload = restore_locked_data(Payload.model_validate(locked))
                self._budget.spend(len(payload.data))
                return {"payload": payload}
            return {"payload": read_payload(kind, paths, self._settings, is_secret)}
        except PayloadReadError as error:
            return {"unreadable": str(error)}
        except OSError as error:
            return {"unreadable": str(error.strerror)}
        except ValidationError:
            return {}

    def _load_stack(self, name: str, value: Any, path: Path, purpose: Purpose = "deploy") -> Stack:
        """Load a stack from a path, a list of paths or inline content; return a `Stack` as is."""
        if isinstance(value, Stack):
            return value
        base = None
        if isinstance(value, Mapping):
            sources = [Source(self._document, value, path)]
        else:
            names = [value] if isinstance(value, str) else value
            if not _is_path_list(names):
                message = f"expected a path or a stack, found {describe_value(value)}"
                self._report_problem("E103", message, path)
                return Stack(name, {}, Config(self._client.name))
            documents = [self._read_stack_file(file_name, path) for file_name in names]
            sources = [Source(document, document) for document in documents if document is not None]
            if len(sources) < len(names):
                return Stack(name, {}, Config(self._client.name))
            base = FilePath(sources[0].document.file).parent
        variables = TrackedVariables(self._settings.variables)
        files = self._settings._replace(base=base, variables=variables)
        loaded = read_stack(sources, files, purpose)
        self.problems += loaded.problems
        if self._settings.variables:
            self.uses += find_stack_variable_uses(sources)
        if purpose == "deploy":
            self.read.append(loaded)
        return Stack(
            name, loaded.content, loaded.config, loaded.services, frozenset(variables.used)
        )

    def _read_stack_file(self, name: str, path: Path) -> StackDocument | None:
        if name in self._files:
            return self._files[name]
        named = self._settings.named
        file = (named.folder or FilePath()) / name
        try:
            text = self._stdin if name == STDIN else None
            if text is None:
                text = named.text(name, "content")
            text = text.replace("\r\n", "\n").replace("\r", "\n")
            self._files[name] = StackDocument(text, str(file), client_of(self._client.name))
        except UnreadableFileError as error:
            hint = "" if named.folder is None else "paths are relative to the scenario file"
            self._report_problem("E002", error.reason, path, hint)
            return None
        except ScenarioErrors as errors:
            self.problems += errors.problems
            return None
        return self._files[name]

    def _report_problem(self, code: str, message: str, path: Path, hint: str = "") -> None:
        self.problems.append(self._document.problem(code, message, path, hint))


def _is_inline_stack(value: Any) -> bool:
    """Return True if a value is an inline Compose file rather than a mapping of named stacks."""
    return isinstance(value, dict) and isinstance(value.get("services"), dict)


def _is_path_list(value: Any) -> bool:
    is_list = isinstance(value, list | tuple) and len(value) > 0
    return is_list and all(isinstance(item, str) for item in value)


def _parse_command(line: str, files: Files) -> Command:
    """Parse a command line, raising the error that the docker client would report first."""
    try:
        command = parse(line, files.client).command
    except UsageError as error:
        if isinstance(error, DeferredUsageError):
            try:
                read_payload("env_file", error.files, files, is_secret)
            except PayloadReadError as missing:
                raise UsageError(str(missing), error.files[0]) from None
        raise UsageError(reword_for_versions(error.message, files.client), error.word) from None
    return command


def parse_docker_action(
    line: str, stdin: str | bytes, scenario: Scenario, named: NamedFiles
) -> Docker:
    """Convert a docker command line from a user or a test into an action.

    Files are read through `named`, and stacks are loaded with the scenario's client and variables.

    Raises:
        UsageError: The docker client would refuse the command without contacting the daemon.
        Unsupported: The command is valid but not supported, or its stack needs a redacted value.
        ScenarioErrors: The command's stack file is invalid.
    """
    client = get_client_and_engine_versions(scenario.cluster)
    files = Files(named, variables=scenario.variables, client=client)
    command = _parse_command(line, files)
    if isinstance(command, FollowableCommand) and command.non_termination_reason is not None:
        raise Unsupported(
            command.non_termination_reason.text, "use Cluster.follow to stream output over time"
        )
    data = stdin.encode() if isinstance(stdin, str) else stdin
    if isinstance(command, CreateSecretOrConfigCommand) and command.file == STDIN:
        payload = build_secret_or_config_data(command.kind, data)
        return Docker(command=line, payload=payload)
    if isinstance(command, UnlockCommand):
        # the key itself is used, and only its fingerprint kept
        payload = build_secret_or_config_data("secret", data, keep_secrets=True)
        return Docker(command=line, payload=payload)
    # in quotes: a line may look like a mapping
    document = Document(json.dumps(line, ensure_ascii=False), "command")
    reader = StackReader(document, files)
    reader.use_stdin(data.decode(errors="replace"))
    action = Docker.model_validate(reader.load_command_files(line))
    variables = scenario.all_variables
    for use in reader.uses:
        if not use.is_passed_on and use.name in variables and variables[use.name].is_hidden:
            text = f"{use.place} needs the value of {use.name}, which was hidden as a secret"
            raise Unsupported(text, "rename the variable, or name this stack in the scenario")
    if any(problem.is_error for problem in reader.problems):
        raise ScenarioErrors(reader.problems)
    return action
