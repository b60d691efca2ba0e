"""Defines `lab.Process`, the base class of adapters, and connects an adapter with its machine."""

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
from simswarm.lab.assumptions import Assumes, Clients
from simswarm.lab.hosting import Defaults
from simswarm.lab.messages import describe_packet
from simswarm.lab.process.files import DATA_FOLDER
from simswarm.lab.process.group import MachineGroup
from simswarm.lab.process.imports import shared_code
from simswarm.lab.process.machine import Machine
from simswarm.lab.process.network import Repeats, host_of
from simswarm.lab.tracebacks import describe_exception
from simswarm.lab.vocabulary import Answer, NotLeader, Request, View
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.worlds.sim.world import World


class Refused(Exception):
    """The command has had no effect and never will, so its client may send it again.

    `leader` is the name or address of the member to ask next, if it is known.
    """

    def __init__(self, leader: object = "") -> None:
        super().__init__(leader)
        self.leader = leader


class Process:
    """An adapter that makes an unmodified Python program a member.

    Each boot has a new instance, and a new copy of every module that its methods import. Clocks,
    random numbers, threads, asyncio, sockets and files are simulated. This is no sandbox.
    """

    extensions: ClassVar[tuple[str, ...]] = ()
    """Further packages with C extensions that have no IO, clocks or threads of their own."""
    name: str
    """The member's name, such as `m1`. It is a host name, too."""
    others: tuple[str, ...]
    """The names of the other members."""
    folder: str = DATA_FOLDER
    """A folder on the member's own disk; it is empty at the first boot."""
    __names: tuple[str, ...]

    def address(self, port: int) -> str:
        """Return this member's address as `IP:PORT`."""
        return f"{host_of(self.__names[0])}:{port}"

    def peers(self, port: int) -> list[str]:
        """Return the addresses of the other members as `IP:PORT`."""
        return [f"{host_of(name)}:{port}" for name in self.__names[1:]]

    def main(self) -> Awaitable[None] | None:
        """Import and start the program. It may return or run for ever, and may be `async`."""

    def serve(self, command: Command) -> Any:
        """Execute a client's command in a new thread, or in a new task if this is `async`.

        Return the text or None for a read, and True or False for a compare-and-set. After an
        exception other than `Refused`, the client doesn't know if the command has taken effect.
        """

    def view(self) -> View | None:
        """Return the state of the member's Raft for more checks; None while it isn't known."""
        return None

    def describe(self, data: bytes) -> str:
        """Put the bytes of one `send` into words, for reports."""
        return describe_packet(data)

    lab_defaults: ClassVar[Defaults] = Defaults(Assumes(), Clients((READ, WRITE), repeat=False))

    @classmethod
    def lab_group(cls, world: World, plan: Plan) -> MachineGroup:
        """Return the machines of one run; only the lab calls this."""
        if cls.serve is Process.serve:
            raise InvalidSpec(f"lab: {cls.__name__} needs a method serve(self, command)")

        def create(machine: Machine) -> Process:
            adapter = cls.__new__(cls)
            adapter.name, adapter.others = machine.setup.name, machine.setup.others
            adapter.__names = (adapter.name, *adapter.others)  # a subclass may reuse those two
            return adapter

        repeats: Repeats = "any" if plan.transport == "datagram" else "none"
        shared = shared_code(cls, cls.extensions)
        return MachineGroup(world, lambda one: _AdaptedProgram(create(one), one), shared, repeats)


class _AdaptedProgram:
    """One boot of an adapter."""

    def __init__(self, adapter: Process, machine: Machine) -> None:
        self._adapter, self._machine = adapter, machine
        self._is_async = iscoroutinefunction(adapter.serve)
        self._has_answered = False
        self.has_view = type(adapter).view not in (Process.view, None)

    def main(self) -> None:
        type(self._adapter).__init__(self._adapter)
        started = self._adapter.main()
        if isawaitable(started):
            _ensure_event_loop().run_until_complete(started)
            _ensure_event_loop().run_forever()
        elif self._is_async:
            time.sleep(0.001)  # a thread that `main` has started may be about to run a loop
            if self._machine.threads.running_loop() is None:
                _ensure_event_loop().run_forever()

    def serve(self, request: Request) -> None:
        if not self._is_async:
            with self._handle_errors(request):
                self._answer(request, self._adapter.serve(request.command))
        elif loop := self._machine.threads.running_loop():
            loop.call_soon_threadsafe(partial(loop.create_task, self._serve_async(request)))
        else:
            self._refuse(request, "")

    async def _serve_async(self, request: Request) -> None:
        with self._handle_errors(request):
            self._answer(request, await self._adapter.serve(request.command))

    @contextmanager
    def _handle_errors(self, request: Request) -> Iterator[None]:
        try:
            yield
        except Refused as refusal:
            self._refuse(request, refusal.leader)
        except Exception as error:
            self._machine.note_failed_request(f"raised {describe_exception(error):.300}")
            raise

    def _answer(self, request: Request, output: Any) -> None:
        op = request.command.op
        if op not in (READ, CAS):
            output = None
        elif type(output) not in (str, bool, type(None)):
            expected = "a text or None" if op == READ else "True or False"
            self._machine.fail("answers", f"a {op} is answered by {expected}, not {output!r:.200}")
        self._has_answered = True
        self._machine.emit(Answer(request.id, output))

    def _refuse(self, request: Request, leader: object) -> None:
        host = str(leader[0] if isinstance(leader, tuple) else leader).partition(":")[0]
        names = (name for name in self._machine.setup.members if host in (name, host_of(name)))
        self._machine.emit(NotLeader(request.id, next(names, "")))

    def view(self) -> View | None:
        try:
            view = self._adapter.view()
        except AttributeError:
            if not self._has_answered:
                return None  # `main` hasn't set this attribute yet
            raise
        if not isinstance(view, View):
            return view
        return view._replace(log=[_comparable(entry) for entry in view.log])

    def describe(self, data: bytes) -> str:
        return self._adapter.describe(data)


def _ensure_event_loop() -> asyncio.AbstractEventLoop:
    """Return this thread's event loop. Since Python 3.14, asyncio doesn't create a missing one."""
    try:
        return asyncio.get_event_loop()
    except RuntimeError:
        asyncio.set_event_loop(asyncio.new_event_loop())
        return asyncio.get_event_loop()


def _comparable(item: Any) -> Any:
    """Return a part of a log as plain data. Each boot has its own classes, whose instances equal
    none of another boot."""
    if type(item) in (int, str, bytes, float, bool, type(None)):
        return item
    if isinstance(item, tuple | list):
        return tuple([_comparable(part) for part in item])
    return msgspec.json.encode(item, enc_hook=vars, order="sorted")
