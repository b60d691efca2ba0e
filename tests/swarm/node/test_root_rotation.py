"""Rotation of a running swarm's root, keys and tokens, and autolock."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import HOUR, SECOND
from simswarm.swarm.manager.ca.rotation import SUBSYSTEMS
from simswarm.swarm.model.objects import Issuance, Node
from simswarm.swarm.node.refusals import (
    IN_A_SWARM_TEXT,
    LOCKED_LEAVES_TEXT,
    LOCKED_TEXT,
    NO_SWARM_TEXT,
    NOT_A_MANAGER_TEXT,
    NOT_IN_A_SWARM_TEXT,
)
from simswarm.swarm.pki.certificates import create_root
from simswarm.swarm.pki.datakeys import format_unlock_key
from simswarm.swarm.pki.verify import verify
from simswarm.swarm.wire.control import (
    CallFailed,
    ForceNewCluster,
    GetCluster,
    GetUnlockKey,
    Info,
    InitSwarm,
    LeaveSwarm,
    Left,
    ListNodes,
    NodeList,
    Rotate,
    Unlocked,
    UnlockSwarm,
)
from simswarm.worlds.sim.machine.clock import WALL_EPOCH
from tests.swarm.node.enrolment import (
    add_worker,
    build_swarm,
    get_cluster,
    get_credentials,
    init_swarm,
    list_ready_nodes,
    run,
    send_request,
    update_cluster,
)
from tests.swarm.pki.plain_keys import encode_key_pem


def test_agt13_crt19_crt33_crt34_every_node_moves_to_the_new_root_and_none_is_cut_off():
    world = build_swarm()
    before = get_cluster(world).root_ca
    update_cluster(world, force_rotation=1)
    assert get_cluster(world).root_ca.rotation is not None
    for _ in range(20):
        run(world, 1 * SECOND)
        assert list_ready_nodes(world) == {"m1", "w0", "w1"}
    after = get_cluster(world).root_ca
    assert after.rotation is None
    assert after.certificate != before.certificate
    assert {after.worker_token, after.manager_token}.isdisjoint(
        {before.worker_token, before.manager_token}
    )
    for name in ("m1", "w0", "w1"):
        credentials = get_credentials(world, name)
        assert credentials.trust == after.certificate
        assert verify(credentials.chain, after.certificate, world.now + WALL_EPOCH)
    add_worker(world, "w9")
    run(world, 2 * SECOND)
    assert "w9" in list_ready_nodes(world)


def test_an_absent_node_delays_the_end_of_the_rotation_until_it_has_renewed():
    world = build_swarm()
    world.partition([["w0"], ["m1", "w1"]])
    update_cluster(world, force_rotation=1)
    run(world, 60 * SECOND)
    assert get_cluster(world).root_ca.rotation is not None
    add_worker(world, "w9")
    run(world, 2 * SECOND)
    assert "w9" in list_ready_nodes(world), "joining goes on meanwhile"
    world.heal()
    run(world, 60 * SECOND)
    assert get_cluster(world).root_ca.rotation is None
    assert list_ready_nodes(world) == {"m1", "w0", "w1", "w9"}


def test_api17_a_root_supplied_by_the_operator_is_accepted_if_it_is_valid():
    world = build_swarm(1)
    mine = create_root(Entropy(9), WALL_EPOCH)
    wrong = update_cluster(world, signing_certificate=mine.certificate, signing_key=b"")
    assert isinstance(wrong, CallFailed)
    update_cluster(
        world, signing_certificate=mine.certificate, signing_key=encode_key_pem(mine.key)
    )
    run(world, 30 * SECOND)
    assert get_cluster(world).root_ca.certificate == mine.certificate
    spec = send_request(world, GetCluster()).cluster.spec
    assert (spec.signing_certificate, spec.signing_key) == (b"", b"")
    assert not isinstance(update_cluster(world, task_history_limit=3), CallFailed)
    assert get_cluster(world).root_ca.rotation is None


def test_api16_tokens_rotate_one_by_one_and_keep_the_root():
    world = init_swarm()
    before = send_request(world, GetCluster()).cluster.root_ca
    after = update_cluster(world, Rotate.WORKER_TOKEN).cluster.root_ca
    assert after.worker_token != before.worker_token
    assert after.worker_token[:-25] == before.worker_token[:-25]
    assert after.manager_token == before.manager_token
    assert (before.key, after.key) == (b"", b""), "nobody is told the root's key"


def test_too_short_a_certificate_lifetime_is_refused():
    answer = update_cluster(init_swarm(), certificate_lifetime=HOUR - 1)
    assert answer == CallFailed("invalid argument", "minimum certificate expiry time is: 1h0m0s")


# ── locked managers ──────────────────────────────────────────────────────────────────────────────


@pytest.mark.parametrize("from_the_start", [True, False])
def test_crt32_a_manager_that_restarts_is_locked_until_it_gets_its_key(from_the_start):
    world = init_swarm(autolock=from_the_start)
    if not from_the_start:
        assert send_request(world, GetUnlockKey()).key == ""
        assert not isinstance(update_cluster(world, autolock=True), CallFailed)
    run(world, 2 * SECOND)
    key = send_request(world, GetUnlockKey()).key
    assert key.startswith("SWMKEY-1-")
    world.crash("m1")
    world.boot("m1")
    run(world, 2 * SECOND)
    assert send_request(world, ListNodes()) == CallFailed("unavailable", LOCKED_TEXT)
    wrong = send_request(world, UnlockSwarm(format_unlock_key(bytes(32))))
    assert wrong.message == "swarm could not be unlocked: invalid key provided"
    assert send_request(world, UnlockSwarm("garbage")).message == "invalid key string"
    assert send_request(world, UnlockSwarm(key)) == Unlocked()
    run(world, 20 * SECOND)
    assert isinstance(send_request(world, ListNodes()), NodeList)
    assert send_request(world, UnlockSwarm(key)).message == "swarm is not locked"


def test_a_locked_manager_can_only_be_unlocked_or_leave_by_force():
    world = init_swarm(autolock=True)
    world.crash("m1")
    world.boot("m1")
    assert send_request(world, InitSwarm()) == CallFailed("unavailable", IN_A_SWARM_TEXT)
    assert send_request(world, ForceNewCluster()) == CallFailed("unavailable", NOT_A_MANAGER_TEXT)
    assert send_request(world, LeaveSwarm(force=False)) == CallFailed(
        "unavailable", LOCKED_LEAVES_TEXT
    )
    assert send_request(world, LeaveSwarm(force=True)) == Left()
    assert send_request(world, ListNodes()) == CallFailed("unavailable", NO_SWARM_TEXT)
    assert isinstance(send_request(world, InitSwarm()), Info)


def test_a_manager_with_a_locked_disk_cannot_force_a_new_cluster_and_is_locked_after_a_restart():
    world = init_swarm(autolock=True)
    key = send_request(world, GetUnlockKey()).key
    for _ in range(2):
        assert send_request(world, ForceNewCluster()) == CallFailed("unavailable", LOCKED_TEXT)
        assert send_request(world, ListNodes()) == CallFailed("unavailable", NO_SWARM_TEXT)
        assert send_request(world, LeaveSwarm(force=True)) == CallFailed(
            "unavailable", NOT_IN_A_SWARM_TEXT
        )
    world.crash("m1")
    world.boot("m1")
    assert send_request(world, ListNodes()) == CallFailed("unavailable", LOCKED_TEXT)
    assert send_request(world, UnlockSwarm(key)) == Unlocked()
    run(world, 20 * SECOND)
    assert isinstance(send_request(world, ListNodes()), NodeList)


def test_locked_state_is_deleted_by_the_next_attempt_to_init_a_swarm():
    world = init_swarm(autolock=True)
    before = get_credentials(world, "m1")
    send_request(world, ForceNewCluster())
    assert send_request(world, InitSwarm()) == CallFailed("unavailable", LOCKED_TEXT)
    assert isinstance(send_request(world, InitSwarm()), Info)
    assert get_credentials(world, "m1").cluster_id != before.cluster_id


def test_api16_a_rotated_unlock_key_replaces_the_old_one():
    world = init_swarm(autolock=True)
    old = send_request(world, GetUnlockKey()).key
    update_cluster(world, Rotate.UNLOCK_KEY)
    new = send_request(world, GetUnlockKey()).key
    assert new != old
    world.crash("m1")
    world.boot("m1")
    assert isinstance(send_request(world, UnlockSwarm(old)), CallFailed)
    assert send_request(world, UnlockSwarm(new)) == Unlocked()


def test_mgr23_a_manager_that_gets_locked_gets_another_key_for_its_certificate():
    world = init_swarm()
    before = get_credentials(world, "m1")
    update_cluster(world, autolock=True)
    run(world, 5 * SECOND)
    after = get_credentials(world, "m1")
    assert after.node_id == before.node_id
    assert after.key != before.key, "the old one was on the disk in clear"
    disk = world.host("m1").disk.load()
    assert not [file for file in disk if before.key in disk[file] or after.key in disk[file]]


def test_no_key_is_needed_after_autolock_is_disabled():
    world = init_swarm(autolock=True)
    update_cluster(world, autolock=False)
    run(world, 1 * SECOND)
    world.crash("m1")
    world.boot("m1")
    run(world, 20 * SECOND)
    assert isinstance(send_request(world, ListNodes()), NodeList)


# ── keys of the network ──────────────────────────────────────────────────────────────────────────


@pytest.mark.slow
def test_mgr25_network_keys_change_every_twelve_hours():
    world = build_swarm(1)
    first = get_cluster(world).network_keys
    assert [key.subsystem for key in first] == [
        subsystem for subsystem in SUBSYSTEMS for _ in range(3)
    ]
    times = [key.lamport for key in first]
    assert times == list(range(times[0], times[0] + 6))
    run(world, 12 * HOUR)
    second = get_cluster(world).network_keys
    assert (second[:2], second[3:5]) == (first[1:3], first[4:6])
    assert {second[2].lamport, second[5].lamport} == {times[-1] + 1, times[-1] + 2}
    assert send_request(world, GetCluster()).cluster.network_keys == ()


def test_api19_no_response_shows_the_clusters_keys():
    world = init_swarm()
    stored = get_cluster(world)
    assert stored.root_ca.key
    answer = send_request(world, GetCluster()).cluster
    assert answer.root_ca.key == answer.unlock_key == b""
    assert answer.network_keys == ()
    assert answer.root_ca.worker_token == stored.root_ca.worker_token


def test_crt36_of_two_new_roots_the_last_one_counts():
    world = build_swarm()
    update_cluster(world, force_rotation=1)
    first = get_cluster(world).root_ca.rotation.certificate
    update_cluster(world, force_rotation=2)
    last = get_cluster(world).root_ca.rotation.certificate
    assert last != first
    run(world, 60 * SECOND)
    assert get_cluster(world).root_ca.certificate == last
    assert list_ready_nodes(world) == {"m1", "w0", "w1"}


class Marked:
    """Records the largest number of nodes that are told to renew at the same time."""

    def __init__(self, store):
        self.store, self.most = store, 0
        store.watch(self)

    def on_changes(self, changes, index):
        told = [node.certificate for node in self.store.find(Node)]
        count = sum(one is not None and one.state is Issuance.ROTATE for one in told)
        self.most = max(self.most, count)


def test_crt37_no_more_than_thirty_nodes_renew_at_a_time():
    world = build_swarm(40)
    marked = Marked(world.host("m1").node.manager.store)
    update_cluster(world, force_rotation=1)
    run(world, 60 * SECOND)
    assert get_cluster(world).root_ca.rotation is None
    assert 1 < marked.most <= 30
