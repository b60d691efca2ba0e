"""The size, boot time, host name, platform and folders of nodes."""

from __future__ import annotations

import pytest

from simswarm import Cluster
from simswarm.files.problems import ScenarioErrors
from simswarm.runner.faults.budget import keeps_quorum
from simswarm.runner.runner import play
from simswarm.scenario.loading.load import load_locked, load_scenario
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.trace.faults import PowerSwitched
from simswarm.worlds.sim.machine.folders import Folders
from simswarm.worlds.sim.world import SimulatedWorld

SMALL = "simswarm: 1\ncluster: {managers: 1, workers: 2}\n"


def played(text, settings=None):
    return play(load_scenario(SMALL + text, settings))


def starts(run):
    return [record.t for record in run.trace if record.kind == "process.restart"]


@pytest.mark.parametrize(
    ("crash", "settings", "back"),
    [
        ("w1", {}, 8),
        ("{target: w1, lose: disk}", {}, 8),
        ("w1", {"cluster.node.boot": "0s"}, 3),
        ("w1", {"cluster.node.boot": "70s"}, 73),
        ("w1", {"cluster.node.boot": "70s", "cluster.nodes.w1.boot": "0s"}, 3),
        ("{target: w1, lose: nothing}", {}, 3),
        ("{target: w1, containers: stop}", {}, 3),
        ("{target: w1, graceful: true}", {}, 3),
    ],
)
def test_only_a_machine_that_lost_power_takes_time_to_boot(crash, settings, back):
    run = played(f"events: [{{at: 1s, crash: {crash}, for: 2s}}]", settings)
    assert starts(run) == [back]
    assert run.result["nodes"]["w1"]["up"]


def test_a_node_comes_back_from_a_stop_that_a_pause_has_delayed():
    stop = "{at: 2s, crash: {target: w1, graceful: true}, for: 1s}"
    run = played(f"events: [{{at: 1s, pause: w1, for: 4s}}, {stop}]")
    assert starts(run) == [pytest.approx(5, abs=0.2)]


def test_a_patched_machine_boots():
    run = played(
        "events: [{at: 1s, patch: {target: w1, down: 2s}}]", {"cluster.nodes.w1.boot": "9s"}
    )
    (power,) = (record for record in run.trace if isinstance(record, PowerSwitched))
    assert starts(run) == [pytest.approx(power.t + 9)]


@pytest.mark.parametrize(
    ("event", "back"), [("crash: w1, for: 1s", [11]), ("crash: w1", []), ("restart: w1", [8])]
)
def test_a_crash_ends_a_boot_and_a_restart_leaves_it_alone(event, back):
    run = played(f"events: [{{at: 1s, crash: w1, for: 2s}}, {{at: 5s, {event}}}]")
    assert starts(run) == back


def test_a_machine_that_boots_can_lose_its_disk():
    burns = "{at: 5s, crash: {target: w1, lose: disk}, for: 1s}"
    run = played(f"events: [{{at: 1s, crash: w1, for: 2s}}, {burns}]")
    joined = [
        record for record in run.trace if record.kind == "node.state" and record.get("from") is None
    ]
    assert joined[-1].t_ns >= 11 * SECOND


def test_convergence_after_a_restart_includes_the_boot_and_after_a_crash_does_not():
    run = played(
        "stack: {services: {web: {image: 'web:1'}}}\n"
        "events: [{id: off, at: 5s, crash: w1}, {id: back, at: 6s, restart: w1}]\n"
        "expect: [converged: {after: off, within: 30s}, converged: {after: back, within: 30s}]",
        {"cluster.node.boot": "40s"},
    )
    assert [expectation.verdict for expectation in run.expectations] == ["pass", "fail"]
    assert run.expectations[1].measured >= 40


def test_convergence_includes_a_boot_whose_record_is_late_as_in_a_live_run(monkeypatch):
    observe = SimulatedWorld.observe

    def late(world, node, record):
        if isinstance(record, PowerSwitched):
            world.env.call_in(SECOND // 20, lambda _: observe(world, node, record), None)
        else:
            observe(world, node, record)

    monkeypatch.setattr(SimulatedWorld, "observe", late)
    run = played(
        "stack: {services: {web: {image: 'web:1', deploy: {mode: global}}}}\n"
        "events: [{at: 5s, crash: w1}, {id: back, at: 40s, restart: w1}]\n"
        "expect: [converged: {after: back, within: 30s}]",
        {"cluster.node.boot": "40s"},
    )
    assert run.expectations[0].verdict == "fail"


def test_a_manager_that_boots_counts_as_faulty():
    text = "simswarm: 1\nevents: [{at: 1s, crash: m1, for: 1s}, {at: 5s, crash: m2, for: 1s}]"
    assert not keeps_quorum(load_scenario(text))
    assert keeps_quorum(load_scenario(text, {"cluster.node.boot": "1s"}))


def test_a_node_that_joins_later_has_the_common_size_and_its_own_settings():
    nodes = {"w1": {"cpus": 1, "hostname": "db01"}, "w2": {"memory": "1g"}}
    swarm = Cluster(1, 1, node={"cpus": 2, "memory": "2g"}, nodes=nodes)
    swarm.act(join={"node": "w2"})
    swarm.advance("5s")
    form = "{{.Description.Hostname}} {{.Description.Resources.NanoCPUs}}"
    form += " {{.Description.Resources.MemoryBytes}}"
    assert swarm.docker(f"node inspect -f '{form}' w1 w2").splitlines() == [
        f"db01 {10**9} {2 * 2**30}",
        f"w2 {2 * 10**9} {2**30}",
    ]


def test_docker_sees_the_host_name_and_the_scenario_keeps_its_own():
    swarm = Cluster(1, 1, nodes={"m1": {"hostname": "boss"}, "w1": {"hostname": "db01"}})
    swarm.docker("service create -d --name db --constraint node.hostname==db01 db:1")
    swarm.advance("5s")
    listed = swarm.docker("node ls --format '{{.Hostname}} {{.ManagerStatus}}'")
    assert listed.split() == ["boss", "Leader", "db01"]
    assert swarm.docker("service ps --format {{.Node}} db").split() == ["db01"]
    assert "Leader" in swarm.docker("node inspect boss")
    assert swarm.nodes["w1"]["tasks"] == 1
    swarm.docker("node update --label-add a=b db01")
    swarm.drain("w1")
    assert (swarm.nodes["w1"]["labels"], swarm.nodes["w1"]["availability"]) == ({"a": "b"}, "drain")


@pytest.mark.parametrize(
    ("platform", "constraint", "running"),
    [
        ("linux/arm64", "arch == aarch64", 1),
        ("aarch64", "arch == aarch64", 1),
        ("linux/arm64", "arch == arm64", 0),
        ("linux/arm/v7", "arch == armv7l", 1),
        ("windows", "os == windows", 1),
    ],
)
def test_constraints_compare_the_platform_as_nodes_report_it(platform, constraint, running):
    deploy = f"{{placement: {{constraints: [node.platform.{constraint}]}}}}"
    run = played(
        f"until: 5s\nstack: {{services: {{a: {{image: 'a:1', deploy: {deploy}}}}}}}",
        {"cluster.nodes.w2.platform": platform},
    )
    assert run.result["services"]["a"]["running"] == run.result["nodes"]["w2"]["tasks"] == running


def test_a_bind_mount_is_rejected_where_its_source_is_missing():
    service = "{image: 'a:1', volumes: ['/srv/data/db:/db'], deploy: {mode: global}}"
    run = played(
        f"until: 5s\nstack: {{services: {{a: {service}}}}}",
        {"cluster.nodes": {"w1": {"folders": "/srv/data"}, "w2": {"folders": ["/srv/dat"]}}},
    )
    errors = {(task["node"], task["error"]) for task in run.result["services"]["a"]["tasks"]}
    missing = 'invalid mount config for type "bind": bind source path does not exist: /srv/data/db'
    assert {error for error in errors if error[1]} == {("m1", missing), ("w2", missing)}
    assert play(load_locked(run.lock())).result["digest"] == run.result["digest"]


@pytest.mark.parametrize(
    ("node", "path", "exists"),
    [
        ("w1", "/srv", True),
        ("w1", "/opt", False),
        ("w1", "/srv/data/../other", False),
        ("w1", "/var/run/docker.sock", True),
        ("w2", "/opt", True),
        ("w2", "/srv/data", False),
    ],
)
def test_a_node_without_a_list_has_every_path_that_no_other_lists(node, path, exists):
    assert Folders.of(node, {"w1": ("/srv/data",)}).has(path) is exists


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"platform": "linux/arm46"}, "is not a valid platform"),
        ({"hostname": "db 1"}, "is not a valid host name"),
        ({"hostname": "W2"}, "it already refers to w2"),
        ({"folders": ["data"]}, "is not an absolute path"),
    ],
)
def test_wrong_settings_of_a_node_are_refused(settings, message):
    with pytest.raises(ScenarioErrors, match=message):
        load_scenario(SMALL, {"cluster.nodes.w1": settings})


def test_a_swarm_forms_although_joins_outlast_their_command(monkeypatch):
    monkeypatch.setattr("simswarm.swarm.node.swarm_lifecycle.JOIN_TIMEOUT", 1)
    run = played(
        "expect: [at_end: nodes.w1.status == 'ready']", {"cluster.nodes.w1.service_time": "1ms"}
    )
    assert run.verdict == "pass"
