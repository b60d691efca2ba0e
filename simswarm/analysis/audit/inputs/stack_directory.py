"""Finds the stack files in a directory.

Invariant: no file that may be a stack is skipped silently, because the audit would then pass
without it. It is audited, or is reported as an error, or is named in the assumptions.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from simswarm.analysis.audit.inputs.override_header import is_override_file
from simswarm.analysis.audit.inputs.untrusted import SERVICES_WITHOUT_COLON, build_file_allowlist
from simswarm.docker.compose.client import NEWEST_CLIENT, client
from simswarm.docker.compose.yaml import StackDocument
from simswarm.files.problems import ScenarioErrors, did_you_mean
from simswarm.files.userfiles import protecting_inputs, real_path
from simswarm.scenario.text.files import read_text
from simswarm.swarm.base.errors import ScenarioError

_SERVICES_KEY = re.compile(r"""(^|[{,]\s*)["']?services["']?\s*:""", re.MULTILINE)
"""Matches the top-level key `services` in a file that can't be parsed."""
_OTHER_STACK_KEYS = frozenset({"version", "volumes", "networks", "secrets", "configs"})
_COMPOSE_VERSION = re.compile(r"""^version *: *["']3(\.\d+)?["']""", re.MULTILINE)
_IMAGE_KEY = re.compile(r"^( +)image: +[^\s{#]", re.MULTILINE)
_SERVICE_KEY = re.compile(r"^( +)(?:deploy|volumes|ports):", re.MULTILINE)
_OTHER_FORMAT = re.compile(
    r"^(- |(apiVersion|kind|jobs|stages|tasks|includes|replicaCount|simswarm):)", re.MULTILINE
)
"""Matches the top level of files for Ansible, Kubernetes, CI systems, Task, Helm and simswarm."""
_CI_JOB_KEY = re.compile(r"^ *(script|steps):", re.MULTILINE)


def list_yaml_files(directory: Path) -> list[Path]:
    """Return the YAML files in a directory, without those in its subdirectories."""
    return sorted(
        path
        for path in directory.iterdir()
        if path.suffix.lower() in (".yml", ".yaml") and not path.is_dir()
    )


def is_empty_directory(path: Path) -> bool:
    """Return True for a directory with neither YAML content nor a visible subdirectory."""
    if not os.path.isdir(path):
        return False
    if any(entry.is_dir() and not entry.name.startswith(".") for entry in path.iterdir()):
        return False
    return not any(file.lstat().st_size for file in list_yaml_files(path))


def find_stack_files(
    directory: Path, warn: Callable[[str], None], *, allow_outside_files: bool
) -> list[Path]:
    """Return the YAML files with a top-level `services`, except the overrides of an audit.

    A file that evidently is a stack but lacks that key is included, so that loading it reports the
    error. Subdirectories are not searched.

    Raises:
        ScenarioError: A YAML file is unreadable or outside the project, a stack file misspells
            `services` or has none, or there is no stack file.
    """
    candidates = list_yaml_files(directory)
    if not allow_outside_files:
        build_file_allowlist((), candidates)  # refuses links out of the project
    found: dict[Path, Path] = {}
    # A file that is only inspected is no input, so `--fix` may replace an override here.
    with protecting_inputs():
        for path in sorted(candidates, key=lambda path: (path.is_symlink(), path)):
            if _is_stack_file(path, warn):
                found.setdefault(real_path(path), path)
    if not found:
        raise ScenarioError(
            f"{directory} contains no stack file (YAML with a top-level 'services'); "
            f"for stacks in its subdirectories, pass {directory / '*'}/"
        )
    return sorted(found.values())


def parse_stack_file(path: Path) -> Mapping[str, Any] | None:
    """Return the top-level keys of a YAML file, or None if it is not valid YAML.

    Raises:
        ScenarioError: The file can't be read.
    """
    text, file = read_text(path)
    try:
        data = StackDocument(text, file, client(NEWEST_CLIENT)).data
    except ScenarioErrors:
        return None
    return data if isinstance(data, Mapping) else {}


def _is_stack_file(path: Path, warn: Callable[[str], None]) -> bool:
    if is_override_file(path):
        return False
    data, (text, _) = parse_stack_file(path), read_text(path)
    if not data and SERVICES_WITHOUT_COLON.search(text):
        return True
    if data is None:  # Loading it reports the error. Templates and the like don't match.
        return _SERVICES_KEY.search(text) is not None or _resembles_stack(path, text)
    if "simswarm" in data:
        return False
    if "services" not in data:
        _reject_misspelled_services(path, data)
        if not _resembles_stack(path, text):
            return False
        # Docker accepts such a file, so loading it with other stacks would report nothing.
        if all(key in _OTHER_STACK_KEYS or str(key).startswith("x-") for key in data):
            raise ScenarioError(f"{path} looks like a stack file, but has no top-level 'services'")
        return True
    if isinstance(data["services"], list) and not _resembles_stack(path, text):  # .gitlab-ci.yml
        warn(f"warning: skipped {path}: its 'services' is a list, so it is not a stack file")
        return False
    return True


def _resembles_stack(path: Path, text: str) -> bool:
    """Return True if a file has Compose's `version` or the keys of a service, even if malformed."""
    if _OTHER_FORMAT.search(text):
        return False
    if _COMPOSE_VERSION.search(text):
        return True
    is_helm_values = "values" in re.split("[-_.]", path.stem)
    if is_helm_values or _CI_JOB_KEY.search(text):
        return False
    image_indents = set(_IMAGE_KEY.findall(text))
    return not image_indents.isdisjoint(_SERVICE_KEY.findall(text))


def _reject_misspelled_services(path: Path, data: Mapping[str, Any]) -> None:
    """Raise an error if a file would be a stack but for the spelling of `services`.

    The spelling alone proves nothing: many configuration files have a key `service` or `server`.
    """
    for key, section in data.items():
        hint = did_you_mean(str(key).lower(), ["services"])
        if not hint or str(key).startswith("x-") or not isinstance(section, Mapping):
            continue
        entries = [entry for entry in section.values() if isinstance(entry, Mapping)]
        others = {name for name in data if name != key and not str(name).startswith("x-")}
        has_stack_keys = bool(others) and others <= _OTHER_STACK_KEYS
        has_image = any("image" in entry for entry in entries)
        if has_image or (has_stack_keys and len(entries) == len(section)):
            document = StackDocument(*read_text(path), client(NEWEST_CLIENT))
            message = f"unknown key '{key}' in what looks like a stack file"
            raise ScenarioErrors([document.problem("E101", message, (key,), hint, key=True)])
