"""The scheduler's loop: the rules of swarmkit's own tests, and the timing of its passes."""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.time import MILLISECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.scheduler.filters import ConstraintFilter, FilterPipeline
from simswarm.swarm.manager.scheduler.nodeinfo import MAX_FAILURES, NodeInfo, Volumes
from simswarm.swarm.manager.scheduler.scheduler import Scheduler
from simswarm.swarm.manager.scheduler.spread import GroupPlacement
from simswarm.swarm.manager.scheduler.tracker import Tracker
from simswarm.swarm.model.objects import (
    Node,
    NodeDescription,
    NodeState,
    NodeStatus,
    Service,
    Task,
    TaskState,
)
from simswarm.swarm.model.specs import (
    Availability,
    EndpointSpec,
    GenericResource,
    Mount,
    Placement,
    Port,
    Resources,
)
from simswarm.swarm.store import Created
from tests.swarm.manager.orchestrator.harness import ControlLoopHarness, node, service, spec, task
from tests.swarm.manager.scheduler.invariants import check_tracker

PENDING, ASSIGNED, RUNNING = TaskState.PENDING, TaskState.ASSIGNED, TaskState.RUNNING
SHUTDOWN, FAILED = TaskState.SHUTDOWN, TaskState.FAILED


def started(*items: object) -> ControlLoopHarness:
    bench = ControlLoopHarness()
    bench.load(*items)
    bench.start(Scheduler(bench.lead()))
    return bench


def settle(bench: ControlLoopHarness) -> None:
    bench.run(0.2)
    scheduler = bench.loops["scheduler"]
    assert isinstance(scheduler, Scheduler)
    check_tracker(scheduler._tracker)


def pending(of: Service, *numbers: int, **fields: object) -> list[Task]:
    fields.setdefault("state", PENDING)
    return [task(f"{of.id}.{n:03}", of, n, **fields) for n in numbers]


def places(bench: ControlLoopHarness, service_id: str = "web") -> Counter[str]:
    return Counter(t.node_id for t in bench.tasks() if t.service_id == service_id and t.node_id)


def error(bench: ControlLoopHarness, id: str) -> str:
    assert bench.task(id).status.state == PENDING
    return bench.task(id).status.error


# ── what is placed, and when ─────────────────────────────────────────────────────────────────


def test_sch01_a_pending_task_goes_to_a_ready_node():
    web = service()
    bench = started(
        node("n1", state=NodeState.DOWN), node("n2"), node("n3", state=NodeState.UNKNOWN),
        web, *pending(web, 1),
    )  # fmt: skip
    placed = bench.task("web.001")
    assert (placed.node_id, placed.status.state) == ("n2", ASSIGNED)
    assert placed.status.message == "scheduler assigned task to node"


def test_sch02_new_tasks_go_where_fewer_are():
    web = service()
    bench = started(node("n1"), node("n2"), web, *pending(web, 1))
    bench.put(*pending(web, 2, 3))
    settle(bench)
    assert sorted(places(bench).values()) == [1, 2]
    assert bench.task("web.002").node_id == "n2"
    bench.put(node("n3"))
    bench.put(*pending(web, 4))
    settle(bench)
    assert bench.task("web.004").node_id == "n3"


def test_sch03_nothing_goes_to_a_node_that_was_removed():
    web = service()
    bench = started(node("n1"), node("n2"), web)
    bench.delete(Node, "n1")
    bench.put(*pending(web, 1, 2))
    settle(bench)
    assert places(bench) == {"n2": 2}


def test_sch04_a_waiting_task_is_placed_when_a_node_becomes_ready():
    web = service()
    bench = started(node("n1", state=NodeState.DOWN), web, *pending(web, 1))
    assert error(bench, "web.001") == "no suitable node (1 node not available for new tasks)"
    bench.put(node("n1"))
    settle(bench)
    assert bench.task("web.001").node_id == "n1"
    assert bench.task("web.001").status.error == ""


def test_commits_are_debounced_by_fifty_milliseconds():
    web = service()
    bench = started(node("n1"), web)
    bench.put(*pending(web, 1))
    bench.run(0.045)
    bench.put(*pending(web, 2))
    bench.run(0.045)
    assert places(bench) == {}
    bench.run(0.006)
    assert places(bench) == {"n1": 2}


def test_debouncing_lasts_for_a_second_at_most():
    web = service()
    bench = started(node("n1"), web)
    for number in range(1, 40):
        bench.put(*pending(web, number))
        bench.run(0.04)
        if places(bench):
            break
    assert 25 <= number <= 27
    assert places(bench)["n1"] >= 25


def test_irrelevant_commits_prolong_nothing_when_nothing_waits():
    """Only what a real timer would do is done; without work there is no timer at all."""
    bench = started(node("n1"))
    bench.put(service())
    assert bench.timers == {}


def test_sch19_only_tasks_that_should_run_are_placed_at_startup():
    web = service()
    bench = started(
        node("n1"), web, *pending(web, 1), *pending(web, 2, desired_state=SHUTDOWN),
        *pending(web, 3, desired_state=TaskState.REMOVE),
    )  # fmt: skip
    assert places(bench) == {"n1": 1}


def test_a_large_group_is_placed_in_batches():
    web = service()
    bench = started(*(node(f"n{n}") for n in range(7)), web, *pending(web, *range(1, 501)))
    sizes = [len(changes) for name, changes in bench.proposer.committed if "place" in name]
    assert sizes == [200, 200, 100]
    assert max(places(bench).values()) - min(places(bench).values()) <= 1


def test_a_reason_is_written_once():
    web = service()
    bench = started(web, *pending(web, 1))
    commits = len(bench.proposer.committed)
    bench.run(5)
    bench.put(service("other"))
    bench.run(5)
    assert error(bench, "web.001") == "no suitable node"
    assert len(bench.proposer.committed) == commits + 1


def test_sch09_without_any_node_there_is_no_reason_to_give():
    web = service()
    bench = started(web, *pending(web, 1))
    assert error(bench, "web.001") == "no suitable node"
    bench.put(node("n1"))
    settle(bench)
    assert bench.task("web.001").node_id == "n1"


def test_nothing_happens_after_leadership_is_lost():
    web = service()
    bench = started(node("n1"), web)
    bench.put(*pending(web, 1))
    bench.stop()
    assert bench.timers == {}
    bench.run(5)
    assert places(bench) == {}


# ── spread ───────────────────────────────────────────────────────────────────────────────────


def test_sch05_high_availability():
    """18 tasks over 5 nodes, another service on the emptier ones, and a newcomer filled first."""
    web, log = service(), service("log")
    bench = started(*(node(f"n{n}") for n in range(5)), web, log, *pending(web, *range(1, 19)))
    assert sorted(places(bench).values()) == [3, 3, 4, 4, 4]
    emptier = {id for id, count in places(bench).items() if count == 3}
    bench.put(*pending(log, 1, 2))
    settle(bench)
    assert set(places(bench, "log")) == emptier
    bench.put(*pending(web, *range(19, 22)))
    settle(bench)
    assert sorted(places(bench).values()) == [4, 4, 4, 4, 5]
    bench.put(node("new"))
    bench.put(*pending(web, 22, 23), *pending(log, 3))
    settle(bench)
    assert places(bench)["new"] == 2
    assert places(bench, "log")["new"] == 1


def test_sch10_five_recent_failures_make_a_node_the_last_choice():
    web = service()
    bench = started(node("n1"), node("n2"), web)
    for number in range(1, 6):
        bench.put(
            replace(node("n2"), spec=replace(node("n2").spec, availability=Availability.PAUSE))
        )
        bench.put(*pending(web, number))
        settle(bench)
        bench.set_state(bench.task(f"web.{number:03}"), FAILED)
        bench.put(node("n2"))
    bench.put(*pending(web, 10, 11, 12))
    settle(bench)
    assert places(bench)["n2"] == 3
    bench.run(5 * 60 + 1)
    bench.put(*pending(web, 13, 14))
    settle(bench)
    assert {bench.task("web.013").node_id, bench.task("web.014").node_id} == {"n1"}


def test_sch11_failures_of_another_spec_version_do_not_count():
    web = service()
    bench = started(node("n1"), web)
    for number in range(1, 6):
        bench.put(*pending(web, number))
        settle(bench)
        bench.set_state(bench.task(f"web.{number:03}"), FAILED)
    bench.put(node("n2"), *pending(service("log"), 1, state=RUNNING, node_id="n2"))
    bench.put(*pending(web, 10, spec_version=2))
    settle(bench)
    assert bench.task("web.010").node_id == "n1"


def test_sch10_failures_of_preassigned_tasks_do_not_count():
    web = service()
    bench = started(node("n1"), node("n2"), web)
    for number in range(1, 7):
        bench.put(*pending(web, number, node_id="n1"))
        settle(bench)
        bench.set_state(bench.task(f"web.{number:03}"), FAILED)
    bench.put(*pending(web, 10, 11))
    settle(bench)
    assert bench.task("web.010").node_id == "n1"


def test_sch06_spreading_over_zones_ignores_their_size():
    web = service(task=spec(placement=Placement(preferences=("node.labels.az",))))
    nodes = [
        node("n0", labels={"az": "a"}),
        *(node(f"n{n}", labels={"az": "b"}) for n in range(1, 5)),
    ]
    bench = started(*nodes, web, *pending(web, *range(1, 9)))
    assert places(bench) == {"n0": 4, "n1": 1, "n2": 1, "n3": 1, "n4": 1}


def test_nodes_without_the_label_are_a_branch_of_their_own():
    web = service(task=spec(placement=Placement(preferences=("node.labels.az",))))
    zones = {"n1": "z1", "n2": "z1", "n3": "z2", "n4": ""}
    nodes = [node(id, labels={"az": az} if az else {}) for id, az in zones.items()]
    bench = started(*nodes, web, *pending(web, *range(1, 10)))
    by_zone = Counter(zones[id] for id in places(bench).elements())
    assert by_zone == {"z1": 3, "z2": 3, "": 3}


def test_nested_preferences_share_a_branch_over_its_branches():
    placement = Placement(preferences=("node.labels.az", "node.labels.rack"))
    wanted = spec(placement=placement, reservations=Resources(memory_bytes=750))
    web = service(task=wanted)
    racks = [
        ("a", "r1", 500),
        ("a", "r1", 5000),
        ("a", "r2", 5000),
        ("b", "r1", 5000),
        ("b", "r2", 5000),
    ]
    nodes = [
        node(f"n{n}", labels={"az": az, "rack": rack}, resources=Resources(0, memory))
        for n, (az, rack, memory) in enumerate(racks)
    ]
    bench = started(*nodes, web, *pending(web, *range(1, 13)))
    assert places(bench) == {"n1": 3, "n2": 3, "n3": 3, "n4": 3}


def test_sch07_nodes_too_small_are_skipped_at_every_level():
    """Half of the tasks are az1's, whose only large node holds five; the others take the rest."""
    placement = Placement(preferences=("node.labels.az", "node.labels.rack"))
    web = service(task=spec(placement=placement, reservations=Resources(memory_bytes=2)))
    racks = [("az1", "rack1", 1), ("az1", "rack1", 10)]
    racks += [("az2", "rack1", 10)] * 3 + [("az2", "rack2", 10)] * 2
    nodes = [
        node(f"n{n}", labels={"az": az, "rack": rack}, resources=Resources(0, memory))
        for n, (az, rack, memory) in enumerate(racks)
    ]
    bench = started(*nodes, web, *pending(web, *range(1, 13)))
    found = places(bench)
    assert (found["n0"], found["n1"]) == (0, 5)
    in_racks = [found["n2"] + found["n3"] + found["n4"], found["n5"] + found["n6"]]
    assert sorted(in_racks) == [3, 4]
    assert all(found[f"n{n}"] in (1, 2) for n in range(2, 7))


def test_a_branch_that_takes_more_than_its_share_does_not_stop_the_scheduler():
    """Zone a wants one task, its racks x and z take one each: Docker 20.10 never comes back."""
    placement = Placement(preferences=("node.labels.az", "node.labels.rack"))
    web = service(task=spec(placement=placement))
    racks = [("a", "z"), ("a", "x"), ("a", "y"), ("b", "x")]
    nodes = [node(f"n{n}", labels={"az": az, "rack": r}) for n, (az, r) in enumerate(racks)]
    there = pending(web, 9, state=RUNNING, node_id="n2")
    bench = started(*nodes, web, *there, *pending(web, 1, 2, 3))
    assert places(bench).total() == 4


def test_sch08_scaling_up_evens_branches_out():
    web = service(task=spec(placement=Placement(preferences=("node.labels.az",))))
    nodes = [node(f"n{n}", labels={"az": az}) for n, az in enumerate("abb")]
    there = pending(web, 1, 2, 3, state=RUNNING, node_id="n1")
    bench = started(*nodes, web, *there, *pending(web, *range(4, 10)))
    by_zone = Counter("a" if id == "n0" else "b" for id in places(bench).elements())
    assert by_zone == {"a": 5, "b": 4}


def test_a_preference_that_is_no_label_makes_no_branch():
    web = service(task=spec(placement=Placement(preferences=("node.id", "node.labels."))))
    bench = started(node("n1"), node("n2"), web, *pending(web, 1, 2))
    assert places(bench) == {"n1": 1, "n2": 1}


# ── reasons ──────────────────────────────────────────────────────────────────────────────────


def test_sch12_reasons_are_joined_most_frequent_first():
    web = service(task=spec(reservations=Resources(memory_bytes=2 << 30)))
    bench = started(
        node("n1", resources=Resources(0, 1 << 30)), node("n2", state=NodeState.DOWN),
        node("n3", availability=Availability.PAUSE), web, *pending(web, 1),
    )  # fmt: skip
    assert error(bench, "web.001") == (
        "no suitable node (2 nodes not available for new tasks; insufficient resources on 1 node)"
    )
    bench.put(node("n4", resources=Resources(0, 4 << 30)))
    settle(bench)
    assert bench.task("web.001").node_id == "n4"


def test_a_node_counts_under_the_first_filter_that_it_fails():
    wanted = spec(
        reservations=Resources(nano_cpus=5_000_000_000),
        placement=Placement(constraints=("node.id==nowhere",)),
    )
    web = service(task=wanted)
    nodes = [node(f"n{n}") for n in range(6)]
    bench = started(*nodes, web, *pending(web, 1))
    assert error(bench, "web.001") == "no suitable node (insufficient resources on 6 nodes)"


def test_a_reason_covers_the_nodes_checked_since_the_last_match():
    web = service(task=spec(reservations=Resources(nano_cpus=3_000_000_000)))
    small = node("n1", resources=Resources(nano_cpus=1))
    bench = started(small, node("n2"), web, *pending(web, 1, 2))
    assert bench.task("web.001").node_id == "n2"
    assert error(bench, "web.002") == "no suitable node (insufficient resources on 1 node)"


def test_sch13_capacity_takes_precedence_over_even_spread():
    web = service(task=spec(reservations=Resources(memory_bytes=1)))
    nodes = [node("n1", resources=Resources(0, 2)), node("n2", resources=Resources(0, 9))]
    bench = started(*nodes, web, *pending(web, *range(1, 9)))
    assert places(bench) == {"n1": 2, "n2": 6}
    bench.set_state(next(t for t in bench.tasks() if t.node_id == "n1"), FAILED)
    bench.put(*pending(web, 9))
    settle(bench)
    assert bench.task("web.009").node_id == "n1"


def test_sch14_resources_are_freed_when_a_task_has_ended_not_when_it_is_asked_to():
    web = service(task=spec(reservations=Resources(nano_cpus=3_000_000_000)))
    bench = started(node("n1"), web, *pending(web, 1, 2))
    assert error(bench, "web.002") == "no suitable node (insufficient resources on 1 node)"
    bench.put(replace(bench.task("web.001"), desired_state=SHUTDOWN))
    settle(bench)
    assert error(bench, "web.002")
    bench.set_state(bench.task("web.001"), SHUTDOWN)
    settle(bench)
    assert bench.task("web.002").node_id == "n1"


def test_sch15_a_task_that_had_ended_before_the_start_uses_nothing():
    web = service(task=spec(reservations=Resources(nano_cpus=3_000_000_000)))
    ended = pending(web, 1, state=FAILED, node_id="n1")
    bench = started(node("n1"), web, *ended, *pending(web, 2))
    assert bench.task("web.002").node_id == "n1"


def test_sch12_named_resources_are_handed_out_and_taken_back():
    gpus = tuple(GenericResource("gpu", value=name) for name in "ab")
    web = service(task=spec(reservations=Resources(generic=(GenericResource("gpu", 1),))))
    bench = started(node("n1", resources=Resources(generic=gpus)), web, *pending(web, 1, 2, 3))
    held = [piece.value for t in bench.tasks() for piece in t.generic]
    assert sorted(held) == ["a", "b"]
    assert error(bench, "web.003") == "no suitable node (insufficient resources on 1 node)"
    bench.set_state(bench.task("web.001"), FAILED)
    settle(bench)
    assert bench.task("web.003").generic == bench.task("web.001").generic


@pytest.mark.parametrize(
    ("platforms", "fits"),
    [
        ((("linux", "amd64"),), True),
        ((("linux", "x86_64"),), True),
        ((("", "amd64"),), True),
        ((("linux", ""),), True),
        ((("windows", "amd64"), ("linux", "amd64")), True),
        ((("linux", "arm64"),), False),
        ((("windows", ""),), False),
        ((), True),
    ],
)
def test_sch16_platforms_match_by_system_and_architecture(platforms, fits):
    web = service(task=spec(placement=Placement(platforms=platforms)))
    bench = started(node("n1"), web, *pending(web, 1))
    if fits:
        assert bench.task("web.001").node_id == "n1"
    else:
        assert error(bench, "web.001") == "no suitable node (unsupported platform on 1 node)"


def test_sch22_a_host_port_is_taken_once_a_node():
    web = service(endpoint=EndpointSpec(ports=(Port(80, 8080, mode="host"),)))
    bench = started(node("n1"), node("n2"), web, *pending(web, 1, 2, 3))
    assert places(bench) == {"n1": 1, "n2": 1}
    reason = "no suitable node (host-mode port already in use on 2 nodes)"
    assert error(bench, "web.003") == reason
    udp = service("udp", endpoint=EndpointSpec(ports=(Port(80, 8080, "udp", "host"),)))
    bench.put(udp, *pending(udp, 1))
    settle(bench)
    assert bench.task("udp.001").node_id in ("n1", "n2")


def test_sch23_no_more_replicas_than_allowed_on_a_node():
    web = service(task=spec(placement=Placement(max_replicas=1)))
    bench = started(node("n1"), node("n2"), web, *pending(web, 1, 2, 3))
    assert error(bench, "web.003") == "no suitable node (max replicas per node limit exceed)"
    bench.put(node("n3"))
    settle(bench)
    assert places(bench) == {"n1": 1, "n2": 1, "n3": 1}


def test_sch21_missing_plugins_are_noticed_on_nodes_that_list_theirs():
    with_volume = spec()
    container = replace(
        with_volume.container, mounts=(Mount("volume", "v", "/v", driver="rexray"),)
    )
    web = service(task=replace(with_volume, container=container))
    plugins = NodeDescription("n1", plugins=(("Volume", "local"),))
    bench = started(node("n1", description=plugins), web, *pending(web, 1))
    assert error(bench, "web.001") == "no suitable node (missing plugin on 1 node)"
    more = replace(plugins, plugins=(("Volume", "local"), ("Volume", "rexray:latest")))
    bench.put(node("n1", description=more))
    settle(bench)
    assert bench.task("web.001").node_id == "n1"


def test_sch24_constraints_are_checked_only_if_there_are_any():
    asked = ConstraintFilter(Volumes())
    web = service()
    for constraints, asks in (((), False), (("node.id==n1",), True), (("",), False)):
        wanted = spec(placement=Placement(constraints=constraints))
        assert asked.prepare(task("t1", web, spec=wanted)) == asks


def test_sch25_unparsable_constraints_are_ignored():
    web = service(task=spec(placement=Placement(constraints=("nonsense",))))
    bench = started(node("n1"), web, *pending(web, 1))
    assert bench.task("web.001").node_id == "n1"


# ── preassigned tasks, and tasks that nobody wants ───────────────────────────────────────────


def test_sch18_a_preassigned_task_is_confirmed_on_its_node_only():
    web = service()
    bench = started(node("n1"), node("n2"), web, *pending(web, 1, node_id="n2"))
    confirmed = bench.task("web.001")
    assert (confirmed.node_id, confirmed.status.state) == ("n2", ASSIGNED)
    assert confirmed.status.message == "scheduler confirmed task can run on preassigned node"


def test_a_preassigned_task_waits_until_it_fits():
    web = service()
    bench = started(
        node("n1"), node("n2", state=NodeState.UNKNOWN), web, *pending(web, 1, node_id="n2")
    )
    assert error(bench, "web.001") == "1 node not available for new tasks"
    bench.put(replace(node("n2"), status=NodeStatus(NodeState.READY)))
    settle(bench)
    assert bench.task("web.001").status.state == ASSIGNED


def test_a_preassigned_task_of_an_unknown_node_is_left_alone():
    web = service()
    bench = started(web, *pending(web, 1, node_id="nowhere"))
    assert error(bench, "web.001") == ""


def test_sch20_an_unschedulable_task_of_an_outdated_spec_is_shut_down():
    web = service(task=spec(placement=Placement(constraints=("node.id==nowhere",))))
    bench = started(node("n1"), web, *pending(web, 1))
    bench.put(service(version=2))
    bench.put(replace(bench.task("web.001"), desired_state=SHUTDOWN))
    settle(bench)
    assert bench.task("web.001").status.state == SHUTDOWN
    assert bench.task("web.001").status.error == ""
    bench.put(*pending(service(version=2), 2, spec_version=2))
    settle(bench)
    assert bench.task("web.002").node_id == "n1"


def test_sch17_tasks_of_a_removed_service_are_forgotten():
    web = service()
    bench = started(web, *pending(web, 1))
    bench.delete(Service, "web")
    bench.put(node("n1", state=NodeState.DOWN))
    settle(bench)
    before = bench.task("web.001")
    bench.put(node("n1"))
    settle(bench)
    assert bench.task("web.001") == before


def test_sch33_a_task_takes_its_reservation_once_and_gives_it_back_once():
    offer = Resources(10, 100, (GenericResource("gpu", 4),))
    info = NodeInfo(node("n1", resources=offer), 0)
    web = service(task=spec(reservations=Resources(3, 30, (GenericResource("gpu", 1),))))
    one = info.add(task("t1", web, state=RUNNING, node_id="n1"))
    for _ in range(2):
        assert (info.nano_cpus, info.memory_bytes, info.active) == (7, 70, 1)
        assert info.generic == (GenericResource("gpu", 3),)
        info.add(one)
    assert info.remove(one)
    assert not info.remove(one)
    assert (info.nano_cpus, info.memory_bytes, info.active, info.generic) == (
        10,
        100,
        0,
        offer.generic,
    )


def test_sch34_a_branch_counts_as_many_tasks_as_its_branches_together():
    placement = Placement(preferences=("node.labels.az", "node.labels.rack"))
    web = service(task=spec(placement=placement))
    infos = []
    for n, (az, rack, count) in enumerate(
        (("a", "x", 3), ("a", "y", 1), ("b", "x", 0), ("", "", 2))
    ):
        info = NodeInfo(node(f"n{n}", labels={"az": az, "rack": rack}), 0)
        for number in range(count):
            info.add(task(f"t{n}.{number}", web, state=RUNNING, node_id=f"n{n}"))
        infos.append(info)
    placing = GroupPlacement(FilterPipeline(Volumes()), pending(web, 1), Nobody().assign, 0)
    tree = placing._build_preference_tree(infos)
    assert (tree.tasks, {az: branch.tasks for az, branch in tree.branches.items()}) == (
        6, {"a": 4, "b": 0, "": 2}
    )  # fmt: skip
    for branch in tree.branches.values():
        assert branch.tasks == sum(rack.tasks for rack in branch.branches.values())


def test_placing_one_task_in_a_large_swarm_checks_one_node():
    """Nodes that are fuller than the emptiest one are not asked: work grows with changes."""
    asked = []

    class Counting(FilterPipeline):
        def passes(self, info: NodeInfo) -> bool:
            asked.append(info.node.id)
            return super().passes(info)

    web, other = service(), service("other")
    tracker = Tracker()
    for n in range(300):
        tracker.on_change(Created(node(f"n{n}")), 0)
        if n != 123:
            running = task(f"t{n}", other, state=RUNNING, node_id=f"n{n}")
            tracker.on_change(Created(running), 0)
    placing = GroupPlacement(Counting(tracker.volumes), pending(web, 1), Somebody().assign, 0)
    assert placing.place(tracker) == []
    assert asked[0] == "n123"
    assert len(asked) <= 2  # once more behind it: is there room for another one?


class Somebody:
    """Assigns without a word."""

    def assign(self, task: Task, info: NodeInfo) -> None:
        pass


class Nobody:
    """Assigns nothing."""

    def assign(self, task: Task, info: NodeInfo) -> None:
        raise AssertionError


# ── laws ─────────────────────────────────────────────────────────────────────────────────────


@given(
    nodes=st.lists(
        st.tuples(st.integers(0, 1), st.integers(0, 3), st.booleans(), st.integers(0, 6)),
        min_size=1,
        max_size=12,
    ),
    wanted=st.integers(1, 4),
)
@pytest.mark.slow
def test_the_emptiest_nodes_are_the_best_of_all(nodes, wanted):
    """The scheduler examines only a few nodes, but chooses as if it had compared all of them."""
    web, other = service(), service("other")
    tracker, free = Tracker(), 0
    for n, (own, others, is_ready, failures) in enumerate(nodes):
        state = NodeState.READY if is_ready else NodeState.DOWN
        tracker.on_change(Created(node(f"n{n}", state=state)), 0)
        info = tracker.node(f"n{n}")
        assert info is not None
        for number in range(own + others):
            of = web if number < own else other
            running = task(f"t{n}.{number}", of, state=RUNNING, node_id=f"n{n}")
            tracker.on_change(Created(running), 0)
        for _ in range(failures):
            info.record_failure(task("gone", web), 0)
        free += is_ready and not own and failures < MAX_FAILURES
    check_tracker(tracker)
    placing = GroupPlacement(
        FilterPipeline(Volumes()), pending(web, *range(wanted)), Nobody().assign, 0
    )
    emptiest = placing._find_least_loaded_nodes(tracker.nodes_by_load)
    if free < wanted:
        assert emptiest is None
    else:
        assert emptiest == placing._sort_leaf_nodes(placing._build_preference_tree(tracker.nodes()))


@pytest.mark.parametrize("taken", [0, 150, 195])
def test_many_equal_nodes_are_chosen_as_if_all_were_ranked(taken):
    """Nodes with a low hash are ranked first; they may all have a task of the service."""
    web, other, tracker = service(), service("other"), Tracker()
    for n in range(200):
        tracker.on_change(Created(node(f"n{n}")), 0)
        running = task(f"t{n}", web if n < taken else other, state=RUNNING, node_id=f"n{n}")
        tracker.on_change(Created(running), 0)
    placing = GroupPlacement(FilterPipeline(Volumes()), pending(web, *range(5)), Nobody().assign, 0)
    emptiest = placing._find_least_loaded_nodes(tracker.nodes_by_load)
    assert emptiest == placing._sort_leaf_nodes(placing._build_preference_tree(tracker.nodes()))


@given(
    nodes=st.integers(1, 9),
    groups=st.lists(st.integers(1, 12), min_size=1, max_size=4),
)
@pytest.mark.slow
def test_a_service_is_spread_evenly_over_equal_nodes(nodes, groups):
    """At any time a service's most and fewest tasks a node differ by one, however they came."""
    web = service()
    bench = started(*(node(f"n{n}") for n in range(nodes)), web)
    first = 1
    for size in groups:
        bench.put(*pending(web, *range(first, first + size)))
        settle(bench)
        first += size
        counts = [places(bench)[f"n{n}"] for n in range(nodes)]
        assert sum(counts) == first - 1
        assert max(counts) - min(counts) <= 1


@given(
    zones=st.lists(st.sampled_from("abc"), min_size=1, max_size=8),
    tasks=st.integers(1, 25),
)
def test_branches_of_a_preference_are_even(zones, tasks):
    web = service(task=spec(placement=Placement(preferences=("node.labels.az",))))
    nodes = [node(f"n{n}", labels={"az": zone}) for n, zone in enumerate(zones)]
    bench = started(*nodes, web, *pending(web, *range(1, tasks + 1)))
    by_zone = Counter(zones[int(id[1:])] for id in places(bench).elements())
    counts = [by_zone[zone] for zone in set(zones)]
    assert sum(counts) == tasks
    assert max(counts) - min(counts) <= 1


@given(
    levels=st.lists(
        st.tuples(st.sampled_from("abc"), st.sampled_from("xy"), st.integers(0, 4)),
        min_size=1,
        max_size=7,
    ),
    there=st.lists(st.integers(0, 6), max_size=6),
    tasks=st.integers(1, 15),
)
@pytest.mark.slow
def test_nested_preferences_place_all_that_can_be_placed(levels, there, tasks):
    """Also where Docker 20.10 never comes back: what is left over has really no room."""
    placement = Placement(preferences=("node.labels.az", "node.labels.rack"))
    web = service(task=spec(placement=placement, reservations=Resources(nano_cpus=1)))
    nodes = [
        node(f"n{n}", labels={"az": az, "rack": rack}, resources=Resources(nano_cpus=room))
        for n, (az, rack, room) in enumerate(levels)
    ]
    running = [
        task(f"r{n}", web, 100 + n, state=RUNNING, node_id=f"n{at % len(levels)}")
        for n, at in enumerate(there)
    ]
    bench = started(*nodes, web, *running, *pending(web, *range(1, tasks + 1)))
    used = Counter(t.node_id for t in running)
    room = sum(max(0, levels[n][2] - used[f"n{n}"]) for n in range(len(levels)))
    placed = sum(1 for t in bench.tasks() if t.id.startswith("web") and t.node_id)
    assert placed == min(tasks, room)
    settle(bench)


def test_the_debounce_times_match_the_constants():
    bench = started(node("n1"), service())
    bench.put(*pending(bench.service(), 1))
    ((key, at),) = bench.timers.items()
    assert key.owner == "scheduler"
    assert at - bench.out.now.mono == 50 * MILLISECOND


def test_equal_nodes_take_turns_to_be_the_first():
    """Docker leaves it to chance; by id alone one node would get whatever comes first."""
    nodes = [node(f"n{number}") for number in range(6)]
    first = set()
    for number in range(20):
        one = service(f"s{number}")
        bench = started(*nodes, one, *pending(one, 1))
        first |= set(places(bench, one.id))
    assert len(first) > 3
