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

from simswarm.docker.client import Command, Followable, UsageError, parse
from simswarm.docker.client.commands.secrets import STDIN, CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import AfterEnvFiles, CreateCommand
from simswarm.docker.client.commands.stack import ConfigCommand, DeployCommand
from simswarm.docker.client.commands.swarm import UnlockCommand
from simswarm.docker.compose.client import client as client_of
from simswarm.docker.compose.loader import FileKind
from simswarm.docker.compose.model import Config, Purpose
from simswarm.docker.compose.variables import VariableUse, WatchedVariables
from simswarm.docker.compose.yaml import StackDocument
from simswarm.docker.wording import reworded
from simswarm.files.problems import Problem, ScenarioErrors
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.grammar.forms import describe
from simswarm.scenario.loading.stack_files import ReadStack, Source, read_stack, uses_of_variables
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.actions import Docker
from simswarm.scenario.model.cluster import client_choice
from simswarm.scenario.model.environment import is_secret
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.secrets_configs import (
    Files,
    NoPayload,
    Payload,
    SecretOrConfigData,
    from_lock,
    hold,
    read_payload,
)
from simswarm.scenario.size_budget import SizeBudget
from simswarm.scenario.text.files import NamedFiles, Unreadable
from simswarm.swarm.base.errors import Unsupported

_LONG_DEPLOY = ("stack", "name", "prune")


class StackReader:
    """Reads the stacks that a scenario's data mention."""

    def __init__(self, document: Document, settings: Files) -> None:
        """`document`: the scenario; `settings`: its folder, and the way to read files there."""
        self._document, self._client, self._budget = document, settings.client, SizeBudget()
        self._settings = settings._replace(budget=self._budget)
        self._files: dict[str, StackDocument] = {}
        self._stdin: str | None = None
        self.problems: list[Problem] = []
        self.read: list[ReadStack] = []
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
        """Let the stack file `-` have this content."""
        self._stdin = text

    def replace(self, data: dict[str, Any]) -> dict[str, Any]:
        """Return the scenario's data with a `Stack` in place of each path or inline stack."""
        data = dict(data)
        if data.get("stack") is not None:
            data["stack"] = self._initial_stacks(data["stack"])
        else:
            data.pop("stack", None)
        events = data.get("events")
        if isinstance(events, list):
            data["events"] = [self._event(index, event) for index, event in enumerate(events)]
        return data

    def _initial_stacks(self, value: Any) -> Any:
        if not isinstance(value, dict) or _is_content(value):
            return (self._stack("", value, ("stack",)),)
        stacks = tuple(self._stack(name, one, ("stack", name)) for name, one in value.items())
        self._refuse_duplicate_services(stacks)
        return stacks

    def _refuse_duplicate_services(self, stacks: tuple[Stack, ...]) -> None:
        seen: dict[str, str] = {}
        for stack in stacks:
            for service in stack.services:
                if service.name in seen:
                    message = f"the stack '{seen[service.name]}' has a service '{service.name}' too"
                    self._report("E162", message, ("stack", stack.name))
                seen[service.name] = stack.name

    def _event(self, index: int, event: Any) -> Any:
        if not isinstance(event, dict):
            return event
        if event.get("docker") is not None:
            return {**event, "docker": self.command(event["docker"], ("events", index, "docker"))}
        if event.get("deploy") is None:
            return event
        path: Path = ("events", index, "deploy")
        value = event["deploy"]
        if isinstance(value, str | list) or _is_content(value):
            return {**event, "deploy": {"stack": self._stack("", value, path)}}
        if isinstance(value, dict) and "stack" in value:
            stack = self._stack("", value["stack"], (*path, "stack"))
            return {**event, "deploy": {**value, "stack": stack}}
        is_named = isinstance(value, dict) and not any(key in value for key in _LONG_DEPLOY)
        if is_named and len(value) == 1:
            ((name, one),) = value.items()
            stack = self._stack("", one, (*path, name))
            return {**event, "deploy": {"name": name, "stack": stack}}
        return event

    def command(self, value: Any, path: Path = ()) -> Any:
        """Return a docker command together with the content of the file that it reads."""
        settings = dict(value) if isinstance(value, dict) else {"command": value}
        try:
            command = parse(str(settings.get("command"))).command
        except (UsageError, Unsupported):
            return value  # references.py reports it
        match command:
            case CreateSecretOrConfigCommand() | CreateCommand() if settings.get("unreadable"):
                return value  # as in a locked scenario, which must not find the file elsewhere
            case DeployCommand(files=files):
                settings["stack"] = self._stack("", settings.get("stack", files), path)
            case ConfigCommand(files=files, purpose=purpose):
                settings["stack"] = self._stack("", settings.get("stack", files), path, purpose)
            case CreateSecretOrConfigCommand(kind=kind, file=file) if file:
                settings |= self._payload(kind, (file,), settings.pop("payload", None))
            case CreateCommand(env_files=files) if files:
                settings |= self._payload("env_file", files, settings.pop("payload", None))
            case _:
                return value
        return settings

    def _payload(
        self, kind: FileKind, paths: Sequence[str], locked: Any
    ) -> dict[str, SecretOrConfigData | str]:
        """Return the content of a command's files, or the error that the command reports when it
        runs."""
        try:
            if locked is not None:
                payload = from_lock(Payload.model_validate(locked))
                self._budget.spend(len(payload.data))
                return {"payload": payload}
            return {"payload": read_payload(kind, paths, self._settings, is_secret)}
        except NoPayload as error:
            return {"unreadable": str(error)}
        except OSError as error:
            return {"unreadable": str(error.strerror)}
        except ValidationError:
            return {}

    def _stack(self, name: str, value: Any, path: Path, purpose: Purpose = "deploy") -> Stack:
        """Read a stack: the path of a file, several paths, its content, or one that was read."""
        if isinstance(value, Stack):
            return value
        base = None
        if isinstance(value, Mapping):
            sources = [Source(self._document, value, path)]
        else:
            names = [value] if isinstance(value, str) else value
            if not _are_paths(names):
                message = f"expected a path or a stack, found {describe(value)}"
                self._report("E103", message, path)
                return Stack(name, {}, Config(self._client.name))
            documents = [self._file(one, path) for one in names]
            sources = [Source(document, document) for document in documents if document is not None]
            if len(sources) < len(names):
                return Stack(name, {}, Config(self._client.name))
            base = FilePath(sources[0].document.file).parent
        variables = WatchedVariables(self._settings.variables)
        files = self._settings._replace(base=base, variables=variables)
        found = read_stack(sources, files, purpose)
        self.problems += found.problems
        if self._settings.variables:
            self.uses += uses_of_variables(sources)
        if purpose == "deploy":
            self.read.append(found)
        return Stack(name, found.content, found.config, found.services, frozenset(variables.used))

    def _file(self, name: str, path: Path) -> StackDocument | None:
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
        except Unreadable as error:
            hint = "" if named.folder is None else "paths are relative to the scenario file"
            self._report("E002", error.reason, path, hint)
            return None
        except ScenarioErrors as errors:
            self.problems += errors.problems
            return None
        return self._files[name]

    def _report(self, code: str, message: str, path: Path, hint: str = "") -> None:
        self.problems.append(self._document.problem(code, message, path, hint))


def _is_content(value: Any) -> bool:
    """Return True if a value is the content of a stack file, not names of stacks."""
    return isinstance(value, dict) and isinstance(value.get("services"), dict)


def _are_paths(value: Any) -> bool:
    is_list = isinstance(value, list | tuple) and len(value) > 0
    return is_list and all(isinstance(one, str) for one in value)


def _typed_command(line: str, files: Files) -> Command:
    """Parse a command line; refuse it for the mistake that the client names first, in its words."""
    try:
        command = parse(line, files.client).command
    except UsageError as error:
        if isinstance(error, AfterEnvFiles):
            try:
                read_payload("env_file", error.files, files, is_secret)
            except NoPayload as missing:
                raise UsageError(str(missing), error.files[0]) from None
        raise UsageError(reworded(error.message, files.client), error.word) from None
    return command


def parse_docker_action(
    line: str, stdin: str | bytes, scenario: Scenario, named: NamedFiles
) -> Docker:
    """Return a command line that a person or a test types, as an action.

    Its files are read by `named`, and stacks with the scenario's client and variables.

    Raises:
        UsageError: docker would refuse it without asking anybody.
        Unsupported: docker knows it, but it can't be run yet; or its stack needs a hidden value.
        ScenarioErrors: the stack file that it names is wrong.
    """
    client = client_choice(scenario.cluster)
    files = Files(named, variables=scenario.variables, client=client)
    command = _typed_command(line, files)
    if isinstance(command, Followable) and command.endless is not None:
        raise Unsupported(command.endless.text, "Cluster.follow goes on while time passes")
    data = stdin.encode() if isinstance(stdin, str) else stdin
    if isinstance(command, CreateSecretOrConfigCommand) and command.file == STDIN:
        held = hold(command.kind, data)
        return Docker(command=line, payload=held)
    if isinstance(command, UnlockCommand):
        # the key itself is used, and only its fingerprint kept
        held = hold("secret", data, keep_secrets=True)
        return Docker(command=line, payload=held)
    # in quotes: a line may look like a mapping
    document = Document(json.dumps(line, ensure_ascii=False), "command")
    reader = StackReader(document, files)
    reader.use_stdin(data.decode(errors="replace"))
    action = Docker.model_validate(reader.command(line))
    variables = scenario.all_variables
    for use in reader.uses:
        if not use.is_passed_on and use.name in variables and variables[use.name].is_hidden:
            text = f"{use.place} needs the value of {use.name}, which was hidden as a secret"
            raise Unsupported(text, "rename the variable, or name this stack in the scenario")
    if any(problem.is_error for problem in reader.problems):
        raise ScenarioErrors(reader.problems)
    return action
