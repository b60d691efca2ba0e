"""Plays a user who goes from `simswarm init` to a pass by obeying the printed hints.

The user types real commands, edits files as their output says, and never changes a limit.
"""

from __future__ import annotations

import io
import os
import re
import shlex
from collections.abc import Sequence
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Any, NamedTuple
from unittest.mock import patch

import yaml

from simswarm.cli import app, exits
from simswarm.cli.state import state
from simswarm.files.yamltext import Document
from tests.advice.orders import (
    Kind,
    Order,
    find_names,
    find_violations,
    list_orders,
    list_printed_hints,
)
from tests.advice.referrals import RESTORE_STEP
from tests.advice.stacks import Stack

MAX_RUNS = 3
FURTHER_SEEDS = range(6, 11)
STACK = Path("stack.yml")
SCENARIO = Path("scenario.yaml")
TRANSCRIPT = Path("transcript.txt")


class Journey(NamedTuple):
    """The result of following the hints for one stack."""

    runs: int
    obeyed: list[Kind]
    """The kinds of the orders that were obeyed, directly or by taking their alternative."""
    failure: str | None
    """The reason why the last run didn't pass; None if it did."""
    further_failure: str | None
    """The reason why one of `FURTHER_SEEDS` didn't pass after that; None if all did."""
    violations: list[str]


class _Output(NamedTuple):
    code: int
    text: str


def follow_hints(stack: Stack, directory: Path, seeds: Sequence[int] = FURTHER_SEEDS) -> Journey:
    """Run `init`, obey the hints until a run passes, and then try further seeds.

    The directory keeps the edited files, and a transcript of all commands.
    """
    with chdir(directory):
        _save(STACK, stack.compose)
        for name, text in stack.other_files.items():
            Path(name).write_text(text)
        output = _type_command(f"simswarm init {STACK}")
        assert output.code == exits.OK, output.text
        obeyed: list[Kind] = []
        violations: list[str] = []
        for runs in range(1, MAX_RUNS + 1):
            output = _type_command(f"simswarm run {SCENARIO}")
            if output.code == exits.OK:
                return Journey(runs, obeyed, None, _try_seeds(seeds), violations)
            hints = list_printed_hints(output.text)
            orders = list_orders(hints, stack.compose["services"])
            if output.code == exits.FAILED:
                violations += find_violations(hints, orders)
            if runs == MAX_RUNS or not _obey(orders, stack):
                break
            obeyed += [order.kind for order in orders if not order.is_alternative]
        return Journey(runs, obeyed, _summarize(output), None, violations)


def is_good_enough(journeys: Sequence[Journey]) -> bool:
    """Return True if all journeys pass, and at most one of them not with further seeds."""
    lucky = sum(journey.further_failure is not None for journey in journeys)
    return all(journey.failure is None for journey in journeys) and lucky <= 1


def _type_command(command: str) -> _Output:
    """Run a command in this process, with one job and without wrapping its output."""
    stream = io.StringIO()
    state.reset()
    with (
        redirect_stdout(stream),
        redirect_stderr(stream),
        patch.dict(os.environ, COLUMNS=""),
        patch("simswarm.parallel.executor.count_available_cores", return_value=1),
    ):
        code = app.run(shlex.split(command)[1:])
    with TRANSCRIPT.open("a", encoding="utf-8") as transcript:
        transcript.write(f"$ {command}\n{stream.getvalue()}\n")
    return _Output(code, stream.getvalue())


def _try_seeds(seeds: Sequence[int]) -> str | None:
    """Return the reason why the first of some seeds doesn't pass, or None if all pass."""
    outputs = (_type_command(f"simswarm run {SCENARIO} --seed {seed}") for seed in seeds)
    return next((_summarize(output) for output in outputs if output.code != exits.OK), None)


def _summarize(output: _Output) -> str:
    """Return the rows that didn't pass, the hints and the verdict of a report, as one line."""
    rows = re.findall(r"^  (?:FAIL|UNDECIDED|hint) .*", output.text, re.MULTILINE)
    return " ".join(" | ".join(rows or [output.text]).split())


def _obey(orders: Sequence[Order], stack: Stack) -> bool:
    """Carry out the orders of a report, and return True if that has changed a file."""
    before = _load(STACK), _load(SCENARIO)
    compose, scenario = _load(STACK), _load(SCENARIO)
    declined = []
    for order in orders:
        if order.kind == "replicas":
            for name in order.services:
                if order.is_conditional and name in stack.singletons:
                    declined.append(name)
                else:
                    _descend(compose, "services", name, "deploy").update(_parse(order.setting))
        elif order.kind == "placement":
            for name in order.services:
                placement = _descend(compose, "services", name, "deploy", "placement")
                placement.update(_parse(order.setting))
        elif order.kind == "health":
            for name in order.services:
                compose["services"][name].update(_parse(order.setting))
        elif order.kind == "label":
            for name in order.services:
                label, value = order.setting.split("=")
                _descend(compose, "services", name, "deploy", "labels")[label] = value
    for order in orders:
        if order.kind == "accept":
            names = order.services
            if order.is_alternative:
                names = [name for name in declined if name in names]
            _accept_outages(scenario, names, order.lines)
    _save(STACK, compose)
    _save(SCENARIO, scenario)
    for order in orders:
        if order.kind == "audit":
            _obey_audit(_type_command(order.setting).text, stack.data_node)
    return (_load(STACK), _load(SCENARIO)) != before


def _accept_outages(scenario: dict[str, Any], names: Sequence[str], lines: Sequence[int]) -> None:
    """Add services to `unless_down` of the expectations that begin on some lines of the file."""
    document = Document(SCENARIO.read_text(encoding="utf-8"), str(SCENARIO))
    for index, expectation in enumerate(scenario["expect"]):
        if names and document.place(("expect", index)).line in lines:
            accepted = expectation["availability"].setdefault("unless_down", [])
            accepted += [name for name in names if name not in accepted]


def _obey_audit(output: str, data_node: str) -> None:
    """Take the steps that an audit has printed for a scenario, and its manual steps for data."""
    compose, scenario = _load(STACK), _load(SCENARIO)
    for finding in output.split("\n\n"):
        if step := RESTORE_STEP.search(" ".join(finding.split())):
            for name in find_names(finding.splitlines()[0], compose["services"]):
                compose["services"][name]["volumes"] = [f"{name}-data:{step[1] or '/data'}"]
                compose["volumes"][f"{name}-data"] = {}
                placement = _descend(compose, "services", name, "deploy", "placement")
                placement["constraints"] = [f"node.hostname == {data_node}"]
    for label, comment in re.findall(r'^ +([\w.-]+): "true"(.*)', output, re.MULTILINE):
        named = re.search(r"\b[mw]\d+\b", comment)
        node = named[0] if named else data_node
        _descend(scenario, "cluster", "nodes", node, "labels")[label] = "true"
    if step := re.search(r"^ +stack: .*", output, re.MULTILINE):
        scenario |= _parse(step[0])
    _save(STACK, compose)
    _save(SCENARIO, scenario)


def _descend(mapping: dict[str, Any], *keys: str) -> dict[str, Any]:
    """Return the mapping below some keys, and create those that are missing."""
    for key in keys:
        mapping = mapping.setdefault(key, {})
    return mapping


def _parse(text: str) -> dict[str, Any]:
    return dict(Document(text.strip(), "text").data)


def _load(file: Path) -> dict[str, Any]:
    return _parse(file.read_text(encoding="utf-8"))


def _save(file: Path, data: dict[str, Any]) -> None:
    file.write_text(yaml.safe_dump(data, sort_keys=False))  # type: ignore[no-untyped-call]
