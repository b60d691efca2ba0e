"""Runs a Python program for Maelstrom's workload `lin-kv` as a member.

The member `m1` is the node `n1`. Keys and values are integers: the lab's value `2.17` is 2000017.
As in Maelstrom, any node may answer a client, and no message arrives twice.

Source: Maelstrom's doc/protocol.md and doc/workloads.md.
"""

from __future__ import annotations

import json
import os
import re
import sys
import threading
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from importlib.machinery import SourceFileLoader
from io import TextIOWrapper
from pathlib import Path
from types import ModuleType
from typing import Any, ClassVar

from simswarm.hunt.raft.kv_state_machine import APPEND, CAS, READ, WRITE
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.register_commands import Command
from simswarm.lab.adapter import NO_EXCEPTION
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.hosting import Defaults
from simswarm.lab.messages import describe_message
from simswarm.lab.process.group import MachineGroup
from simswarm.lab.process.imports import shared_code
from simswarm.lab.process.machine import Machine
from simswarm.lab.process.network import Datagram, Repeats
from simswarm.lab.vocabulary import Answer, NotLeader, Request
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.worlds.sim.world import World

KEY_DOES_NOT_EXIST, PRECONDITION_FAILED = 20, 22
DEFINITE_ERRORS = (1, 10, 11, 12, 14, 20, 21, 22, 30)
"""Codes which say that a request has had no effect."""
SERVICES = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
_PORT = 0
"""No socket can have this port."""
_VALUES_PER_CLIENT = 1_000_000


def maelstrom(
    script: str | os.PathLike[str], *arguments: str, extensions: Sequence[str] = ()
) -> Maelstrom:
    """Return a stand-in for a node's class whose members run a Python script for `lin-kv`.

    By default its hunts assume what Maelstrom does: no crashes, and steady clocks. They allow for
    election timeouts of 4 s, as in Maelstrom's tutorial. `extensions` is that of `lab.Process`.

    Raises:
        InvalidSpec: there is no such file.
    """
    if not Path(script).is_file():
        raise InvalidSpec(
            f"lab: {os.fspath(script)!r} is no file; name the program's Python script"
        )
    return Maelstrom(os.path.abspath(script), arguments, tuple(extensions))


@dataclass(frozen=True)
class Maelstrom:
    """A script that speaks Maelstrom's protocol on stdin and stdout."""

    script: str
    arguments: tuple[str, ...]
    extensions: tuple[str, ...]
    lab_defaults: ClassVar[Defaults] = Defaults(
        Assumes(crash="never", clocks="steady"), Clients((READ, WRITE, CAS), repeat=False), 4000
    )

    def __repr__(self) -> str:
        script = self.script.removeprefix(os.getcwd() + os.sep)
        words = [repr(word) for word in (script, *self.arguments)]
        words += [f"extensions={self.extensions}"] if self.extensions else []
        return f"lab.maelstrom({', '.join(words)})"

    @property
    def lab_files(self) -> tuple[str, ...]:
        """The words of the command, any of which may name an input file."""
        return (self.script, *self.arguments)

    def lab_group(self, world: World, plan: Plan) -> MachineGroup:
        """Return the machines of one run; only the lab calls this."""
        if APPEND in plan.ops or plan.retry:
            raise InvalidSpec("lab: clients of lin-kv neither append nor repeat commands")
        repeats: Repeats = "reordered" if plan.transport == "datagram" else "none"
        shared = shared_code(object, self.extensions)
        return MachineGroup(world, partial(_Node, self, {}), shared, repeats)


class _Node:
    """One boot of the script."""

    has_view = False

    def __init__(self, program: Maelstrom, requests: dict[int, Command], machine: Machine) -> None:
        """`requests`: the commands that any member has got, by their ids."""
        self._program, self._requests, self._machine = program, requests, machine
        self._members = {f"n{name[1:]}": name for name in machine.setup.members}
        self._id = f"n{machine.setup.name[1:]}"
        self._is_initialized = False
        machine.stdout.on_line = self._on_line
        machine.network.receivers[_PORT] = self._on_datagram
        init = {"type": "init", "msg_id": 1, "node_id": self._id, "node_ids": list(self._members)}
        self._give({"id": 0, "src": "c0", "dest": self._id, "body": init})

    def main(self) -> None:
        script = self._program.script
        sys.argv = [script, *self._program.arguments]
        sys.path.insert(0, os.path.dirname(script))
        module = ModuleType("__main__")
        module.__file__ = script
        sys.modules.update(__main__=module)
        loader = SourceFileLoader("__main__", script)
        # stdout is a pipe, so Python keeps lines in its buffer unless it is started with -u
        if not re.match(rb"#!.* -u", loader.get_data(script)):
            assert isinstance(sys.stdout, TextIOWrapper)
            sys.stdout.reconfigure(line_buffering=False)
        with suppress(SystemExit):
            loader.exec_module(module)
        while others := [thread for thread in threading.enumerate()[1:] if not thread.daemon]:
            others[0].join()
        hint = "" if self._is_initialized else " before it has answered Maelstrom's init"
        self._machine.fail(NO_EXCEPTION, f"the script ends{hint}")

    def serve(self, request: Request) -> None:
        if not self._is_initialized:
            self._machine.log_lines.append("(the node hasn't answered init; is stdout flushed?)")
            self._machine.note_failed_request("hasn't responded to init (is stdout flushed?)")
            self._machine.emit(NotLeader(request.id))
            return
        command = self._requests[request.id] = request.command
        body = {"type": command.op, "msg_id": request.id, "key": int(command.key[1:])}
        if command.op == WRITE:
            body["value"] = _as_number(command.input)
        elif command.op == CAS:
            assert command.expected is not None
            body |= {"from": _as_number(command.expected), "to": _as_number(command.input)}
        self._give({"id": request.id, "src": f"c{command.client}", "dest": self._id, "body": body})

    def view(self) -> None:
        return None

    def describe(self, data: bytes) -> str:
        return describe_message(json.dumps(json.loads(data)["body"]).encode())

    def _give(self, message: dict[str, Any]) -> None:
        self._machine.stdin.chunks.append(json.dumps(message).encode() + b"\n")
        self._machine.scheduler.note_io()

    def _on_datagram(self, peer: str, datagram: Datagram) -> None:
        self._give({"id": datagram.number, **json.loads(datagram.data)})

    def _on_line(self, line: str) -> None:
        try:
            message = json.loads(line)
        except ValueError:
            message = None
        match message:
            case {"src": str(), "dest": str(node), "body": dict()} if node in self._members:
                member = self._members[node]
                self._machine.network.send_datagram(_PORT, member, _PORT, line.encode())
            case {"dest": service} if service in SERVICES:
                self._machine.scheduler.refuse(f"Maelstrom's service {service}")
            case {"dest": "c0", "body": {"type": "init_ok"}}:
                self._is_initialized = True
            case {"dest": str(client), "body": dict(body)} if client.startswith("c"):
                self._on_reply(client, body)
            case _:
                rule = "a line on stdout is a JSON message with src, a known dest, and body"
                self._machine.fail("valid replies", f"{rule}, not {line!r:.200}; log to stderr")

    def _on_reply(self, client: str, body: dict[str, Any]) -> None:
        id = body.get("in_reply_to", 0)
        command = self._requests.get(id)
        if command is None or client != f"c{command.client}":
            # Maelstrom's clients ignore such a reply.
            self._note_failure(body, f" (in_reply_to names no request of {client:.20})")
            return
        emit, op, code = self._machine.emit, command.op, body.get("code")
        if body.get("type") == f"{op}_ok":
            emit(Answer(id, {READ: _as_text(body.get("value")), CAS: True, WRITE: None}[op]))
        elif body.get("type") != "error":
            message = f"a {op} is answered by {op}_ok or an error, not {body!r:.200}"
            self._machine.fail("valid replies", message)
        elif op == READ and code == KEY_DOES_NOT_EXIST:
            emit(Answer(id, None))
        elif op == CAS and code in (KEY_DOES_NOT_EXIST, PRECONDITION_FAILED):
            emit(Answer(id, False))
        elif code in DEFINITE_ERRORS:
            self._note_failure(body)
            emit(NotLeader(id))
        else:
            self._note_failure(body, " (without a definite error code, the outcome is unknown)")

    def _note_failure(self, body: dict[str, Any], remark: str = "") -> None:
        self._machine.note_failed_request(f"responded {json.dumps(body):.200}{remark}")


def _as_number(value: str) -> int:
    client, _, number = value.partition(".")
    # a client also compares with a wrong value that it has read
    is_written = client.isdecimal() and number.isdecimal()
    return int(client) * _VALUES_PER_CLIENT + int(number) if is_written else -1


def _as_text(value: object) -> str | None:
    if type(value) is int:
        return f"{value // _VALUES_PER_CLIENT}.{value % _VALUES_PER_CLIENT}"
    return None if value is None else f"<{value!r}>"
