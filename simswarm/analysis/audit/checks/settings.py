"""Reports the settings of a service with data whose meaning the audit doesn't know.

No list of images is complete, so these rules use only the form of a setting. The messages contain
names, but never values, which may be secret.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from typing import NamedTuple

from simswarm.analysis.audit.checks.data_access import NOT_DATA, list_written_directories
from simswarm.analysis.audit.checks.data_risks import Caveat, DataRisk, Doubt
from simswarm.analysis.audit.checks.upgrades import find_version_change
from simswarm.analysis.audit.experiments.setup import Setup
from simswarm.analysis.audit.experiments.transition import Change
from simswarm.analysis.audit.services.profiles import Profile
from simswarm.scenario.data_locations import is_inside
from simswarm.scenario.model.environment import is_secret

_ARGUMENT = "command"
"""The name of a word of the command that follows no flag."""
_UNMOUNTED = "now names a path that is on none of its mounts"
_ASSIGNMENT = re.compile(r"(-{0,2}[A-Za-z][\w.-]*)=(.*)")
_PATH = re.compile(r"(?:(?:sqlite3?|file):/*)?(/[\w.-][\w./-]*)")
_SYSTEM_PATH = re.compile(
    r"/(dev|etc|proc|sys|(var/)?run|usr/(local/)?(s?bin|lib|share/zone\w+))\b"
)
_URL_PATH_NAME = re.compile(
    r"prefix|endpoint|route|health|(base|root|public)[_.-]?(url|uri|href)"
    r"|(context|sub|url|web|http|api|metrics)[_.-]?path",
    re.IGNORECASE,
)
_SELECTS_DATABASE = re.compile(
    r"(db|database|datasource|sql|postgres|mongo|storage|^pg)(?!.*root)(.*[_.-])?"
    r"(type|host(name)?|server|url|uri|dsn|driver(name)?|engine|backend|vendor|client|connection"
    r"|datasource)(_file)?$",
    re.IGNORECASE,
)
_DATA_NAME = re.compile(r"(?<![a-z])(storage|data)(base|dir|path|root)?(?![a-z])", re.IGNORECASE)
_CREDENTIALS_OR_OPTIONS = re.compile(r"[^/@]*@|\?.*")
_FILE_FORMAT = re.compile(r"(page|block|seg)[_-]?size|lower[_-]case|encrypt", re.IGNORECASE)
_VARIANT = re.compile(
    r"-(?!(?:alpha|beta|dev|pre|build|sha|[a-f]+\d)[\da-f]*\b)([a-z]{3,})[\d.]*\b"
)
"""A word after the version in a tag, unless it marks a pre-release or is a commit hash."""


class Setting(NamedTuple):
    """A variable, or an argument with its value."""

    name: str
    value: str


def check_settings(change: Change) -> Iterator[DataRisk]:
    """Yield a doubt for each change that may move data, and an assumption for all the others."""
    leaving = list(_list_paths_leaving_mounts(change))
    if not list_written_directories(change):
        yield from (Doubt(f"{name} {_UNMOUNTED}") for name in leaving)
        return
    old, new = change.before.spec.task.container, change.after.spec.task.container
    before, after = _list_settings(change.before), _list_settings(change.after)
    changed = [item for item in (*after, *before) if (item in before) != (item in after)]
    names = []
    if _find_variant(old.image) != _find_variant(new.image):
        yield Doubt(f"{new.image} is another variant, which may use other paths, users or formats")
    elif old.image != new.image and find_version_change(change) is None:
        names.append("image")
    for name in dict.fromkeys(setting.name for setting in changed):
        old_values = [setting.value for setting in before if setting.name == name]
        new_values = [setting.value for setting in after if setting.name == name]
        added = [Setting(name, value) for value in new_values if value not in old_values]
        if name in leaving or any(_is_unmounted_path(change.after, setting) for setting in added):
            yield Doubt(f"{name} {_UNMOUNTED}")
        elif any(_is_below_database_directory(change.after, setting) for setting in added):
            yield Doubt(f"{name} now names a path below its data directory, which may be empty")
        elif _SELECTS_DATABASE.search(name) and _is_other_database(old_values, new_values):
            yield Doubt(f"{name} changes, so it may use another database, which lacks its data")
        elif _FILE_FORMAT.search(name) and change.after.storage.is_database:
            yield Doubt(f"{name} changes, so the server may misread or refuse its files")
        else:
            names.append(name)
    if not changed and (old.command, old.args) != (new.command, new.args):
        names.append("command")
    if names:
        yield Caveat(
            f"these changes don't affect the data of {change.after.name}: {', '.join(names)}"
        )


def _list_paths_leaving_mounts(change: Change) -> Iterator[str]:
    """Yield the name of each setting whose path was on a writable mount, and is now on none."""
    before, after = _list_settings(change.before), _list_settings(change.after)
    for name in dict.fromkeys(setting.name for setting in after if setting not in before):
        old = [_is_on_mount(change.before, item.value) for item in before if item.name == name]
        new = [_is_on_mount(change.after, item.value) for item in after if item.name == name]
        if True in old and True not in new and False in new:
            yield name


def _is_on_mount(profile: Profile, value: str) -> bool | None:
    """Return True if a path is on a mount that may hold data, or None if the value is no path."""
    if (match := _PATH.fullmatch(value)) is None:
        return None
    directories = profile.storage.data.persistent
    path = posixpath.normpath(match[1])
    return any(is_inside(path, entry.path) for entry in directories if entry.content != "logs")


def describe_unmounted_paths(setup: Setup) -> Iterator[str]:
    """Yield a "not checked" line for each setting that may put data outside the mounts."""
    for name, profile in setup.profiles.items():
        storage, image = profile.storage, profile.spec.task.container.image
        if not storage.has_data_mount:
            continue
        if "data" in setup.audit_input.scenario.image(image).model_fields_set:
            continue
        # Any flag of a database may move its data. Otherwise, the setting's name must say so.
        is_server = storage.is_database and storage.data.runs_server
        flags = list_arguments(profile) if is_server else []
        for setting in dict.fromkeys(_list_settings(profile)):
            is_flag = setting in flags and setting.name != _ARGUMENT
            may_move_data = is_flag or _DATA_NAME.search(setting.name)
            if may_move_data and _is_unmounted_path(profile, setting):
                yield (
                    f"whether {name} keeps its data: {setting.name} names a path that is on none "
                    "of its mounts; mount it, or state the data directory (images.IMAGE.data)"
                )


def _list_settings(profile: Profile) -> list[Setting]:
    variables = (text.partition("=") for text in profile.spec.task.container.env)
    return [*(Setting(name, value) for name, _, value in variables), *list_arguments(profile)]


def list_arguments(profile: Profile) -> list[Setting]:
    """Return the flags of a service's command with their values, and its other words."""
    container = profile.spec.task.container
    settings: list[Setting] = []
    for text in " ".join((*container.command, *container.args)).split():
        word = text.strip("\"';")
        flag = settings[-1].name if settings and not settings[-1].value else ""
        assignment = _ASSIGNMENT.fullmatch(word)
        if assignment and word.startswith("-"):
            settings.append(Setting(assignment[1], assignment[2]))
        elif word.startswith("--"):
            settings.append(Setting(word, ""))
        elif word.startswith("-"):  # The value may be attached, as in `-pSECRET`.
            settings.append(Setting(word[:2], word[2:]))
        elif assignment and flag == "-c":  # as in `postgres -c name=value`
            settings[-1] = Setting(assignment[1], assignment[2])
        elif flag:
            settings[-1] = Setting(flag, word)
        else:
            settings.append(Setting(_ARGUMENT, word))
    return settings


def _is_unmounted_path(profile: Profile, setting: Setting) -> bool:
    """Return True if a setting may direct a program to keep data in its container."""
    match = _PATH.fullmatch(setting.value)
    if match is None or is_secret(*setting) or _URL_PATH_NAME.search(setting.name):
        return False
    path, container = posixpath.normpath(match[1]), profile.spec.task.container
    seems_disposable = _SYSTEM_PATH.match(path) or NOT_DATA.search(f"{setting.name} {path}")
    # Such a name outweighs the path, as in `acme.storage=/etc/certs/acme.json`.
    if seems_disposable and not setting.name.lower().endswith((".storage", "acme_storage")):
        return False
    if path in (*container.command, *container.args)[:1]:
        return False  # This is the program.
    known = [
        *(mount.target for mount in container.mounts if mount.kind != "tmpfs"),
        *(file.file for file in (*container.configs, *container.secrets) if file.file),
        # The other checks follow the program's own directories.
        *(directory.path for directory in profile.storage.data.directories),
    ]
    return not any(is_inside(path, directory) for directory in known)


def _is_below_database_directory(profile: Profile, setting: Setting) -> bool:
    if not profile.storage.is_database or NOT_DATA.search(f"{setting.name} {setting.value}"):
        return False
    directories = [entry.path for entry in profile.storage.data.directories if entry.is_exact]
    path = posixpath.normpath(setting.value)
    return path not in directories and any(is_inside(path, parent) for parent in directories)


def _is_other_database(old_values: list[str], new_values: list[str]) -> bool:
    old, new = (
        [_CREDENTIALS_OR_OPTIONS.sub("", value) for value in values]
        for values in (old_values, new_values)
    )
    # A program that supports SQLite uses it by default.
    return old != new and old + new not in (["sqlite"], ["sqlite3"])


def _find_variant(image: str) -> list[str]:
    tag = image.partition("@")[0].rpartition("/")[2].partition(":")[2]
    return _VARIANT.findall(tag)
