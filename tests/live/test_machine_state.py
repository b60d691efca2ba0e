"""Live commands leave a machine's bridges alone, and hosts don't depend on its default limits."""

from __future__ import annotations

import contextlib
import functools
import re
from typing import Any
from unittest.mock import MagicMock
from uuid import uuid4

import pytest
from docker.types import Ulimit

from simswarm.live.hosts import start
from simswarm.live.hosts.fleet import Fleet
from simswarm.live.hosts.image import ensure_host_image
from simswarm.live.hosts.machine import Machine
from simswarm.live.hosts.plan import HostPlan, MachineRecord, SwarmKind
from simswarm.live.hosts.requirements import MISSING_IPVS
from simswarm.swarm.base.errors import Unavailable

PLAN = HostPlan((MachineRecord("", (("DOCKER_HOST", "unix://"),)),), ("m1",), "bookworm")


@pytest.fixture
def bare_machine(monkeypatch: pytest.MonkeyPatch) -> MagicMock:
    """A fake machine on which no probe finds its feature."""
    fake = MagicMock()
    fake.run_script.return_value = ""
    monkeypatch.setattr(start, "Machine", lambda record: contextlib.nullcontext(fake))
    monkeypatch.setattr(start, "ensure_host_image", lambda *_: "image")
    monkeypatch.setattr(start, "list_host_images", lambda _: {"image": 0})
    monkeypatch.setattr(start, "find_engine_problems", lambda *_: [])
    return fake


@pytest.mark.parametrize("kind", ["simswarm", "docker"])
def test_a_check_probes_only_what_the_swarm_needs_and_never_the_bridge_filter(
    bare_machine: MagicMock, kind: SwarmKind
) -> None:
    (found,) = start.survey(PLAN, kind)
    assert (MISSING_IPVS in found.problems) == (kind == "docker")
    assert not re.search("physdev|br_netfilter|run_privileged", str(bare_machine.mock_calls))


@pytest.mark.parametrize(
    ("kind", "probed", "calls"),
    [
        ("simswarm", "", ["start_host"]),
        ("docker", "loaded", ["run_script", "start_host"]),
        ("docker", "", ["run_script", "run_privileged", "start_host"]),
    ],
)
def test_a_missing_bridge_filter_is_loaded_before_the_hosts_of_dockers_swarm(
    bare_machine: MagicMock, kind: SwarmKind, probed: str, calls: list[str]
) -> None:
    bare_machine.run_script.return_value = probed
    start.start_hosts("label", PLAN, kind, print)
    assert [name for name, _, _ in bare_machine.method_calls] == calls


def test_no_host_starts_if_its_dockerd_might_load_the_bridge_filter(
    bare_machine: MagicMock,
) -> None:
    bare_machine.run_privileged.side_effect = Unavailable("denied")
    with pytest.raises(Unavailable, match="needs the kernel module br_netfilter"):
        start.start_hosts("label", PLAN, "docker", print)
    bare_machine.start_host.assert_not_called()


# A test can't unload the module, so a host plays the machine, and the module only seems missing.
LOAD_IN_TWO_NAMESPACES = """
[ -d /proc/sys/net/bridge ] || exit
unshare --net sleep 60 >/dev/null 2>&1 &
for is_loaded in True False; do
  /opt/simswarm/bin/python -c "
from simswarm.worlds.live.guest import bridge_filter
requested = []
bridge_filter.socket.if_nametoindex = requested.append
bridge_filter._is_loaded = lambda: $is_loaded or 'br_netfilter' in requested
bridge_filter.main()"
  settings=/proc/sys/net/bridge/bridge-nf-call-*
  echo $(cat $settings; nsenter --net --target $! cat $settings; unshare --net cat $settings)
done
"""


def run_in_host(record: MachineRecord, script: str, **settings: Any) -> str:
    """Start a host with additional container settings, and return the output of a script there."""
    label, plan = f"test-{uuid4().hex}", HostPlan((record,), ("m1",), "bookworm")
    with Machine(record) as machine, contextlib.ExitStack() as cleanup:
        cleanup.callback(machine.remove_hosts, label)
        client = machine.client
        client.create_host_config = functools.partial(client.create_host_config, **settings)
        machine.start_host(label, plan, "m1", ensure_host_image(machine, plan.release, print))
        fleet = cleanup.enter_context(contextlib.closing(Fleet(label, plan)))
        created = client.exec_create(fleet.hosts["m1"].container, ["sh", "-c", script])
        return str(client.exec_start(created).decode())


@pytest.mark.live
def test_only_loading_the_bridge_filter_turns_it_off(machine: MachineRecord) -> None:
    output = run_in_host(machine, LOAD_IN_TWO_NAMESPACES)
    if not output:
        pytest.skip("br_netfilter isn't loaded")
    # Three settings each: for the machine, for a running container, and for a later host.
    assert output.splitlines() == ["1 1 1 1 1 1 1 1 1", "0 0 0 0 0 0 1 1 1"]


@pytest.mark.live
def test_a_host_raises_its_limit_of_descriptors(machine: MachineRecord) -> None:
    script = "prlimit --nofile --noheadings --output SOFT --pid $(pgrep --oldest python)"
    limit = Ulimit(name="nofile", soft=1024, hard=4096)
    assert run_in_host(machine, script, ulimits=[limit]).strip() == "4096"
