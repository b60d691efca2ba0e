"""The messages with which a node fetches the root CA and requests its certificate.

    joiner ──GetRoot──> RootCertificate                       (compared with the join token)
           ──IssueCertificate(request, token)──> CertificateRequested(node id)
           ──GetCertificate(node id)──> CertificateIssued          (once it is issued)

A node renews its certificate in the same way, but without a token.

Source: swarmkit api/ca.proto.

Certificates are issued in `manager/ca/`. The joining node's side is in `node/enrolment.py`.
"""

from __future__ import annotations

from simswarm.swarm.base.values import Value
from simswarm.swarm.model.specs import Availability


class GetRoot(Value, frozen=True, tag=100):
    """Ask for the swarm's root certificate. Response: `RootCertificate`."""


class RootCertificate(Value, frozen=True, tag=101):
    """The swarm's root CA certificate in PEM format; join tokens contain its digest."""

    trust: bytes


class IssueCertificate(Value, frozen=True, tag=102):
    """Request a certificate. Response: `CertificateRequested` or `CertificateRefused`."""

    request: bytes
    """PKCS#10, in PEM."""
    token: str = ""
    name: str = ""
    """The new node's host name; the swarm uses it for the node until its first session."""
    availability: Availability = Availability.ACTIVE


class CertificateRequested(Value, frozen=True, tag=103):
    """The CA's response that it has accepted a node's certificate signing request."""

    node_id: str
    unlock_key: bytes = b""
    """The swarm's unlock key, if the request is for a manager's certificate.

    `CertificateIssued` can't contain the key, because anyone may ask for that message.
    """
    unlock_version: int = 0


class GetCertificate(Value, frozen=True, tag=104):
    """Get the node's certificate. Response: `CertificateIssued` or `CertificateRefused`."""

    node_id: str


class CertificateIssued(Value, frozen=True, tag=105):
    """The certificate chain and the trusted roots, in PEM."""

    node_id: str
    chain: bytes
    trust: bytes


class CertificateRefused(Value, frozen=True, tag=106):
    """The CA's response that a certificate request has failed, possibly temporarily.

    `code` is a control API error code.
    """

    code: str
    message: str


ToCA = GetRoot | IssueCertificate | GetCertificate
FromCA = RootCertificate | CertificateRequested | CertificateIssued | CertificateRefused
