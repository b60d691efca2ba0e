"""Variables in stack files: `$TAG`, `${TAG:-1}`, `${TAG?message}`, `$$`.

A value that is a variable becomes a number or a boolean where Compose wants one: `${REPLICAS:-3}`.
Keys are left as they are.

Source: docker/cli cli/compose/template, interpolation, and loader/interpolate.go.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from simswarm.docker.compose.model import Path, StackRefusal
from simswarm.docker.compose.yaml import OddMapping
from simswarm.docker.flags import quoted

_NAME = r"[_a-z][_a-z0-9]*(?::?[-?][^}]*)?"
_VARIABLE = re.compile(
    rf"\$(?:(?P<escaped>\$)|(?P<named>{_NAME})|\{{(?P<braced>{_NAME})\}}|)", re.IGNORECASE
)
_OPERATORS = (":-", "-", ":?", "?")
"""In the order in which docker looks for them, wherever they are in the text."""
_TRUE, _FALSE = ("y", "yes", "true", "on"), ("n", "no", "false", "off")
_PASSED_ON = (
    *("environment", "command", "entrypoint", "healthcheck.test", "labels", "deploy.labels"),
    *("logging", "sysctls", "credential_spec", "build"),
)
"""Parts of a service, volume, network, secret or config that are handed on as text, or ignored."""


class _Bad(Exception):
    """A value can't be cast; the text is docker's."""


def _integer(text: str) -> int:
    if re.fullmatch(r"[-+]?[0-9]+", text) is None:
        raise _Bad(f"strconv.Atoi: parsing {quoted(text)}: invalid syntax")
    if not -(2**63) <= int(text[:30]) < 2**63:
        raise _Bad(f"strconv.Atoi: parsing {quoted(text)}: value out of range")
    return int(text)


def _real(text: str) -> float:
    try:
        return float("" if "_" in text or text != text.strip() else text)
    except ValueError:
        raise _Bad(f"strconv.ParseFloat: parsing {quoted(text)}: invalid syntax") from None


def _switch(text: str) -> bool:
    if text.lower() not in _TRUE + _FALSE:
        raise _Bad(f"invalid boolean: {text}")
    return text.lower() in _TRUE


Cast = Callable[[str], Any]
_CASTS: tuple[tuple[Cast, tuple[str, ...]], ...] = (
    (
        _integer,
        (
            *("configs.[].mode", "secrets.[].mode", "healthcheck.retries", "deploy.replicas"),
            *("deploy.update_config.parallelism", "deploy.rollback_config.parallelism"),
            *("deploy.restart_policy.max_attempts", "deploy.placement.max_replicas_per_node"),
            *("ports.[].target", "ports.[].published", "oom_score_adj"),
            *("ulimits.*", "ulimits.*.hard", "ulimits.*.soft"),
        ),
    ),
    (
        _real,
        ("deploy.update_config.max_failure_ratio", "deploy.rollback_config.max_failure_ratio"),
    ),
    (
        _switch,
        (
            *("healthcheck.disable", "privileged", "read_only", "stdin_open", "tty"),
            *("volumes.[].read_only", "volumes.[].volume.nocopy"),
        ),
    ),
)
_SECTIONS = {
    "networks": ("external", "internal", "attachable"),
    **dict.fromkeys(("volumes", "secrets", "configs"), ("external",)),
}
_PATTERNS: dict[tuple[str, ...], Cast] = {
    **{tuple(f"services.*.{path}".split(".")): cast for cast, paths in _CASTS for path in paths},
    **{(key, "*", name): _switch for key, names in _SECTIONS.items() for name in names},
}


class WatchedVariables(Mapping[str, str]):
    """Variables that remember which of them were looked up."""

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


class _Interpolation(NamedTuple):
    """Content without variables, the variables that had no value, and docker's errors."""

    content: Any
    missing: Mapping[str, Path]
    refusals: Mapping[str, StackRefusal]
    """By hint, or else by message."""


def interpolate(content: Any, environment: Mapping[str, str]) -> Any:
    """Replace the variables in a stack file's content.

    Raises:
        StackRefusal: a `$` begins no variable, a required one is missing, or a value can't be cast.
    """
    found = _interpolation(content, environment)
    if found.refusals:
        first, *others = found.refusals.values()
        first.others = tuple(others)
        raise first
    return found.content


def empty_variables(content: Any, environment: Mapping[str, str]) -> dict[str, Path]:
    """Return the variables without a value that no refusal names, each with its first place."""
    found = _interpolation(content, environment)
    return {name: path for name, path in found.missing.items() if _hint(name) not in found.refusals}


class VariableUse(NamedTuple):
    """A place in a stack file that names a variable."""

    name: str
    place: str
    """Such as `services.web.ports`."""
    is_passed_on: bool
    """True if Swarm only hands the value on, as in `environment`. False if it acts on the value: a
    path, a port, a number, a name, an image."""


def variable_uses(value: Any, path: tuple[str, ...] = ()) -> Iterator[VariableUse]:
    """Yield the uses of variables in a stack file's content, except in extensions (`x-…`)."""
    match value:
        # A name without a value in `environment` gets the value of that variable.
        case str() if path[2:] == ("environment",) and not {"=", "$"} & set(value):
            yield VariableUse(value, ".".join(path), is_passed_on=True)
        case None if path[2:-1] == ("environment",):
            yield VariableUse(path[-1], ".".join(path), is_passed_on=True)
        case str():
            for found in _VARIABLE.finditer(value):
                if name := _split(found)[0]:
                    is_passed_on = _is_passed_on(path[2:], is_first=found.start() == 0)
                    yield VariableUse(name, ".".join(path), is_passed_on)
        case Mapping():
            for key, one in value.items():
                is_name = len(path) == 1  # a service may be called x-ray
                if is_name or not str(key).startswith("x-"):
                    yield from variable_uses(one, (*path, str(key)))
        case list():
            for one in value:
                yield from variable_uses(one, path)


def _is_passed_on(keys: tuple[str, ...], *, is_first: bool) -> bool:
    """`keys`: the path below a service, volume etc.; `is_first`: the variable begins its text."""
    if "driver_opts" in keys:
        # These may hold a password, but some give the place of a volume's data, or an MTU.
        option = keys[-1]
        return not (
            option == "type" or option.endswith(".mtu") or (option == "device" and is_first)
        )
    return any(".".join(keys[:length]) in _PASSED_ON for length in (1, 2))


def _split(found: re.Match[str]) -> tuple[str, str, str]:
    """Return a variable's name, its operator and the text after that; all empty for a lone `$`."""
    variable = found["named"] or found["braced"] or ""
    operator = next((one for one in _OPERATORS if one in variable), "")
    return variable.partition(operator) if operator else (variable, "", "")


def _hint(name: str) -> str:
    return f"--env {name}=…, or 'env' in the scenario"


def _interpolation(content: Any, environment: Mapping[str, str]) -> _Interpolation:
    missing: dict[str, Path] = {}
    refusals: dict[str, StackRefusal] = {}

    def replaced(value: Any, path: Path) -> Any:
        if isinstance(value, str) and "$" in value:
            try:
                return _interpolated(value, path, environment, missing)
            except StackRefusal as refusal:
                # the hint names the variable, which may be missing in many places
                refusals.setdefault(refusal.hint or refusal.message, refusal)
        if isinstance(value, dict) and not isinstance(value, OddMapping):
            return {key: replaced(one, (*path, key)) for key, one in value.items()}
        if isinstance(value, list):
            return [replaced(one, (*path, index)) for index, one in enumerate(value)]
        return value

    return _Interpolation(replaced(content, ()), missing, refusals)


def _interpolated(
    text: str, path: Path, environment: Mapping[str, str], missing: dict[str, Path]
) -> Any:
    wrong = hint = ""

    def value(found: re.Match[str]) -> str:
        nonlocal wrong, hint
        if found["escaped"]:
            return "$"
        name, operator, rest = _split(found)
        # like docker's client, which forgets an error when the next variable is right
        wrong = "" if name else text
        known = environment.get(name)
        if known or (known is not None and ":" not in operator):
            return known
        if "?" in operator:
            wrong = f"required variable {name} is missing a value: {rest}"
            hint = _hint(name)
        if name and "-" not in operator:
            missing.setdefault(name, path)
        return rest if "-" in operator else ""

    result = _VARIABLE.sub(value, text)
    place = ".".join("[]" if isinstance(one, int) else one for one in path)
    if wrong:
        raise StackRefusal(
            f"invalid interpolation format for {place}: {quoted(wrong)}; "
            "you may need to escape any $ with another $",
            path,
            hint,
        )
    cast = None if result == text else _cast_at(tuple(place.split(".")))
    if cast is None:
        return result
    try:
        return cast(result)
    except _Bad as error:
        message = f"error while interpolating {place}: failed to cast to expected type: {error}"
        raise StackRefusal(message, path) from None


def _cast_at(place: tuple[str, ...]) -> Cast | None:
    for pattern, cast in _PATTERNS.items():
        if len(pattern) == len(place) and all(
            one in ("*", part) for one, part in zip(pattern, place, strict=True)
        ):
            return cast
    return None
