"""Choosing, checking and planning machines, and those that stop responding, without an engine."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import Future
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
import requests
from docker.errors import APIError

from simswarm.live.hosts import image
from simswarm.live.hosts.addresses import Addresses, choose_address
from simswarm.live.hosts.choice import parse_machine_entry
from simswarm.live.hosts.fleet import _run_background_loop
from simswarm.live.hosts.host import Host
from simswarm.live.hosts.machine import Machine, compute_host_limits
from simswarm.live.hosts.plan import (
    HostPlan,
    MachineRecord,
    choose_debian_release,
    describe_version_mismatch,
)
from simswarm.live.hosts.requirements import find_swarm_problems, find_system_problems
from simswarm.live.runner import follow_engine_of_hosts
from simswarm.live.supervisor.hosted_node import HostedNode
from simswarm.live.supervisor.node import Ending
from simswarm.scenario.model.cluster import Cluster, get_client_and_engine_versions
from simswarm.swarm.base.errors import Unavailable
from simswarm.swarm.base.values import replace
from simswarm.worlds.live.contexts import LOCAL_SOCKET
from simswarm.worlds.live.guest.commands import Exited
from simswarm.worlds.live.interrupts import raise_on_first_interrupt_only
from tests.live.two_machines import write_context

GIB = 1 << 30
INFO = {
    "OSType": "linux",
    "MemTotal": 10 * GIB,
    "NCPU": 16,
    **dict.fromkeys(("MemoryLimit", "CpuCfsQuota", "PidsLimit"), True),
}


def machine_at(context: str, url: str, address: str = "") -> MachineRecord:
    return MachineRecord(context, (("DOCKER_HOST", url),), address=address)


@pytest.fixture(autouse=True)
def contexts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The current context is `production`."""
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("DOCKER_CONTEXT", "production")
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    write_context(tmp_path, "production", "ssh://root@10.1.1.1")


def test_only_the_option_leads_to_another_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    assert parse_machine_entry("").url == LOCAL_SOCKET
    assert parse_machine_entry("production").url == "ssh://root@10.1.1.1"
    for url in ("tcp://10.1.1.1:2376", "ssh://lab", "tcp://127.0.0.1:2375"):
        monkeypatch.setenv("DOCKER_HOST", url)
        with pytest.raises(Unavailable, match="--on default"):
            parse_machine_entry("")
        assert parse_machine_entry("default").url == url
    monkeypatch.setenv("DOCKER_HOST", "unix:///run/other.sock")
    assert parse_machine_entry("").url == "unix:///run/other.sock"


def test_the_socket_of_a_live_swarm_is_no_machine(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    socket = tmp_path / "live/default/sockets/docker.sock"
    socket.parent.mkdir(parents=True)
    (socket.parent.parent / "swarm.json").touch()
    (tmp_path / "link").symlink_to(socket)
    for url in (f"unix://{socket}", f"unix://{tmp_path}/link"):
        monkeypatch.setenv("DOCKER_HOST", url)
        for entry in ("", "default"):
            with pytest.raises(Unavailable, match="socket of a live swarm"):
                parse_machine_entry(entry)
        monkeypatch.setenv("SIMSWARM_LIVE_HOST", url)
        assert parse_machine_entry("").url == parse_machine_entry("default").url == LOCAL_SOCKET


@pytest.mark.parametrize("entry", ["production=lab", "production=0.0.0.0", "=10.1.1.1", "nosuch"])
def test_a_wrong_entry_is_refused(entry: str) -> None:
    with pytest.raises(Unavailable, match=r"CONTEXT=ADDRESS|docker context ls"):
        parse_machine_entry(entry)


@pytest.mark.parametrize(
    ("swarm", "services", "is_refused"),
    [
        ({"LocalNodeState": "inactive"}, 0, False),
        ({"LocalNodeState": "active", "ControlAvailable": True, "Nodes": 1}, 0, False),
        ({"LocalNodeState": "active", "ControlAvailable": True, "Nodes": 1}, 1, True),
        ({"LocalNodeState": "active", "ControlAvailable": True, "Nodes": 2}, 0, True),
        ({"LocalNodeState": "active", "ControlAvailable": True}, 0, True),  # without a quorum
        ({"LocalNodeState": "active", "ControlAvailable": False}, 0, True),  # a worker
        ({"LocalNodeState": "locked"}, 0, True),
        ({"LocalNodeState": "pending"}, 0, True),
    ],
)
def test_a_machine_in_a_swarm_that_is_in_use_is_refused(
    swarm: dict[str, Any], services: int, is_refused: bool
) -> None:
    assert (
        any(lack.is_fatal for lack in find_swarm_problems({"Swarm": swarm}, services)) == is_refused
    )


@pytest.mark.parametrize(
    ("changes", "networks", "hosts", "message"),
    [
        ({"OSType": "windows"}, ["nat"], 3, "runs windows containers"),
        ({"SecurityOptions": ["name=rootless"]}, ["bridge"], 3, "is rootless"),
        ({"SecurityOptions": ["name=userns"]}, ["bridge"], 3, "remaps users"),
        ({}, ["host"], 3, "has no default bridge"),
        ({"MemTotal": GIB}, ["bridge"], 6, "has 1024 MiB of memory, and 6 hosts need 1200 MiB"),
        ({"MemTotal": 4096 * GIB}, ["bridge"], 10_000, "would get 10000 hosts"),
    ],
)
def test_missing_requirements_of_a_machine_are_reported(
    changes: dict[str, Any], networks: list[str], hosts: int, message: str
) -> None:
    assert list(find_system_problems(INFO, ["bridge"], 6)) == []
    (lack,) = find_system_problems(INFO | changes, networks, hosts)
    assert lack.is_fatal
    assert lack.message.startswith(message)


def test_hosts_share_the_machine_and_leave_some_memory() -> None:
    assert compute_host_limits(INFO, 4) == {
        "mem_limit": 2 * GIB,
        "nano_cpus": 4e9,
        "pids_limit": 8192,
    }
    assert compute_host_limits(INFO, 32)["nano_cpus"] == 2e9
    assert compute_host_limits(INFO | {"NCPU": 1}, 4)["nano_cpus"] == 1e9
    assert "nano_cpus" not in compute_host_limits(INFO | {"CpuCfsQuota": False}, 4)


def test_the_engine_of_the_scenario_chooses_the_release() -> None:
    found = [
        choose_debian_release(engine) for engine in ("20.10", "20.10.7", "23", "27.5", "28", "29.1")
    ]
    assert found == ["bookworm", "bookworm", "trixie", "trixie", "forky", "forky"]
    assert (
        describe_version_mismatch("20.10", "20.10.24+dfsg1")
        == describe_version_mismatch("28", "28.5.2+dfsg3")
        == ""
    )
    assert "is 27, but" in describe_version_mismatch("27", "26.1.5+dfsg1")
    assert "28.5.2" in describe_version_mismatch("28.1", "28.5.2")


@pytest.mark.parametrize(
    ("settings", "running", "engine"),
    [({}, "20.10.24+dfsg1", "20.10.24"), ({"engine": "29"}, "28.5.2", "29"), ({}, "", "29")],
)
def test_a_cluster_without_an_engine_follows_its_hosts(settings, running, engine) -> None:
    cluster = follow_engine_of_hosts(Cluster.model_validate(settings), running)
    assert get_client_and_engine_versions(cluster).name == "29"
    assert cluster.engine == engine


def test_hosts_are_distributed_and_published_only_across_machines() -> None:
    a, b = machine_at("a", "ssh://a", "10.0.0.1"), machine_at("b", "ssh://b", "10.0.0.2")
    plan = HostPlan((a, b), ("m1", "w1", "w2"), "bookworm")
    assert plan.describe()[1:3] == [
        "  a (ssh://a): m1 at 10.0.0.1:14801/udp, w2 at 10.0.0.1:14803/udp",
        "  b (ssh://b): w1 at 10.0.0.2:14802/udp",
    ]
    assert "neither encrypted nor authenticated" in plan.describe()[-2]
    assert "on 127.0.0.1 of this machine" in plan.describe()[-1]
    assert "open the UDP ports 14801-14803" in plan.format_connectivity_error(
        "m1", "w1", passes_small=False
    )
    assert "default bridge" in plan.format_connectivity_error("m1", "w2", passes_small=False)
    assert replace(plan, machines=(a,)).get_published_address("m1") is None


def test_the_address_of_a_machine_is_one_that_it_has() -> None:
    devices = {"10.0.0.1": "eth0", "10.9.0.1": "eth1", "172.17.0.1": "docker0"}
    found = Addresses(devices, ["10.0.0.1"])
    assert choose_address(machine_at("a", "tcp://10.9.0.1:2376"), found) == "10.9.0.1"
    assert choose_address(machine_at("a", "ssh://me@10.0.0.1", "10.9.0.1"), found) == "10.9.0.1"
    for url in ("unix:///a.sock", "tcp://127.0.0.1:2375", "ssh://203.0.113.5"):
        assert choose_address(machine_at("a", url), found) == "10.0.0.1"
    with pytest.raises(Unavailable, match=r"no address 10\.5\.5\.5; it has 10\.0\.0\.1, 10\.9"):
        choose_address(machine_at("a", "unix:///a.sock", "10.5.5.5"), found)
    with pytest.raises(Unavailable, match="--on a=ADDRESS"):
        choose_address(machine_at("a", "unix:///a.sock"), Addresses(devices, []))
    del devices["10.0.0.1"]
    assert choose_address(machine_at("a", "unix:///a.sock"), Addresses(devices, [])) == "10.9.0.1"


def test_only_old_images_of_the_same_release_are_superseded() -> None:
    ages = {"bookworm-new": 30, "bookworm-old": 8, "bookworm-recent": 6, "trixie-old": 8}
    listed = [
        {"RepoTags": [f"simswarm-host:{tag}", "mine:1"], "Created": time.time() - days * 86400}
        for tag, days in ages.items()
    ]
    removed: list[str] = []
    client = SimpleNamespace(images=lambda name: listed, remove_image=removed.append)
    image._remove_superseded_images(SimpleNamespace(client=client), "simswarm-host:bookworm-new")
    assert removed == ["simswarm-host:bookworm-old"]


def test_a_machine_without_a_registry_uses_the_newest_base_that_it_has(monkeypatch) -> None:
    def pull(name: str, **options: object) -> None:
        raise APIError("no registry")

    present = {"debian:bookworm", "debian:trixie-slim"}
    monkeypatch.setattr(image, "has_image", lambda client, name: name in present)
    machine = SimpleNamespace(client=SimpleNamespace(pull=pull), record=SimpleNamespace(name="a"))
    assert image.find_available_debian_release(machine, "forky", print) == "trixie"
    assert image.find_available_debian_release(machine, "bookworm", print) == "bookworm"
    present.clear()
    with pytest.raises(Unavailable, match="has no image debian:forky"):
        image.find_available_debian_release(machine, "forky", print)


def test_only_the_first_interrupt_is_raised() -> None:
    before = signal.getsignal(signal.SIGINT)
    with raise_on_first_interrupt_only():
        with pytest.raises(KeyboardInterrupt):
            signal.raise_signal(signal.SIGTERM)
        signal.raise_signal(signal.SIGINT)
    assert signal.getsignal(signal.SIGINT) is before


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
