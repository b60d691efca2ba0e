"""Parses and applies the paths by which `--set` and a sweep's grid override scenario values.

    cluster.managers            a nested key
    events.noise.link.loss      an item of a list: by id, name or index
    images["shop/web:1"].pull   a key with dots in it

The YAML data is changed before it is checked, so a wrong value gets the same error as in the file.

Invariant: the caller's data is never changed; the parts along the path are copied.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from simswarm.files.problems import ScenarioErrors, did_you_mean
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.grammar.forms import describe_value
from simswarm.swarm.base.values import Value

_STEP = re.compile(r"""\.?(?:\[\s*(?:"([^"]*)"|'([^']*)'|(\d{1,6}))\s*\]|([^.\[\]]+))""")
_LATER_FILES = ("x-simswarm", "more")
"""The path at which a locked stack keeps the files that override its first file."""
_SECTIONS = ("networks", "volumes", "secrets", "configs")
_LISTS_OF_PAIRS = ("environment", "labels", "networks", "sysctls")
"""The keys of a service that Compose accepts as a list or as a mapping."""


class SettingPathError(ValueError):
    """An invalid path or setting.

    `hint` suggests a correction, and `where` is the path of a value that may be a short form.
    """

    def __init__(self, message: str, hint: str = "", where: Path = ()) -> None:
        super().__init__(message)
        self.message = message
        self.hint = hint
        self.where = where


class FlagValue(Value, frozen=True):
    """A value from an option other than `--set`, with its origin for error messages."""

    value: Any
    flag: str
    text: str
    file: str = ""
    """The env file that the value comes from, relative to the current directory."""


def parse_setting(text: str) -> tuple[str, Any]:
    """Parse `PATH=VALUE`. The value is YAML, such as a number, a string, `[a, b]` or `{loss: 5%}`.

    Raises:
        SettingPathError: The `=` is missing, or the value is not valid YAML.
    """
    path, equals, value = text.partition("=")
    if not equals or not path.strip():
        raise SettingPathError(
            f"'{text}' is not of the form PATH=VALUE", "such as cluster.managers=5"
        )
    try:
        return path.strip(), Document(value, "--set").data
    except ScenarioErrors:
        raise SettingPathError(
            f"the value of {path.strip()} is not valid YAML", "quote it"
        ) from None


def format_path_segment(key: str) -> str:
    """Format a key as a segment of a `--set` path: `.key`, or `["a.b"]` if it contains a dot."""
    return f'["{key}"]' if "." in key else f".{key}"


def split_path(path: str) -> list[str]:
    """Split a path into keys and indexes."""
    segments: list[str] = []
    position = 0
    while position < len(path):
        match = _STEP.match(path, position)
        if match is None:
            raise SettingPathError(
                f"'{path}' is not a valid path", "such as events.noise.link.loss"
            )
        segments.append(next(group for group in match.groups() if group is not None))
        position = match.end()
    if not segments:
        raise SettingPathError("the path is empty", "such as cluster.managers")
    return segments


def find_equivalent_path(path: str, candidates: Sequence[str]) -> str | None:
    """Return the candidate that differs from `path` at most in brackets and quotes, or None."""
    if path in candidates:
        return path
    try:
        dotted = {".".join(split_path(candidate)): candidate for candidate in candidates}
        return dotted.get(".".join(split_path(path)))
    except SettingPathError:
        return None


def set_value_at_path(data: Any, path: str, value: Any) -> tuple[Any, Path]:
    """Return a copy of `data` with the value at `path` replaced.

    Returns:
        The changed data, and the resolved path that was set.

    Raises:
        SettingPathError: The path is malformed, or can't be resolved in the data.
    """
    return _set_nested_value(data, split_path(path), value, ())


def resolve_path(data: Any, path: str) -> Path:
    """Return the place in `data` that a path names, which is the same for all its spellings."""
    segments = split_path(path)
    # The last segments may lead into a short form, which has no keys yet.
    for count in range(len(segments), 0, -1):
        with suppress(SettingPathError):
            return (*_set_nested_value(data, segments[:count], None, ())[1], *segments[count:])
    return tuple(segments)


def expand_value_at_path(data: Any, locked: Any, where: Path) -> Any:
    """Return a copy of `data` with the value at `where` taken from its `locked` form."""
    if where[0] == "events":
        where = where[:3]  # the short form of an action may have other keys than its full form
    value = _get_nested_value(locked, where)
    if value is None:
        return data
    return _set_nested_value(data, list(map(str, where)), value, ())[0]


def _get_nested_value(data: Any, path: Sequence[str | int]) -> Any:
    """Return the value at a path, or None if there is none."""
    for step in path:
        if isinstance(data, list | tuple):
            data = {str(index): item for index, item in enumerate(data)}
        data = data.get(str(step)) if isinstance(data, Mapping) else None
    return data


def _set_in_stack(
    stack: Mapping[str, Any], rest: list[str], value: Any, prefix: Path
) -> tuple[Any, Path]:
    """Set a value so that a stack has it after Docker has merged the stack's files.

    The merge drops a later file's zero and appends its list, so only one file keeps the path.

    Raises:
        SettingPathError: The stack has no such service, or the path names an item of a merged list.
    """
    more = _get_nested_value(stack, _LATER_FILES)
    files = [stack, *(more if isinstance(more, list) else ())]
    sections = [_get_nested_value(file, rest[:1]) for file in files]
    names = {name: None for section in sections if isinstance(section, Mapping) for name in section}
    name, below = _find_longest_matching_key(names, rest[1:] or [""])
    if rest[0] == "services" and below and name not in names:
        hint = did_you_mean(name, list(names)) or "to add a service, set it to {image: …}"
        raise SettingPathError(f"the stack has no service '{name}'", hint, prefix)
    holders = [i for i, part in enumerate(sections) if isinstance(part, Mapping) and name in part]
    in_lists = [i for i, file in enumerate(files) if _leads_into_list(file, rest)]
    if len(in_lists) > 1:
        message = f"several files of the stack have the list in '{'.'.join(rest)}'"
        raise SettingPathError(message, "set the whole list")
    if in_lists or not below:
        targets = in_lists or holders[:1] or [0]
    elif rest[0] != "services":
        targets = holders[-1:] or [0]  # A later file replaces a network or a volume as a whole.
    else:
        # A later file's `env_file` or logging driver can displace what an earlier file sets.
        targets = holders if below[1:] and below[0] in ("environment", "logging") else holders[:1]
    for index, file in enumerate(files):
        if index in targets:
            place = (*prefix, *_LATER_FILES, index - 1) if index else prefix
            files[index], resolved = _set_key(file, rest, value, place)
        else:
            files[index] = _remove_nested_value(file, rest)
    first, *later = files
    return _set_key(first, list(_LATER_FILES), later, prefix)[0] if later else first, resolved


def _convert_to_mapping(data: Any, step: str, key: object) -> Any:
    """Convert a list such as `environment: [A=1]` to a mapping, if the next step is a name."""
    if isinstance(data, list) and key in _LISTS_OF_PAIRS and not step.isdecimal():
        pairs = (str(item).partition("=") for item in data)
        return {name: value if equals else None for name, equals, value in pairs}
    return data


def _leads_into_list(data: Any, rest: list[str], key: str = "") -> bool:
    data = _convert_to_mapping(data, rest[0], key)
    if not isinstance(data, Mapping):
        return isinstance(data, list)
    key, rest = _find_longest_matching_key(data, rest)
    return bool(rest) and _leads_into_list(data.get(key), rest, key)


def _remove_nested_value(data: Any, rest: list[str], key: str = "") -> Any:
    mapping = _convert_to_mapping(data, rest[0], key)
    if not isinstance(mapping, Mapping):
        return data
    key, rest = _find_longest_matching_key(mapping, rest)
    if key not in mapping:
        return data
    if rest:
        return {**mapping, key: _remove_nested_value(mapping[key], rest, key)}
    return {other: value for other, value in mapping.items() if other != key}


def _set_nested_value(data: Any, rest: list[str], value: Any, prefix: Path) -> tuple[Any, Path]:
    if not rest:
        return value, prefix
    if "services" in prefix:
        data = _convert_to_mapping(data, rest[0], prefix[-1])
    if isinstance(data, list):
        index = _find_list_item_index(data, rest[0], prefix)
        changed, resolved = _set_nested_value(data[index], rest[1:], value, (*prefix, index))
        return [*data[:index], changed, *data[index + 1 :]], resolved
    if data is None:
        data = {}
    if not isinstance(data, Mapping):
        where = ".".join(str(part) for part in prefix)
        hint = f"write {where} as a mapping in the file first"
        message = f"{where} is {describe_value(data)}, so it has no keys to set"
        raise SettingPathError(message, hint, prefix)
    is_deploy_event = prefix[:1] == ("events",) and prefix[2:] == ("deploy",)
    if is_deploy_event and rest[0] == "services" and "services" not in data:
        rest = ["stack", *rest]  # The short form `deploy: ./stack.yml` doesn't show this key.
    # In `stack.networks`, only an inline stack's `services` show that it isn't a stack's name.
    is_section = rest[0] == "services" or (rest[0] in _SECTIONS and "services" in data)
    if is_section and "stack" in prefix[-2:] and "services" not in prefix:
        return _set_in_stack(data, rest, value, prefix)
    return _set_key(data, rest, value, prefix)


def _set_key(
    data: Mapping[str, Any], rest: list[str], value: Any, prefix: Path
) -> tuple[Any, Path]:
    key, rest = _find_longest_matching_key(data, rest)
    changed, resolved = _set_nested_value(data.get(key), rest, value, (*prefix, key))
    return {**data, key: changed}, resolved


def _find_longest_matching_key(data: Mapping[str, Any], rest: list[str]) -> tuple[str, list[str]]:
    """Return the longest key that matches the leading path segments, and the remaining segments.

    A key may contain dots, and so span several segments.
    """
    for count in range(len(rest), 0, -1):
        joined = ".".join(rest[:count])
        if joined in data:
            return joined, rest[count:]
    return rest[0], rest[1:]


def _find_list_item_index(items: list[Any], step: str, prefix: Path) -> int:
    names = [_get_item_name(item) for item in items]
    if step in names:
        return names.index(step)
    if step.isdecimal() and int(step) < len(items):
        return int(step)
    where = ".".join(str(part) for part in prefix) or "the list"
    hint = did_you_mean(step, [name for name in names if name])
    # A list of strings, such as stack files, may be the short form of a mapping.
    expandable = prefix if all(isinstance(item, str) for item in items) else ()
    raise SettingPathError(
        f"{where} has no item named '{step}'", hint or "refer to the item by its id", expandable
    )


def _get_item_name(item: Any) -> str:
    if not isinstance(item, Mapping):
        return ""
    return str(item.get("id") or item.get("name") or "")
