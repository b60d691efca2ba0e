"""External CAs sign certificates, cross-sign new roots, and can fail."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import HOUR, SECOND
from simswarm.swarm.manager.ca.external_ca import MAX_RESPONSE_BYTES, TIMEOUT
from simswarm.swarm.manager.ca.rotation import NOT_CROSS_SIGNED_TEXT, TWO_EXTERNAL_TEXT
from simswarm.swarm.model.objects import Issuance, Node
from simswarm.swarm.model.specs import ExternalCA
from simswarm.swarm.pki.certificates import Authority, create_root
from simswarm.swarm.pki.verify import identify, verify
from simswarm.swarm.wire.control import CallFailed, UpdateCluster
from simswarm.worlds.sim.external_cas import SimulatedCA
from simswarm.worlds.sim.machine.clock import WALL_EPOCH
from tests.swarm.node.enrolment import (
    add_worker,
    build_swarm,
    get_cluster,
    get_credentials,
    init_swarm,
    list_ready_nodes,
    run,
    update_cluster,
)
from tests.swarm.pki.plain_keys import encode_key_pem

URL = "https://ca.example/api/v1/cfssl/sign"
ABROAD, ELSEWHERE = (create_root(Entropy(seed), WALL_EPOCH) for seed in (7, 8))
NEEDED = "there must be at least one valid, reachable external CA corresponding to the {} CA"


def with_signer(world, authority: Authority | None = None) -> SimulatedCA:
    """A signer at `URL`; without an authority of its own it has a copy of the swarm's key."""
    root_ca = get_cluster(world).root_ca
    own_root = Authority(root_ca.certificate, root_ca.key)
    signer = SimulatedCA(authority or own_root, root_ca.certificate + ABROAD.certificate)
    world.external_cas.by_host["ca.example"] = signer
    return signer


def moved_abroad(workers: int = 1):
    """A swarm whose root's key is outside."""
    world = build_swarm(workers)
    signer = with_signer(world, ABROAD)
    mine = ExternalCA(URL, ABROAD.certificate)
    answer = update_cluster(world, signing_certificate=ABROAD.certificate, external_cas=(mine,))
    assert not isinstance(answer, CallFailed), answer
    run(world, 40 * SECOND)
    return world, signer


def said(answer) -> str:
    assert isinstance(answer, CallFailed)
    return answer.message


def test_crt38_an_external_ca_signs_instead_of_the_manager():
    world = init_swarm()
    signer = with_signer(world)
    update_cluster(world, external_cas=(ExternalCA(URL),), certificate_lifetime=HOUR)
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w1"}
    proven = verify(
        get_credentials(world, "w1").chain, signer.authority.certificate, WALL_EPOCH + world.now
    )
    assert proven.not_after > WALL_EPOCH + 24 * HOUR, "how long, the signer decides"


@pytest.mark.parametrize(
    ("trouble", "why"),
    [
        ({"down": True}, "connection refused"),
        ({"delay": TIMEOUT + 1}, "deadline exceeded"),
        ({"padding": MAX_RESPONSE_BYTES}, "unable to parse JSON response"),
        ({"trust": ELSEWHERE.certificate}, "bad certificate"),
        ({"authority": ELSEWHERE}, "unknown authority"),
    ],
)
def test_crt38_slow_and_overlong_responses_are_errors_and_tried_again(trouble, why):
    world = init_swarm()
    signer = with_signer(world)
    sound = {name: getattr(signer, name) for name in trouble}
    update_cluster(world, external_cas=(ExternalCA(URL),))
    for name, value in trouble.items():
        setattr(signer, name, value)
    world.mark_origin()
    add_worker(world, "w1")
    run(world, 8 * SECOND)
    states = [node.certificate.state for node in world.host("m1").node.manager.store.find(Node)]
    assert sorted(states) == [Issuance.PENDING, Issuance.ISSUED]
    messages = [
        dict(record.fields)["message"] for record in world.trace if record.kind == "ca.signer"
    ]
    assert messages
    assert all(why in message for message in messages)
    for name, value in sound.items():
        setattr(signer, name, value)
    run(world, 11 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w1"}


def test_crt38_the_second_of_two_signers_is_asked_when_the_first_is_gone():
    world = init_swarm()
    with_signer(world)
    update_cluster(world, external_cas=(ExternalCA("https://gone.example"), ExternalCA(URL)))
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w1"}


def test_a_signer_for_another_root_is_left_alone():
    world = init_swarm()
    with_signer(world).down = True
    update_cluster(world, external_cas=(ExternalCA(URL, ABROAD.certificate),))
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w1"}


def test_the_root_moves_out_of_the_swarm_and_nobody_is_cut_off():
    world, _ = moved_abroad()
    root_ca = get_cluster(world).root_ca
    assert (root_ca.certificate, root_ca.key, root_ca.rotation) == (ABROAD.certificate, b"", None)
    add_worker(world, "w9")
    run(world, 2 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w0", "w9"}
    for name in ("m1", "w0", "w9"):
        assert verify(
            get_credentials(world, name).chain, ABROAD.certificate, WALL_EPOCH + world.now
        )


def test_during_a_move_to_an_external_root_nodes_with_the_old_root_trust_the_others():
    world = build_swarm(1)
    old = get_cluster(world).root_ca
    with_signer(world, ABROAD)
    world.partition([["w0"], ["m1"]])
    mine = ExternalCA(URL, ABROAD.certificate)
    update_cluster(world, signing_certificate=ABROAD.certificate, external_cas=(mine,))
    run(world, 20 * SECOND)
    chain = get_credentials(world, "m1").chain
    for root in (ABROAD.certificate, old.certificate):
        assert verify(chain, root, WALL_EPOCH + world.now)
    world.heal()
    run(world, 60 * SECOND)
    assert get_cluster(world).root_ca.certificate == ABROAD.certificate


def test_crt38_the_external_root_cross_signs_its_successor():
    world, signer = moved_abroad()
    update_cluster(world, force_rotation=1)
    rotation = get_cluster(world).root_ca.rotation
    assert rotation.key
    chain = rotation.cross_signed
    assert verify(get_credentials(world, "w0").chain, ABROAD.certificate, WALL_EPOCH + world.now)
    assert chain not in (b"", rotation.certificate)
    run(world, 40 * SECOND)
    assert get_cluster(world).root_ca.certificate == rotation.certificate
    signer.down = True  # it is no longer needed
    add_worker(world, "w9")
    run(world, 2 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w0", "w9"}


def test_an_operation_that_needs_an_external_ca_is_refused_without_one():
    world = build_swarm(0)
    mine = ExternalCA(URL, ABROAD.certificate)
    wanted = {"signing_certificate": ABROAD.certificate, "external_cas": (mine,)}
    assert NEEDED.format("desired") in said(update_cluster(world, **wanted)), "nobody is there"
    with_signer(world, ELSEWHERE)
    assert NEEDED.format("desired") in said(update_cluster(world, **wanted)), "it is somebody else"
    assert get_cluster(world).root_ca.rotation is None
    world, signer = moved_abroad(0)
    before = get_cluster(world)
    assert NEEDED.format("current") in said(update_cluster(world, external_cas=()))
    another = ExternalCA(URL, ELSEWHERE.certificate)
    both = {"external_cas": (mine, another), "signing_certificate": ELSEWHERE.certificate}
    assert said(update_cluster(world, **both)) == TWO_EXTERNAL_TEXT
    signer.down = True
    assert NEEDED.format("current") in said(update_cluster(world, task_history_limit=3))
    signer.down, signer.padding = False, MAX_RESPONSE_BYTES
    assert said(update_cluster(world, force_rotation=1)) == NOT_CROSS_SIGNED_TEXT
    assert get_cluster(world) == before
    key = {"signing_certificate": ABROAD.certificate, "signing_key": encode_key_pem(ABROAD.key)}
    assert not isinstance(update_cluster(world, external_cas=(), **key), CallFailed), (
        "the key comes in"
    )
    assert get_cluster(world).root_ca.key == ABROAD.key


def test_crt39_the_connection_to_an_external_ca_uses_the_newest_credentials():
    world = init_swarm()
    first = get_credentials(world, "m1").chain
    update_cluster(world, force_rotation=1)
    run(world, 40 * SECOND)
    signer = with_signer(world)
    assert not identify("m1", first, signer.trust, WALL_EPOCH + world.now).node_id
    update_cluster(world, external_cas=(ExternalCA(URL),))
    add_worker(world, "w1")
    run(world, 2 * SECOND)
    assert list_ready_nodes(world) == {"m1", "w1"}


def test_requests_waiting_for_an_external_ca_get_a_response_when_leadership_is_lost():
    world, signer = moved_abroad(0)
    signer.delay = 4 * SECOND
    manager = world.host("m1").node.manager
    answers: list = []
    found = get_cluster(world)
    request = UpdateCluster(found.id, found.meta.version, found.spec)
    world.call("m1", request, answers.append, 20 * SECOND)
    run(world, SECOND)
    assert answers == []
    manager.on_leadership_lost()
    run(world, SECOND)
    assert "no longer leads" in said(answers[0])
