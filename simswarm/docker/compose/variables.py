"""Interpolates variables in stack files: `$TAG`, `${TAG:-1}`, `${TAG?message}`, `$$`.

An interpolated value such as `${REPLICAS:-3}` is cast to a number or a boolean where Compose
expects that type. Keys are not interpolated.

Source: docker/cli cli/compose/template, interpolation, and loader/interpolate.go.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from simswarm.docker.compose.model import Path, StackRefusal
from simswarm.docker.compose.yaml import NonStringKeyMapping
from simswarm.docker.flags import go_quote
from simswarm.files.problems import ScenarioHint

_NAME = r"[_a-z][_a-z0-9]*(?::?[-?][^}]*)?"
_VARIABLE = re.compile(
    rf"\$(?:(?P<escaped>\$)|(?P<named>{_NAME})|\{{(?P<braced>{_NAME})\}}|)", re.IGNORECASE
)
_OPERATORS = (":-", "-", ":?", "?")
"""The default and error operators, in the order in which Docker searches for them."""
_TRUE = ("y", "yes", "true", "on")
_FALSE = ("n", "no", "false", "off")
_PASSED_ON = (
    "environment", "command", "entrypoint", "healthcheck.test", "labels", "deploy.labels",
    "logging", "sysctls", "credential_spec", "build",
)  # fmt: skip
"""The keys whose values Swarm passes through as opaque strings, or ignores."""


class _CastError(Exception):
    """The error for a value that cannot be cast to its type, with Docker's message."""


def _cast_integer(text: str) -> int:
    if re.fullmatch(r"[-+]?[0-9]+", text) is None:
        raise _CastError(f"strconv.Atoi: parsing {go_quote(text)}: invalid syntax")
    if not -(2**63) <= int(text[:30]) < 2**63:
        raise _CastError(f"strconv.Atoi: parsing {go_quote(text)}: value out of range")
    return int(text)


def _cast_float(text: str) -> float:
    try:
        return float("" if "_" in text or text != text.strip() else text)
    except ValueError:
        raise _CastError(f"strconv.ParseFloat: parsing {go_quote(text)}: invalid syntax") from None


def _cast_bool(text: str) -> bool:
    if text.lower() not in _TRUE + _FALSE:
        raise _CastError(f"invalid boolean: {text}")
    return text.lower() in _TRUE


Cast = Callable[[str], Any]
_CASTS: tuple[tuple[Cast, tuple[str, ...]], ...] = (
    (
        _cast_integer,
        (
            "configs.[].mode", "secrets.[].mode", "healthcheck.retries", "deploy.replicas",
            "deploy.update_config.parallelism", "deploy.rollback_config.parallelism",
            "deploy.restart_policy.max_attempts", "deploy.placement.max_replicas_per_node",
            "ports.[].target", "ports.[].published", "oom_score_adj",
            "ulimits.*", "ulimits.*.hard", "ulimits.*.soft",
        ),
    ),
    (
        _cast_float,
        ("deploy.update_config.max_failure_ratio", "deploy.rollback_config.max_failure_ratio"),
    ),
    (
        _cast_bool,
        (
            "healthcheck.disable", "privileged", "read_only", "stdin_open", "tty",
            "volumes.[].read_only", "volumes.[].volume.nocopy",
        ),
    ),
)  # fmt: skip
_SECTIONS = {
    "networks": ("external", "internal", "attachable"),
    **dict.fromkeys(("volumes", "secrets", "configs"), ("external",)),
}
_PATTERNS: dict[tuple[str, ...], Cast] = {
    **{tuple(f"services.*.{path}".split(".")): cast for cast, paths in _CASTS for path in paths},
    **{(key, "*", name): _cast_bool for key, names in _SECTIONS.items() for name in names},
}


class TrackedVariables(Mapping[str, str]):
    """A mapping of variables that records which names were looked up."""

    def __init__(self, values: Mapping[str, str]) -> None:
        self._values = values
        self.used: set[str] = set()

    def __getitem__(self, name: str) -> str:
        self.used.add(name)
        return self._values[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._values)

    def __len__(self) -> int:
        return len(self._values)


class MissingVariable(StackRefusal):
    """The error for a required variable (`${NAME:?}`) that has no value."""

    def __init__(self, message: str, path: Path, variable: str) -> None:
        super().__init__(
            message, path, ScenarioHint(f"--env {variable}=…, or 'env' in the scenario")
        )
        self.variable = variable


class _Interpolation(NamedTuple):
    """The result of interpolation: the new content, the unset variables, and the errors."""

    content: Any
    missing: Mapping[str, Path]
    refusals: Mapping[str, StackRefusal]
    """The errors, by the name of the missing variable if there is one, and else by message."""


def interpolate(content: Any, environment: Mapping[str, str]) -> Any:
    """Replace the variables in a stack file's content.

    Raises:
        StackRefusal: A `$` is malformed, a required variable is unset, or a cast fails.
    """
    result = _interpolate_document(content, environment)
    if result.refusals:
        first, *others = result.refusals.values()
        first.others = tuple(others)
        raise first
    return result.content


def find_empty_variables(content: Any, environment: Mapping[str, str]) -> dict[str, Path]:
    """Return the variables that silently expand to nothing, with the path of their first use."""
    result = _interpolate_document(content, environment)
    return {name: path for name, path in result.missing.items() if name not in result.refusals}


def list_unset_variables(text: str, environment: Mapping[str, str]) -> list[str]:
    """Return the variables in a string that have neither a value nor a default."""
    names = (_get_unset_name(match, environment) for match in _VARIABLE.finditer(text))
    return [name for name in names if name is not None]


def replace_unset_variables(
    text: str, environment: Mapping[str, str], choose: Callable[[str], str]
) -> str:
    """Replace each variable that has neither a value nor a default with `choose(name)`.

    All other variables, and `$$`, are left for `interpolate`.
    """

    def replace_match(match: re.Match[str]) -> str:
        name = _get_unset_name(match, environment)
        if name is not None:
            return choose(name)
        # Without braces, the name would run into a replacement that follows it.
        return f"${{{match['named']}}}" if match["named"] else match[0]

    return _VARIABLE.sub(replace_match, text)


def _get_unset_name(match: re.Match[str], environment: Mapping[str, str]) -> str | None:
    name, operator, _ = _split_variable_reference(match)
    is_unset = name and "-" not in operator and name not in environment
    return name if is_unset else None


class VariableUse(NamedTuple):
    """A reference to a variable in a stack file."""

    name: str
    place: str
    """The dotted path of the reference, such as `services.web.ports`."""
    is_passed_on: bool
    """True if Swarm only passes the value through, as in `environment`.

    False if Swarm interprets it, as it does with paths, ports, numbers, names and images.
    """


def find_variable_uses(value: Any, path: tuple[str, ...] = ()) -> Iterator[VariableUse]:
    """Yield the uses of variables in a stack file's content, except in extensions (`x-…`)."""
    match value:
        # A name without a value in `environment` gets the value of that variable.
        case str() if path[2:] == ("environment",) and not {"=", "$"} & set(value):
            yield VariableUse(value, ".".join(path), is_passed_on=True)
        case None if path[2:-1] == ("environment",):
            yield VariableUse(path[-1], ".".join(path), is_passed_on=True)
        case str():
            for match in _VARIABLE.finditer(value):
                if name := _split_variable_reference(match)[0]:
                    is_passed_on = is_opaque_to_swarm(path[2:], is_first=match.start() == 0)
                    yield VariableUse(name, ".".join(path), is_passed_on)
        case Mapping():
            for key, item in value.items():
                is_name = len(path) == 1  # a service may be called x-ray
                if is_name or not str(key).startswith("x-"):
                    yield from find_variable_uses(item, (*path, str(key)))
        case list():
            for item in value:
                yield from find_variable_uses(item, path)


def is_opaque_to_swarm(keys: tuple[str, ...], *, is_first: bool) -> bool:
    """Return True if Swarm passes the value through without interpreting it.

    `keys` is the path below a service, volume etc. `is_first` is True if the value begins with the
    variable.
    """
    if "driver_opts" in keys:
        # These may hold a password, but some give the location of a volume's data, or an MTU.
        option = keys[-1]
        return not (
            option == "type" or option.endswith(".mtu") or (option == "device" and is_first)
        )
    return any(".".join(keys[:length]) in _PASSED_ON for length in (1, 2))


class Segment(NamedTuple):
    """Literal text of a stack file's string, or one reference to a variable."""

    text: str
    """The interpolated text."""
    variable: str = ""
    source: str = ""
    """The reference as it is written."""
    is_default: bool = False
    """True if `text` is the default that the reference states."""


def split_references(
    text: str, environment: Mapping[str, str], *, uses_defaults: bool = False
) -> list[Segment]:
    """Split a string into literal text and references, which alternate.

    With `uses_defaults`, a default also replaces a variable that has a value.
    """
    segments = []
    position = 0
    for match in _VARIABLE.finditer(text):
        name, operator, rest = _split_variable_reference(match)
        if name:
            value = environment.get(name, "")
            is_default = "-" in operator and (uses_defaults or not value)
            segments.append(Segment(text[position : match.start()].replace("$$", "$")))
            segments.append(Segment(rest if is_default else value, name, match[0], is_default))
            position = match.end()
    return [*segments, Segment(text[position:].replace("$$", "$"))]


def _split_variable_reference(match: re.Match[str]) -> tuple[str, str, str]:
    """Return a variable's name, its operator and the text after that; all empty for a lone `$`."""
    variable = match["named"] or match["braced"] or ""
    operator = next((candidate for candidate in _OPERATORS if candidate in variable), "")
    return variable.partition(operator) if operator else (variable, "", "")


def _interpolate_document(content: Any, environment: Mapping[str, str]) -> _Interpolation:
    missing: dict[str, Path] = {}
    refusals: dict[str, StackRefusal] = {}

    def interpolate_value(value: Any, path: Path) -> Any:
        if isinstance(value, str) and "$" in value:
            try:
                return _interpolate_string(value, path, environment, missing)
            except StackRefusal as refusal:
                # A required variable may be missing in many places.
                name = refusal.variable if isinstance(refusal, MissingVariable) else ""
                refusals.setdefault(name or refusal.message, refusal)
        if isinstance(value, dict) and not isinstance(value, NonStringKeyMapping):
            return {key: interpolate_value(item, (*path, key)) for key, item in value.items()}
        if isinstance(value, list):
            return [interpolate_value(item, (*path, index)) for index, item in enumerate(value)]
        return value

    return _Interpolation(interpolate_value(content, ()), missing, refusals)


def _interpolate_string(
    text: str, path: Path, environment: Mapping[str, str], missing: dict[str, Path]
) -> Any:
    problem = required = ""

    def value(match: re.Match[str]) -> str:
        nonlocal problem, required
        if match["escaped"]:
            return "$"
        name, operator, rest = _split_variable_reference(match)
        # like docker's client, which discards an error if a later variable is valid
        problem = "" if name else text
        known = environment.get(name)
        if known or (known is not None and ":" not in operator):
            return known
        if "?" in operator:
            problem = f"required variable {name} is missing a value: {rest}"
            required = name
        if name and "-" not in operator:
            missing.setdefault(name, path)
        return rest if "-" in operator else ""

    result = _VARIABLE.sub(value, text)
    place = ".".join("[]" if isinstance(part, int) else part for part in path)
    if problem:
        message = (
            f"invalid interpolation format for {place}: {go_quote(problem)}; "
            "you may need to escape any $ with another $"
        )
        raise MissingVariable(message, path, required) if required else StackRefusal(message, path)
    cast = None if result == text else _find_cast_for_path(tuple(place.split(".")))
    if cast is None:
        return result
    try:
        return cast(result)
    except _CastError as error:
        message = f"error while interpolating {place}: failed to cast to expected type: {error}"
        raise StackRefusal(message, path) from None


def _find_cast_for_path(place: tuple[str, ...]) -> Cast | None:
    for pattern, cast in _PATTERNS.items():
        if len(pattern) == len(place) and all(
            expected in ("*", part) for expected, part in zip(pattern, place, strict=True)
        ):
            return cast
    return None
