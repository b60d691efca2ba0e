"""A machine that stops responding blocks neither the other machines nor Ctrl-C."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from typing import Any
from unittest.mock import Mock

import pytest
import requests

from simswarm.live.hosts.fleet import _run_background_loop
from simswarm.live.hosts.host import Host
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import MachineRecord
from simswarm.live.supervisor.hosted_node import HostedNode
from simswarm.live.supervisor.node import Ending
from simswarm.swarm.base.errors import Unavailable
from simswarm.worlds.live.guest.commands import Exited
from simswarm.worlds.live.interrupts import raise_on_first_interrupt_only


def test_a_full_stream_blocks_only_its_own_senders() -> None:
    ours, theirs = socket.socketpair()
    machine = Mock(attach=lambda *_: Mock(_sock=ours))
    with _run_background_loop() as loop, theirs:
        host = Host("w1", 1, machine, "container", loop)
        with host.open_channel("engine") as channel:
            channel.settimeout(0.1)
            with pytest.raises(TimeoutError):
                channel.sendall(bytes(8 << 20))
            asyncio.run_coroutine_threadsafe(asyncio.sleep(0), loop).result(5)
            host.close()


@pytest.fixture
def client(monkeypatch: pytest.MonkeyPatch) -> Any:
    client = Mock(info=lambda: {"ID": ""}, containers=Mock(return_value=[]))
    monkeypatch.setattr("simswarm.live.hosts.machine.connect", lambda *_: client)
    return client


@contextlib.contextmanager
def hanging(call: Mock, *, interrupts: bool) -> Iterator[None]:
    """Make a call of the SDK hang, optionally after pressing Ctrl-C."""
    released, began = threading.Event(), time.monotonic()

    def hang(*_: object, **__: object) -> None:
        if interrupts:
            signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGINT)
        released.wait(20)
        raise requests.ConnectionError

    call.side_effect = hang
    with raise_on_first_interrupt_only():
        yield
    released.set()
    assert time.monotonic() - began < 10


@pytest.mark.slow
def test_ctrl_c_abandons_a_container_only_if_its_engine_is_silent(client: Any) -> None:
    client.get.side_effect = [None, requests.Timeout]
    with hanging(client.create_container, interrupts=True), pytest.raises(KeyboardInterrupt):
        Machine(MachineRecord("far", ())).run_script("label", "image", "true")
    assert client.get.call_count == 2


@pytest.mark.slow
def test_the_removal_of_hosts_gives_up_a_machine_that_falls_silent(client: Any) -> None:
    client.get.side_effect = requests.Timeout
    with (
        hanging(client.containers, interrupts=False),
        pytest.raises(Unavailable, match="far has stopped responding"),
    ):
        Machine(MachineRecord("far", ())).remove_hosts("label")


def test_the_exit_of_a_node_waits_for_its_host_and_trace_without_blocking() -> None:
    ours, theirs = socket.socketpair()
    trace_size: Future[int] = Future()
    host = Mock(open_channel=lambda _: ours, ask=Mock(return_value=trace_size))
    config = Mock()
    node = HostedNode(config, Mock(), Mock(), Mock(hosts={config.node.name: host}))
    with contextlib.closing(node), theirs:
        node.up = True
        node.on_exited(Exited("node", -signal.SIGKILL))
        assert node.ended() is None
        trace_size.set_result(1)
        assert node.ended() is None
        theirs.sendall(b"{")
        node.read_trace()
        assert node.ended() == Ending("the node's process was killed by SIGKILL")
    host.ask.assert_called_once()
