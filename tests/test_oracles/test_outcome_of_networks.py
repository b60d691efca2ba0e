"""The network checks pass on the correct code, exempt Docker's quirks, and find bugs."""

import pytest

from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.gossip.agent import GossipAgent
from simswarm.swarm.gossip.discovery import LoadBalancer, ServiceDiscovery
from simswarm.swarm.gossip.memberlist import MemberList
from simswarm.swarm.gossip.networkdb import NetworkDB, NetworkEvent
from simswarm.swarm.gossip.overlay import OverlayPeers
from simswarm.swarm.manager.allocator import allocator
from tests.oracles import checks
from tests.oracles.base import OutcomeCheck
from tests.oracles.network.allocation import TasksGetTheirNetworks
from tests.oracles.network.group import OneGossipGroup
from tests.oracles.network.idle import GossipBecomesIdle
from tests.oracles.network.requests import RequestsSucceed
from tests.oracles.network.tables import TablesMatchContainers
from tests.oracles.runner import run_checked

GROUP, TABLES, REQUESTS = OneGossipGroup, TablesMatchContainers, RequestsSucceed
REST = GossipBecomesIdle
ALLOCATION = TasksGetTheirNetworks
ALL = (ALLOCATION, GROUP, TABLES, REQUESTS, REST)
WEB = """
      image: "web:1"
      ports: ["8000:80"]
      networks: {front: {aliases: [shop]}}
      deploy: {replicas: 3, restart_policy: {delay: 0s}, update_config: {order: start-first}}"""


def swarm(until, *events, cluster="workers: 1", web=WEB):
    return f"""\
simswarm: 1
until: {until}s
cluster: {{managers: 1, raft: {{tick: 200ms}}, node: {{boot: 0s}}, {cluster}}}
images: {{"web:1": {{pull: 100ms, start: 200ms, listen: 0s, stop: 100ms}}}}
stack:
  services:
    web:{web}
  networks: {{front: {{}}}}
events: [{", ".join(events)}]
"""


SMALLER = swarm(7, "{at: 3s, scale: {web: 2}}")
REMOVED = swarm(7, "{at: 3s, remove: web}")
GROWING = swarm(
    16, *(f"{{at: {3 * count - 9}s, scale: {{web: {count}}}}}" for count in range(4, 8))
)
OLD_TOMBSTONE = swarm(25, "{at: 3s, scale: {web: 2}}")
CRASH = swarm(35, "{at: 3s, crash: w1}", cluster="workers: 4")
SHUTDOWN = swarm(20, "{at: 3s, crash: {target: w1, graceful: true}}")
ROTATING = swarm(28, cluster="workers: 1, long_timers: {speedup: 5000}")


def run(monkeypatch, scenario, *chosen, limit=8):
    """Run a scenario with only these checks; return their messages and the excused quirks."""
    monkeypatch.setattr(checks, "CHECKS", chosen)
    monkeypatch.setattr(checks, "SETTLING_LIMIT", limit * SECOND)
    done = run_checked(scenario)
    found = [invariant for invariant in done.invariants if isinstance(invariant, chosen)]
    assert [one.stopped for one in found] == [""] * len(chosen)
    messages = [violation.message for one in found for violation in one.violations]
    return messages, done.result["outcome"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "scenario",
    [SMALLER, REMOVED, GROWING, OLD_TOMBSTONE, CRASH, SHUTDOWN, ROTATING],
    ids=["smaller", "removed", "growing", "tombstone", "crash", "shutdown", "rotating"],
)
def test_the_correct_code_passes(monkeypatch, scenario):
    messages, outcome = run(monkeypatch, scenario, *ALL)
    assert (messages, outcome["not_evaluated"], outcome["quirks"]) == ([], None, [])


def nothing(*_, **__):
    """Stand in for a method that has lost its body."""


def without(owner, method):
    return owner, method, nothing


def add_with(**changes):
    add = ServiceDiscovery.add
    return ServiceDiscovery, "add", lambda self, endpoint: add(self, replace(endpoint, **changes))


def repeat_network_events(self, event, receive=NetworkDB.receive):
    receive(self, event)
    if isinstance(event, NetworkEvent):
        self._queue_network_event(event)


def allocate_with(change):
    """Let the allocator write `change(task)` in place of each task."""

    def replace_wrongly(item, **changes):
        changed = replace(item, **changes)
        return change(changed) if "networks" in changes else changed

    return allocator, "replace", replace_wrongly


def endpoint_with(**changes):
    return allocate_with(lambda task: replace(task, endpoint=replace(task.endpoint, **changes)))


def networks_of(task, **changes):
    return tuple(replace(network, **changes) for network in task.networks)


BUGS = {
    "no ingress": (
        allocate_with(lambda task: replace(task, networks=task.networks[1:])),
        *(SMALLER, ALLOCATION, "without the ingress network"),
    ),
    "only ingress": (
        allocate_with(lambda task: replace(task, networks=task.networks[:1])),
        *(SMALLER, ALLOCATION, "without its network front"),
    ),
    "aliases are dropped": (
        allocate_with(lambda task: replace(task, networks=networks_of(task, aliases=()))),
        *(SMALLER, ALLOCATION, "without its aliases on front"),
    ),
    "no ports": (endpoint_with(ports=()), SMALLER, ALLOCATION, "a published port for 80/tcp"),
    "no virtual ip": (endpoint_with(virtual_ips=()), SMALLER, ALLOCATION, "a virtual IP on"),
    "nothing is added": (without(ServiceDiscovery, "add"), SMALLER, TABLES, "missing: "),
    "tasks stay": (
        without(ServiceDiscovery, "_remove_service_endpoint"),
        SMALLER,
        TABLES,
        "wrong: ",
    ),
    "names stay": (without(ServiceDiscovery, "_remove_name"), SMALLER, TABLES, "wrong: "),
    "no names": (without(ServiceDiscovery, "_add_name"), SMALLER, TABLES, "missing: on front"),
    "no backend": (without(ServiceDiscovery, "_add_backend"), SMALLER, TABLES, "is balanced over"),
    "backends stay": (
        without(ServiceDiscovery, "_remove_backend"),
        SMALLER,
        TABLES,
        "is balanced over",
    ),
    "wrong address": (add_with(address="10.9.9.9"), SMALLER, TABLES, "missing: "),
    "no alias": (add_with(aliases=()), SMALLER, TABLES, "missing: on front, shop is"),
    "closed port": (add_with(ports=()), SMALLER, TABLES, "port 8000/tcp is open"),
    "no peers": (without(OverlayPeers, "_add_kernel_entry"), SMALLER, TABLES, " is on "),
    "peers stay": (without(OverlayPeers, "remove"), SMALLER, TABLES, " is on "),
    "networks aren't left": (without(NetworkDB, "leave_network"), REMOVED, TABLES, "hasn't left"),
    "one container gets all": (
        (LoadBalancer, "next_server", lambda self: self.servers[0]),
        *(SMALLER, REQUESTS, "reach only 1 of the service's 2 containers"),
    ),
    "no container is chosen": (without(LoadBalancer, "next_server"), SMALLER, REQUESTS, "refused"),
    "nobody joins": (
        without(GossipAgent, "_send_join_requests"),
        SMALLER,
        GROUP,
        "doesn't consider",
    ),
    "nobody dies": (without(MemberList, "on_suspect"), CRASH, GROUP, "an obsolete name"),
    "endless repeats": (
        (NetworkDB, "receive", repeat_network_events),
        SMALLER,
        REST,
        "is still broadcasting",
    ),
    "endless joins": (
        (GossipAgent, "_needs_join_or_reconnect", lambda _: True),
        SMALLER,
        REST,
        "a second",
    ),
    "no sweep": (without(NetworkDB, "sweep"), OLD_TOMBSTONE, REST, "is not decreasing"),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", BUGS)
def test_a_planted_bug_is_found(monkeypatch, name):
    patch, scenario, check, words = BUGS[name]
    monkeypatch.setattr(*patch)
    messages, _ = run(monkeypatch, scenario, check)
    assert words in "".join(messages[:1])


def update(options, engine):
    command = f"{{at: 3s, docker: 'service update --detach {options} web'}}"
    return swarm(15, command, cluster=f"workers: 1, engine: '{engine}'")


CHANGED_PORT = "--publish-rm 80 --publish-add 9090:80"
CHANGED_ALIAS = "--network-rm front --network-add name=front,alias=store"
QUIRKS = {
    "shared virtual ip": update(CHANGED_PORT, "29.6"),
    "changed service names": update(CHANGED_ALIAS, "29.4"),
    "old balancer address": swarm(
        12,
        "{at: 1s, label: {w1: {disk: ssd}}}",
        "{at: 1200ms, link: {from: m1, to: w1, oneway: true, hold: true, only: raft}, for: 3s}",
        "{at: 1210ms, label: {target: w1, remove: disk}}",
        "{at: 3s, label: {w1: {disk: ssd}}}",
        web="""
      image: "web:1"
      networks: [front]
      deploy: {placement: {constraints: [node.labels.disk == ssd]}, restart_policy: {delay: 0s}}""",
    ),
    "missed gossip keys": swarm(
        22,  # The next rotation ends the quirk.
        "{at: 2s, partition: {groups: [[w1]], only: raft}, for: 17s}",
        cluster="workers: 1, long_timers: {speedup: 5000}",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("quirk", QUIRKS)
def test_a_quirk_of_docker_is_exempt_by_name(monkeypatch, quirk):
    messages, outcome = run(monkeypatch, QUIRKS[quirk], GROUP, TABLES, REQUESTS, limit=120)
    assert (messages, outcome["quirks"]) == ([], [quirk])


@pytest.mark.slow
@pytest.mark.parametrize(("options", "engine"), [(CHANGED_ALIAS, "29.5"), (CHANGED_PORT, "29.7")])
def test_a_quirk_needs_no_exemption_once_it_is_fixed(monkeypatch, options, engine):
    messages, outcome = run(monkeypatch, update(options, engine), GROUP, TABLES, REQUESTS)
    assert (messages, outcome["quirks"]) == ([], [])


@pytest.mark.slow
def test_a_changed_port_exempts_no_name(monkeypatch):
    monkeypatch.setattr(ServiceDiscovery, "_remove_name", nothing)
    (message,), _ = run(monkeypatch, QUIRKS["shared virtual ip"], TABLES)
    assert "wrong: on front" in message


class LateLeave(OutcomeCheck):
    """Lets m1 hear that w1 has left `front`, when the swarm begins to settle."""

    rule = "late leave"

    def find_unmet_condition(self):
        if not self.checked:
            self.checked = 1
            own, other = map(self.view.gossip_tables, ("m1", "w1"))
            (front,) = {network for network, _ in own.discovery.names}
            own.gossip.db._mark_entries_deleted(front, other.gossip.name)
        return ""


def test_false_tombstones_are_exempt_only_if_their_owner_has_left_the_network(monkeypatch):
    old = "workers: 1, engine: '28'"
    away = swarm(12, "{at: 2s, scale: {web: 0}}", "{at: 8s, scale: {web: 2}}", cluster=old)
    messages, outcome = run(monkeypatch, away, LateLeave, TABLES, REQUESTS)
    assert (messages, outcome["quirks"]) == ([], ["false tombstone"])
    stays = swarm(7, "{at: 3s, scale: {web: 2}}", cluster=old)
    (message,), outcome = run(monkeypatch, stays, LateLeave, TABLES)
    assert "the routing tables of m1 are incorrect (missing: on front" in message
    assert outcome["quirks"] == []


def test_false_tombstones_are_a_violation_once_they_are_fixed(monkeypatch):
    away = swarm(12, "{at: 2s, scale: {web: 0}}", "{at: 8s, scale: {web: 2}}")
    monkeypatch.setattr(checks, "CHECKS", (LateLeave, TABLES))
    invariants = run_checked(away).invariants
    messages = [violation.message for one in invariants for violation in one.violations]
    assert "m1 made a tombstone for" in "".join(messages)


@pytest.mark.slow
def test_a_node_that_rejoins_a_network_in_one_step_may_drop_its_tombstones(monkeypatch):
    monkeypatch.setattr(checks, "CHECKS", ())
    other = """
    other:
      image: "web:1"
      networks: [front]
      deploy: {replicas: 2, placement: {constraints: [node.role == manager]}}
  networks: {front"""
    early = "events: [{at: 5s, scale: {other: 1}}, {at: 8s, docker: service update --force web}, "
    scenario = QUIRKS["old balancer address"].replace("\n  networks: {front", other)
    done = run_checked(scenario.replace("events: [", early))
    changes = [
        record for record in done.trace if (record.kind, record.node) == ("overlay.network", "w1")
    ]
    assert changes[-2].t_ns == changes[-1].t_ns, "it has left and joined again"
    assert [invariant.name for invariant in done.invariants if invariant.violations] == []
