"""Hosts on two machines whose clocks are far apart (`two_machines.py`).

All tests share the machines. Those that CI has no time for are marked `soak`.
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from simswarm.cli.app import run as simswarm
from simswarm.live.hosts.image import ensure_host_image, find_available_debian_release
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import MachineRecord
from tests.live.clients import Swarm, fetch, is_open, responds, wait_until
from tests.live.supervisors import Supervisor
from tests.live.two_machines import (
    Engine,
    find_missing_requirement,
    get_environment,
    run,
    two_machines,
)

pytestmark = [pytest.mark.live, pytest.mark.slow]
Machines = tuple[Engine, Engine]
SCENARIO = """
simswarm: 1
name: across
stack:
  services:
    web: {image: shop/web:1, deploy: {replicas: 3, restart_policy: {delay: 1s}}}
cluster: {managers: 1, workers: 2, raft: {tick: 200ms}, dispatcher_heartbeat: 2s, node: {boot: 0s}}
begin: converged
events:
  - {id: cut, at: 1s, partition: [[m1, w2], [w1]], for: 12s}
  - {id: crash, at: 30s, crash: w1}
expect:
  - {eventually: "nodes.w1.status == 'down'", after: cut, within: 12s}
  - {eventually: "nodes.w1.status == 'ready'", after: cut + 12s, within: 17s}
  - {eventually: "nodes.w1.status == 'down'", after: crash, within: 60s}
  - {converged: {after: crash, within: 90s}}
"""
STEADY = """
simswarm: 1
name: steady
cluster: {managers: 1, workers: 1, raft: {tick: 200ms}, dispatcher_heartbeat: 1s}
until: 8s
expect:
  - always: "nodes.w1.status == 'ready'"
"""
QUIET = "simswarm: 1\nname: quiet\ncluster: {managers: 1, workers: 1}\nuntil: 10m\n"
BUILD = """
simswarm: 1
stack:
  services:
    web: {image: "IMAGE", environment: {K: 0, CODE: 1}, deploy: {restart_policy: {condition: none}}}
cluster: {managers: 1, workers: 0}
until: 10s
expect: [{at_end: services.web.running == 1}]
"""
SPREAD = """
simswarm: 1
name: spread
stack: {services: {web: {image: shop/web:1, deploy: {mode: global}}}}
images: {shop/web:1: {listen: 0s}}
cluster: {managers: 1, workers: 1}
until: 10m
events:  # The container of this service tells the test that the first expectation has passed.
  - when: services.web.running == 2
    docker: service create --detach --name signal --constraint node.role==manager shop/web:1
expect:
  - {eventually: "services.web.running == 2", within: 5m}
  - {always: "nodes.m1.status == 'ready'"}
"""
NETWORK = r"""
iptables-save | grep -v '^#' | sed 's/ \[.*//'
nft list tables; ip -4 route | sed 's| linkdown||'; ss -Hlnu
# The engine's own bridge gets another MAC address, and one of IPv6, with its first container.
ip -brief link | cut -d' ' -f1; ip -brief -4 address
"""


@pytest.fixture(scope="module")
def machines(machine: MachineRecord) -> Iterator[Machines]:
    if reason := find_missing_requirement():
        (pytest.fail if os.environ.get("SIMSWARM_REQUIRE_ENGINE") == "1" else pytest.skip)(reason)
    with Machine(machine) as local:
        # A run chooses its Debian release by the base images that a machine has.
        release = find_available_debian_release(local, "forky", print)
        images = f"debian:{release}", ensure_host_image(local, release, print)
    # Not pytest's own folder: the path of a socket must be short.
    with (
        tempfile.TemporaryDirectory() as folder,
        two_machines(Path(folder), images) as both,
        pytest.MonkeyPatch.context() as patch,
    ):
        for name, value in get_environment(Path(folder)).items():
            patch.setenv(name, value)
        yield both


@pytest.fixture(autouse=True)
def left_as_found(machines: Machines, tmp_path: Path, monkeypatch: Any) -> Iterator[None]:
    def look() -> list[str]:
        lists = (("ps", "-aq"), ("volume", "ls"), ("network", "ls"))
        found = [engine.docker(*words) for engine in machines for words in lists]
        found += [engine.shell(NETWORK) for engine in machines]
        return "".join(found).splitlines()

    monkeypatch.chdir(tmp_path)
    Path("quiet.yaml").write_text(QUIET)
    before = look()
    yield
    assert look() == before
    assert not Path(".simswarm/live").exists()


def test_the_docker_client_reaches_each_machine_by_ssh(machines: Machines) -> None:
    for engine in machines:
        name = run("docker", "--context", engine.name, "info", "--format", "{{.Name}}")
        assert name == f"{engine.name}\n"


@pytest.mark.soak
@pytest.mark.parametrize(
    ("swarm", "near", "far"), [("simswarm", "near-socket", "far-tls"), ("docker", "near", "far")]
)
def test_a_swarm_spans_two_machines(swarm: str, near: str, far: str, capsys: Any) -> None:
    Path("across.yaml").write_text(SCENARIO)
    words = ["across.yaml", "--on", f"{near},{far}", "--swarm", swarm, "--trace", "trace.ndjson"]
    code = simswarm(["live", "run", *words, "--format", "json"])
    printed = capsys.readouterr()
    result = json.loads(printed.out)
    assert [expectation["verdict"] for expectation in result["expectations"]] == ["pass"] * 4, (
        printed
    )
    assert code == 0
    assert "w1 at 198.18.7.2:14802/udp" in printed.err
    assert result["live"]["machines"] == {near: ["m1", "w2"], far: ["w1"]}
    assert 0 < result["live"]["clock_precision_seconds"] < 1
    records = [json.loads(line) for line in Path("trace.ndjson").read_text().splitlines()]
    assert {record["node"] for record in records if record["kind"] == "engine.container"} == {
        "m1",
        "w1",
        "w2",
    }


@pytest.mark.soak
@pytest.mark.parametrize(
    ("rule", "message"),
    [
        ("", "open the UDP ports 14801-14802 between near and far"),
        ("-m length --length 1400:9000", "only small packets get from m1 on near to w1 on far"),
    ],
)
def test_a_firewall_between_machines_is_named(
    machines: Machines, rule: str, message: str, capsys: Any
) -> None:
    with machines[1].dropping(f"-p udp {rule}"):
        assert simswarm(["live", "run", "quiet.yaml", "--on", "near,far"]) == 6
    assert message in " ".join(capsys.readouterr().err.split())


@pytest.mark.soak
def test_a_published_port_is_on_one_address_and_accepts_only_peers(machines: Machines) -> None:
    near, far = machines
    with Supervisor("quiet.yaml", "--on", f"near={near.address},far") as supervisor:
        host = f"simswarm-{supervisor.wait_until_up()}-w1"
        assert far.docker("port", host) == f"14789/udp -> {far.address}:14802\n"
        rules = "add table inet test; add chain inet test c { type filter hook input priority 9; }"
        far.docker("exec", host, "nft", f"{rules}; add rule inet test c udp sport 9999 counter")
        near.shell("ip address add 198.18.7.9/24 dev eth0")
        for source in ("198.18.7.9", near.address):
            send = f"s.bind(('{source}', 9999)); s.sendto(b'x', ('{far.address}', 14802))"
            near.shell(f'python3 -c "import socket; s = socket.socket(type=2); {send}"')
        near.shell("ip address delete 198.18.7.9/24 dev eth0")
        assert "packets 1 " in far.docker("exec", host, "nft", "list table inet test")


@pytest.mark.soak
def test_the_port_of_a_service_is_open_only_on_this_machine(machines: Machines) -> None:
    before = [engine.shell("ss -Hltn") for engine in machines]
    assert simswarm(["live", "up", "--on", "near,far", "--managers", "1", "--workers", "1"]) == 0
    try:
        swarm = Swarm("simswarm", Path.cwd())
        swarm.run_script(
            "docker service create --detach --name site --constraint node.role==worker "
            "-p published=18080,target=80,mode=host shop/web:1"
        )
        port = int(re.findall(r"127.0.0.1:(\d+)", swarm.run_script("").stderr)[0])
        wait_until(lambda: responds(port))
        greeting = b"Hello from site.1 on w1 (shop/web:1)\n"
        assert fetch(port, 50_000_000) == greeting.ljust(50_000_000, b".")
        assert [engine.shell("ss -Hltn") for engine in machines] == before
    finally:
        assert simswarm(["live", "down"]) == 0
    assert not is_open(port)


@pytest.mark.soak
def test_a_machine_that_goes_away_leaves_the_run_undecided(machines: Machines) -> None:
    with Supervisor("quiet.yaml", "--on", "near,far") as supervisor:
        supervisor.wait_until_up()
        os.kill(machines[1].pid, signal.SIGSTOP)
        try:
            assert supervisor.wait() == 3
        finally:
            os.kill(machines[1].pid, signal.SIGCONT)
    assert "host w1 has not responded" in supervisor.result["live"]["undecided"]
    assert "may be left: far:" in supervisor.messages
    assert simswarm(["live", "down"]) == 0


@pytest.mark.parametrize(
    ("swarm", "interrupt"),
    [
        ("simswarm", None),
        ("docker", signal.SIGINT),
        pytest.param("docker", None, marks=pytest.mark.soak),
        pytest.param("simswarm", signal.SIGTERM, marks=pytest.mark.soak),
    ],
)
def test_a_run_ends_soon_after_a_machine_is_unplugged(
    machines: Machines, swarm: str, interrupt: signal.Signals | None, capsys: Any
) -> None:
    near, far = machines
    Path("spread.yaml").write_text(SPREAD)
    words = "spread.yaml", "--on", f"near,far-jump={far.address}", "--swarm", swarm
    # Only the jump host can reach the sshd of `far`.
    with far.dropping(f"-p tcp ! -s {near.address}"), Supervisor(*words) as supervisor:
        host = f"simswarm-{supervisor.wait_until_up()}-m1"
        supervisor.wait_for(lambda: "signal" in near.docker("exec", host, "docker", "ps", "-a"))
        with far.unplugged():
            limit = time.monotonic() + (10 if interrupt else 60)
            if interrupt:
                time.sleep(1)
                os.killpg(supervisor.process.pid, interrupt)  # A terminal signals the whole group.
            assert supervisor.wait() == (130 if interrupt else 3)
            assert time.monotonic() < limit
            leftovers = ["pgrep", "--full", "--list-full", f"ssh .*{far.folder.parent}/ssh_config"]
            assert subprocess.run(leftovers, capture_output=True).stdout == b""
    result = supervisor.result
    assert result["verdict"] == "undecided"
    assert result["live"]["machines"] == {"near": ["m1"], "far-jump": ["w1"]}
    assert result["expectations"][0]["verdict"] == "pass", result["expectations"]
    assert ("interrupted" if interrupt else "it runs on far-jump") in result["live"]["undecided"]
    assert "may be left: far-jump:" in supervisor.messages
    assert "still running" not in supervisor.messages
    assert not near.docker("ps", "-aq")
    assert interrupt or "host fault: host w1 has not responded" in str(result["remarks"])
    assert simswarm(["live", "run", *words]) == 6
    assert "remove it with simswarm live down" in " ".join(capsys.readouterr().err.split())
    assert simswarm(["live", "down"]) == 0


@pytest.mark.soak
def test_a_broken_local_build_fails_although_a_machine_has_an_older_one(
    machines: Machines, images: dict[str, str], capsys: Any
) -> None:
    near, broken = machines[0], images["ends"]
    run("sh", "-c", f"docker save {images['web']} | docker --host {near.url} load")
    near.docker("tag", images["web"], broken)
    listing = ("images", "--no-trunc", "--format", "{{.Repository}} {{.ID}}")
    before = sorted(near.docker(*listing).splitlines())  # An image's tags come in any order.
    Path("build.yaml").write_text(BUILD.replace("IMAGE", broken))
    words = ["build.yaml", "--on", "near", "--swarm", "docker", "--format", "json"]
    assert simswarm(["live", "run", *words]) == 1, capsys.readouterr()
    recorded = json.loads(capsys.readouterr().out)["live"]["images"]
    built = run("docker", "inspect", "--format", "{{.Id}}", broken).strip()
    assert recorded == {broken: {"id": built, "source": "the local engine"}}
    assert sorted(near.docker(*listing).splitlines()) == before


@pytest.mark.soak
def test_a_machine_with_a_service_is_refused(machines: Machines, capsys: Any) -> None:
    engine = machines[0]
    before = engine.docker("images", "-q")
    engine.docker("swarm", "init", "--advertise-addr", engine.address, "--availability", "drain")
    try:
        engine.docker("service", "create", "--detach", "--no-resolve-image", "shop/web:1")
        assert simswarm(["live", "run", "quiet.yaml", "--on", "far,near"]) == 6
        assert "near is in a swarm with 1 service" in capsys.readouterr().err
        assert simswarm(["live", "check", "quiet.yaml", "--on", "near"]) == 6
        assert "near is in a swarm with 1 service" in capsys.readouterr().out
        assert engine.docker("images", "-q") == before
    finally:
        engine.docker("swarm", "leave", "--force")
        engine.docker("network", "prune", "--force")


@pytest.mark.parametrize("swarm", ["simswarm", pytest.param("docker", marks=pytest.mark.soak)])
def test_loss_between_machines_is_a_host_fault(machines: Machines, swarm: str) -> None:
    Path("steady.yaml").write_text(STEADY)
    words = "steady.yaml", "--on", "near,far", "--swarm", swarm, "--trace", "trace.ndjson"
    with Supervisor(*words) as supervisor:
        supervisor.wait_until_up()
        with machines[1].dropping("-p udp"):
            assert supervisor.wait() == 3
    lost = "the network from near to far lost packets"
    assert supervisor.result["live"]["undecided"].startswith(lost)
    (ready,) = supervisor.result["expectations"]
    assert ready["verdict"] == "undecided"
    assert "perhaps because" in ready["message"]
    records = [json.loads(line) for line in Path("trace.ndjson").read_text().splitlines()]
    assert lost in [record["text"] for record in records if record["kind"] == "live.host_fault"]
