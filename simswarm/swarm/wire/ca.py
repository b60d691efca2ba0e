"""Messages by which a node gets its certificate: the swarm's root, a request, its status.

    joiner ──GetRoot──> RootCertificate                       (compared with the join token)
           ──IssueCertificate(request, token)──> CertificateRequested(node id)
           ──GetCertificate(node id)──> CertificateIssued          (once it is issued)

A node renews its certificate in the same way, but without a token.

Source: swarmkit api/ca.proto.
Not here: the rules for issuing (`manager/ca/`), the joiner's side (`node/enrolment.py`).
"""

from __future__ import annotations

from simswarm.swarm.base.values import Value
from simswarm.swarm.model.specs import Availability


class GetRoot(Value, frozen=True, tag=100):
    """Ask for the swarm's root certificate. Answer: `RootCertificate`."""


class RootCertificate(Value, frozen=True, tag=101):
    """The root certificate, in PEM, whose digest is in the join tokens."""

    trust: bytes


class IssueCertificate(Value, frozen=True, tag=102):
    """Request a certificate. Answer: `CertificateRequested` or `CertificateRefused`."""

    request: bytes
    """PKCS#10, in PEM."""
    token: str = ""
    name: str = ""
    """The new node's host name; the swarm uses it for the node until its first session."""
    availability: Availability = Availability.ACTIVE


class CertificateRequested(Value, frozen=True, tag=103):
    """The request was accepted; the certificate will be issued for this node."""

    node_id: str


class GetCertificate(Value, frozen=True, tag=104):
    """Get the node's certificate. Answer: `CertificateIssued` or `CertificateRefused`."""

    node_id: str


class CertificateIssued(Value, frozen=True, tag=105):
    """The certificate chain and the trusted roots, in PEM."""

    node_id: str
    chain: bytes
    trust: bytes


class CertificateRefused(Value, frozen=True, tag=106):
    """The request failed, perhaps only for now. Codes are those of the control API."""

    code: str
    message: str


ToCA = GetRoot | IssueCertificate | GetCertificate
FromCA = RootCertificate | CertificateRequested | CertificateIssued | CertificateRefused
