"""The lab's faults affect programs as real faults would."""

import contextlib
import os
import socket
import threading
import time
from pathlib import Path

import pytest

from simswarm.hunt.raft.plan import (
    BadClock,
    BadDisk,
    Crash,
    CrashOnEvent,
    Isolate,
    Link,
    Replay,
    Reset,
)
from tests.lab.process.running import results_of


def kill(at=100):
    return Crash(at, "m1", "nothing", 50)


def power_loss(at=100):
    return Crash(at, "m1", "unsynced", 50)


def write_once(adapter):
    path = Path(adapter.folder, "log")
    if path.exists():
        return path.read_text()
    with path.open("w") as file:
        print("synced", file=file, flush=True)
        os.fsync(file)
        print("written", file=file, flush=True)
        print("buffered", file=file)
        try:
            return time.sleep(1000)
        finally:
            path.write_text("finally")


def contents(main, *faults):
    return {results_of(main, *faults, seed=seed)[-1] for seed in range(8)}


@pytest.mark.slow
def test_a_kill_keeps_written_data_but_no_buffer_and_runs_no_finally():
    assert contents(write_once, kill()) == {"synced\nwritten\n"}


@pytest.mark.slow
@pytest.mark.parametrize("faults", [[power_loss()], [kill(), power_loss(500)]])
def test_a_power_loss_may_drop_data_that_was_not_synced(faults):
    assert contents(write_once, *faults) == {"synced\n", "synced\nwritten\n"}


@pytest.mark.slow
def test_lost_data_does_not_return_at_a_later_boot():
    for seed in range(6):
        first, *later = results_of(write_once, power_loss(), kill(300), power_loss(500), seed=seed)
        assert later == [first, first]


@pytest.mark.slow
def test_syncing_the_directory_does_not_sync_a_renamed_file():
    def main(adapter):
        new, state = Path(adapter.folder, "new"), Path(adapter.folder, "state")
        if not state.exists():
            new.write_text("data")
            new.rename(state)
            os.fsync(os.open(adapter.folder, os.O_RDONLY))
        return state.read_text()

    assert contents(main, power_loss()) == {"", "data"}


def test_a_kill_can_fall_between_two_system_calls():
    def main(adapter):
        names = os.listdir(adapter.folder)
        time.sleep(0.1)
        for name in "ab":
            Path(adapter.folder, name).touch()
        return names

    assert results_of(main, CrashOnEvent(50, "m1", "effect", "nothing", 10, nth=2))[-1] == ["a"]


def test_fsync_waits_for_a_slow_disk_and_the_wall_clock_alone_jumps():
    def main(adapter):
        time.sleep(0.01)
        steady, wall = time.monotonic(), time.time()
        os.sync()
        return round(time.monotonic() - steady, 1), round(time.time() - wall, 1)

    faults = BadDisk(0, 1000, "m1", slow=500), BadClock(100, 1000, "m1", jump=7000)
    assert results_of(main, *faults) == [(0.5, 7.5)]


BAD_NETWORK = (
    Link(0, 2000, "any", "any", jitter=50, loss=30, duplicate=30),
    Replay(0, 2000, "any", 300),
    Isolate(300, 2500, "m1"),
)


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.slow
def test_tcp_delivers_every_byte_once_and_in_order(seed):
    def main(adapter):
        if adapter.name == "m1":
            return socket.create_server(("", 80)).accept()[0].makefile("rb").read()
        with socket.create_connection(("m1", 80)) as stream:
            for number in range(100):
                stream.send(bytes([number]))
                time.sleep(0.01)
        return None

    assert results_of(main, *BAD_NETWORK, members=2, seed=seed) == [None, bytes(range(100))]


@pytest.mark.parametrize(("transport", "is_ordered"), [("datagram", False), ("stream", True)])
def test_udp_is_repeated_and_reordered_unless_tcp_is_assumed(transport, is_ordered):
    received = []

    def main(adapter):
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.bind(("", 53))
            while adapter.name == "m1":
                received.append(udp.recv(1))
            time.sleep(0.01)
            for number in range(50):
                udp.sendto(bytes([number]), ("m1", 53))

    results_of(main, *BAD_NETWORK, members=2, transport=transport)
    assert received
    assert (received == sorted(set(received))) is is_ordered


@pytest.mark.parametrize(
    ("fault", "keepalive", "seen"),
    [
        (Crash(100, "m1", "nothing", 2000), 0, [b"", ConnectionRefusedError]),
        (Crash(100, "m1", "unsynced", 9000), 0, [TimeoutError, TimeoutError]),
        (power_loss(), 1, [ConnectionResetError]),
        (Reset(100, "m1"), 0, [ConnectionResetError]),
    ],
)
@pytest.mark.slow
def test_a_peer_notices_a_kill_at_once_and_a_power_loss_only_by_sending(fault, keepalive, seen):
    noticed = []

    @contextlib.contextmanager
    def noticing():
        try:
            yield
        except OSError as error:
            noticed.append(type(error))

    def main(adapter):
        if adapter.name == "m1":
            adapter.server = socket.create_server(("", 80))
            return
        with noticing(), socket.create_connection(("m1", 80), 2) as stream:
            stream.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, keepalive)
            stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE, 1)
            noticed.append(stream.recv(1))
        with noticing():
            socket.create_connection(("m1", 80), 2)

    results_of(main, fault, members=2, fault_phase=9000, tick=2000)
    assert noticed == seen


@pytest.mark.slow
def test_the_seed_decides_a_race_between_two_locked_blocks():
    def main(adapter):
        lock, counter = threading.Lock(), [0]

        def increment():
            with lock:
                value = counter[0]
            with lock:
                counter[0] = value + 1

        for _ in range(2):
            threading.Thread(target=increment).start()
        time.sleep(1)
        return counter[0]

    assert contents(main) == {1, 2}


@pytest.mark.parametrize(
    ("reads", "faults", "max_sends"),
    [(True, (), 5), (False, (), 250), (False, (Isolate(100, 2000, "m1"),), 3000)],
)
@pytest.mark.slow
def test_a_loop_that_never_waits_learns_that_its_peer_has_closed(reads, faults, max_sends):
    def main(adapter):
        if adapter.name == "m1":
            with socket.create_server(("", 1)) as server, server.accept()[0] as peer:
                peer.recv(100)
            return 0
        time.sleep(0.05)
        sends = 0
        with socket.create_connection(("m1", 1)) as peer, contextlib.suppress(ConnectionError):
            time.sleep(0.1)
            while True:
                peer.sendall(b"ping")
                sends += 1
                if reads:
                    peer.recv(100)
        return sends

    assert 2 <= max(results_of(main, *faults, members=2, fault_phase=2500)) <= max_sends


def test_a_thread_that_keeps_sending_lets_another_thread_receive_the_response():
    def main(adapter):
        with socket.socket(type=socket.SOCK_DGRAM) as endpoint:
            endpoint.bind(("", 1))
            receiver = threading.Thread(target=endpoint.recv, args=(100,))
            receiver.start()
            while receiver.is_alive():
                endpoint.sendto(b"ping", (adapter.others[0], 1))
        return "received"

    assert results_of(main, members=2) == ["received"] * 2
