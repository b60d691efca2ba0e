"""The checks that an engine makes before a container runs, compared with real engines."""

import json

import pytest

import simswarm
from simswarm import Cluster
from simswarm.scenario.loading.load import check
from simswarm.swarm.base.engine import ContainerConfig, ContainerOptions, Failed
from simswarm.swarm.model.objects import STATE_NAMES
from simswarm.worlds.sim.machine.checks.daemon import VERIFY, find_first_failure
from simswarm.worlds.sim.machine.checks.machine import Machine
from tests.paths import DATA

RECORDINGS = DATA / "container-checks"
HOST_NOT_FIRST = (
    "cannot connect container to host network - container must be created in host network mode"
)
SHARING = (
    "container sharing network namespace with another container or host cannot be connected to "
    "any other network"
)


def recorded(engine):
    """Read a recording. Engine 28 gives one of two errors for `host`, in the order of a Go map."""
    return json.loads((RECORDINGS / f"{engine}.json").read_text().replace(HOST_NOT_FIRST, SHARING))


def outcome(task):
    status = task.status
    code = status.container and status.container.exit_code
    return [STATE_NAMES[status.state], status.message, code or 0, status.error]


def states(cluster, service):
    return {STATE_NAMES[task.status.state] for task in cluster.tasks(service)}


def scenario(service, **keys):
    stack = {"services": {"app": {"image": "app:1", **service}}}
    expect = [{"converged": {"within": "20s"}}]
    parts = {"simswarm": 1, "stack": stack, "expect": expect, "until": "20s", **keys}
    return "".join(f"{key}: {json.dumps(value)}\n" for key, value in parts.items())


@pytest.mark.slow
@pytest.mark.parametrize("engine", ["20.10", "28"])
def test_tasks_end_as_on_a_real_engine(engine):
    images = {"missing:1": {"pull": "missing"}, "busybox": {"command": ["sh"], "sigterm": "ignore"}}
    nodes = {"m1": {"cpus": 2, "folders": ["/tmp", "/etc"]}}
    cluster = Cluster(1, 0, engine=engine, nodes=nodes, images=images)
    cluster.docker(f"stack deploy -c '{RECORDINGS}/stack.yml' checks")
    cluster.advance("30s")
    found = {task.service_name.removeprefix("checks_"): outcome(task) for task in cluster.tasks()}
    real = recorded(engine)
    assert len(real) > 150
    assert {name: found[name] for name in real} == real


def test_check_warns_of_the_services_that_a_real_engine_refuses():
    of_the_machine = ("bind-missing", "bind-template", "volume-folder-missing", "cpus-too-many")
    of_the_image = ("image-missing", "command-option", "command-exits", "command-unhealthy")
    warnings = [one.message for one in check(RECORDINGS / "stack.yml") if one.code == "W225"]
    real = recorded("28")
    refused = {name for name, (state, *_) in real.items() if state != "complete"}
    warned = {message.split("'")[1] for message in warnings}
    assert warned & real.keys() == refused - {*of_the_machine, *of_the_image}


@pytest.mark.parametrize(
    ("score", "expected"),
    [(-1000, None), (1001, Failed("Invalid value 1001, range for oom score adj is [-1000, 1000]"))],
)
def test_an_oom_score_must_be_in_the_range_of_the_kernel(score, expected):
    config = ContainerConfig("a", "a", "t", "a", 1, options=ContainerOptions(oom_score_adj=score))
    assert find_first_failure(VERIFY, config, Machine()) == expected


@pytest.mark.parametrize(
    ("engine", "flags", "error"),
    [
        ("28", "dst=/proc", "cannot be mounted because it is not of type proc"),
        ("28", "dst=/proc/acpi", "cannot be mounted because it is inside /proc"),
        ("20.10", "dst=/proc", "ip_unprivileged_port_start: no such file or directory: unknown"),
        ("20.10", "dst=/proc --network host", "/proc/self/fd: no such file or directory: unknown"),
        ("20.10", "dst=/proc/acpi", ""),
    ],
)
def test_a_tmpfs_may_not_hide_proc(engine, flags, error):
    cluster = Cluster(1, 0, engine=engine)
    cluster.docker(f"service create -d --restart-condition none --mount type=tmpfs,{flags} app:1")
    cluster.advance("5s")
    (task,) = cluster.tasks()
    assert STATE_NAMES[task.status.state] == ("failed" if error else "running")
    assert task.status.error.endswith(error)


def test_a_refused_update_is_rolled_back():
    cluster = Cluster(1, 0)
    cluster.docker("service create -d --name app --update-failure-action rollback app:1")
    cluster.advance("10s")
    cluster.docker("service update -d --sysctl-add vm.max_map_count=262144 app")
    cluster.advance("20s")
    assert "rollback_completed" in cluster.docker("service inspect app")
    assert {"failed", "running"} <= states(cluster, "app")


def test_a_volume_that_exists_keeps_its_options():
    cluster = Cluster(1, 0)
    create = "service create -d --name {} --mount src=data,dst=/data{} app:1"
    for name, options in (("first", ",volume-opt=a=b"), ("good", ""), ("last", ",volume-opt=a=b")):
        cluster.docker(create.format(name, options))
        cluster.advance("3s")
        assert states(cluster, name) & {"rejected", "running"} == {
            "rejected" if name == "first" else "running"
        }


def test_a_bind_source_is_relative_unless_it_begins_with_a_dot():
    cluster = Cluster(1, 0)
    for name, source in (("dot", "./data"), ("plain", "data")):
        cluster.docker(f"service create -d --name {name} --mount type=bind,src={source},dst=/a a:1")
    cluster.advance("4s")
    assert states(cluster, "dot") == {"running"}
    errors = {task.status.error for task in cluster.tasks("plain")}
    assert "invalid bind mount source, must be an absolute path: data" in errors


def test_a_windows_node_takes_what_linux_refuses():
    cluster = {"managers": 1, "workers": 0, "nodes": {"m1": {"platform": "windows/x86_64"}}}
    service = {"isolation": "process", "working_dir": "C:\\app", "volumes": ["C:\\a:C:\\b"]}
    assert simswarm.run(scenario(service, cluster=cluster)).verdict == "pass"
    assert not [one for one in check(scenario(service, cluster=cluster)) if one.code == "W225"]


def test_a_limit_of_cpus_fails_only_on_a_cluster_that_was_described():
    service = {"deploy": {"resources": {"limits": {"cpus": "6"}}}}
    assert simswarm.run(scenario(service)).verdict == "pass"
    result = simswarm.run(scenario(service, cluster={"managers": 1, "workers": 0}))
    assert result.verdict == "fail"
    assert "as there are only 4 CPUs available" in "\n".join(result.story())
    assert "cluster.node.cpus" in "\n".join(result.assumption_lines())
