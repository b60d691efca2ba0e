"""Replacing the root certificate makes the right nodes renew theirs."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Outbox
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import HOUR, SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca.bootstrap import create_cluster_ca
from simswarm.swarm.manager.ca.rotation import RootRotator, plan_rotation
from simswarm.swarm.manager.work_queue import Leadership
from simswarm.swarm.model.objects import (
    Cluster,
    Issuance,
    Node,
    NodeCertificate,
    NodeDescription,
    TLSInfo,
)
from simswarm.swarm.model.specs import ClusterSpec, ExternalCA, NodeRole, NodeSpec
from simswarm.swarm.pki.certificates import (
    create_root,
    cross_sign,
    key_id,
    parse_single_certificate,
)
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.store import Store
from simswarm.swarm.wire import codec
from tests.swarm.manager.dispatcher.harness import FakeProposer, PutObjects
from tests.swarm.pki.plain_keys import encode_key_pem

WALL = 1_767_225_600 * SECOND
YEAR = 365 * 24 * HOUR
CHANCE = Entropy(1)
ROOT = create_cluster_ca("swarm1", CHANCE, WALL).root_ca
MINE, OTHER, OLD = (create_root(CHANCE, at) for at in (WALL, WALL, WALL - 19 * YEAR - YEAR // 2))
PAST = create_root(CHANCE, WALL - 21 * YEAR)


def wish(certificate: bytes = b"", key: bytes = b"", force: int = 5) -> ClusterSpec:
    pem = encode_key_pem(key) if key else b""
    return ClusterSpec(signing_certificate=certificate, signing_key=pem, force_rotation=force)


def changed(root_ca, wanted: ClusterSpec):
    return plan_rotation(root_ca, wanted, Entropy(2), WALL).root_ca


MOVING = changed(ROOT, wish(MINE.certificate, MINE.key))


def ugly(pem: bytes) -> bytes:
    return b"\n\t  " + pem.replace(b"\n", b"\r\n") + b"  \t"


def test_api17_a_new_root_starts_a_rotation_and_is_cross_signed_by_the_old_one():
    rotation = MOVING.rotation
    assert (rotation.certificate, rotation.key) == (MINE.certificate, MINE.key)
    parse_single_certificate(rotation.cross_signed).verify_directly_issued_by(
        parse_single_certificate(ROOT.certificate)
    )
    assert replace(MOVING, rotation=None) == replace(ROOT, last_forced=5), "tokens stay"
    drawn = changed(ROOT, wish()).rotation
    assert drawn.certificate not in (ROOT.certificate, MINE.certificate)


def test_api17_requesting_the_current_root_changes_nothing():
    for root_ca in (ROOT, MOVING):
        assert changed(root_ca, wish(force=root_ca.last_forced)) == root_ca
    assert changed(MOVING, wish(ugly(MINE.certificate), MINE.key, 7)) == replace(
        MOVING, last_forced=7
    )


def test_api17_a_rotation_is_replaced_or_cancelled():
    assert changed(MOVING, wish(OTHER.certificate, OTHER.key)).rotation.key == OTHER.key
    assert changed(MOVING, wish(force=6)).rotation.key not in (MINE.key, ROOT.key)
    for root_ca in (ROOT, MOVING):
        back = changed(root_ca, wish(ugly(ROOT.certificate), ROOT.key))
        assert back == replace(ROOT, last_forced=5)


def test_api17_the_key_of_a_root_may_be_added_or_removed_during_a_rotation():
    signer = (ExternalCA("https://ca.example", ugly(MINE.certificate)),)
    outside = plan_rotation(
        MOVING,
        replace(wish(MINE.certificate), external_cas=signer),
        Entropy(2),
        WALL,
    )
    assert outside.root_ca == replace(MOVING, rotation=replace(MOVING.rotation, key=b""))
    assert [(one.role, one.root) for one in outside.required] == [("desired", MINE.certificate)]
    assert changed(outside.root_ca, wish(MINE.certificate, MINE.key)) == MOVING


@pytest.mark.parametrize(
    ("wanted", "why"),
    [
        (wish(key=MINE.key), "the signing CA cert must also be provided"),
        (wish(MINE.certificate), "at least one valid, reachable external CA corresponding to the"),
        (wish(MINE.certificate + ROOT.certificate, MINE.key), "cannot contain multiple"),
        (wish(OLD.certificate, OLD.key), "expires too soon"),
        (wish(PAST.certificate, PAST.key), "expired"),
        (wish(MINE.certificate, new_private_key(CHANCE)), "certificate key mismatch"),
        (replace(wish(MINE.certificate), signing_key=b"x"), "malformed private key"),
        (wish(b"malformed", MINE.key), "not a certificate"),
        (wish(cross_sign(OTHER, MINE.certificate, CHANCE), MINE.key), "signs itself"),
        (wish(create_root(Entropy(1), WALL - HOUR).certificate, ROOT.key), "identical key"),
    ],
)
def test_api17_an_invalid_root_is_refused(wanted, why):
    with pytest.raises(InvalidSpec, match=why):
        changed(ROOT, wanted)


# ── who has to move ──────────────────────────────────────────────────────────────────────────────


def a_node(id: str, state: Issuance, issuer: bytes, trust: bytes) -> Node:
    description = NodeDescription(hostname=id, tls=TLSInfo(trust, key_id(issuer)))
    certificate = NodeCertificate(state, NodeRole.WORKER)
    return Node(id, NodeSpec(id), description=description, certificate=certificate)


def looked_at(*nodes: Node) -> Store:
    """A store in which a root is on its way to these nodes, after one look at them."""
    committer, now = FakeProposer(), Now(0, WALL)
    committer.store = store = Store(committer, lambda: now)
    store.update(PutObjects((Cluster("swarm1", ClusterSpec(), root_ca=MOVING), *nodes)))
    rotator = RootRotator(Leadership(store, Outbox(codec.encode, now), Entropy(3)))
    store.watch(rotator)
    rotator.start()
    return store


BOTH = ROOT.certificate + MINE.certificate


def test_crt35_nodes_that_have_rotated_or_are_rotating_are_left_alone():
    nodes = (
        a_node("n0", Issuance.PENDING, ROOT.certificate, b""),
        a_node("n1", Issuance.ISSUED, MINE.certificate, BOTH),
        a_node("n2", Issuance.ROTATE, ROOT.certificate, BOTH),
        a_node("n3", Issuance.ROTATE, MINE.certificate, ROOT.certificate),
    )
    store = looked_at(*nodes)
    states = [node.certificate.state for node in store.find(Node)]
    assert states == [node.certificate.state for node in nodes]
    assert store.find(Cluster)[0].root_ca == MOVING
    late = looked_at(*nodes, a_node("n4", Issuance.ISSUED, ROOT.certificate, BOTH))
    assert late.get(Node, "n4").certificate.state is Issuance.ROTATE


def test_crt35_a_rotation_ends_at_once_if_all_nodes_have_the_new_root():
    store = looked_at(a_node("n1", Issuance.ISSUED, MINE.certificate, BOTH))
    (cluster,) = store.find(Cluster)
    assert (cluster.root_ca.certificate, cluster.root_ca.rotation) == (MINE.certificate, None)
    assert store.get(Node, "n1").certificate.state is Issuance.ISSUED
