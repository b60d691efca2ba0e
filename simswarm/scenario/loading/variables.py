"""Loads the variables that a scenario provides to its stack files through `env` and `env_file`.

Redacting a value must not change a stack's behavior, and only a variable's use distinguishes a path
from a password that begins with a slash. The stacks are therefore first read with the real values,
and a variable that looks like a secret keeps its value if Swarm acts on it
(`Environment.reveal_required_values`). The stacks are then read again with the other secrets
redacted; errors caused by the real values are still reported. An untrusted stack could choose such
a use or error in order to see the value, so it is only read with fingerprints and placeholders
(`Environment.assign_secret_placeholders`).

Secrets are detected in `model/environment.py`, and env files are parsed in `text/env_files.py`.
"""

from __future__ import annotations

import re
from collections import ChainMap
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple

from pydantic_core import PydanticCustomError

from simswarm.docker import values
from simswarm.docker.client import parse
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.docker.compose.model import StackRefusal
from simswarm.docker.compose.variables import (
    VariableUse,
    find_variable_uses,
    interpolate,
    list_unset_variables,
)
from simswarm.docker.flags import BadValue
from simswarm.files.problems import Problem, did_you_mean
from simswarm.files.secret_values import MIN_SECRET_LENGTH, is_password, looks_like_generated_secret
from simswarm.files.yamltext import Path
from simswarm.scenario.empty_addresses import Values, find_lacking_host
from simswarm.scenario.host_names import hash_host_names
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.environment import Variable, read_variable
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.redaction import redact
from simswarm.scenario.secret_key import HIDDEN_PREFIX
from simswarm.scenario.text.env_files import (
    Assignment,
    EnvFileSyntaxError,
    FileValue,
    parse_env_file,
)
from simswarm.scenario.text.files import NamedFiles, UnreadableFileError
from simswarm.swarm.base.errors import SimswarmError

MAX_EXPANSION = 10_000_000
"""The most characters that the references of env files may add; each line can double them."""
_ADDRESS = re.compile(r"(?P<scheme>https?://)?(?P<host>[\w.-]+)(:[0-9]{1,5})?(/[a-z/_-]*)?")
Report = Callable[[str, str, Path], Problem]
"""Creates a problem from an error code, a message, and the path of the wrong value."""


class Environment(NamedTuple):
    """A scenario's variables, and the problems found in its env files."""

    variables: dict[str, Variable]
    problems: list[Problem]
    has_files: bool
    """True if the scenario lists env files. Failures to read them are in `problems`."""
    from_files: frozenset[str]
    """The names of the variables that are defined only in env files."""
    remarks: tuple[str, ...] = ()
    """Notes for the user about variables that look like secrets but are needed to deploy a stack.
    """
    included: frozenset[str] = frozenset()
    """The names of the scenario's variables that are part of an env file's values."""
    empty: tuple[str, ...] = ()
    """The names that env files refer to, but that have no value there."""

    @property
    def lacking(self) -> dict[str, str]:
        """The `unset` of each variable that has one."""
        return {name: variable.unset for name, variable in self.variables.items() if variable.unset}

    @property
    def values(self) -> dict[str, str]:
        """The variables' values by name, for interpolation into stack files."""
        return {name: variable.value for name, variable in self.variables.items()}

    def reveal_addresses(self, names: Collection[str]) -> Environment:
        """Return a copy in which a service's address, as in `AUTH=door:3000`, is no secret."""
        variables = dict(self.variables)
        for name, variable in self.variables.items():
            if variable.sha256 and (found := _ADDRESS.fullmatch(variable.value)):
                address = f"{found['host']}:80" if found["scheme"] else variable.value
                if found["host"].lower() in names and hash_host_names(name, address, names):
                    variables[name] = Variable(variable.value, unset=variable.unset)
        return self._replace(variables=variables)

    def reveal_required_values(self, uses: Sequence[VariableUse]) -> Environment:
        """Return a copy in which the variables that the simulation depends on are not redacted.

        This applies to variables that look like secrets, but whose values Swarm itself interprets
        instead of passing them to a container. Passwords remain redacted.
        """
        variables = dict(self.variables)
        remarks = []
        passed_on = {use.name for use in uses if use.is_passed_on}
        needed = {use.name: use.place for use in reversed(uses) if not use.is_passed_on}
        for name, variable in self.variables.items():
            if not variable.sha256 or name not in needed:
                continue
            if variable.is_hidden or is_password(
                name, variable.value, is_passed_on=name in passed_on
            ):
                remarks.append(f"{name} is a password, so {needed[name]} gets only its fingerprint")
            else:
                variables[name] = Variable(variable.value, unset=variable.unset)
                remarks.append(
                    f"the value of {name} will be in the run's bundle: its name suggests a secret, "
                    f"but {needed[name]} needs it"
                )
        return self._replace(variables=variables, remarks=tuple(remarks))

    def assign_secret_placeholders(
        self, uses: Sequence[VariableUse], named: NamedFiles
    ) -> Environment:
        """Choose placeholders for the secrets whose values Swarm acts on.

        Args:
            uses: The uses of variables in all stacks.
            named: The file reader, which receives the warnings, and the placeholders so that it
                can still resolve paths.
        """
        variables = dict(self.variables)
        needed = {use.name: use.place for use in reversed(uses) if not use.is_passed_on}
        for name, variable in self.variables.items():
            if not variable.sha256 or name not in needed:
                continue
            warning = f"{name} looks like a secret, so {needed[name]} gets a placeholder"
            hint = "if it is not a secret, end its name with _NAME or _PATH"
            named.warnings[f"{warning}; {hint}"] = name
            if not variable.is_hidden:
                # A path must stay a path, or a bind mount would become a volume. The prefix keeps
                # a fingerprint of six decimal digits from being accepted as a number.
                root = re.match(r"(\.{0,2}|~)/", variable.value)
                placeholder = f"{root[0] if root else ''}{HIDDEN_PREFIX}{variable.sha256}"
                variables[name] = Variable(variable.value, placeholder, variable.unset)
                named.masked[placeholder] = variable.value
        return self._replace(variables=variables)

    def redact_secrets(self) -> Environment:
        """Return a copy in which each secret value is replaced by its fingerprint."""
        variables = {
            name: Variable(variable.sha256 or variable.value, variable.sha256, variable.unset)
            for name, variable in self.variables.items()
        }
        return self._replace(variables=variables)

    def merge_problems(self, hidden: Sequence[Problem], real: Sequence[Problem]) -> list[Problem]:
        """Combine the problems found with redacted secrets and with their real values.

        An error that only the real values cause gets a generic message, because it may quote them.
        """
        if any(problem.is_error for problem in hidden):
            return [self._add_redaction_hint(problem) for problem in hidden]
        names = " or ".join(name for name, variable in self.variables.items() if variable.is_hidden)
        message = f"docker refuses this setting because of the value of {names}"
        hint = "look for quotes or {{ in the value; docker's message could leak the secret"
        refused = [
            problem._replace(message=message, hint=hint) for problem in real if problem.is_error
        ]
        return [*hidden, *refused]

    def _add_redaction_hint(self, problem: Problem) -> Problem:
        """Add a hint to an error that is caused by the fingerprint of a redacted variable."""
        marked = _find_marked_variables(problem)
        for name, variable in self.variables.items():
            is_cause = variable.value in problem.message or (
                HIDDEN_PREFIX in variable.value and name in marked
            )
            if problem.is_error and variable.is_hidden and is_cause:
                hint = f"'{variable.value}' stands for {name}, which looks like a secret: rename it"
                return problem._replace(hint=hint)
        return problem

    def redact_variable_values(self, problem: Problem) -> Problem:
        """Replace variable values in an error message with `${NAME}`, to avoid leaking secrets.

        A value that causes an error may be an unrecognized secret.
        """
        names = {
            variable.value: f"${{{name:.100}}}"
            for name in _find_marked_variables(problem)
            if (variable := self.variables.get(name))
            and not variable.is_hidden
            and len(variable.value) >= MIN_SECRET_LENGTH
        }
        if not names:
            return problem
        # One pass, because a name may contain the value of another variable.
        pattern = re.compile("|".join(map(re.escape, sorted(names, key=len, reverse=True))))
        message, hint = (
            pattern.sub(lambda found: names[found[0]], text)
            for text in (problem.message, problem.hint)
        )
        return problem._replace(message=message, hint=hint)


def _find_marked_variables(problem: Problem) -> list[str]:
    line = problem.excerpt[-1][1] if problem.excerpt else ""
    return list(
        dict.fromkeys(re.findall(r"\$\{?(\w+)", line[problem.column - 1 :][: problem.length]))
    )


def read_variables(
    data: Mapping[str, Any],
    named: NamedFiles,
    report: Report,
    *,
    scope: str = "variable",
    is_as_stored: bool = False,
) -> Environment:
    """Read a scenario's variables from its env files and then from `env`, without redaction.

    Invalid names and values are skipped here, and reported by model validation.

    Args:
        data: The scenario's data.
        named: The reader for the scenario's files.
        report: A factory for problems.
        scope: The source of the variables, for `NamedFiles.choose_key`.
        is_as_stored: True to keep readable what an earlier release has stored under `env`.
    """
    problems: list[Problem] = []
    lines: list[tuple[Path, Assignment]] = []
    files = data.get("env_file")
    names = files if isinstance(files, list) else [files]
    if not all(isinstance(file, str | int | float) for file in names):
        names = []
    for index, name in enumerate(names):
        path: Path = ("env_file", index) if isinstance(files, list) else ("env_file",)
        try:
            lines += [(path, line) for line in parse_env_file(named.text(str(name), "variables"))]
        except UnreadableFileError as error:
            problems.append(report("E002", error.reason, path))
        except EnvFileSyntaxError as error:
            problems.append(report("E110", f"{name}: {error}", path))
    own = data.get("env")
    own = own if isinstance(own, Mapping) else {}
    reader = _VariableReader(_list_secret_and_config_names(data), named, report, problems, scope)
    written = {}
    for name, value in own.items():
        with suppress(PydanticCustomError):
            is_kept = is_as_stored and isinstance(value, str)
            written[name] = Variable(value) if is_kept else reader.read(name, value)
    option = next((value for value in own.values() if isinstance(value, FileValue)), FileValue(()))
    later = [(("env", line.name), line) for line in option.lines]
    # The scenario's files and those of `--env-file` may each refer to the other's variables.
    preview = replace(reader, problems=[], included=set(), empty=[]).expand(later, written)
    variables = reader.expand(lines, preview | written) | written
    expanded = reader.expand(later, variables)
    variables |= {name: expanded[name] for name in own if isinstance(own[name], FileValue)}
    from_files = frozenset(variables.keys() - own.keys())
    included = frozenset(reader.included)
    return Environment(
        variables, problems, bool(names), from_files, included=included, empty=tuple(reader.empty)
    )


@dataclass(slots=True)
class _VariableReader:
    """Determines the values of variables, and which of them are secret."""

    public: Collection[object]
    """The names of secrets and configs: `DB_SECRET: pw2` names a secret, and doesn't hold one."""
    named: NamedFiles
    report: Report
    problems: list[Problem]
    scope: str
    included: set[str] = field(default_factory=set)
    """The names that env files refer to without having set them."""
    empty: list[str] = field(default_factory=list)
    """Those of these names that had no value."""

    def read(self, name: str, value: object, *, includes_secret: bool = False) -> Variable:
        if isinstance(value, str) and value in self.public:
            return Variable(value)
        key = self.named.choose_key(f"{self.scope} {name}")
        variable = read_variable(name, value, key, keep_secrets=True)
        is_suspect = self.named.is_untrusted and looks_like_generated_secret(name, variable.value)
        if (is_suspect or includes_secret) and not variable.sha256:
            digits = redact(name, variable.value.encode(), key)
            return Variable(variable.value, digits, variable.unset)
        return variable

    def expand(
        self, lines: Iterable[tuple[Path, Assignment]], others: Mapping[str, Variable]
    ) -> dict[str, Variable]:
        """Return the variables of env files. A name refers to an earlier line, or to `others`."""
        variables: dict[str, Variable] = {}
        known = ChainMap(variables, dict(others))
        length = 0
        for path, (name, template) in lines:
            names = [use.name for use in find_variable_uses(template)]
            self.included.update(used for used in names if used not in variables)
            values = {used: known[used].value for used in names if used in known}
            length += sum(len(values.get(used, "")) for used in names)
            if length > MAX_EXPANSION:
                message = f"the references expand to more than {MAX_EXPANSION:,} characters"
                self.problems.append(self.report("E110", f"{name}: {message}", path))
                values = {}
            empty = list_unset_variables(template, values)
            self.empty += empty
            for unset in empty:
                message = f"the variable '{unset}' is empty in the value of {name}"
                self.problems.append(self.report("W212", message, path))
            lacking = {used: known[used].unset for used in values if known[used].unset}
            cause = next(iter((*empty, *lacking.values())), None)
            try:
                value = interpolate({name: template}, values)[name]
                if value and cause:
                    cause = find_lacking_host(name, template, Values(values, lacking))
            except StackRefusal as refusal:  # `${NAME:?}`; Docker's message has no value.
                self.problems.append(self.report("E160", refusal.message, path))
                value = ""
            includes_secret = any(known[used].sha256 for used in values)
            variable = self.read(name, value, includes_secret=includes_secret)
            variables[name] = Variable(variable.value, variable.sha256, cause or "")
        return variables


def find_used_variables(stacks: Iterable[Stack], events: Iterable[Event]) -> set[str]:
    """Return the names of the scenario's variables that stacks and events may reference."""
    used = {name for stack in stacks for name in stack.variables}
    for event in events:
        match event.action:
            case actions.Deploy(stack=stack):
                used |= stack.variables
            case actions.Docker() as docker:
                used |= find_command_variables(docker) - docker.env.keys()
    return used


def describe_unused_variable(name: str, used: Iterable[str]) -> str:
    """Return a warning that a variable has no effect, with a similar name from `used`."""
    warning = f"no stack or command uses the variable '{name}', so its value has no effect"
    hint = did_you_mean(name, sorted(used))
    return f"{warning}: {hint}" if hint else warning


def find_command_variables(action: actions.Docker) -> frozenset[str]:
    """Return the names of the variables that a docker command may read."""
    match action:
        case actions.Docker(stack=Stack() as stack):
            return stack.variables
        case actions.Docker(parsed=(_, CreateCommand() | UpdateCommand() as command)):
            return frozenset(_find_passed_variables(command, action))
    return frozenset()


def _find_passed_variables(
    command: CreateCommand | UpdateCommand, action: actions.Docker
) -> set[str]:
    """Return the variables that a command passes on to a service: `--env NAME`, without a value."""
    names: set[str] = set()
    change = command.change if isinstance(command, UpdateCommand) else command.service.settings
    # `add` returns None, which stands for a variable without a value
    change.fill_from_client_environment(names.add)
    if action.payload is not None:
        with suppress(BadValue):
            values.parse_env_file(action.payload.data, names.add)
    return names


def exclude_unused_variables(scenario: Scenario, unused: Collection[str]) -> Scenario:
    """Return a copy of the scenario whose `unused` variables are excluded from serialization.

    The variables remain available in memory, but are not written to bundles.
    """
    variables = scenario.all_variables
    env = {name: variable for name, variable in variables.items() if name not in unused}
    others = {name: variable for name, variable in variables.items() if name in unused}
    origin = replace(scenario.origin, unused_variables=others)
    return scenario.model_copy(update={"env": env}).with_origin(origin)


def _list_secret_and_config_names(data: Mapping[str, Any]) -> list[object]:
    """Return the names of the secrets and configs that exist, or that commands create."""
    names: list[object] = []
    match data:
        case {"cluster": {"existing": {**existing}}}:
            for value in (existing.get("secrets"), existing.get("configs")):
                names += value if isinstance(value, list | tuple) else [value]
    events = data.get("events")
    for event in events if isinstance(events, list) else ():
        match event:
            case {"docker": str(line) | {"command": str(line)}}:
                with suppress(SimswarmError):
                    if isinstance(command := parse(line).command, CreateSecretOrConfigCommand):
                        names.append(command.name)
    return names
