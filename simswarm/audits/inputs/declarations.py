"""Reads what stack files declare for the audit: `x-simswarm`, and labels that accept findings.

    x-simswarm:
      audit: {accept: [{check: patching, reason: we patch at night}]}
      applications: {web: {state: none}}
    services:
      db:
        deploy:
          labels: {simswarm.accept.single-node: we restore from a backup}

Invariants:
    I1. The declarations of merged files add up, and concern only the services of their own stack.
    I2. Variables are not substituted, so a reason can't reveal the value of a secret.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import SequenceMatcher
from typing import Any, get_args

from pydantic import ValidationError

from simswarm.files.problems import Place, Problem, did_you_mean
from simswarm.files.yamltext import Path
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.stack_files import LOCKED, LoadedStack, Source
from simswarm.scenario.model.audit import AuditSettings, Check
from simswarm.scenario.model.stack_settings import StackSettings
from simswarm.scenario.secrets_configs import LockedFiles
from simswarm.scenario.text.translate import Translator
from simswarm.swarm.base.json_types import JsonObject

LABEL_PREFIX = "simswarm.accept."
"""The beginning of a deploy label that accepts a finding; the name of the check follows."""
_CHECKS: Mapping[str, Check] = {check: check for check in get_args(Check)}


@dataclass(frozen=True)
class AcceptanceRule:
    """A decision to accept the findings of one check."""

    check: Check
    services: frozenset[str | None] | None
    """The services that it covers, or None for all. A member None stands for the swarm itself."""
    reason: str
    """The reason as the user wrote it, which is untrusted."""
    place: Place | None = None
    """The position in a stack file, or None if the rule comes from a scenario."""


@dataclass
class StackDeclarations:
    """The declarations of all stacks."""

    rules: list[AcceptanceRule] = field(default_factory=list)
    shared: list[str] = field(default_factory=list)
    applications: JsonObject = field(default_factory=dict)
    images: JsonObject = field(default_factory=dict)
    applications_source: Source | None = None
    """The last file that declares applications."""
    problems: list[Problem] = field(default_factory=list)
    """The errors. The invalid declarations are missing from the other fields."""
    warnings: list[str] = field(default_factory=list)
    """The keys that seem to be meant for the audit, but that it doesn't read."""

    def list_rules(self, scenario_settings: AuditSettings) -> list[AcceptanceRule]:
        """Return the rules of the stack files, followed by those of a scenario's `audit` key."""
        rules = list(self.rules)
        for acceptance in scenario_settings.accept:
            services = None if acceptance.service is None else frozenset({acceptance.service})
            rules.append(AcceptanceRule(acceptance.check, services, acceptance.reason))
        return rules

    def locate_problem(self, problem: Problem) -> Problem:
        """Move a problem that only the combined scenario reveals to the declared applications."""
        if (source := self.applications_source) is None:
            return problem
        path = (*source.base, LOCKED, "applications")
        return source.document.problem(problem.code, problem.message, path, problem.hint, key=True)

    def add_to_scenario(self, data: JsonObject) -> JsonObject:
        """Return scenario data with the declared behavior; the scenario's own keys prevail."""
        data = dict(data)
        for section, declared in (("applications", self.applications), ("images", self.images)):
            if declared:
                data[section] = _merge_sections(declared, data.get(section, {}))
        if self.shared:
            audit = data.get("audit", {})
            shared = (*AuditSettings.model_validate(audit).shared, *self.shared)
            data["audit"] = audit | {"shared": list(dict.fromkeys(shared))}
        return data


def read_stack_declarations(reading: Reading) -> StackDeclarations:
    """Return the declarations in the files of a scenario's initial stacks."""
    declarations = StackDeclarations()
    for stack in reading.stacks[: len(reading.scenario.stack)]:
        for source in stack.sources:
            reader = _FileReader(source, stack, declarations)
            reader.read_settings()
            reader.read_labels()
            reader.warn_about_ignored_keys()
    # The most specific rule gives the reason; among equal ones, that of the last file does.
    declarations.rules.reverse()
    declarations.rules.sort(key=lambda rule: len(rule.services or ()))
    return declarations


def _resembles_settings_key(key: object) -> bool:
    # The limit admits a typo, but not other extension keys such as `x-swarm`.
    return SequenceMatcher(None, str(key).lower(), LOCKED).ratio() >= 0.85


def _merge_sections(earlier: JsonObject, later: JsonObject) -> JsonObject:
    """Merge two `applications` or `images` sections, key by key within each entry."""
    return earlier | {name: earlier.get(name, {}) | keys for name, keys in later.items()}


class _FileReader:
    """Reader that adds the declarations of one stack file to those of the earlier files."""

    def __init__(self, source: Source, stack: LoadedStack, declarations: StackDeclarations) -> None:
        self._source = source
        self._stack = stack
        self._declarations = declarations
        self._services = {
            spec.name.removeprefix(stack.prefix): spec.name for spec in stack.services
        }
        """The name of each service in the audit, by its key in the file."""

    def read_settings(self) -> None:
        """Read the top-level key `x-simswarm`."""
        data = self._get_value(LOCKED) or {}
        if isinstance(data, Mapping) and self._source.base:  # a scenario can embed files there
            data = {key: data[key] for key in data if key not in LockedFiles.model_fields}
        try:
            settings = StackSettings.model_validate(data)
        except ValidationError as error:
            base = (*self._source.base, LOCKED)
            translator = Translator(self._source.document, base, StackSettings, data)
            self._declarations.problems += translator.problems(error)
            return
        self._read_acceptances(settings.audit)
        self._declarations.shared += map(self._qualify_volume, settings.audit.shared)
        self._read_behavior(settings)

    def _read_acceptances(self, audit: AuditSettings) -> None:
        for index, acceptance in enumerate(audit.accept):
            path = (LOCKED, "audit", "accept", index)
            if acceptance.service is None:
                everything = (None, *self._services.values())
                self._add_rule(acceptance.check, everything, acceptance.reason, path)
            elif name := self._resolve_service(acceptance.service, (*path, "service")):
                self._add_rule(acceptance.check, (name,), acceptance.reason, path)

    def _read_behavior(self, settings: StackSettings) -> None:
        declarations = self._declarations
        explicit = settings.model_dump(exclude_none=True, exclude_defaults=True)
        applications = {}
        for name, keys in explicit.get("applications", {}).items():
            if service := self._resolve_service(name, (LOCKED, "applications", name), key=True):
                if isinstance(state := keys.get("state"), Mapping):
                    keys["state"] = {"quorum": self._qualify_members(state["quorum"])}
                applications[service] = keys
                declarations.applications_source = self._source
        declarations.applications = _merge_sections(declarations.applications, applications)
        declarations.images = _merge_sections(declarations.images, explicit.get("images", {}))

    def _qualify_members(self, members: Sequence[str]) -> list[str]:
        """Return the full names of a quorum's members; other stacks may use the same aliases."""
        names = []
        for member in members:
            if member in self._services:
                names.append(self._services[member])
                continue
            with_alias = [
                spec.name
                for spec in self._stack.services
                if any(member in network.aliases for network in spec.task.networks)
            ]
            names += with_alias or [member]
        return names

    def _qualify_volume(self, name: str) -> str:
        """Return the name that a volume of the stack has in the swarm; leave a path unchanged."""
        volume = dict(self._stack.config.volumes).get(name)
        return name if volume is None else volume.name or name

    def read_labels(self) -> None:
        """Read the labels `simswarm.accept.CHECK` of all services."""
        for name, service in self._services.items():
            for path, key, reason in self._list_labels("services", name, "deploy", "labels"):
                self._read_label(service, path, key, reason)
            for path, key, _ in self._list_labels("services", name, "labels"):
                message = f"'{key}' is a label of the containers, so changing it restarts them"
                self._report("E101", message, path, "move it to deploy.labels", key=True)

    def _read_label(self, service: str, path: Path, key: str, reason: object) -> None:
        check = _CHECKS.get(key.removeprefix(LABEL_PREFIX))
        if check is None:
            suggestion = did_you_mean(key.rpartition(".")[2], _CHECKS)
            hint = f"write {LABEL_PREFIX}CHECK; the checks are {', '.join(_CHECKS)}"
            if suggestion:
                hint = did_you_mean(key, (LABEL_PREFIX + name for name in _CHECKS))
            self._report("E104", f"the label '{key}' names no check", path, hint, key=True)
        elif not isinstance(reason, str) or not reason.strip():
            hint = "say in words why the finding is acceptable"
            self._report("E102", f"the label '{key}' has no reason", path, hint, key=True)
        else:
            self._add_rule(check, (service,), reason, path)

    def _list_labels(self, *path: str) -> Iterator[tuple[Path, str, object]]:
        """Yield the path, key and value of each label that is meant to accept a finding."""
        labels = self._get_value(*path)
        entries: list[tuple[str | int, str, object]] = []
        if isinstance(labels, Mapping):
            entries = [(key, str(key), value) for key, value in labels.items()]
        elif isinstance(labels, list):
            for index, label in enumerate(labels):
                name, _, text = str(label).partition("=")
                entries.append((index, name, text))
        for step, key, value in entries:
            namespace, _, rest = key.partition(".")
            if namespace == "simswarm" and did_you_mean(rest.partition(".")[0], ["accept"]):
                yield (*path, step), key, value

    def warn_about_ignored_keys(self) -> None:
        """Warn about a misspelled or misplaced `x-simswarm`, which Docker accepts silently."""
        parents: list[tuple[str, ...]] = [()]
        for name in self._services:
            parents += [("services", name), ("services", name, "deploy")]
        for parent in parents:
            keys = self._get_value(*parent)
            for key in filter(_resembles_settings_key, keys if isinstance(keys, Mapping) else ()):
                if parent:
                    hint = f"move it to the top level of the file, as '{LOCKED}'"
                    self._warn((*parent, key), f"'{key}' has no effect under a service; {hint}")
                elif key != LOCKED:
                    self._warn((key,), f"'{key}' has no effect; did you mean '{LOCKED}'?")

    def _warn(self, path: Path, message: str) -> None:
        place = self._source.document.place((*self._source.base, *path), key=True)
        self._declarations.warnings.append(f"{place.file}:{place.line}: {message}")

    def _add_rule(
        self, check: Check, services: Sequence[str | None], reason: str, path: Path
    ) -> None:
        place = self._source.document.place((*self._source.base, *path), key=True)
        # Docker requires `$$` for a dollar sign, even in extension keys.
        rule = AcceptanceRule(check, frozenset(services), reason.replace("$$", "$"), place)
        self._declarations.rules.append(rule)

    def _resolve_service(self, name: str, path: Path, *, key: bool = False) -> str | None:
        """Return the full name of a service of the stack, or report it and return None."""
        if name not in self._services:
            hint = did_you_mean(name, self._services) or f"services: {', '.join(self._services)}"
            self._report("E180", f"this stack has no service '{name}'", path, hint, key=key)
        return self._services.get(name)

    def _get_value(self, *path: str) -> Any:
        """Return the value at a path of the stack file, or None if it doesn't exist."""
        content = self._source.content
        value = content if isinstance(content, Mapping) else content.data
        for key in path:
            value = value.get(key) if isinstance(value, Mapping) else None
        return value

    def _report(self, code: str, message: str, path: Path, hint: str, *, key: bool) -> None:
        where = (*self._source.base, *path)
        problem = self._source.document.problem(code, message, where, hint, key=key)
        self._declarations.problems.append(problem)
