"""The CA server issues certificates to nodes with a valid token, and refuses others."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.effects import Identity, Outbox, Send
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import NotLeader
from simswarm.swarm.base.time import HOUR, SECOND, Now
from simswarm.swarm.base.values import replace
from simswarm.swarm.manager.ca import server
from simswarm.swarm.manager.ca.bootstrap import create_cluster_ca
from simswarm.swarm.manager.ca.external_ca import ExternalCAClient
from simswarm.swarm.manager.ca.server import (
    KEEP_AFTER_EXPIRY,
    TOKEN_NEEDED,
    CertificateAuthority,
    RevokedNodes,
    revoke_node,
)
from simswarm.swarm.manager.routing import Route
from simswarm.swarm.manager.work_queue import Leadership
from simswarm.swarm.model.objects import Cluster, Issuance, Node
from simswarm.swarm.model.specs import Availability, ClusterSpec, NodeRole
from simswarm.swarm.pki.certificates import create_csr, matches_private_key
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.pki.tokens import new_token
from simswarm.swarm.pki.verify import get_validity_period, verify
from simswarm.swarm.store import NamedWrite, Store
from simswarm.swarm.wire import codec
from simswarm.swarm.wire.ca import (
    CertificateIssued,
    CertificateRefused,
    CertificateRequested,
    GetCertificate,
    GetRoot,
    IssueCertificate,
    RootCertificate,
)
from tests.swarm.manager.dispatcher.harness import FakeProposer, PutObjects

WALL = 1_767_225_600 * SECOND
CHANCE = Entropy(1)
SWARM = create_cluster_ca("swarm1", CHANCE, WALL)
ROOT = SWARM.root_ca
KEY = new_private_key(CHANCE)
ASK = IssueCertificate(create_csr(KEY), ROOT.worker_token, "w1")
STRANGER = Identity("w1")


class Bench:
    """The authority on a store that commits at once, or when told."""

    def __init__(self, spec: ClusterSpec = ClusterSpec()) -> None:  # noqa: B008
        self.out = Outbox(codec.encode, Now(0, WALL))
        self.proposer = FakeProposer()
        self.store = Store(self.proposer, lambda: self.out.now)
        self.proposer.store = self.store
        self.store.update(PutObjects((Cluster("swarm1", spec, root_ca=ROOT),)))
        self.revoked = RevokedNodes(self.store)
        self.external_cas = ExternalCAClient(self.out)
        lead = Leadership(self.store, self.out, Entropy(2))
        self.authority = CertificateAuthority(lead, self.revoked, self.external_cas)
        self.store.watch(self.authority)
        self.authority.start()

    def say(self, message, identity: Identity = STRANGER, source: str = "w1") -> list:
        """Say something, and what is answered."""
        self.authority.receive(Route(source), identity, message)
        return self.answers()

    def answers(self) -> list:
        return [codec.decode(e.frame) for e in self.out.drain() if isinstance(e, Send)]

    def join(self, ask: IssueCertificate = ASK) -> tuple[Identity, CertificateIssued]:
        (requested,) = self.say(ask)
        (issued,) = self.say(GetCertificate(requested.node_id))
        proven = verify(issued.chain, issued.trust, self.out.now.wall)
        return proven.identity("w1"), issued


def test_crt22_the_root_certificate_is_public():
    assert Bench().say(GetRoot()) == [RootCertificate(ROOT.certificate)]


@pytest.mark.parametrize(
    ("token", "role"),
    [(ROOT.worker_token, NodeRole.WORKER), (ROOT.manager_token, NodeRole.MANAGER)],
)
def test_crt23_the_token_determines_the_role(token, role):
    bench = Bench()
    identity, issued = bench.join(replace(ASK, token=token, availability=Availability.DRAIN))
    assert (identity.role, identity.cluster_id) == (role.name.lower(), "swarm1")
    assert matches_private_key(issued.chain, KEY)
    node = bench.store.get(Node, identity.node_id)
    assert (node.name, node.role, node.spec.role) == ("w1", role, role)
    assert node.spec.availability is Availability.DRAIN
    assert node.certificate.state is Issuance.ISSUED


@pytest.mark.parametrize(
    "token",
    [
        "",
        "SWMTKN-1-x-y",
        ROOT.worker_token[:-1],
        ROOT.worker_token + "0",
        new_token("sha256:" + "0" * 64, CHANCE).text,
        ROOT.worker_token[:-25] + ROOT.manager_token[-25:][::-1],
        "\N{SNOWMAN}",
    ],
)
def test_crt31_any_other_token_is_refused(token):
    bench = Bench()
    refused = CertificateRefused("invalid argument", TOKEN_NEEDED)
    assert bench.say(replace(ASK, token=token)) == [refused]
    assert bench.store.find(Node) == []


@pytest.mark.parametrize(
    ("token", "expected"),
    [(ROOT.worker_token, b""), (ROOT.manager_token, SWARM.unlock_key)],
    ids=["worker", "manager"],
)
def test_only_a_request_for_a_manager_certificate_gets_the_unlock_key(token, expected):
    bench = Bench()
    (cluster,) = bench.store.find(Cluster)
    locked = replace(cluster, unlock_key=SWARM.unlock_key, unlock_version=1)
    bench.store.update(PutObjects((locked,)))
    (requested,) = bench.say(replace(ASK, token=token))
    assert requested.unlock_key == expected
    (issued,) = bench.say(GetCertificate(requested.node_id))
    assert SWARM.unlock_key not in codec.encode(issued)
    identity = verify(issued.chain, issued.trust, WALL).identity("w1")
    (renewal,) = bench.say(replace(ASK, token=ROOT.manager_token), identity)
    assert renewal.unlock_key == expected


def test_crt30_a_rotated_token_is_invalid():
    bench = Bench()
    (cluster,) = bench.store.find(Cluster)
    fresh = new_token("sha256:" + "0" * 64, CHANCE).text
    bench.store.update(PutObjects((replace(cluster, root_ca=replace(ROOT, worker_token=fresh)),)))
    assert bench.say(ASK) == [CertificateRefused("invalid argument", TOKEN_NEEDED)]
    assert bench.join(replace(ASK, token=fresh))[0].role == "worker"


def test_crt27_crt29_a_node_renews_without_a_token_for_the_role_it_has_now():
    bench = Bench()
    identity, _ = bench.join()
    node = bench.store.get(Node, identity.node_id)
    bench.store.update(PutObjects((replace(node, role=NodeRole.MANAGER),)))
    request = IssueCertificate(create_csr(new_private_key(CHANCE)), "nonsense")
    assert bench.say(request, identity) == [CertificateRequested(identity.node_id)]
    (issued,) = bench.say(GetCertificate(identity.node_id))
    renewed = verify(issued.chain, issued.trust, WALL)
    assert (renewed.subject.node_id, renewed.subject.role) == (identity.node_id, "manager")
    assert len(bench.store.find(Node)) == 1


@pytest.mark.parametrize("who", ["removed", "foreign"])
def test_crt28_a_node_of_another_swarm_needs_a_token(who):
    bench = Bench()
    identity, _ = bench.join()
    if who == "foreign":
        identity = replace(identity, cluster_id="swarm2")
    else:
        remove(bench, identity.node_id)
    renewal = replace(ASK, token="")
    assert bench.say(renewal, identity) == [CertificateRefused("invalid argument", TOKEN_NEEDED)]
    (again,) = bench.say(ASK, identity)
    assert again.node_id != identity.node_id


def test_crt19_a_node_that_is_gone_cannot_renew():
    bench = Bench()
    identity = Identity("w1", "nobody", "worker", "swarm1")
    (refused,) = bench.say(ASK, identity)
    assert refused.code == "not found"


def test_the_certificate_is_returned_once_it_is_committed():
    bench = Bench()
    bench.proposer.holding = True
    assert bench.say(ASK) == []
    bench.proposer.commit_held()
    (requested,) = bench.answers()
    assert bench.say(GetCertificate(requested.node_id)) == []
    bench.proposer.release()
    (issued,) = bench.answers()
    assert isinstance(issued, CertificateIssued)


def test_a_request_is_signed_once_although_its_node_changes_meanwhile(monkeypatch):
    signed, issue = [], server.issue
    monkeypatch.setattr(server, "issue", lambda *a, **k: signed.append(a) or issue(*a, **k))
    bench = Bench()
    bench.proposer.holding = True
    bench.say(ASK)
    bench.store.update(NamedWrite("test.touch", lambda tx: tx.update(*tx.find(Node))))
    bench.proposer.release()
    (node,) = bench.store.find(Node)
    assert node.certificate.state is Issuance.ISSUED
    assert len(signed) == 1


def test_a_waiting_node_is_redirected_when_leadership_is_lost():
    bench = Bench()
    bench.proposer.holding = True
    assert bench.say(ASK) == []
    bench.proposer.leading = False
    bench.store.refuse(NotLeader("lost"))
    bench.authority.stop()
    assert [answer.message for answer in bench.answers()] == ["lost"]


def test_crt26_an_invalid_signing_request_fails_permanently():
    bench = Bench()
    (requested,) = bench.say(replace(ASK, request=b"-----BEGIN NONSENSE-----"))
    (refused,) = bench.say(GetCertificate(requested.node_id))
    assert refused == CertificateRefused("invalid argument", "CSR Decode failed")
    assert bench.say(replace(ASK, request=b""))[0].code == "invalid argument"


def test_the_certificate_lifetime_is_set_while_the_swarm_runs():
    bench = Bench()
    (cluster,) = bench.store.find(Cluster)
    spec = replace(cluster.spec, certificate_lifetime=2 * HOUR)
    bench.store.update(PutObjects((replace(cluster, spec=spec),)))
    assert get_validity_period(bench.join()[1].chain)[1] == WALL + 2 * HOUR


# ── removed nodes ────────────────────────────────────────────────────────────────────────────────


class Remove:
    """A write that puts a removed node on the list of refused certificates."""

    name = "test.remove"

    def __init__(self, node_id: str) -> None:
        self.node_id = node_id

    def __call__(self, tx) -> None:
        node = tx.get(Node, self.node_id)
        revoke_node(tx, node)
        tx.delete(Node, node.id)


def remove(bench: Bench, node_id: str) -> None:
    bench.store.update(Remove(node_id))


def test_api18_a_removed_node_stays_blacklisted_until_a_week_after_its_certificate_expires():
    bench = Bench()
    first, issued = bench.join()
    remove(bench, first.node_id)
    end = get_validity_period(issued.chain)[1]
    assert bench.store.find(Cluster)[0].blacklisted == ((first.node_id, end),)
    assert first.node_id in bench.revoked.ids
    for later, kept in ((end + KEEP_AFTER_EXPIRY - SECOND, True), (end + KEEP_AFTER_EXPIRY, False)):
        second, _ = bench.join()
        bench.out.now = Now(0, later)
        remove(bench, second.node_id)
        assert (first.node_id in bench.revoked.ids) is kept
        bench.out.now = Now(0, WALL)


# ── who is signed for, and when ──────────────────────────────────────────────────────────────────


def test_crt24_a_node_that_must_renew_gets_a_certificate_when_it_asks():
    bench = Bench()
    identity, first = bench.join()
    node = bench.store.get(Node, identity.node_id)
    told = replace(node.certificate, state=Issuance.ROTATE)
    bench.store.update(PutObjects((replace(node, certificate=told),)))
    assert bench.store.get(Node, node.id).certificate.state is Issuance.ROTATE
    request = IssueCertificate(create_csr(new_private_key(CHANCE)), "")
    assert bench.say(request, identity) == [CertificateRequested(node.id)]
    (issued,) = bench.say(GetCertificate(node.id))
    assert issued.chain != first.chain


def test_crt25_a_request_waits_until_a_signer_is_available():
    bench = Bench()
    bench.store.unwatch(bench.authority)
    (requested,) = bench.say(ASK)
    assert bench.say(GetCertificate(requested.node_id)) == []
    bench.store.watch(bench.authority)
    bench.authority.start()
    (issued,) = bench.answers()
    assert matches_private_key(issued.chain, KEY)
