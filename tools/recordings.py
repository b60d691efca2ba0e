"""Reads recordings of a real swarm: one JSON object per line, with several runs in a file.

These kinds are read: `cmd` (a docker command), `fault`, `task`, `task_gone`, `node`, `service`,
`lookup`, `gossip`, `event`, `request` and `served`. Task states have exact times (`ts`); changes by
orchestrators were seen by polling (`t`).
"""

from __future__ import annotations

import gzip
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from statistics import fmean, median
from typing import Any

import msgspec

from simswarm.files.userfiles import open_file, read_gzip_lines, read_lines
from simswarm.live.compare.history import (
    History,
    NodeChange,
    TaskChange,
    TaskHistory,
    UpdateChange,
    leader_changes,
)
from simswarm.live.compare.networks import Networks, Requests
from simswarm.live.compare.steps import (
    END_CONTAINER,
    MAX_RESPONSE_DELAY,
    ScenarioStep,
    parse_command_steps,
    parse_label_changes,
)
from simswarm.live.compare.tolerances import POLL, TIME_PRECISION
from simswarm.report.facts.knowledge import Periods
from simswarm.swarm.base.errors import ScenarioError

FAULTS = {
    "sigkill": "crash",
    "boot": "boot",
    "network cut": "cut off",
    "network healed": "reconnect",
    "sigstop": "freeze",
    "sigcont": "resume",
    "swarm join": "join",
}
"""Maps the prefix of a fault's description in a recording to the step's verb."""
POLLED = frozenset({"task", "node", "service"})
ATTACHMENT = "attachment"
"""The service of the tasks that connect plain containers to a network."""
Record = dict[str, Any]


def read_recording(path: Path) -> list[History]:
    """Return all runs of a recording. A name that ends in `.gz` means a compressed file.

    Raises:
        ScenarioError: the file is not a recording.
    """
    runs: dict[int, list[Record]] = {}
    for number, line in enumerate(_lines(path), 1):
        try:
            record = msgspec.json.decode(line)
            runs.setdefault(int(record.get("run", 1)), []).append(record)
            float(record["t"]), str(record["kind"])
        except (msgspec.DecodeError, AttributeError, LookupError, TypeError, ValueError) as error:
            raise ScenarioError(f"{path}:{number}: not a valid record ({error})") from None
    if not runs:
        raise ScenarioError(f"{path}: an empty recording")
    try:
        return [_history(f"run {run}", records) for run, records in sorted(runs.items())]
    except (ArithmeticError, AttributeError, LookupError, TypeError, ValueError) as error:
        raise ScenarioError(f"{path}: not a recording of a swarm ({error!r})") from None


def _lines(path: Path) -> Iterator[bytes]:
    try:
        with open_file(path) as packed:
            if path.suffix == ".gz":
                yield from read_gzip_lines(packed)
            else:
                yield from read_lines(packed)
    except (EOFError, zlib.error, gzip.BadGzipFile) as error:
        raise ScenarioError(f"{path}: damaged ({error})") from None


def _history(name: str, records: list[Record]) -> History:
    # records with `via` show the view of one manager, beside the main one
    seen = [record for record in records if not record.get("via")]
    commands = [record for record in seen if record["kind"] == "cmd"]
    nodes = [record for record in seen if record["kind"] == "node"]
    return History(
        name=name,
        steps=tuple(sorted(_assign_to_nodes(_steps(seen), nodes), key=lambda step: step.t)),
        tasks=tuple(_tasks(seen)),
        nodes=tuple(_nodes(seen)),
        updates=tuple(_updates(seen)),
        leaders=tuple(
            leader_changes((node["t"], node["node"]) for node in nodes if node.get("leader"))
        ),
        managers=frozenset(record["node"] for record in nodes if record["role"] == "manager"),
        end=max(record["t"] for record in records),
        precision=TIME_PRECISION,
        source="recorded",
        networks=_read_networks(seen),
        labels=tuple(
            (record["t"], *change)
            for record in commands
            if not record.get("rc")
            for change in parse_label_changes(record["cmd"])
        ),
    )


def _steps(records: list[Record]) -> Iterator[ScenarioStep]:
    """Return the steps. A command counts from its first attempt."""
    tried: dict[str, float] = {}
    for record in records:
        if record["kind"] == "fault":
            yield _build_fault_step(record["t"], record["action"], record["host"])
        elif record["kind"] == "cmd":
            began = tried.setdefault(record["cmd"], record["t"])
            if not record.get("rc"):
                del tried[record["cmd"]]
                took = record["t"] + record.get("took", 0.0) - began
                yield from parse_command_steps(began, record["cmd"], record["host"], took)
                yield from _ended_containers(record, records)


def _ended_containers(command: Record, records: list[Record]) -> Iterator[ScenarioStep]:
    """Return a step for each task that `docker stop` or `docker kill` ended, at its last signal."""
    words = command["cmd"].removeprefix("docker ").removeprefix("container ")
    if words.startswith(("stop ", "kill ")):
        signals = {
            record["task"]: record["t"]
            for record in records
            if record.get("action") == "kill" and "task" in record and record["task"] in words
        }
        for task, t in signals.items():
            sent = max(command["t"], t - MAX_RESPONSE_DELAY)  # The event follows the signal.
            yield ScenarioStep(sent, END_CONTAINER, task.partition(".")[0], words)


def _assign_to_nodes(
    steps: Iterable[ScenarioStep], nodes: Iterable[Record]
) -> Iterator[ScenarioStep]:
    """Assign steps on a host to the node that it is at that time: a host that joins again is a new
    node, `node-6~2`, which is seen only afterwards."""
    first: dict[str, float] = {}
    for record in nodes:
        first.setdefault(record["node"], record["t"])
    for step in steps:
        own = [name for name in first if name.partition("~")[0] == step.subject]
        past = [name for name in own if first[name] <= step.t]
        coming = own[len(past) : len(past) + 1] if step.verb == "join" else []
        name = (coming or past or [step.subject])[-1]
        yield replace(step, subject=name) if step.on_node else step


def _tasks(records: Iterable[Record]) -> Iterator[TaskHistory]:
    by_task: dict[str, list[Record]] = {}
    gone: dict[str, float] = {}
    polls = sorted({record["t"] for record in records if record["kind"] in POLLED})
    before = {t: max(earlier, t - POLL) for earlier, t in pairwise(polls)}
    for record in records:
        if record["kind"] == "task" and record["service"] != ATTACHMENT:
            by_task.setdefault(record["task"], []).append(record)
        elif record["kind"] == "task_gone":
            gone[record["task"]] = record["t"]
    for name, seen in by_task.items():
        first = seen[0]
        slot = str(first.get("slot") or first["task"].split(".", 1)[-1].partition("#")[0])
        yield TaskHistory(
            service=first["service"],
            slot=slot,
            image=first["image"],
            created=first["created"],
            changes=tuple(_changes(seen, before)),
            gone=gone.get(name),
            id=name,
        )


def _changes(seen: list[Record], before: dict[float, float]) -> Iterator[TaskChange]:
    """`before`: for every poll that saw a change, the time of the previous poll."""
    state, desired, last = "new", seen[0]["desired"], seen[0]["created"]
    error = ""
    yield TaskChange(last, state, desired)
    for record in seen:
        known = {"error": record["err"], "exit": record.get("exit"), "node": record["node"]}
        if record["state"] != state or record["err"] != error:
            state, error = record["state"], record["err"]
            last = max(last, record["ts"])
            yield TaskChange(last, state, desired, **known)
        if record["desired"] != desired:
            desired = record["desired"]
            last = max(last, record["t"])
            late = last - before.get(record["t"], last)
            yield TaskChange(last, state, desired, **known, late=late)


def _nodes(records: Iterable[Record]) -> Iterator[NodeChange]:
    status: dict[str, str] = {}
    for record in records:
        if record["kind"] == "node" and status.get(record["node"]) != record["status"]:
            status[record["node"]] = record["status"]
            yield NodeChange(record["t"], record["node"], record["status"], record["msg"])
        elif record["kind"] == "node_gone":
            status.pop(record["node"], None)
            yield NodeChange(record["t"], record["node"], "gone")


def _updates(records: Iterable[Record]) -> Iterator[UpdateChange]:
    state: dict[str, tuple[str, Any]] = {}
    for record in records:
        if record["kind"] != "service" or not record.get("update_state"):
            continue
        now = record["update_state"], record.get("update_started")
        if state.get(record["service"]) != now:
            state[record["service"]] = now
            message = record.get("update_msg", "")
            yield UpdateChange(record["t"], record["service"], now[0], message)


def _read_networks(records: Sequence[Record]) -> Networks:
    """Read what the clients and gossip saw in one run."""
    found = Networks(requests=_read_requests(records))
    answers: dict[tuple[str, str], list[str]] = {}
    groups: dict[str, list[str]] = {}
    for record in records:
        t = record["t"]
        match record["kind"]:
            case "lookup" if record["name"].startswith("tasks."):
                host, service = record["client"], record["name"].removeprefix("tasks.")
                _periods(found.watched, service, host).set(t, True)
                answer = [task for task, _ in record["answer"]]
                for task in (*answers.get((host, service), ()), *answer):
                    _periods(found.listed, task, host).set(t, task in answer)
                answers[host, service] = answer
            case "gossip" if record.get("members"):
                host = record["host"]
                members = [name.partition("@")[0] for name in record["members"]]
                for node in (*groups.get(host, ()), *members):
                    found.absent.setdefault((host, node), Periods()).set(t, node not in members)
                groups[host] = members
            case "event" if record["action"] == "die" and "task" in record:
                found.died.setdefault(record["task"], t)
            case "fault" if _build_fault_step(t, record["action"], record["host"]).verb == "crash":
                groups.pop(record["host"], None)
                for by_host in (*found.watched.values(), *found.listed.values()):
                    by_host.get(record["host"], Periods()).set(t, False)
    return found


def _read_requests(records: Sequence[Record]) -> dict[str, Requests]:
    sent: dict[str, dict[str, Counter[int]]] = {}
    failed: dict[str, list[float]] = {}
    for record in records:
        if record["kind"] in ("served", "request"):
            by_second = sent.setdefault(record["name"], {}).setdefault(record["client"], Counter())
            by_second[int(record["t"])] += record.get("ok", 1)
            if record["kind"] == "request" and not record["result"].startswith("answered by"):
                failed.setdefault(record["name"], []).append(record["t"])
    return {
        service: Requests(sum(map(_rate, clients.values())), tuple(failed.get(service, ())))
        for service, clients in sent.items()
    }


def _rate(by_second: Counter[int]) -> float:
    """Return a client's requests per second, without seconds in which it started or stopped."""
    usual = median(by_second.values())
    return fmean(count for count in by_second.values() if count >= usual - 1)


def _periods(table: dict[str, dict[str, Periods]], subject: str, host: str) -> Periods:
    return table.setdefault(subject, {}).setdefault(host, Periods())


def _build_fault_step(t: float, action: str, host: str) -> ScenarioStep:
    """Return the step for a recorded fault."""
    lower = action.lower()
    verb = next((verb for start, verb in FAULTS.items() if lower.startswith(start)), lower)
    return ScenarioStep(t, verb, host, action, on_node=True)
