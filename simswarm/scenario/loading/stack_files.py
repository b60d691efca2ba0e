"""Reads the stacks of scenarios, and reports problems at their places.

`docker stack deploy` would refuse a file with an error; of keys that have no effect there is one
warning of each kind. In a simulation the relative paths of mounts begin at `/stack`, so that a run
is the same in every folder.

Not here: how docker reads a stack file (`loader.py`), where the stacks of a scenario come from
(`scenario/loading/stacks.py`).
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from pydantic import ValidationError

from simswarm.docker.client.local_networks import LOCAL_DRIVERS, NOT_FOR_SERVICES
from simswarm.docker.client.new_networks import check_network, check_ranges
from simswarm.docker.compose.client import NEWEST_CLIENT, client
from simswarm.docker.compose.hints import hint_for
from simswarm.docker.compose.loader import ComposeFile, first_uses, load
from simswarm.docker.compose.model import Config, Purpose, StackRefusal
from simswarm.docker.compose.stack_services import UnknownWord, service_specs
from simswarm.docker.compose.stacks import network_spec, used_networks, with_default_network
from simswarm.docker.compose.variables import VariableUse, empty_variables, variable_uses
from simswarm.docker.compose.yaml import StackDocument
from simswarm.docker.errors import Refusal
from simswarm.docker.values import MAX_REPLICAS
from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.yamltext import Document, Padded, Path
from simswarm.scenario.secrets_configs import Files, LockedFiles, StackFiles
from simswarm.scenario.size_budget import MeteredVariables
from simswarm.swarm.base.errors import InvalidSpec, SimswarmError
from simswarm.swarm.manager.ca.bootstrap import INGRESS, PREDEFINED
from simswarm.swarm.manager.controlapi.networks import validate_network
from simswarm.swarm.manager.controlapi.secrets_configs import validate_secret_or_config
from simswarm.swarm.manager.controlapi.validation import (
    MEMORY_BYTES_MIN,
    NANO_CPUS_MIN,
    validate_service_spec,
)
from simswarm.swarm.model.constraints import parse
from simswarm.swarm.model.secrets_configs import KINDS, SecretOrConfigSpec
from simswarm.swarm.model.specs import Replicated, ReplicatedJob, ServiceSpec

FOLDER = "/stack"
"""The folder of every stack file in simulations."""
LOCKED = "x-simswarm"
"""Holds in a locked scenario what a stack needs beside its first file."""
_SILENT = {
    "depends_on": "Swarm starts services in no order: they must wait for each other themselves",
    "tmpfs": "use volumes: {type: tmpfs, target: /tmp}",
}
"""Keys that docker ignores without a word."""
_REFUSALS = ("E160", "E161", "E164")
_CHOOSE = "set cluster.client: 28 in the scenario, or --client 28 for check and plan"
_RESTART = "docker does use 'restart' where there is no deploy.restart_policy"
_LOGGED = re.compile(r'time="<time>" level=warning msg="(.*)"', re.DOTALL)
_UNDEFINED = re.compile(r'undefined (network|volume|secret|config) "(.*)"', re.DOTALL)


class Source(NamedTuple):
    """A stack file, or a stack within a scenario."""

    document: Document
    content: StackDocument | Mapping[str, Any]
    """The document of a stack file, or the data of a stack that a scenario contains."""
    base: Path = ()
    """The path of the stack in the document."""


class ReadStack(NamedTuple):
    """A stack that has been read."""

    document: Document
    base: Path
    """The path of the stack in the document."""
    content: Mapping[str, Any]
    """The stack for a locked scenario: together with the files that it names."""
    config: Config
    services: tuple[ServiceSpec, ...]
    """Its services as deployed without a stack's name."""
    problems: tuple[Problem, ...]
    sources: tuple[Source, ...] = ()
    """All of its files; `document` is the first."""

    @property
    def has_errors(self) -> bool:
        """True if some of it could not be used."""
        return any(problem.is_error for problem in self.problems)

    def path(self, service: str, *below: str | int) -> Path:
        """Return the path of a part of a service in the document."""
        return (*self.base, "services", service, *below)


def read_stack(sources: Sequence[Source], files: Files, purpose: Purpose = "deploy") -> ReadStack:
    """Read a stack of one or several files, and convert its services.

    Args:
        sources: The files; later ones change what the first says.
        files: The files that it names, and the variables.
        purpose: The command that reads it.
    """
    first = sources[0].content
    is_file = isinstance(first, StackDocument)
    data = first.data if isinstance(first, StackDocument) else first
    version = files.client.name
    if isinstance(data, Mapping) and "version" not in data:
        version = files.client.for_unversioned(is_file=is_file)
    if purpose != "deploy" and client(version).before_23:  # it has no `stack config`
        return _read_as(NEWEST_CLIENT, sources, files, purpose)
    stack = _read_as(version, sources, files, purpose)
    problems = list(stack.problems)
    is_old = client(version).before_28
    if (
        is_old
        and stack.has_errors
        and not _read_as(NEWEST_CLIENT, sources, files, purpose).has_errors
    ):
        hint = f"the client {version} refuses this, 28 doesn't: {_CHOOSE}"
        problems = [one._replace(hint=hint) if one.is_error else one for one in problems]
    return stack._replace(problems=tuple(problems), sources=tuple(sources))


def uses_of_variables(sources: Sequence[Source]) -> list[VariableUse]:
    """Return the uses of variables in a stack's files; none if its locked form is damaged."""
    try:
        given = [one.content for one in _compose_files(sources)[0]]
    except StackRefusal:
        return []
    contents = [one.data if isinstance(one, StackDocument) else one for one in given]
    return [use for content in contents for use in variable_uses(content)]


def _read_as(version: str, sources: Sequence[Source], files: Files, purpose: Purpose) -> ReadStack:
    folder = FOLDER
    if files.real_paths and files.folder is not None:
        folder = str(files.folder.resolve())
    report = _Report(sources, folder)
    config, services = Config(version), tuple[ServiceSpec, ...]()
    content: Mapping[str, Any] = {}
    try:
        given, locked = _compose_files(sources)
        named = StackFiles(files, locked)
        variables = MeteredVariables(files.variables, named.budget)
        if purpose == "deploy":
            report.warn_of_variables(given, version, variables)
        config = load(given, variables, version, named.read, folder, purpose)
        contents = [one.data(client(version)) for one in given]
        content = _lockable(contents, named)
        if purpose != "deploy":
            return ReadStack(sources[0].document, sources[0].base, content, config, (), ())
        report.warn(config, contents)
        if files.default_network:
            config = with_default_network(config)
        services = service_specs(config)
    except StackRefusal as refusal:
        report.refuse(refusal, config)
    report.check_files(config)
    report.check_networks(config, files.client.engine_name)
    for spec in services:
        report.check_service(spec)
    problems = tuple(report.problems)
    return ReadStack(sources[0].document, sources[0].base, content, config, services, problems)


def _compose_files(sources: Sequence[Source]) -> tuple[list[ComposeFile], LockedFiles]:
    """Return the files for docker, and what a locked scenario says about them."""
    files = [ComposeFile(one.document.file, _as_docker(one.content)) for one in sources]
    first = files[0].content
    if not isinstance(first, Mapping) or LOCKED not in first:
        return files, LockedFiles()
    try:
        locked = LockedFiles.model_validate(first[LOCKED])
    except ValidationError:
        raise StackRefusal(f"'{LOCKED}' is not as in a locked scenario", (LOCKED,)) from None
    files[0] = files[0]._replace(content={key: one for key, one in first.items() if key != LOCKED})
    return [*files, *(ComposeFile(files[0].name, one) for one in locked.more)], locked


def _as_docker(value: Any) -> Any:
    """Return data of a scenario as docker would read it from a stack file: 0440 is octal."""
    if isinstance(value, Mapping):
        return {key: _as_docker(one) for key, one in value.items()}
    if isinstance(value, list | tuple):
        return [_as_docker(one) for one in value]
    if isinstance(value, Padded) and re.fullmatch("0[0-7]+", value.text):
        return int(value.text, 8)
    return value


def _lockable(contents: Sequence[Mapping[str, Any]], named: StackFiles) -> Mapping[str, Any]:
    """Return a stack with everything that it needs from files."""
    more = {"files": named.kept, "more": contents[1:]}
    more = {key: one for key, one in more.items() if one}
    return {**contents[0], LOCKED: more} if more else contents[0]


class _Report:
    """The problems of a stack."""

    def __init__(self, sources: Sequence[Source], folder: str) -> None:
        self._sources, self._folder = sources, folder
        self.problems: list[Problem] = []

    def _add(
        self,
        code: str,
        message: str,
        path: Path,
        hint: str = "",
        *,
        file: int = 0,
        key: bool = False,
    ) -> None:
        source = self._sources[min(file, len(self._sources) - 1)]
        words = " ".join(message.replace(f"{self._folder}/", "").split())
        where = (*source.base, *path)
        if not hint and code in _REFUSALS:
            hint = hint_for(words, path)
        self.problems.append(source.document.problem(code, words, where, hint, key=key))

    def refuse(self, refusal: StackRefusal, config: Config) -> None:
        """Report what docker refuses, and the further errors in the file."""
        code = "E161" if isinstance(refusal, UnknownWord) else "E160"
        for one in (refusal, *refusal.others):
            hint = one.hint
            if (undefined := _UNDEFINED.search(one.message)) is not None:
                section = f"{undefined[1]}s"
                suggestion = did_you_mean(undefined[2], dict(getattr(config, section)))
                hint = suggestion or f"declare it under '{section}' of the stack"
            self._add(code, one.message, one.path, hint, file=refusal.file, key=one.is_key)

    def warn(self, config: Config, contents: Sequence[Mapping[str, Any]]) -> None:
        """Report keys without effect, each once."""
        for remark in config.remarks:
            logged = _LOGGED.fullmatch(remark.text)
            hint = _RESTART if "restart" in remark.text else ""
            text = remark.text if logged is None else logged[1]
            self._add("W209", text, remark.path, hint, file=remark.file, key=True)
        for index, content in enumerate(contents):
            for key, path in first_uses(content, _SILENT).items():
                self._add(
                    "W209", f"Swarm ignores '{key}'", path, _SILENT[key], file=index, key=True
                )

    def warn_of_variables(
        self, files: Sequence[ComposeFile], version: str, variables: Mapping[str, str]
    ) -> None:
        """Report variables without a value; they are often the reason why a file is refused."""
        for index, file in enumerate(files):
            try:
                missing = empty_variables(file.data(client(version)), variables)
            except StackRefusal:
                continue  # loading the file reports it
            for name, path in missing.items():
                hint = f"--env {name}=…, 'env' in the scenario, or a default: ${{{name}:-…}}"
                self._add("W212", f"the variable '{name}' is empty", path, hint, file=index)

    def check_files(self, config: Config) -> None:
        """Report secrets and configs that can't be created."""
        for kind in KINDS:
            for key, one in config.secrets if kind == "secret" else config.configs:
                if one.external or one.driver:
                    continue
                try:
                    if one.unreadable:
                        raise InvalidSpec(one.unreadable)
                    validate_secret_or_config(kind, SecretOrConfigSpec(one.name or key, one.data))
                except InvalidSpec as error:
                    self._add("E164", error.message, (f"{kind}s", key))

    def check_networks(self, config: Config, engine: str) -> None:
        """Report networks that can't be created, or that services can't use."""
        for key, network in used_networks(config, None).items():
            if network.external:
                continue
            if network.name in (one.name for one in (INGRESS, *PREDEFINED)):
                message = f"network with name {network.name} already exists"
                self._add("E160", message, ("networks", key, "name"), "add external: true")
                continue
            spec = network_spec(key, network, "stack")
            try:
                check_ranges(spec, engine)
                check_network(spec)
                validate_network(spec)
            except (Refusal, SimswarmError) as error:
                self._add("E160", str(error), ("networks", key), key=True)
                continue
            if network.driver in LOCAL_DRIVERS:
                message = NOT_FOR_SERVICES.format(key)
                self._add("E160", message, ("networks", key, "driver"), "say driver: overlay")

    def check_service(self, spec: ServiceSpec) -> None:
        """Report a service that the swarm refuses, or a simulation."""
        match spec.mode:
            case Replicated(replicas=count) | ReplicatedJob(total_completions=count) if (
                count > MAX_REPLICAS
            ):
                message = f"more than {MAX_REPLICAS:,} replicas of a service are not supported"
                self._add("E105", message, ("services", spec.name, "deploy", "replicas"))
        try:
            validate_service_spec(spec)
        except InvalidSpec as error:
            below = _blame(spec, error.message)
            text = f"the swarm refuses service '{spec.name}': {error.message}"
            self._add("E161", text, ("services", spec.name, *below), key=not below)


def _blame(spec: ServiceSpec, message: str) -> Path:
    """Return the part of a service that was refused; empty: its name."""
    if "constraint expected" in message or message.startswith(("key '", "value '")):
        constraints = spec.task.placement.constraints
        bad = next(number for number, one in enumerate(constraints) if not _is_constraint(one))
        return ("deploy", "placement", "constraints", bad)
    if message.startswith(("invalid memory", "invalid cpu")):
        what = "memory" if "memory" in message else "cpus"
        return ("deploy", "resources", _smallest(spec, what), what)
    for word, path in (
        ("ContainerSpec: image", ("image",)),
        ("valid repository/tag", ("image",)),
        ("duplicate mount", ("volumes",)),
        ("EndpointSpec", ("ports",)),
        ("HealthConfig", ("healthcheck",)),
        ("secret references", ("secrets",)),
        ("config references", ("configs",)),
    ):
        if word in message:
            return path
    return ()


def _smallest(spec: ServiceSpec, what: str) -> str:
    """Return the part with the amount that is too small: the limits or the reservations."""
    reserved = spec.task.reservations
    amount = reserved.memory_bytes if what == "memory" else reserved.nano_cpus
    least = MEMORY_BYTES_MIN if what == "memory" else NANO_CPUS_MIN
    return "reservations" if 0 < amount < least else "limits"


def _is_constraint(text: str) -> bool:
    try:
        parse((text,))
    except InvalidSpec:
        return False
    return True
