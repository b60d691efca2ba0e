"""One node's certificate requests, with the test acting as the managers."""

from __future__ import annotations

from simswarm.swarm.base.effects import Outbox, Send, SetTimer, Write
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import SECOND, Now
from simswarm.swarm.base.values import Value
from simswarm.swarm.manager.ca.bootstrap import create_cluster_ca
from simswarm.swarm.manager.ca.server import TOKEN_NEEDED
from simswarm.swarm.model.config import NodeConfig
from simswarm.swarm.model.objects import RootCA
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.node.credentials import Credentials
from simswarm.swarm.node.enrolment import Enrolment, Phase
from simswarm.swarm.pki.certificates import WORKER, Authority, Subject, issue, new_serial
from simswarm.swarm.pki.verify import verify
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

WALL = 1_767_225_600 * SECOND
CHANCE = Entropy(1)
ROOT = create_cluster_ca("swarm1", CHANCE, WALL).root_ca
NEXT = create_cluster_ca("swarm1", CHANCE, WALL).root_ca


class Machine:
    """One that wants to be a worker, and knows two managers."""

    def __init__(self) -> None:
        self.out = Outbox(codec.encode, Now(0, WALL))
        config = NodeConfig("w1", "w1", NodeRole.WORKER, ("m1", "m2"), join_token=ROOT.worker_token)
        self.enrolment = Enrolment(self.certified, config, self.out, Entropy(5), config.managers)
        self.told: list[Credentials] = []
        self.timer = ""
        self.enrolment.join()

    def certified(self, before: Credentials | None, after: Credentials) -> None:
        """As its node would hear it."""
        self.told.append(after)

    def asks(self) -> list[tuple[str, Value]]:
        """Whom it has asked for what; all that it wrote is durable."""
        asked = []
        for effect in self.out.drain():
            match effect:
                case Send(target, frame):
                    asked.append((target, codec.decode(frame)))
                case Write(token=token):
                    self.enrolment.on_written(token)
                case SetTimer(key):
                    self.timer = key.name
        return asked

    def hears(self, source: str, message: Value) -> list[tuple[str, Value]]:
        self.enrolment.receive(source, message)
        return self.asks()

    def waits(self) -> list[tuple[str, Value]]:
        """Until its next timer."""
        self.enrolment.on_timer(self.timer)
        return self.asks()

    def is_known(self) -> IssueCertificate:
        """Up to where a manager has its request written down as node n1; that request."""
        assert self.asks() == [("m1", GetRoot())]
        ((_, request),) = self.hears("m1", RootCertificate(ROOT.certificate))
        assert self.hears("m1", CertificateRequested("n1")) == [("m1", GetCertificate("n1"))]
        return request


def issued(request: IssueCertificate, root: RootCA = ROOT) -> CertificateIssued:
    authority = Authority(root.certificate, root.key)
    subject = Subject("n1", WORKER, "swarm1")
    return CertificateIssued(
        "n1", issue(authority, request.request, subject, WALL, new_serial(CHANCE)), root.trust
    )


def test_crt06_a_node_waits_for_its_certificate_wherever_it_can_ask():
    machine = Machine()
    request = machine.is_known()
    assert machine.waits() == [], "no answer: after a while it asks again"
    assert machine.waits() == [("m2", GetCertificate("n1"))], "it is known, and no second node"
    machine.enrolment.on_peer_lost("m2")
    machine.asks()
    assert machine.waits() == [("m1", GetCertificate("n1"))]
    machine.hears("m1", issued(request))
    assert [own.node_id for own in machine.told] == ["n1"]


def test_crt06_a_refusal_ends_the_certificate_request():
    machine = Machine()
    machine.asks()
    machine.hears("m1", RootCertificate(ROOT.certificate))
    assert machine.hears("m1", CertificateRefused("invalid argument", TOKEN_NEEDED)) == []
    assert (machine.enrolment.phase, machine.enrolment.last_error) == (Phase.FAILED, TOKEN_NEEDED)
    assert machine.waits() == []


def test_a_node_that_was_removed_while_joining_requests_a_new_certificate():
    machine = Machine()
    machine.is_known()
    machine.hears("m1", CertificateRefused("not found", "node n1 not found"))
    ((target, request),) = machine.waits()
    assert (target, type(request)) == ("m2", IssueCertificate)


def test_crt16_each_change_is_reported_once():
    machine = Machine()
    machine.hears("m1", issued(machine.is_known()))
    (first,) = machine.told
    both = ROOT.certificate + NEXT.certificate
    for trust in (first.trust, both, both):
        machine.enrolment.set_trust(trust)
        machine.asks()
    assert [own.trust for own in machine.told] == [ROOT.certificate, both]
    machine.enrolment.renew()
    machine.asks()
    ((target, request),) = machine.waits()
    machine.hears(target, CertificateRequested("n1"))
    renewed = issued(request)
    machine.hears(target, renewed)
    machine.hears(target, renewed)
    assert len(machine.told) == 3
    assert machine.told[-1].chain == renewed.chain != first.chain


def test_crt18_a_certificate_of_a_root_that_a_node_does_not_know_brings_that_root():
    machine = Machine()
    machine.hears("m1", issued(machine.is_known()))
    machine.enrolment.renew()
    machine.asks()
    ((target, request),) = machine.waits()
    machine.hears(target, CertificateRequested("n1"))
    machine.hears(target, issued(request, NEXT))
    own = machine.told[-1]
    assert own.trust == NEXT.certificate
    assert verify(own.chain, own.trust, WALL).subject.node_id == "n1"
