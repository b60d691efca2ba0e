"""The watch API, which streams the changes of a manager's store to clients."""

from __future__ import annotations

import random

import pytest

from simswarm.swarm.base.errors import NoHistory
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.model.config import RaftSettings
from simswarm.swarm.model.objects import (
    Cluster,
    Node,
    NodeDescription,
    Secret,
    Service,
    Task,
    TaskState,
    TaskStatus,
)
from simswarm.swarm.model.secrets_configs import SecretOrConfigSpec
from simswarm.swarm.model.specs import ContainerSpec, NodeRole, NodeSpec, TaskSpec
from simswarm.swarm.store import Put, Remove
from simswarm.swarm.wire.control import CallFailed, CreateSecretOrConfig
from simswarm.swarm.wire.watch import Watch, WatchAction, WatchEntry, WatchMessage
from tests.swarm.manager.dispatcher.bench import Seed
from tests.swarm.manager.trio import Trio, a_service

CREATE, UPDATE, REMOVE = WatchAction
SOME = RaftSettings(snapshot_interval=30, snapshot_keep=10)


class Write:
    """Objects put in place, and others removed, in one commit."""

    name = "test.write"

    def __init__(self, *put, gone=()) -> None:
        self.put, self.gone = put, gone

    def __call__(self, tx) -> None:
        Seed(self.put)(tx)
        for item in self.gone:
            tx.delete(type(item), item.id)


def change(trio: Trio, *put, gone=()) -> int:
    """Commit it, and return the version since."""
    write = Write(*put, gone=gone)
    trio.step(trio.leader, lambda m: (m.store.update(write), m.replica.consensus.process_ready()))
    trio.advance(2 * SECOND)
    return trio.manager("m1").store.index


def a_node(id: str, host: str = "", role: NodeRole = NodeRole.WORKER) -> Node:
    return Node(id, NodeSpec(), description=NodeDescription(host or id), role=role)


def a_task(id: str, service: str, node: str) -> Task:
    spec, status = TaskSpec(ContainerSpec("nginx")), TaskStatus(TaskState.NEW)
    return Task(id, spec, service, service, status, TaskState.RUNNING, node_id=node)


def follow(trio: Trio, request: Watch, name: str = "m1") -> list:
    """Start a watch; return the list to which its messages are appended."""
    return trio[name].parts[trio.call(name, request)]


def told(messages: list) -> list[tuple[WatchAction, str]]:
    return [(event.action, event.id) for message in messages for event in message.events]


def test_agt12_a_watch_confirms_its_start_and_then_reports_every_commit():
    trio = Trio()
    said = follow(trio, Watch((WatchEntry("Node", (CREATE,)),)))
    assert said == [WatchMessage()]
    version = change(trio, a_node("n1"), a_node("n2"), Service("s1", a_service()))
    assert told(said) == [(CREATE, "n1"), (CREATE, "n2")]
    assert (len(said), said[1].version) == (2, version), "a commit is one message"
    assert said[1].events[0].object == trio.manager("m1").store.get(Node, "n1")
    change(trio, a_node("n1", "other"))
    change(trio, gone=[a_node("n1")])
    assert len(said) == 2


def test_agt12_several_actions_can_be_asked_for():
    trio = Trio(1)
    said = follow(trio, Watch((WatchEntry("Node", (CREATE, REMOVE)),)))
    change(trio, a_node("n1"))
    change(trio, a_node("n1", "other"))
    change(trio, gone=[a_node("n1")])
    assert told(said) == [(CREATE, "n1"), (REMOVE, "n1")]
    assert said[-1].events[0].object.name == "other", "as it was last"


@pytest.mark.parametrize(
    ("entries", "seen"),
    [
        ([], ""),
        ([WatchEntry("Node")], "east1 east2 west1"),
        ([WatchEntry("Node", ids=("west1", "east2"))], "east2 west1"),
        ([WatchEntry("Node", prefixes=("we",))], "west1"),
        ([WatchEntry("Node", names=("HOST-1",))], "east1"),
        ([WatchEntry("Node", name_prefixes=("Host",))], "east1 east2"),
        ([WatchEntry("Node", roles=(NodeRole.MANAGER,))], "west1"),
        ([WatchEntry("Node", prefixes=("east",), roles=(NodeRole.MANAGER,))], ""),
        ([WatchEntry("Node", ids=("east1",)), WatchEntry("Node", ids=("west1",))], "east1 west1"),
        ([WatchEntry("Service", names=("web",))], "s1"),
        ([WatchEntry("Task", service_ids=("s1",))], "t1 t2"),
        ([WatchEntry("Task", service_ids=("s1",), node_ids=("east2", "west1"))], "t2"),
        ([WatchEntry("Node", ids=("x",)), WatchEntry("Task", node_ids=("east2",))], "t2 t3"),
    ],
)
def test_agt12_reported_changes_match_all_filters_of_one_entry(entries, seen):
    trio = Trio(1)
    said = follow(trio, Watch(tuple(entries)))
    change(
        trio,
        *(a_node("east1", "host-1"), a_node("east2", "host-2")),
        a_node("west1", "other", NodeRole.MANAGER),
        *(Service("s1", a_service("web")), Service("s2", a_service("db"))),
        *(a_task("t1", "s1", "east1"), a_task("t2", "s1", "east2"), a_task("t3", "s2", "east2")),
    )
    assert " ".join(id for _, id in told(said)) == seen


def test_agt12_the_old_object_is_included_on_request():
    trio = Trio(1)
    entries = (WatchEntry("Node", (UPDATE,)),)
    plain, full = follow(trio, Watch(entries)), follow(trio, Watch(entries, old_objects=True))
    change(trio, a_node("n1"))
    change(trio, a_node("n1", role=NodeRole.MANAGER))
    ((event,), (both,)) = plain[-1].events, full[-1].events
    assert (event.object.role, event.old) == (NodeRole.MANAGER, None)
    assert (both.object, both.old.role) == (event.object, NodeRole.WORKER)


def test_agt12_any_manager_responds_even_without_a_leader():
    trio = Trio()
    said = follow(trio, Watch((WatchEntry("Node"),)), "m3")
    before = change(trio, a_node("n1"))
    trio.crash("m1")
    trio.crash("m2")
    late = follow(trio, Watch((WatchEntry("Node"),), resume_from=before - 1), "m3")
    assert told(said) == told(late) == [(CREATE, "n1")]


def test_a_watch_ends_with_its_client_or_its_manager():
    trio = Trio(1)
    entries = (WatchEntry("Node"),)
    gone, stays = follow(trio, Watch(entries)), follow(trio, Watch(entries))
    trio.step("m1", lambda m: m.on_call_cancelled(1))
    change(trio, a_node("n1"))
    assert (len(gone), len(stays)) == (1, 2)
    trio.step("m1", lambda m: m.shutdown())
    assert stays[2:] == [CallFailed("unavailable", "the manager is shutting down")]


def test_nobody_sees_secrets_or_keys_in_a_watch():
    trio = Trio(1)
    before = trio.manager("m1").store.index
    said = follow(trio, Watch((WatchEntry("Secret"), WatchEntry("Cluster")), old_objects=True))
    trio.ask("m1", CreateSecretOrConfig("secret", SecretOrConfigSpec("password", b"hunter2")))
    (cluster,) = trio.manager("m1").store.find(Cluster)
    change(trio, cluster)
    past = follow(trio, Watch((WatchEntry("Secret"), WatchEntry("Cluster")), resume_from=0))
    assert before < said[1].version
    for messages in (said, past):
        events = [event for message in messages for event in message.events]
        assert {event.kind for event in events} == {"Secret", "Cluster"}
        for event in events:
            for item in filter(None, (event.object, event.old)):
                hidden = item.spec.data if isinstance(item, Secret) else item.root_ca.key
                assert hidden == b""


@pytest.mark.parametrize(
    ("entry", "text"),
    [
        (WatchEntry("Node", ()), "unrecognized action"),
        (WatchEntry("Node", node_ids=("a",)), "conflicting filters specified"),
        (WatchEntry("Task", roles=(NodeRole.WORKER,)), "conflicting filters specified"),
    ],
)
def test_invalid_arguments_are_refused(entry, text):
    assert follow(Trio(1), Watch((entry,))) == [CallFailed("invalid argument", text)]


# ── the past ─────────────────────────────────────────────────────────────────────────────────


def test_mgr09_changes_between_two_versions_are_those_that_were_made():
    trio = Trio(1)
    start = change(trio, a_node("n0"))
    for number in range(1, 11):
        change(trio, a_node(f"n{number}"))
    replica, store = trio.manager("m1").replica, trio.manager("m1").store
    assert replica.list_commits_between(start, start) == []
    whole = replica.list_commits_between(start, start + 10)
    assert [commit.index for commit in whole] == list(range(start + 1, start + 11))
    assert [commit.changes for commit in whole] == [
        (Put(store.get(Node, f"n{number}")),) for number in range(1, 11)
    ]
    assert replica.list_commits_between(start + 2, start + 6) == whole[2:6]
    version = change(trio, gone=[a_node("n0")])
    (last,) = replica.list_commits_between(version - 1, version)
    assert last.changes == (Remove("Node", "n0"),)


def test_mgr09_an_invalid_or_compacted_version_has_no_changes():
    trio = Trio(raft=SOME)
    for number in range(40):
        change(trio, a_node(f"n{number}"))
    for name in trio.hosts:
        replica = trio.manager(name).replica
        newest, oldest = replica.store.index, replica.consensus.raw.raft.log.compacted_index
        assert 0 < oldest < newest
        assert len(replica.list_commits_between(oldest, newest)) == newest - oldest
        for after, to, text in (
            (newest, oldest, "versions are out of order"),
            (oldest, newest + 1, "last version is out of bounds"),
            (oldest - 1, newest, "requested index is unavailable due to compaction"),
        ):
            with pytest.raises(NoHistory) as raised:
                replica.list_commits_between(after, to)
            assert str(raised.value) == text
        refused = follow(trio, Watch((), resume_from=oldest - 1), name)
        assert refused == [
            CallFailed("unknown", "requested index is unavailable due to compaction")
        ]
        assert isinstance(follow(trio, Watch((), resume_from=5000), name)[0], CallFailed)


@pytest.mark.parametrize("seed", range(5))
@pytest.mark.slow
def test_agt12_mgr09_a_resumed_watch_replays_missed_changes_and_continues(seed):
    """Whoever comes late hears the same as who was there, back to where the log begins."""
    trio, chance = Trio(3, raft=SOME), random.Random(seed)
    request = Watch((WatchEntry("Node"), WatchEntry("Service")))
    there = follow(trio, request)
    ids = [f"n{number}" for number in range(6)]

    def changes(count: int) -> None:
        for _ in range(count):
            present = [a_node(id) for id in ids if trio.manager("m1").store.get(Node, id)]
            gone = [one for one in present if chance.random() < 0.3]
            kept = [a_node(id) for id in ids if id not in [one.id for one in gone]]
            put = [replace(one, role=chance.choice(list(NodeRole))) for one in kept]
            change(trio, *(one for one in put if chance.random() < 0.4), gone=gone)

    changes(50)
    oldest = trio.manager("m1").replica.consensus.raw.raft.log.compacted_index
    assert oldest > 1, "not everything is there any more"
    versions = range(oldest, trio.manager("m1").store.index + 1)
    late = {version: follow(trio, replace(request, resume_from=version)) for version in versions}
    changes(5)
    for version, said in late.items():
        missed = [message for message in there[1:] if message.version > version]
        assert said[0] == WatchMessage()
        assert [message.version for message in said[1:]] == [one.version for one in missed]
        assert told(said) == told(missed)
        kept = [message for message in there[1:] if oldest < message.version <= version]
        put = {event.id for message in kept for event in message.events}
        for one, other in zip(said[1:], missed, strict=True):
            for event, same in zip(one.events, other.events, strict=True):
                is_known = event.action is not REMOVE or event.id in put
                assert event.object == (same.object if is_known else None)
                put.add(event.id)
