"""Reads a scenario file into a `Scenario`, or reports all its errors.

    YAML ─> settings ─> stacks ─> models ─> references     errors E…
                                       └──> lints          warnings W…

Each stage reports everything it finds; a later stage runs only on what the earlier one
understood. Warnings never keep a scenario from running.

Invariant: whatever the input, the outcome is a `Scenario` or `ScenarioErrors`, nothing else.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from pathlib import Path as FilePath
from typing import Any

from pydantic import ValidationError
from pydantic_core import PydanticCustomError

from simswarm.docker.compose.client import client
from simswarm.docker.compose.yaml import StackDocument
from simswarm.files.problems import (
    Problem,
    ScenarioErrors,
    sorted_problems,
    without_repeated_warnings,
)
from simswarm.files.yamltext import Document, Path
from simswarm.scenario.grammar.moments import event_id
from simswarm.scenario.inference import infer
from simswarm.scenario.loading.assume import assume, with_capacity, without_assumed
from simswarm.scenario.loading.containers import container_lints
from simswarm.scenario.loading.lint import NO_EFFECT, external_lints, lint, service_lints
from simswarm.scenario.loading.missing import missing_settings
from simswarm.scenario.loading.names import resolve_hostnames
from simswarm.scenario.loading.reading import Reading
from simswarm.scenario.loading.references import find_unknown_nodes, reference_problems
from simswarm.scenario.loading.stack_files import Source, read_stack, uses_of_variables
from simswarm.scenario.loading.stacks import StackReader
from simswarm.scenario.loading.supported import unsupported
from simswarm.scenario.loading.variables import read_variables, used_variables, without_variables
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.cluster import client_choice
from simswarm.scenario.model.environment import is_secret
from simswarm.scenario.model.event import select_verbs
from simswarm.scenario.model.origin import Origin
from simswarm.scenario.secrets_configs import Files
from simswarm.scenario.text.confinement import Confinement
from simswarm.scenario.text.files import NamedFiles, Unreadable, read_text, withhold_foreign_text
from simswarm.scenario.text.settings import BadPath, FlagValue, assign, steps
from simswarm.scenario.text.translate import Translator

Settings = Mapping[str, Any]
LOCKED = "scenario.lock.yaml"
_NODE = re.compile(r"[mw][1-9][0-9]{0,5}")
_KNOWN_EXTENSIONS = (
    "x-assumed",
    "x-trace",
    "x-live",
    "x-mutant",
    "x-services",
    "x-outcome",
    "x-commands",
    "x-hunt",
    "x-digest",
    "x-engine",
)
"""All other `x-` keys are the author's notes, and are ignored."""
_VERBS_THAT_ADD_NAMES = select_verbs(lambda action: "names" in action.involves)
_PLACEHOLDERS: dict[str, dict[str, Any]] = {
    "events": {"at": "0s", "note": "an event with an error"},
    "expect": {"at_end": "true"},
}


def load_locked(text: str) -> Scenario:
    """Read the text of a locked scenario. It needs no other file, and is given none.

    Raises:
        ScenarioErrors: it is wrong, names a file, or can't be run yet.
    """
    return require_valid(*_Loader(Document(text, LOCKED), NamedFiles(None)).run({})).scenario


def load_data(data: dict[str, Any]) -> Scenario:
    """Read a scenario from plain data. It has no file, and can't refer to other files.

    Raises:
        ScenarioErrors: it is wrong, names a file, or can't be run yet.
    """
    document = Document("", "scenario")
    document.data = data
    return require_valid(*_Loader(document, NamedFiles(None)).run({})).scenario


def load_scenario(
    source: str | FilePath, set: Settings | None = None, *, runnable: bool = False
) -> Scenario:
    """Read a scenario.

    Args:
        source: The path of a file, or a text of more than one line.
        set: Values to put in place of the file's, by path (`cluster.managers`).
        runnable: Also refuse valid features that can't be run yet.

    Raises:
        ScenarioErrors: with every error there is, and the warnings beside them.
    """
    return require_valid(*read(source, set or {}), runnable=runnable).scenario


def load_interactive(source: str | FilePath, settings: Settings) -> Scenario:
    """Read a scenario that gets more events while it runs. Its `cluster.nodes` may describe nodes
    such as `w4`, which those events can add.

    Raises:
        ScenarioErrors: it is wrong, or can't be run yet.
    """
    loader = _Loader(_document(source), NamedFiles.of(source), is_interactive=True)
    return require_valid(*loader.run(settings)).scenario


def load_changed(text: str, settings: Settings, folder: FilePath) -> Scenario:
    """Read the text of a locked scenario with settings, which may name files in `folder`.

    Raises:
        ScenarioErrors: it is wrong, or can't be run yet.
    """
    return require_valid(*_Loader(_document(text), NamedFiles(folder)).run(settings)).scenario


def load_for_plan(source: str | FilePath, set: Settings) -> Scenario:
    """Read a scenario whose specs are compared, and of which no bundle is written: with the real
    values of secrets and variables, and with the default network of stacks.

    Raises:
        ScenarioErrors: it is wrong, or can't be run yet.
    """
    loading = _Loader(_document(source), NamedFiles.of(source), keep_secrets=True, for_plan=True)
    return require_valid(*loading.run(set)).scenario


def read_untrusted(source: str | FilePath, settings: Settings, confinement: Confinement) -> Reading:
    """Read a scenario whose author may see all results and errors, but must learn no secret.

    Secret variables are masked in every use, and configs are kept as fingerprints.

    Args:
        source: The path of a file, or a text.
        settings: Values to put in place of the file's, by path.
        confinement: The files that the scenario and its stacks may name.

    Raises:
        ScenarioErrors: the scenario is wrong, names a forbidden file, or can't be run yet.
    """
    try:
        loader = _Loader(_document(source), NamedFiles.of(source, confinement))
        return require_valid(*loader.run(settings))
    except ScenarioErrors as errors:
        raise ScenarioErrors(withhold_foreign_text(errors.problems)) from None


def require_valid(
    reading: Reading | None, problems: list[Problem], *, runnable: bool = True
) -> Reading:
    """Return a reading without errors.

    Raises:
        ScenarioErrors: there is an error or, with `runnable`, a feature that can't be run yet.
    """
    if reading is not None and runnable:
        problems = problems + unsupported(reading, "E")
    if reading is None or any(problem.is_error for problem in problems):
        raise ScenarioErrors(sorted_problems(problems))
    return reading


def check(source: str | FilePath, set: Settings | None = None) -> list[Problem]:
    """Return every error and warning about a scenario, including parts that can't be run yet.

    A stack file is judged too, as far as it can be without a swarm to run on.
    """
    try:
        text, file = read_text(source)
        # the YAML of a stack file need not be valid in a scenario
        document = None if looks_like_stack(text) else Document(text, file)
        if document is None or _is_stack(document.data):
            return without_repeated_warnings(
                sorted_problems(_check_stack([(text, file)], NamedFiles.of(source), set or {}))
            )
    except ScenarioErrors as errors:
        return sorted_problems(errors.problems)
    reading, problems = _Loader(document, NamedFiles.of(source), as_written=True).run(set or {})
    if reading is not None:
        problems += unsupported(reading, "W")
        problems += lint(reading)
    return without_repeated_warnings(sorted_problems(problems))


def check_merged(files: Sequence[FilePath], set: Settings) -> list[Problem]:
    """Return every error and warning about stack files that are deployed together."""
    try:
        problems = _check_stack(list(map(read_text, files)), NamedFiles.of(files[0]), set)
    except ScenarioErrors as errors:
        problems = list(errors.problems)
    return without_repeated_warnings(sorted_problems(problems))


def read(
    source: str | FilePath, settings: Settings, *, keep_secrets: bool = False
) -> tuple[Reading | None, list[Problem]]:
    """Read as much of a scenario as is valid. `keep_secrets` keeps their data, for a live run.

    Returns:
        The reading, None if there was an error in its form; and the problems found.
    """
    try:
        document = _document(source)
    except ScenarioErrors as errors:
        return None, list(errors.problems)
    return _Loader(document, NamedFiles.of(source), keep_secrets=keep_secrets).run(settings)


def _document(source: str | FilePath) -> Document:
    text, file = read_text(source)
    return Document(text, file)


def looks_like_scenario(text: str) -> bool:
    """Return True if a text has the top key of a scenario."""
    return re.search("^simswarm:", text, re.MULTILINE) is not None


def looks_like_stack(text: str) -> bool:
    """Return True if a text has the top keys of a stack file, and is no scenario."""
    return _is_stack(dict.fromkeys(re.findall(r"^(\w+):", text, re.MULTILINE)))


def _is_stack(data: Any) -> bool:
    return isinstance(data, dict) and "services" in data and "simswarm" not in data


def _check_stack(
    texts: Sequence[tuple[str, str]], named: NamedFiles, settings: Settings
) -> list[Problem]:
    """Check a stack file alone; of the settings only `env` and `cluster.client` have a meaning."""
    data: Any = {}
    for path, value in settings.items():
        data, _ = assign(data, path, value.value if isinstance(value, FlagValue) else value)
    choice = client_choice(data.get("cluster"))
    documents = [StackDocument(text, file, client(choice.name)) for text, file in texts]
    sources = [Source(document, document) for document in documents]
    given = read_variables(data, NamedFiles(None), documents[0].problem)
    real = given.for_uses(uses_of_variables(sources))
    hidden = real.hidden()
    stack = read_stack(sources, Files(named, variables=hidden.values, client=choice))
    problems: Sequence[Problem] = stack.problems
    if hidden != real:
        files = Files(named, variables=real.values, client=choice)
        problems = hidden.merged(problems, read_stack(sources, files).problems)
    return [
        *problems,
        *service_lints(stack),
        *container_lints(stack, None),
        *external_lints((stack,), None),
    ]


class _Loader:
    """Reads one file, and collects its problems."""

    def __init__(
        self,
        document: Document,
        named: NamedFiles,
        *,
        keep_secrets: bool = False,
        for_plan: bool = False,
        as_written: bool = False,
        is_interactive: bool = False,
    ) -> None:
        self._is_interactive = is_interactive
        self._document, self._named, self._keep_secrets = document, named, keep_secrets
        self._for_plan, self._as_written = for_plan, as_written
        self._problems: list[Problem] = []
        self._from_files: set[str] = set()
        """The names of the variables that come from files."""
        self._used_by_grid: set[str] = set()

    def run(self, settings: Settings) -> tuple[Reading | None, list[Problem]]:
        """Go through all stages."""
        data = self._document.data
        if not isinstance(data, dict):
            self._report("E004", "a scenario is keys and values", (), "begin with: simswarm: 1")
            return None, self._problems
        if _is_stack(data):
            hint = f"write a scenario for it: simswarm init {self._document.file}"
            self._report("E004", "this is a stack file, not a scenario", (), hint)
        elif "simswarm" not in data:
            self._report("E004", "the version of the format is missing", (), "add: simswarm: 1")
        if "x-hunt" in data and "x-digest" in data:
            self._report("E004", "a hunt's file can't have x-digest", ("x-digest",), "remove it")
        is_locked = "x-assumed" in data
        assumes = (is_locked or data.get("cluster") is None) and "cluster" not in settings
        if is_locked and not all(path.startswith("events") for path in settings):
            data, is_locked = without_assumed(data), False
        data = self._with_settings(data, settings)
        self._note_variable_files(settings)
        if self._problems:
            return None, self._problems
        reading = self._scenario(data)
        if reading is None:
            return None, self._problems
        if assumes and not is_locked:  # first, because events may name the added nodes
            reading = reading._replace(scenario=with_capacity(reading.scenario))
        self._problems += reference_problems(reading)
        described = reading.scenario.cluster.nodes if self._is_interactive else ()
        self._problems += find_unknown_nodes(reading, set(filter(_NODE.fullmatch, described)))
        if reading.is_partial:
            return None, self._problems
        self._problems += self._grid_problems(reading, assumes=assumes)
        scenario = self._finished(resolve_hostnames(reading.scenario), settings, assumes=assumes)
        is_valid = not any(problem.is_error for problem in self._problems)
        if assumes and is_valid and not is_locked and not self._as_written:
            scenario = assume(scenario, missing_settings(scenario))
        return reading._replace(scenario=scenario), self._problems

    def _finished(self, scenario: Scenario, settings: Settings, *, assumes: bool) -> Scenario:
        """Note which files were read, and leave out their variables that nothing uses."""
        origin = replace(
            scenario.origin,
            named_files=tuple(self._named.names),
            input_files=tuple(self._named.paths),
            file_warnings=self._named.warnings,
            is_changed=bool(settings),
            assumes=assumes and scenario.hunt is None,
        )
        scenario = scenario.with_origin(origin)
        if self._for_plan or not self._from_files:  # a plan adds stacks, and writes no bundle
            return scenario
        used = used_variables(scenario.stack, scenario.events) | self._used_by_grid
        return without_variables(scenario, self._from_files - used)

    def _note_variable_files(self, settings: Settings) -> None:
        """Treat the files of `--env-file` as those of the scenario's own `env_file`."""
        given = [one for one in settings.values() if isinstance(one, FlagValue) and one.file]
        self._from_files |= {one.text for one in given}
        for file in dict.fromkeys(one.file for one in given):
            try:
                self._named.text(file, "variables", FilePath())
            except Unreadable as error:
                self._problems.append(Problem("E002", error.reason, "--env-file", 1, 1))

    def _report(self, code: str, message: str, path: Path, hint: str = "") -> None:
        self._problems.append(self._document.problem(code, message, path, hint))

    def _with_settings(self, data: Any, settings: Settings) -> Any:
        for path, value in settings.items():
            given = value if isinstance(value, FlagValue) else None
            try:
                data, where = assign(data, path, value if given is None else given.value)
            except BadPath as error:
                problem = Problem("E170", error.message, "--set", 1, 1, error.hint, len(path))
                self._problems.append(problem)
                continue
            if given is None:
                self._document.override(where, f"{path}={_shown(value)}", len(path) + 1)
            else:
                self._document.override(where, _shown(given.text), 0, given.flag)
        return data

    def _scenario(self, data: dict[str, Any]) -> Reading | None:
        prepared, stacks = self._prepare(default_name(self._document.file), data)
        try:
            scenario = Scenario.model_validate(prepared)
        except ValidationError as error:
            translator = Translator(self._document, (), Scenario, prepared)
            self._problems += [*stacks.problems, *translator.problems(error)]
            return self._partial_reading(prepared, error, stacks)
        if _lacks_default_network(scenario, stacks):
            prepared, stacks = self._prepare(scenario.name, data, default_network=True)
            scenario = Scenario.model_validate(prepared)
        self._problems += stacks.problems
        self._mark_origins(scenario, stacks)
        return Reading(scenario, self._document, data, tuple(stacks.read))

    def _prepare(
        self, name: str, data: dict[str, Any], *, default_network: bool = False
    ) -> tuple[dict[str, Any], StackReader]:
        """Return data in the models' shape: with variables and stacks read."""
        prepared = _expand_shorthands({"name": name, **_without_notes(data)})
        environment = read_variables(prepared, self._named, self._document.problem)
        self._from_files |= environment.from_files
        settings = Files(
            self._named,
            keep_secrets=self._keep_secrets,
            variables=environment.values,
            client=client_choice(prepared.get("cluster")),
            real_paths=self._keep_secrets and not self._for_plan,
            default_network=default_network or self._for_plan or _has_inner_traffic(prepared),
        )
        stacks = StackReader(self._document, settings)
        unread, prepared = prepared, stacks.replace(prepared)
        if self._named.is_untrusted:
            environment = environment.mask_uses(stacks.uses, self._named)
        else:
            environment = environment.for_uses(stacks.uses)
        if not self._keep_secrets and environment.hidden() != environment:
            environment, with_real_values = environment.hidden(), stacks.problems
            stacks = StackReader(self._document, settings._replace(variables=environment.values))
            prepared = stacks.replace(unread)
            stacks.problems = environment.merged(stacks.problems, with_real_values)
        if self._named.is_untrusted:
            stacks.problems = list(map(environment.withhold_values, stacks.problems))
        stacks.remarks += environment.remarks
        own = prepared.get("env")
        if isinstance(own, dict) or environment.variables:
            prepared["env"] = (own if isinstance(own, dict) else {}) | environment.variables
        if environment.has_files:
            del prepared["env_file"]  # its variables are among the others now
        stacks.problems = [*environment.problems, *stacks.problems]
        return prepared, stacks

    def _partial_reading(
        self, prepared: dict[str, Any], error: ValidationError, stacks: StackReader
    ) -> Reading | None:
        """Return a reading without the parts that have errors, if anything is left."""
        try:
            scenario = Scenario.model_validate(_with_placeholders(prepared, error))
        except ValidationError:
            return None
        hidden = _hides_names(prepared, error)
        return Reading(scenario, self._document, prepared, tuple(stacks.read), True, hidden)

    def _mark_origins(self, scenario: Scenario, stacks: StackReader) -> None:
        file = self._document.file
        has_requests = scenario.traffic or scenario.applications or scenario.x_outcome
        has_no_effect = stacks.uses_networks and not has_requests
        warnings = (*([NO_EFFECT] if has_no_effect else []), *stacks.remarks)
        document = None if scenario.hunt is None else self._document
        scenario._origin = Origin(file, 1, warnings, document=document)
        parts: Sequence[tuple[str, Sequence[Any]]] = (
            ("events", scenario.events),
            ("expect", scenario.expect),
        )
        for key, items in parts:
            for index, item in enumerate(items):
                item._origin = Origin(file, self._document.place((key, index)).line)

    def _grid_problems(self, reading: Reading, *, assumes: bool) -> list[Problem]:
        """Check that every value of a sweep's grid is valid at its path."""
        sweep = reading.scenario.sweep
        found: list[Problem] = []
        if sweep is None:
            return found
        for path in sweep.grid:
            values = reading.value(("sweep", "grid", path))
            for index, value in enumerate(values if isinstance(values, list) else []):
                where: Path = ("sweep", "grid", path, index)
                try:
                    data, _ = assign(reading.data, path, value)
                except BadPath as error:
                    found.append(
                        self._document.problem(
                            "E170", error.message, where[:3], error.hint, key=True
                        )
                    )
                    break
                if name := _secret_variable(path, value):
                    message = f"{name} seems to be a secret, and a sweep shows its grid's values"
                    hint = "give it one value under `env`, or rename it if it is no secret"
                    found.append(self._document.problem("E172", message, where[:3], hint, key=True))
                    break
                found += self._grid_value_problems(
                    data, where, path, grows=assumes and path != "cluster"
                )
        return found

    def _grid_value_problems(
        self, data: Any, where: Path, path: str, *, grows: bool
    ) -> list[Problem]:
        prepared, stacks = self._prepare("x", data)
        wrong = [problem for problem in stacks.problems if problem.is_error]
        try:
            varied = Scenario.model_validate(prepared)
            self._used_by_grid |= used_variables(varied.stack, varied.events)
            # Another path of the grid may add the node; the sweep checks each combination.
            others = varied.sweep.grid.keys() - {path} if varied.sweep else set()
            if not any(other.startswith(("cluster", "events")) for other in others):
                reported = {problem.message for problem in self._problems}
                varied = with_capacity(varied) if grows else varied
                reading = Reading(varied, self._document, data, tuple(stacks.read))
                unknown = find_unknown_nodes(reading)
                wrong += [problem for problem in unknown if problem.message not in reported]
        except ValidationError as error:
            wrong += Translator(self._document, (), Scenario, prepared).problems(error)
        if not wrong:
            return []
        first = wrong[0]
        # a key that isn't there is the path's fault, anything else the value's
        is_key = first.code == "E101"
        code = "E170" if is_key else first.code
        message, place = f"{path}: {first.message}", where[:3] if is_key else where
        return [self._document.problem(code, message, place, first.hint, key=is_key)]


def _has_inner_traffic(data: Mapping[str, Any]) -> bool:
    """True if requests go from container to container, which needs a common network."""
    traffic = data.get("traffic")
    return isinstance(traffic, list) and any(
        isinstance(flow, dict) and flow.get("via") in ("vip", "dnsrr") for flow in traffic
    )


def _lacks_default_network(scenario: Scenario, stacks: StackReader) -> bool:
    """True if services reach each other, and some of them are on no network yet."""
    services = (service for stack in stacks.read for service in stack.config.services)
    return (
        bool(scenario.traffic or scenario.applications)
        and not all(service.networks for service in services)
        and infer(scenario).has_dependencies
    )


def _shown(value: Any) -> str:
    text = str(getattr(value, "text", value))
    return " ".join(text.split())[:200]


def default_name(file: str) -> str:
    """Return the name of a scenario that has none of its own."""
    stem = FilePath(file).name.removesuffix(".yaml").removesuffix(".yml").removesuffix(".swarm")
    return re.sub(r"[^A-Za-z0-9._-]+", "-", stem).strip("-._") or "scenario"


# ── the file's data in the models' shape ─────────────────────────────────────────────────────


def _without_notes(data: dict[str, Any]) -> dict[str, Any]:
    """Drop unknown `x-` keys, at the top and in list items."""
    return {key: _items_without_notes(one) for key, one in data.items() if not _is_note(key)}


def _is_note(key: str) -> bool:
    # as a note, a misspelt x-outcome would let a run pass without its checks
    is_misspelt = bool(get_close_matches(key, ("x-outcome",), cutoff=0.88))
    return key.startswith("x-") and key not in _KNOWN_EXTENSIONS and not is_misspelt


def _items_without_notes(value: Any) -> Any:
    if not isinstance(value, list):
        return value
    return [
        {key: one for key, one in item.items() if not _is_note(key)}
        if isinstance(item, dict)
        else item
        for item in value
    ]


def _expand_shorthands(data: dict[str, Any]) -> dict[str, Any]:
    """Expand `heal: ID` to `heal: {event: ID}`, and `remove: w1` to `remove: {node: w1}`."""
    events = data.get("events")
    if not isinstance(events, list):
        return data
    ids = [event["id"] for event in events if isinstance(event, dict) and "id" in event]
    return {**data, "events": [_expand_event(event, ids) for event in events]}


def _expand_event(event: Any, ids: list[Any]) -> Any:
    if not isinstance(event, dict):
        return event
    healed, removed = event.get("heal"), event.get("remove")
    if isinstance(healed, str) and healed in ids:
        return {**event, "heal": {"event": healed}}
    names = removed if isinstance(removed, list) else [removed]
    if removed and all(isinstance(name, str) and _NODE.fullmatch(name) for name in names):
        return {**event, "remove": {"node": removed}}
    return dict(event)


def _with_placeholders(data: dict[str, Any], error: ValidationError) -> dict[str, Any]:
    """Replace the parts with errors by placeholders, so that the rest can be checked.

    Events keep their place and their id; a wrong cluster leaves the default one.
    """
    result = dict(data)
    for details in error.errors(include_url=False):
        loc = details["loc"]
        key = str(loc[0]) if loc else ""
        items = result.get(key)
        if key in _PLACEHOLDERS and isinstance(items, list) and len(loc) > 1:
            index = int(loc[1])
            placeholder = dict(_PLACEHOLDERS[key])
            if key == "events" and isinstance(items[index], dict):
                id = items[index].get("id")
                placeholder |= {"id": id} if _is_id(id) else {}
            result[key] = [*items[:index], placeholder, *items[index + 1 :]]
        else:
            result.pop(key, None)
    return {"simswarm": 1, "name": "x", **result}


def _hides_names(data: dict[str, Any], error: ValidationError) -> bool:
    """Return True if a part with errors might name nodes or services that others refer to."""
    for details in error.errors(include_url=False):
        loc = details["loc"]
        if not loc or loc[0] in ("cluster", "stack"):
            return True
        items = data.get(str(loc[0]))
        if loc[0] == "events" and isinstance(items, list) and len(loc) > 1:
            event = items[int(loc[1])]
            if isinstance(event, dict) and any(key in event for key in _VERBS_THAT_ADD_NAMES):
                return True
    return False


def _is_id(value: object) -> bool:
    try:
        event_id(value)
    except PydanticCustomError:
        return False
    return True


def _secret_variable(path: str, value: object) -> str | None:
    """Return the name of a secret that a grid's value puts into `env`, if there is one."""
    match steps(path), value:
        case ["env", name, *_], _:
            return name if is_secret(name, str(value)) else None
        case ["env"], dict(given):
            return next((str(key) for key in given if is_secret(str(key), str(given[key]))), None)
    return None
