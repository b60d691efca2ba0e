"""Machines have names and IP addresses, which docker commands print and accept."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.scenario.loading.write import format_locked_scenario, format_scenario
from simswarm.swarm.base.errors import SimswarmError

NAMES = ["node10", "worker-2", "manager1"]
JOIN = "swarm join --token $(docker swarm join-token -q worker)"


def load_cluster(cluster: str, rest: str = ""):
    return simswarm.load_scenario(f"simswarm: 1\ncluster: {cluster}\n{rest}")


@pytest.fixture
def machines() -> simswarm.Cluster:
    machines = simswarm.Cluster(formed=False, names=NAMES)
    machines.docker("--host manager1 swarm init --advertise-addr 192.168.99.100")
    return machines


@pytest.mark.parametrize("write", [format_scenario, format_locked_scenario])
def test_named_machines_keep_their_order_when_written_and_read(write):
    scenario = load_cluster(f"{{formed: false, names: {NAMES}}}")
    machines = simswarm.load_scenario(write(scenario)).cluster.machines
    assert [machine.name for machine in machines] == NAMES


@pytest.mark.parametrize(
    ("cluster", "message"),
    [
        ("{names: [a, b]}", "requires a swarm that is not formed"),
        ("{formed: false, names: [a], workers: 2}", "'workers' can't be combined"),
        ("{formed: false, names: [a, A]}", "'A' is already in use"),
        ("{formed: false, names: [leader]}", "reserved"),
        ("{formed: false, names: [a.b]}", "not a valid machine name"),
        ("{formed: false, names: [1]}", "not a valid machine name"),
        ("{formed: false, names: []}", "found an empty list"),
        ("{formed: false, names: 3}", "expected a list"),
    ],
)
def test_invalid_names_are_refused(cluster, message):
    with pytest.raises(SimswarmError, match=message):
        load_cluster(cluster)


def test_events_and_conditions_refer_to_named_machines():
    scenario = load_cluster(
        f"{{formed: false, names: {NAMES}}}",
        f"""until: 40s
events:
  - {{at: 0s, docker: --host manager1 swarm init}}
  - {{at: 1s, docker: --host worker-2 {JOIN} 10.20.0.13}}
  - {{at: 2s, crash: worker-2}}
  - {{when: "nodes['worker-2'].status == 'down'", remove: worker-2}}
""",
    )
    run = simswarm.run(scenario)
    assert run.verdict == "pass", run.why_undecided
    assert list(run.result["nodes"]) == ["manager1"]


@pytest.mark.parametrize(
    "remote", ["192.168.99.100:2377", "192.168.99.100", "10.20.0.13:2377", "manager1"]
)
def test_join_accepts_any_address_of_a_manager(machines, remote):
    assert "as a worker" in machines.docker(f"--host node10 {JOIN} {remote}")


@pytest.mark.parametrize("remote", ["192.168.99.7:2377", "192.168.99.100:2378", "nowhere"])
def test_join_is_refused_at_an_unknown_address(machines, remote):
    with pytest.raises(SimswarmError, match="connection refused"):
        machines.docker(f"--host node10 {JOIN} {remote}")
    with pytest.raises(SimswarmError, match="already part of a swarm"):
        machines.docker(f"--host manager1 {JOIN} {remote}")


def test_commands_print_the_advertised_addresses(machines):
    machines.docker(f"--host node10 {JOIN} --advertise-addr 10.0.1.5:2400 manager1")
    machines.docker(f"--host worker-2 {JOIN} --advertise-addr eth1 manager1")
    machines.advance("1s")
    assert " 192.168.99.100:2377\n" in machines.docker("swarm join-token worker")
    info = machines.docker("info")
    assert "Node Address: 192.168.99.100\n  Manager Addresses:\n   192.168.99.100:2377" in info
    shown = machines.docker("node inspect --format {{.Status.Addr}} node10 worker-2")
    assert shown.split() == ["10.0.1.5", "10.20.0.12"]
    shown = machines.docker("node inspect --format {{.ManagerStatus.Addr}} self")
    assert shown == "192.168.99.100:2377"


def test_a_refused_command_changes_no_address(machines):
    with pytest.raises(SimswarmError, match="already part of a swarm"):
        machines.docker("--host manager1 swarm init --advertise-addr 10.1.1.1")
    with pytest.raises(SimswarmError, match="advertise address must be a non-zero IP address"):
        machines.docker("--host node10 swarm init --advertise-addr node10")
    assert machines.docker("info --format {{.Swarm.NodeAddr}}") == "192.168.99.100"


@pytest.mark.parametrize("option", ["advertise-addr", "listen-addr", "data-path-addr"])
def test_a_new_cluster_refuses_the_machines_own_name_as_an_address(machines, option):
    with pytest.raises(SimswarmError, match="IP address or network interface"):
        machines.docker(f"--host manager1 swarm init --force-new-cluster --{option} manager1")


@pytest.mark.parametrize("option", ["listen-addr", "data-path-addr"])
def test_join_refuses_a_name_in_the_other_address_options(machines, option):
    with pytest.raises(SimswarmError, match="IP address or network interface"):
        machines.docker(f"--host node10 {JOIN} --{option} node10 manager1")


@pytest.mark.parametrize("address", ["node10:2400", "elsewhere", "0.0.0.0:2400"])
def test_join_ignores_an_invalid_advertised_address_and_its_port(machines, address):
    join = JOIN.replace("worker", "manager")
    machines.docker(f"--host node10 {join} --advertise-addr {address} manager1")
    machines.advance("1s")
    shown = machines.docker("node inspect --format {{.ManagerStatus.Addr}} node10")
    assert shown == "10.20.0.11:2377"


@pytest.mark.parametrize("option", ["", "--token ''"])
def test_the_manager_refuses_a_join_without_a_token(machines, option):
    with pytest.raises(SimswarmError, match="A valid join token is necessary to join this cluster"):
        machines.docker(f"--host node10 swarm join {option} manager1")
    assert "as a worker" in machines.docker(f"--host node10 {JOIN} manager1")
