"""Runs a Python program written for Jepsen Maelstrom's `lin-kv` workload as a cluster node.

The member `m1` is the node `n1`. Keys and values are integers: the lab's value `2.17` is 2000017.
As in Maelstrom, any node may respond to a client, and no message arrives twice.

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
from simswarm.lab.arguments import LabError, require_type
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.hosting import Defaults
from simswarm.lab.messages import describe_message
from simswarm.lab.process.group import MachineGroup
from simswarm.lab.process.imports import find_shared_code
from simswarm.lab.process.machine import Machine
from simswarm.lab.process.network import Datagram, Repeats
from simswarm.lab.vocabulary import NotLeader, Request, Response
from simswarm.worlds.sim.world import SimulatedWorld

KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22
DEFINITE_ERRORS = (1, 10, 11, 12, 14, 20, 21, 22, 30)
"""The Maelstrom error codes that guarantee that a request had no effect."""
SERVICES = ("lin-kv", "seq-kv", "lww-kv", "lin-tso")
_PORT = 0
"""The port for Maelstrom messages. It can't collide with any socket's port."""
_VALUES_PER_CLIENT = 1_000_000


def maelstrom(
    script: str | os.PathLike[str], *arguments: str, extensions: Sequence[str] = ()
) -> Maelstrom:
    """Create a node that runs a Python script written for Maelstrom's `lin-kv` workload.

    By default, hunts use Maelstrom's fault model (no crashes, steady clocks), and allow election
    timeouts of up to 4 s, as in Maelstrom's tutorial.

    Args:
        script: The path of the script.
        *arguments: Its command-line arguments.
        extensions: Additional packages whose C extensions are safe to load; see `Process`.

    Returns:
        An object that `hunt` and `run_plan` accept in place of a node class.

    Raises:
        InvalidSpec: The script doesn't exist.
    """
    for word in (script, *arguments):
        require_type("each word of a command", word, str | os.PathLike, "a string or a path")
    require_type("extensions", extensions, list | tuple | set, "a list of package names")
    if not Path(script).is_file():
        raise LabError(f"{os.fspath(script)!r} is not a file; expected the path of a Python script")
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
        """The script and its arguments, any of which may be the path of an input file."""
        return (self.script, *self.arguments)

    def lab_group(self, world: SimulatedWorld, plan: Plan) -> MachineGroup:
        """Create the simulated machines for one test run. This method is internal to simswarm."""
        if APPEND in plan.ops or plan.retry:
            problem = "Maelstrom's lin-kv workload supports neither appends nor retries"
            raise LabError(
                f"{problem}; remove 'append' from ops, and set repeat=False",
                for_command_line=f"{problem}; remove 'append' from --ops, and pass --no-repeat",
            )
        repeats: Repeats = "reordered" if plan.transport == "datagram" else "none"
        shared = find_shared_code(object, self.extensions)
        return MachineGroup(world, partial(_MaelstromNode, self, {}), shared, repeats)


class _MaelstromNode:
    """A running instance of a Maelstrom script, connected to the lab through stdin and stdout."""

    has_view = False

    def __init__(self, program: Maelstrom, requests: dict[int, Command], machine: Machine) -> None:
        """Queue the `init` message. `requests` maps request ids to commands for all members."""
        self._program = program
        self._requests = requests
        self._machine = machine
        self._members = {f"n{name[1:]}": name for name in machine.setup.members}
        self._id = f"n{machine.setup.name[1:]}"
        self._is_initialized = False
        machine.stdout.on_line = self._on_line
        machine.network.receivers[_PORT] = self._on_datagram
        init = {"type": "init", "msg_id": 1, "node_id": self._id, "node_ids": list(self._members)}
        self._write_to_stdin({"id": 0, "src": "c0", "dest": self._id, "body": init})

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
        hint = "" if self._is_initialized else " before responding to Maelstrom's init message"
        message = f"the script ends{hint}"
        self._machine.fail(NO_EXCEPTION, message, cause=message)

    def serve(self, request: Request) -> None:
        if not self._is_initialized:
            self._machine.log_lines.append(
                "(the node hasn't responded to init; is stdout flushed?)"
            )
            self._machine.record_failed_request("hasn't responded to init (is stdout flushed?)")
            self._machine.emit(NotLeader(request.id))
            return
        command = self._requests[request.id] = request.command
        body = {"type": command.op, "msg_id": request.id, "key": int(command.key[1:])}
        if command.op == WRITE:
            body["value"] = _encode_value(command.input)
        elif command.op == CAS:
            assert command.expected is not None
            body |= {"from": _encode_value(command.expected), "to": _encode_value(command.input)}
        self._write_to_stdin(
            {"id": request.id, "src": f"c{command.client}", "dest": self._id, "body": body}
        )

    def view(self) -> None:
        return None

    def describe(self, data: bytes) -> str:
        return describe_message(json.dumps(json.loads(data)["body"]).encode())

    def _write_to_stdin(self, message: dict[str, Any]) -> None:
        self._machine.stdin.chunks.append(json.dumps(message).encode() + b"\n")
        self._machine.scheduler.record_io_activity()

    def _on_datagram(self, peer: str, datagram: Datagram) -> None:
        self._write_to_stdin({"id": datagram.number, **json.loads(datagram.data)})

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
                rule = "a line on stdout must be a JSON message with src, a known dest, and body"
                self._machine.fail("valid replies", f"{rule}, not {line!r:.200}; log to stderr")

    def _on_reply(self, client: str, body: dict[str, Any]) -> None:
        id = body.get("in_reply_to", 0)
        command = self._requests.get(id)
        if command is None or client != f"c{command.client}":
            # Maelstrom's clients ignore such a reply.
            self._record_error_response(body, f" (in_reply_to matches no request of {client:.20})")
            return
        emit = self._machine.emit
        op = command.op
        code = body.get("code")
        if body.get("type") == f"{op}_ok":
            emit(Response(id, {READ: _decode_value(body.get("value")), CAS: True, WRITE: None}[op]))
        elif body.get("type") != "error":
            message = f"the response to a {op} must be {op}_ok or an error, not {body!r:.200}"
            self._machine.fail("valid replies", message)
        elif op == READ and code == KEY_DOES_NOT_EXIST:
            emit(Response(id, None))
        elif op == CAS and code in (KEY_DOES_NOT_EXIST, PRECONDITION_FAILED):
            emit(Response(id, False))
        elif code in DEFINITE_ERRORS:
            self._record_error_response(body)
            emit(NotLeader(id))
        else:
            self._record_error_response(
                body, " (without a definite error code, the outcome is unknown)"
            )

    def _record_error_response(self, body: dict[str, Any], remark: str = "") -> None:
        self._machine.record_failed_request(f"responded {json.dumps(body):.200}{remark}")


def _encode_value(value: str) -> int:
    client, _, number = value.partition(".")
    # a client also compares with a wrong value that it has read
    is_written = client.isdecimal() and number.isdecimal()
    return int(client) * _VALUES_PER_CLIENT + int(number) if is_written else -1


def _decode_value(value: object) -> str | None:
    if type(value) is int:
        return f"{value // _VALUES_PER_CLIENT}.{value % _VALUES_PER_CLIENT}"
    return None if value is None else f"<{value!r}>"
