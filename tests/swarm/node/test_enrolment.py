"""A machine gets its certificate, keeps it, and renews it when it should."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.base.records import frame_file
from simswarm.swarm.base.time import HOUR, MILLISECOND, MINUTE, SECOND
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.server import TOKEN_NEEDED
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.objects import Node, NodeState
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.credentials import IDENTITY_FILE, load_credentials
from simswarm.swarm.node.refusals import (
    IN_A_SWARM_TEXT,
    JOIN_TIMEOUT_TEXT,
    NOT_A_MANAGER_TEXT,
    NOT_IN_A_SWARM_TEXT,
)
from simswarm.swarm.pki.tokens import new_token
from simswarm.swarm.pki.verify import get_validity_period
from simswarm.swarm.wire.control import (
    CallFailed,
    ForceNewCluster,
    GetCluster,
    Info,
    JoinSwarm,
    LeaveSwarm,
    Left,
    ListNodes,
    UpdateCluster,
)
from simswarm.worlds.sim.machine.clock import WALL_EPOCH
from simswarm.worlds.sim.world import SimulatedWorld
from tests.swarm.node.enrolment import add_worker, get_cluster, get_credentials, init_swarm, run


def records(world: SimulatedWorld, kind: str) -> list:
    return [
        dict(record.fields) | {"node": record.node} for record in world.trace if record.kind == kind
    ]


def test_agt13_init_founds_a_swarm_of_one():
    world = init_swarm()
    credentials = get_credentials(world, "m1")
    found = get_cluster(world)
    assert found.id == credentials.cluster_id
    assert credentials.trust == found.root_ca.certificate
    assert credentials.new_swarm is None, "the root's key is the cluster object's now"
    (node,) = world.host("m1").node.manager.store.find(Node)
    assert (node.id, node.status.state) == (credentials.node_id, NodeState.READY)


def test_agt13_crt11_a_worker_joins_with_its_token():
    world = init_swarm()
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    nodes = world.host("m1").node.manager.store.find(Node)
    assert {(node.name, node.role.name, node.status.state.name) for node in nodes} == {
        ("m1", "MANAGER", "READY"),
        ("w1", "WORKER", "READY"),
    }


@pytest.mark.parametrize(
    ("token", "why"),
    [
        ("notatoken", "invalid join token"),
        ("SWMTKN-1-x-y", "invalid"),
        ("wrong secret", TOKEN_NEEDED),
        ("wrong root", "remote CA does not match fingerprint. Expected: " + "0" * 64),
    ],
)
def test_crt04_crt10_crt11_refused_joiners_stay_out_and_say_why(token, why):
    world = init_swarm()
    right = get_cluster(world).root_ca.worker_token
    if token == "wrong secret":
        token = right[:-3] + "aaa"
    elif token == "wrong root":
        token = new_token("sha256:" + "0" * 64, Entropy(1)).text
    add_worker(world, "w1", token)
    run(world, 60 * SECOND)
    world.mark_origin()
    (refused,) = records(world, "node.join")
    assert why in refused["message"]
    assert IDENTITY_FILE not in world.host("w1").disk.load()
    assert len(world.host("m1").node.manager.store.find(Node)) == 1


def test_agt13_crt05_a_restarted_node_keeps_its_identity():
    world = init_swarm()
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    before = get_credentials(world, "w1")
    world.crash("w1")
    world.boot("w1")
    run(world, 2 * SECOND)
    assert get_credentials(world, "w1") == before


def test_a_node_that_lost_its_disk_is_a_new_node():
    world = init_swarm()
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    before = get_credentials(world, "w1").node_id
    world.crash("w1", "disk")
    world.boot("w1")
    run(world, 2 * SECOND)
    assert get_credentials(world, "w1").node_id not in ("", before)


@pytest.mark.slow
def test_crt17_certificates_are_renewed_between_half_and_four_fifths_of_their_life():
    world = init_swarm(certificate_lifetime=2 * HOUR)
    for number in range(5):
        add_worker(world, f"w{number}")
    run(world, 2 * SECOND)
    first = {name: get_credentials(world, name).chain for name in world.hosts if name != "m1"}
    begin, end = get_validity_period(first["w0"])
    assert end - begin == 3 * HOUR
    world.run(begin + 90 * MINUTE - WALL_EPOCH)
    assert {name: get_credentials(world, name).chain for name in first} == first
    world.run(begin + 144 * MINUTE - WALL_EPOCH)
    for name, chain in first.items():
        assert get_credentials(world, name).chain != chain
        assert get_credentials(world, name).key


def test_crt12_a_certificate_that_expired_while_its_node_was_away_is_not_used():
    world = init_swarm(certificate_lifetime=1 * HOUR)
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    world.crash("w1")
    run(world, 2 * HOUR)
    world.boot("w1")
    run(world, 60 * SECOND)
    world.mark_origin()
    (expired,) = records(world, "node.certificate")
    assert (expired["node"], expired["action"]) == ("w1", "expired")
    nodes = world.host("m1").node.manager.store.find(Node)
    assert {node.name: node.status.state for node in nodes}["w1"] is NodeState.DOWN


def test_a_machine_whose_certificate_expired_leaves_before_it_joins_again():
    world = init_swarm(certificate_lifetime=1 * HOUR)
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    before = get_credentials(world, "w1")
    world.crash("w1")
    run(world, 2 * HOUR)
    world.boot("w1")

    def ask(request):
        answers: list = []
        world.call("w1", request, answers.append, 20 * SECOND)
        run(world, 2 * SECOND)
        return answers[0]

    join = JoinSwarm(("m1",), get_cluster(world).root_ca.worker_token)
    assert ask(join) == CallFailed("unavailable", IN_A_SWARM_TEXT)
    assert ask(ForceNewCluster()) == CallFailed("unavailable", NOT_A_MANAGER_TEXT)
    assert ask(LeaveSwarm(force=False)) == Left()
    assert ask(LeaveSwarm(force=False)) == CallFailed("unavailable", NOT_IN_A_SWARM_TEXT)
    assert isinstance(ask(join), Info)
    assert get_credentials(world, "w1").node_id != before.node_id


def test_a_machine_that_waits_to_be_let_in_belongs_to_that_swarm_until_it_leaves():
    world = init_swarm()
    token = get_cluster(world).root_ca.worker_token
    world.add(NodeConfig("w1", "w1", NodeRole.WORKER, ()))
    world.boot("w1")
    world.partition([["w1"], ["m1"]])
    answers: list = []

    def ask(request, span=1 * SECOND):
        world.call("w1", request, answers.append, 30 * SECOND)
        run(world, span)
        return answers.pop()

    join = JoinSwarm(("m1",), token)
    assert ask(join, 21 * SECOND) == CallFailed("unavailable", JOIN_TIMEOUT_TEXT)
    assert ask(join) == CallFailed("unavailable", IN_A_SWARM_TEXT)
    assert ask(ListNodes()) == CallFailed("unavailable", NOT_A_MANAGER_TEXT)
    assert ask(LeaveSwarm(force=False)) == Left()
    world.heal()
    run(world, 60 * SECOND)
    assert get_credentials(world, "w1") is None, "it has given up"
    assert isinstance(ask(join), Info)


@pytest.mark.slow
def test_crt12_a_manager_whose_certificate_expires_without_a_majority_may_force_a_new_cluster():
    world = init_swarm(certificate_lifetime=1 * HOUR)
    add_worker(world, "m2", get_cluster(world).root_ca.manager_token)
    run(world, 10 * SECOND)
    before = get_credentials(world, "m2")
    world.crash("m1")
    run(world, 3 * HOUR)
    assert get_credentials(world, "m2") == before
    assert get_validity_period(before.chain)[1] < world.now + WALL_EPOCH
    answers: list = []
    world.call("m2", ForceNewCluster(), answers.append, 20 * SECOND)
    run(world, 60 * SECOND)
    assert answers == [Info(before.node_id, "m2", controls=True)]
    after = get_credentials(world, "m2")
    assert (after.node_id, after.trust) == (before.node_id, before.trust)
    assert get_validity_period(after.chain)[1] > world.now + WALL_EPOCH
    nodes = world.host("m2").node.manager.store.find(Node)
    assert {node.name: node.status.state for node in nodes}["m2"] is NodeState.READY


def test_a_running_node_that_could_not_renew_in_time_is_no_longer_heard():
    world = init_swarm(certificate_lifetime=1 * HOUR)
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    world.partition([["w1"], ["m1"]])
    run(world, 2 * HOUR)
    world.heal()
    run(world, 2 * MINUTE)
    nodes = world.host("m1").node.manager.store.find(Node)
    assert {node.name: node.status.state for node in nodes}["w1"] is NodeState.DOWN


class GiveRole:
    """Let a node have another role, as the role manager does."""

    name = "test.role"

    def __init__(self, node_id: str, role: NodeRole) -> None:
        self.node_id, self.role = node_id, role

    def __call__(self, tx) -> None:
        node = tx.get(Node, self.node_id)
        tx.update(replace(node, spec=replace(node.spec, role=self.role), role=self.role))


def test_crt20_a_new_role_in_the_store_becomes_a_new_certificate():
    world = init_swarm()
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    store = world.host("m1").node.manager.store
    store.update(GiveRole(get_credentials(world, "w1").node_id, NodeRole.MANAGER))
    run(world, 2 * SECOND)
    assert get_credentials(world, "w1").role is NodeRole.MANAGER


def test_crt20_a_node_renews_until_it_has_its_desired_role():
    world = init_swarm()
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    store, node_id = world.host("m1").node.manager.store, get_credentials(world, "w1").node_id
    store.update(GiveRole(node_id, NodeRole.MANAGER))
    while store.get(Node, node_id).certificate.role is NodeRole.WORKER:
        run(world, 1 * MILLISECOND)
    store.update(GiveRole(node_id, NodeRole.WORKER))  # too late for this certificate
    seen = []
    for _ in range(200):
        run(world, 10 * MILLISECOND)
        seen.append(get_credentials(world, "w1").role)
    assert NodeRole.MANAGER in seen
    assert seen[-1] is NodeRole.WORKER


def test_the_certificate_lifetime_is_set_by_an_operator():
    world = init_swarm()
    found = get_cluster(world)
    spec = replace(found.spec, certificate_lifetime=3 * HOUR)
    answers: list = []
    request = UpdateCluster(found.id, found.meta.version, spec)
    world.call("m1", request, answers.append, 20 * SECOND)
    world.call("m1", GetCluster(), answers.append, 20 * SECOND)
    run(world, 1 * SECOND)
    assert answers[1].cluster.spec.certificate_lifetime == 3 * HOUR
    add_worker(world, "w1")
    run(world, 1 * SECOND)
    begin, end = get_validity_period(get_credentials(world, "w1").chain)
    assert end - begin == 4 * HOUR


@pytest.mark.parametrize("record", [b"", b"\xff", b"\x97\x01\xa1x\xa1y\x01\xc4\x00\xc4\x00\xc0"])
def test_crt13_an_invalid_node_identity_is_refused(record):
    with pytest.raises(StorageCorrupt, match="identity"):
        load_credentials({IDENTITY_FILE: frame_file((record,))}, b"")
