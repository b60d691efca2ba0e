"""Defines `lab.Process`, the base class for running an unmodified program in the simulator."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Iterator
from contextlib import contextmanager
from functools import partial
from inspect import isawaitable, iscoroutinefunction
from typing import Any, ClassVar

import msgspec

from simswarm.hunt.raft.kv_state_machine import CAS, READ, WRITE
from simswarm.hunt.raft.plan import Plan
from simswarm.hunt.register_commands import Command
from simswarm.lab.arguments import LabError
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.hosting import Defaults
from simswarm.lab.messages import describe_packet
from simswarm.lab.process.files import DATA_DIRECTORY
from simswarm.lab.process.group import MachineGroup
from simswarm.lab.process.imports import find_shared_code
from simswarm.lab.process.machine import Machine
from simswarm.lab.process.network import Repeats, get_member_address
from simswarm.lab.tracebacks import describe_exception
from simswarm.lab.vocabulary import NotLeader, Request, Response, View
from simswarm.worlds.sim.world import SimulatedWorld


class Refused(Exception):
    """The exception that `Process.serve` raises if a command had no effect and never will.

    The client may then safely retry the command.

    Args:
        leader: The name or address of the member to try next, if it is known.
    """

    def __init__(self, leader: object = "") -> None:
        super().__init__(leader)
        self.leader = leader


class Process:
    """The base class of adapters that run an unmodified Python program as a cluster member.

    Each boot creates a new instance, and reimports every module that its methods import. Clocks,
    randomness, threads, asyncio, sockets and files are simulated. The program is not sandboxed.
    """

    extensions: ClassVar[tuple[str, ...]] = ()
    """Additional packages whose C extensions are safe to load: they use no I/O, clocks or threads.
    """
    name: str
    """The member's name, such as `m1`, which is also its host name."""
    others: tuple[str, ...]
    """The names of the other members."""
    folder: str = DATA_DIRECTORY
    """The member's data directory on its simulated disk. It is empty at the first boot."""
    __names: tuple[str, ...]

    def address(self, port: int) -> str:
        """Return this member's address as `IP:PORT`.

        Args:
            port: The port number.
        """
        return f"{get_member_address(self.__names[0])}:{port}"

    def peers(self, port: int) -> list[str]:
        """Return the addresses of the other members as `IP:PORT`.

        Args:
            port: The port number on which they listen.
        """
        return [f"{get_member_address(name)}:{port}" for name in self.__names[1:]]

    def main(self) -> Awaitable[None] | None:
        """Import and start the program. This method may run forever, and may be `async`.

        Returns:
            None, or an awaitable that the lab runs in an event loop.
        """

    def serve(self, command: Command) -> Any:
        """Execute a client's command in a new thread, or in a new task if this method is `async`.

        Args:
            command: The command to execute.

        Returns:
            A string or None for a read, and a boolean for a compare-and-set. For other operations,
            the result is ignored.

        Raises:
            Refused: The command had no effect and never will. After any other exception, the
                command's outcome is unknown to the client.
        """

    def view(self) -> View | None:
        """Return the member's Raft state for the safety checks, or None while it is unavailable."""
        return None

    def describe(self, data: bytes) -> str:
        """Format a message for reports.

        Args:
            data: The bytes of one `send` call.

        Returns:
            A human-readable description.
        """
        return describe_packet(data)

    lab_defaults: ClassVar[Defaults] = Defaults(Assumes(), Clients((READ, WRITE), repeat=False))

    @classmethod
    def lab_group(cls, world: SimulatedWorld, plan: Plan) -> MachineGroup:
        """Return the simulated machines of one run. This method is internal to the lab.

        Args:
            world: The simulation.
            plan: The plan of the run.

        Raises:
            InvalidSpec: The subclass doesn't override `serve`.
        """
        if cls.serve is Process.serve:
            raise LabError(f"{cls.__name__} needs a method serve(self, command)")

        def create(machine: Machine) -> Process:
            adapter = cls.__new__(cls)
            adapter.name = machine.setup.name
            adapter.others = machine.setup.others
            adapter.__names = (adapter.name, *adapter.others)  # a subclass may reuse those two
            return adapter

        repeats: Repeats = "any" if plan.transport == "datagram" else "none"
        shared = find_shared_code(cls, cls.extensions)
        return MachineGroup(
            world, lambda machine: _AdaptedProgram(create(machine), machine), shared, repeats
        )


class _AdaptedProgram:
    """Connects an instance of a `Process` subclass to its simulated machine."""

    def __init__(self, adapter: Process, machine: Machine) -> None:
        self._adapter = adapter
        self._machine = machine
        self._is_async = iscoroutinefunction(adapter.serve)
        self._has_responded = False
        self.has_view = type(adapter).view not in (Process.view, None)

    def main(self) -> None:
        type(self._adapter).__init__(self._adapter)
        started = self._adapter.main()
        if isawaitable(started):
            _ensure_event_loop().run_until_complete(started)
            _ensure_event_loop().run_forever()
        elif self._is_async:
            time.sleep(0.001)  # a thread that `main` has started may be about to run a loop
            if self._machine.threads.get_running_loop() is None:
                _ensure_event_loop().run_forever()

    def serve(self, request: Request) -> None:
        if not self._is_async:
            with self._handle_errors(request):
                self._respond(request, self._adapter.serve(request.command))
        elif loop := self._machine.threads.get_running_loop():
            loop.call_soon_threadsafe(partial(loop.create_task, self._serve_async(request)))
        else:
            self._refuse_request(request, "")

    async def _serve_async(self, request: Request) -> None:
        with self._handle_errors(request):
            self._respond(request, await self._adapter.serve(request.command))

    @contextmanager
    def _handle_errors(self, request: Request) -> Iterator[None]:
        try:
            yield
        except Refused as refusal:
            self._refuse_request(request, refusal.leader)
        except Exception as error:
            self._machine.record_failed_request(f"raised {describe_exception(error):.300}")
            raise

    def _respond(self, request: Request, output: Any) -> None:
        op = request.command.op
        if op not in (READ, CAS):
            output = None
        elif type(output) not in (str, bool, type(None)):
            expected = "a string or None" if op == READ else "True or False"
            self._machine.fail("answers", f"a {op} must return {expected}, not {output!r:.200}")
        self._has_responded = True
        self._machine.emit(Response(request.id, output))

    def _refuse_request(self, request: Request, leader: object) -> None:
        host = str(leader[0] if isinstance(leader, tuple) else leader).partition(":")[0]
        names = (
            name for name in self._machine.setup.members if host in (name, get_member_address(name))
        )
        self._machine.emit(NotLeader(request.id, next(names, "")))

    def view(self) -> View | None:
        try:
            view = self._adapter.view()
        except AttributeError:
            if not self._has_responded:
                return None  # `main` hasn't set this attribute yet
            raise
        if not isinstance(view, View):
            return view
        return view._replace(log=[_log_entry_to_plain_data(entry) for entry in view.log])

    def describe(self, data: bytes) -> str:
        return self._adapter.describe(data)


def _ensure_event_loop() -> asyncio.AbstractEventLoop:
    """Return this thread's event loop. Since Python 3.14, asyncio doesn't create a missing one."""
    try:
        return asyncio.get_event_loop()
    except RuntimeError:
        asyncio.set_event_loop(asyncio.new_event_loop())
        return asyncio.get_event_loop()


def _log_entry_to_plain_data(item: Any) -> Any:
    """Convert a log entry to plain data that can be compared across members.

    Each boot reimports the program's classes, so instances from different boots are never equal.
    """
    if type(item) in (int, str, bytes, float, bool, type(None)):
        return item
    if isinstance(item, tuple | list):
        return tuple([_log_entry_to_plain_data(part) for part in item])
    return msgspec.json.encode(item, enc_hook=vars, order="sorted")
