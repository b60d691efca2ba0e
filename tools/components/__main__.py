"""Runs one component on recorded test cases from stdin.

    python -m tools.components COMPONENT < cases.jsonl > answers.jsonl

Reads one case per line, `{"case": n, "input": {…}}`, and writes one answer per line,
`{"case": n, "answer": {…}}`. If a case can't be answered, its answer is empty, stderr says why, and
the next case follows.

Exit codes: 0 done; 2 unknown component, or a line that is not a case.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any, TextIO

from simswarm.printable import printable
from simswarm.swarm.base.errors import SimswarmError
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.manager.orchestrator.enforcers import ConstraintEnforcer
from simswarm.swarm.manager.orchestrator.global_services import GlobalOrchestrator
from simswarm.swarm.manager.orchestrator.jobs import JobsOrchestrator
from simswarm.swarm.manager.orchestrator.reaper import TaskReaper
from simswarm.swarm.manager.orchestrator.replicated import ReplicatedOrchestrator
from tools.components import (
    client,
    gossip,
    identity,
    loops,
    networks,
    requests,
    rolling,
    stack_files,
)

COMPONENTS: Mapping[str, Callable[[JsonMapping], JsonMapping]] = {
    "allocator": networks.allocator,
    "broadcast_queue": gossip.broadcast_queue,
    "constraints": loops.constraints,
    "discovery": gossip.discovery,
    "enforcer": partial(loops.orchestrator, ConstraintEnforcer, with_texts=True),
    "global": partial(loops.orchestrator, GlobalOrchestrator),
    "identity": identity.identity,
    "jobs": partial(loops.orchestrator, JobsOrchestrator),
    "memberlist": gossip.memberlist,
    "naming": identity.naming,
    "networkdb": gossip.networkdb,
    "overlay_peers": gossip.overlay_peers,
    "reaper": partial(loops.orchestrator, TaskReaper, step_seconds=0.6),
    "replicated": partial(loops.orchestrator, ReplicatedOrchestrator),
    "restart": partial(loops.orchestrator, ReplicatedOrchestrator, step_seconds=0.12),
    "scheduler": loops.scheduler,
    "service_commands": client.service_commands,
    "stack_files": stack_files.stack_files,
    "swim_probe": gossip.swim_probe,
    "swim_timers": gossip.swim_timers,
    "updater": rolling.updater,
    "validation": requests.validation,
}


class InvalidCase(Exception):
    """A line of the input is not a case."""


def answers(component: str, lines: Iterable[str], errors: TextIO) -> Iterable[JsonMapping]:
    """Yield the answer to each line.

    Raises:
        InvalidCase: a line isn't a JSON object with `case` and `input`.
    """
    answer = COMPONENTS[component]
    for number, line in enumerate(lines, 1):
        if not line.strip():
            continue
        case, case_input = _case(number, line)
        try:
            found: JsonMapping = answer(case_input)
        except (SimswarmError, LookupError, TypeError, ValueError, AttributeError) as error:
            print(printable(f"case {case}: {type(error).__name__}: {error}"), file=errors)
            found = {}
        yield {"case": case, "answer": found}


def _case(number: int, line: str) -> tuple[Any, JsonMapping]:
    try:
        read = json.loads(line)
        case, case_input = read["case"], read["input"]
    except (ValueError, LookupError, TypeError) as error:
        raise InvalidCase(f"line {number}: not a case: {type(error).__name__}: {error}") from None
    if not isinstance(case_input, dict):
        raise InvalidCase(f"line {number}: `input` is not an object")
    return case, case_input


def main(arguments: list[str]) -> int:
    """Answer the cases on stdin."""
    if len(arguments) != 1 or arguments[0] not in COMPONENTS:
        known = ", ".join(COMPONENTS)
        print("usage: python -m tools.components COMPONENT < cases.jsonl", file=sys.stderr)
        print(f"components: {known}", file=sys.stderr)
        return 2
    try:
        for answer in answers(arguments[0], sys.stdin, sys.stderr):
            sys.stdout.write(printable(json.dumps(answer, ensure_ascii=False)) + "\n")
    except InvalidCase as error:
        print(printable(str(error)), file=sys.stderr)
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
