"""Reads the variables of stack files that a scenario gives: `env` and `env_file`.

Hiding a value must not change what a stack does, and only its use tells a path from a password that
begins with a slash. So the stacks are first read with the real values, and a variable that looks
like a secret keeps its value if Swarm acts on it (`Environment.for_uses`). Then they are read
again with the other secrets hidden, and what docker refuses of the real values is still an error.
An untrusted stack could choose such a use in order to see the value, so it gets a placeholder
instead (`Environment.mask_uses`).

Not here: which values look like secrets, and the syntax of the files (`model/environment.py`).
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

from pydantic_core import PydanticCustomError

from simswarm.docker import values
from simswarm.docker.client import parse
from simswarm.docker.client.commands.secrets import CreateSecretOrConfigCommand
from simswarm.docker.client.commands.service import CreateCommand, UpdateCommand
from simswarm.docker.compose.variables import VariableUse
from simswarm.docker.flags import BadValue
from simswarm.files.problems import Problem
from simswarm.files.yamltext import Path
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.scenario.model.copy import HIDDEN_PREFIX
from simswarm.scenario.model.environment import (
    BadLine,
    Variable,
    is_password,
    looks_generated,
    parse_env_file,
    read_variable,
)
from simswarm.scenario.model.stack import Stack
from simswarm.scenario.redaction import redact
from simswarm.scenario.text.files import NamedFiles, Unreadable
from simswarm.swarm.base.errors import SimswarmError

Report = Callable[[str, str, Path], Problem]
"""Creates a problem from an error code, a message, and the path of the wrong value."""
_SHORTEST_SECRET = 6
"""Shorter values would match other words of an error message."""


class Environment(NamedTuple):
    """The variables that a scenario gives, and what is wrong with its files of variables."""

    variables: dict[str, Variable]
    problems: list[Problem]
    has_files: bool
    """True if files were read, or the problems say why not."""
    from_files: frozenset[str]
    """The names of the variables that only the files give."""
    remarks: tuple[str, ...] = ()
    """Remarks on variables that look like secrets, and whose values a stack needs."""

    @property
    def values(self) -> dict[str, str]:
        """The values for stack files."""
        return {name: one.value for name, one in self.variables.items()}

    def for_uses(self, uses: Sequence[VariableUse]) -> Environment:
        """Stop treating as secrets the variables whose values Swarm acts on, except passwords."""
        variables, remarks = dict(self.variables), []
        passed_on = {use.name for use in uses if use.is_passed_on}
        needed = {use.name: use.place for use in reversed(uses) if not use.is_passed_on}
        for name, one in self.variables.items():
            if not one.sha256 or name not in needed:
                continue
            if one.is_hidden or is_password(name, one.value, is_passed_on=name in passed_on):
                remarks.append(f"{name} is a password, so {needed[name]} gets only its fingerprint")
            else:
                variables[name] = Variable(one.value)
                remarks.append(
                    f"the value of {name} will be in the run's bundle: its name suggests a secret, "
                    f"but {needed[name]} needs it"
                )
        return self._replace(variables=variables, remarks=tuple(remarks))

    def mask_uses(self, uses: Sequence[VariableUse], named: NamedFiles) -> Environment:
        """Choose placeholders for the secrets whose values Swarm acts on.

        Args:
            uses: The uses of variables in all stacks.
            named: Learns the placeholders, so that it still finds files, and gets the warnings.
        """
        variables = dict(self.variables)
        needed = {use.name: use.place for use in reversed(uses) if not use.is_passed_on}
        for name, variable in self.variables.items():
            if not variable.sha256 or name not in needed:
                continue
            warning = f"{name} looks like a secret, so {needed[name]} gets a placeholder"
            named.warnings[f"{warning}; if it is no secret, end its name with _NAME or _PATH"] = (
                name
            )
            if not variable.is_hidden:
                # A path must stay a path, or a bind mount would become a volume. The prefix keeps
                # a fingerprint of six decimal digits from being accepted as a number.
                root = re.match(r"(\.{0,2}|~)/", variable.value)
                placeholder = f"{root[0] if root else ''}{HIDDEN_PREFIX}{variable.sha256}"
                variables[name] = Variable(variable.value, placeholder)
                named.masked[placeholder] = variable.value
        return self._replace(variables=variables)

    def hidden(self) -> Environment:
        """Replace the values of secrets by their fingerprints."""
        variables = {
            name: Variable(one.sha256 or one.value, one.sha256)
            for name, one in self.variables.items()
        }
        return self._replace(variables=variables)

    def merged(self, hidden: Sequence[Problem], real: Sequence[Problem]) -> list[Problem]:
        """Combine the problems of stacks that were read with secrets hidden, and with real values.

        An error that only the real values cause gets other words, since it may quote them.
        """
        if any(problem.is_error for problem in hidden):
            return [self._explained(problem) for problem in hidden]
        names = " or ".join(name for name, one in self.variables.items() if one.is_hidden)
        message = f"docker refuses this with the value of {names}"
        hint = "look for quotes or {{ in the value; docker's message could give it away"
        refused = [one._replace(message=message, hint=hint) for one in real if one.is_error]
        return [*hidden, *refused]

    def _explained(self, problem: Problem) -> Problem:
        """Add a hint to an error in a stack file that quotes a fingerprint: bundles contain it in
        place of a value that looks secret."""
        marked = _find_marked_variables(problem)
        for name, one in self.variables.items():
            is_cause = one.value in problem.message or (
                HIDDEN_PREFIX in one.value and name in marked
            )
            if problem.is_error and one.is_hidden and is_cause:
                hint = f"'{one.value}' stands for {name}, which looks like a secret: rename it"
                return problem._replace(hint=hint)
        return problem

    def withhold_values(self, problem: Problem) -> Problem:
        """Name the variables that an error is about, instead of quoting their values.

        A value that doesn't fit its place may be an unrecognized secret.
        """
        names = {
            variable.value: f"${{{name:.100}}}"
            for name in _find_marked_variables(problem)
            if (variable := self.variables.get(name))
            and not variable.is_hidden
            and len(variable.value) >= _SHORTEST_SECRET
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


def read_variables(data: Mapping[str, Any], named: NamedFiles, report: Report) -> Environment:
    """Read the variables of a scenario: those of its files, then its own. Nothing is hidden yet.

    Names and values that are no texts are left out; the model refuses them.

    Args:
        data: The scenario's data.
        named: Reads its files.
        report: Makes a problem.
    """
    found: dict[str, Any] = {}
    problems: list[Problem] = []
    files = data.get("env_file")
    names = files if isinstance(files, list) else [files]
    if not all(isinstance(one, str | int | float) for one in names):
        names = []
    for index, name in enumerate(names):
        path: Path = ("env_file", index) if isinstance(files, list) else ("env_file",)
        try:
            found |= parse_env_file(named.text(str(name), "variables"))
        except Unreadable as error:
            problems.append(report("E002", error.reason, path))
        except BadLine as error:
            problems.append(report("E110", f"{name}: {error}", path))
    own = data.get("env")
    own = own if isinstance(own, Mapping) else {}
    from_files = frozenset(found.keys() - own.keys())
    found |= own
    variables: dict[str, Variable] = {}
    public = _object_names(data)
    for name, value in found.items():
        with suppress(PydanticCustomError):
            # `DB_SECRET: pw2` names a secret, and doesn't hold one
            is_name = isinstance(value, str) and value in public
            variable = Variable(value) if is_name else read_variable(name, value, keep_secrets=True)
            is_suspect = named.is_untrusted and not is_name and not variable.sha256
            if is_suspect and looks_generated(name, variable.value):
                variable = Variable(variable.value, redact(name, variable.value.encode()))
            variables[name] = variable
    return Environment(variables, problems, has_files=bool(names), from_files=from_files)


def used_variables(stacks: Iterable[Stack], events: Iterable[Event]) -> set[str]:
    """Return the names of the variables that stacks and events may ask for."""
    used = {name for stack in stacks for name in stack.variables}
    for event in events:
        match event.action:
            case actions.Deploy(stack=stack) | actions.Docker(stack=Stack() as stack):
                used |= stack.variables
            case actions.Docker(parsed=(_, CreateCommand() | UpdateCommand() as command)) as docker:
                used |= _passed_on(command, docker)
    return used


def _passed_on(command: CreateCommand | UpdateCommand, action: actions.Docker) -> set[str]:
    """Return the variables that a command passes on to a service: `--env NAME`, without a value."""
    names: set[str] = set()
    change = command.change if isinstance(command, UpdateCommand) else command.service.settings
    # `add` returns None, which stands for a variable without a value
    change.in_environment(names.add)
    if action.payload is not None:
        with suppress(BadValue):
            values.variables(action.payload.data, names.add)
    return names


def without_variables(scenario: Scenario, unused: Collection[str]) -> Scenario:
    """Return a scenario that has these variables only in memory, so that no bundle gets them."""
    variables = scenario.all_variables
    env = {name: one for name, one in variables.items() if name not in unused}
    others = {name: one for name, one in variables.items() if name in unused}
    origin = replace(scenario.origin, unused_variables=others)
    return scenario.model_copy(update={"env": env}).with_origin(origin)


def _object_names(data: Mapping[str, Any]) -> list[object]:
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
