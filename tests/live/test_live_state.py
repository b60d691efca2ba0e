"""A live swarm's state directory, the system RNG, commands and reports."""

from __future__ import annotations

import os
from collections import Counter
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.live.supervisor.restarts import FIRST_DELAY, RESET_AFTER, Restarts
from simswarm.live.supervisor.state import StateFolder
from simswarm.live.supervisor.takedown import take_down
from simswarm.swarm.base.errors import (
    FailedPrecondition,
    InvalidSpec,
    NotFound,
    RemoteProtocolError,
)
from simswarm.swarm.base.time import SECOND
from simswarm.worlds.live.control import (
    AllowPrivileges,
    CancelCall,
    ClientCall,
    ControlCommand,
    Links,
    Listening,
    Moved,
    Start,
    Stop,
    decode_command,
    decode_report,
    encode_line,
)
from simswarm.worlds.live.system import SystemEntropy
from simswarm.worlds.sim.network.faults import LinkFault

PLACES = (("m1", ("127.0.0.1", 4242)),)
ORDERS: list[ControlCommand] = [
    Start(PLACES),
    Moved(PLACES),
    Links((("m2", LinkFault(loss=7, latency=5)),)),
    ClientCall(1, "client", b"\x00\xff"),
    CancelCall(1),
    AllowPrivileges(allowed=True),
    Stop(),
]


@pytest.mark.parametrize("order", ORDERS)
def test_commands_are_encoded_as_lines_and_round_trip(order: ControlCommand) -> None:
    text = encode_line(order)
    assert text.count(b"\n") == 1
    assert decode_command(text) == order


def test_reports_read_back_and_nonsense_is_refused() -> None:
    report = Listening("m1", 7, ("127.0.0.1", 1), False)
    assert decode_report(encode_line(report)) == report
    for text in (b"", b"{", b'["nothing"]', encode_line(report)):
        with pytest.raises(RemoteProtocolError):
            decode_command(text)


def test_a_directory_is_claimed_once_and_remembers(tmp_path: Path) -> None:
    state = StateFolder("x", tmp_path)
    assert not state.exists
    with pytest.raises(NotFound):
        state.load()
    record = state.create("none")
    assert record.label.startswith("x-")
    assert state.exists
    assert state.load() == record
    with pytest.raises(FailedPrecondition, match="live down --name x"):
        StateFolder("x", tmp_path).create("none")
    assert StateFolder.all(tmp_path) == ["x"]
    assert StateFolder("y", tmp_path).create("none").label != record.label
    for name in ("x", "y"):
        assert take_down(StateFolder(name, tmp_path)).processes == 0
    assert StateFolder.all(tmp_path) == []


@pytest.mark.parametrize("name", ["", "../up", "a/b", ".hidden", "x" * 60])
def test_a_name_that_is_no_directory_is_refused(tmp_path: Path, name: str) -> None:
    with pytest.raises(InvalidSpec):
        StateFolder(name, tmp_path)


@pytest.mark.skipif(os.getuid() != 0, reason="only root can give a folder away")
def test_the_directory_of_another_user_is_left_alone(tmp_path: Path) -> None:
    state = StateFolder("x", tmp_path)
    state.create("none")
    os.chown(state.path, 12345, 12345)
    with pytest.raises(FailedPrecondition, match="another user"):
        state.load()
    with pytest.raises(FailedPrecondition, match="another user"):
        take_down(StateFolder("x", tmp_path))
    assert state.exists


def test_a_directory_whose_claim_was_interrupted_can_be_taken_down(tmp_path: Path) -> None:
    (tmp_path / "x").mkdir()
    assert take_down(StateFolder("x", tmp_path)).processes == 0
    assert not (tmp_path / "x").exists()


@given(st.integers(-1000, 1000), st.integers(0, 1000))
def test_the_system_rng_returns_integers_in_range(low: int, span: int) -> None:
    assert low <= SystemEntropy().integer(low, low + span) <= low + span


def test_the_system_rng_can_choose_and_shuffle_every_element() -> None:
    entropy = SystemEntropy().fork("any")
    drawn = Counter(entropy.choice("abc") for _ in range(600))
    assert min(drawn.values()) > 100
    assert len(drawn) == 3
    items = list(range(20))
    entropy.shuffle(items)
    assert sorted(items) == list(range(20))
    assert entropy.bytes(16) != entropy.bytes(16)


def test_one_supervisor_at_a_time(tmp_path: Path) -> None:
    state = StateFolder("x", tmp_path)
    state.create("none")
    with (
        state.supervised(),
        pytest.raises(FailedPrecondition, match="in use"),
        StateFolder("x", tmp_path).supervised(),
    ):
        pass
    with state.supervised():
        pass


def test_a_stopped_node_is_remembered_until_it_is_started(tmp_path: Path) -> None:
    state = StateFolder("x", tmp_path)
    assert state.is_stopped("m1")  # there is no such swarm
    state.create("none")
    state.node("m1")
    assert not state.is_stopped("m1")
    state.mark_stopped("m1")
    assert state.is_stopped("m1")
    state.mark_stopped("m1", stopped=False)
    assert not state.is_stopped("m1")


def test_a_node_that_keeps_dying_is_restarted_with_backoff() -> None:
    restarts, now = Restarts(), 0
    delays = []
    for _ in range(8):
        delay = restarts.plan("m1", now)
        delays.append(delay / SECOND)
        assert restarts.take_due(now + delay - 1) == []
        now += delay
        assert restarts.take_due(now) == ["m1"]
    assert delays == [0.5, 1, 2, 4, 8, 16, 30, 30]
    assert restarts.plan("m1", now + RESET_AFTER) == FIRST_DELAY
    restarts.cancel("m1")
    assert restarts.take_due(now + 2 * RESET_AFTER) == []
