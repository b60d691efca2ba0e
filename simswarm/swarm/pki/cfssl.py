"""The JSON protocol of external CAs (CFSSL): build signing requests, parse the responses.

    build_node_sign_request ─┐                             ┌─> parse_sign_response: the certificate
    build_root_sign_request ─┴─> POST …/api/v1/cfssl/sign ─┴─> refused, or a malformed response

Responses are untrusted: for any input, parsing raises only `Unavailable` or `InvalidSpec`.

Source: cloudflare/cfssl signer/signer.go (SignRequest), api/api.go (Response); swarmkit
ca/certificates.go (PrepareCSR), ca/external.go (CrossSignRootCA, makeExternalSignRequest).
`manager/ca/external_ca.py` chooses the CA and sends the requests.
"""

from __future__ import annotations

from urllib.parse import urlsplit

import msgspec

from simswarm.swarm.base.errors import InvalidSpec, Unavailable
from simswarm.swarm.pki.certificates import (
    CA_NAME,
    ROLE_UNITS,
    Authority,
    Subject,
    build_cross_sign_request,
    normalize_pem_chain,
)

CROSS_SIGN = "CA"
"""The profile for cross-signing another root. Source: swarmkit ca/external.go
ExternalCrossSignProfile.
"""
HTTP_OK = 200
HTTPS_PORT = 443


class Part(msgspec.Struct, frozen=True, omit_defaults=True):
    """The organization and organizational unit of a certificate subject."""

    unit: str = msgspec.field(name="OU", default="")
    organization: str = msgspec.field(name="O", default="")


class Name(msgspec.Struct, frozen=True):
    """The subject of the requested certificate."""

    common: str = msgspec.field(name="CN")
    names: tuple[Part, ...] = ()


class Extension(msgspec.Struct, frozen=True):
    """An extension of the certificate; the value is DER in hexadecimal digits."""

    id: str
    critical: bool
    value: str


CA_BASIC_CONSTRAINTS = Extension("2.5.29.19", True, "30030101ff")
"""Basic constraints of a CA. CFSSL ignores them in the PKCS#10 request itself."""


class SignRequest(msgspec.Struct, frozen=True, omit_defaults=True):
    """The body of a signing request."""

    certificate_request: str
    subject: Name
    hosts: tuple[str, ...] = ()
    profile: str = ""
    extensions: tuple[Extension, ...] = ()


class SignResult(msgspec.Struct, frozen=True):
    """The result of a successful CFSSL signing request."""

    certificate: str


class CAError(msgspec.Struct, frozen=True):
    """An error entry in a CFSSL response."""

    code: int = 0
    message: str = ""


class SignResponse(msgspec.Struct, frozen=True):
    """The body of a CFSSL signing response."""

    success: bool = False
    result: SignResult | None = None
    errors: tuple[CAError, ...] | None = None


_encode = msgspec.json.Encoder().encode
_decode_response = msgspec.json.Decoder(SignResponse).decode


def build_node_sign_request(request: bytes, subject: Subject) -> bytes:
    """Build the request for a node's certificate."""
    unit = ROLE_UNITS[subject.role]
    name = Name(subject.node_id, (Part(unit, subject.cluster_id),))
    return _encode(SignRequest(request.decode(errors="replace"), name, subject.hosts))


def build_root_sign_request(root: Authority) -> bytes:
    """Build the request to cross-sign a new root."""
    request = build_cross_sign_request(root).decode()
    return _encode(SignRequest(request, Name(CA_NAME), (), CROSS_SIGN, (CA_BASIC_CONSTRAINTS,)))


def parse_sign_response(status: int, body: bytes) -> bytes:
    """Return the PEM certificate in a signing response.

    Raises:
        Unavailable: The status or body isn't that of a CFSSL response; a retry may help.
        InvalidSpec: The CA refused, or sent something other than a certificate.
    """
    if status != HTTP_OK:
        raise Unavailable(f"unexpected status code in CSR response: {status}")
    try:
        response = _decode_response(body)
    except msgspec.ValidationError as error:
        raise InvalidSpec(f"invalid result: {error}") from None
    except (msgspec.DecodeError, ValueError, RecursionError):
        raise Unavailable("unable to parse JSON response") from None
    if response.success and response.result is not None:
        return normalize_pem_chain(response.result.certificate.encode(errors="replace"))
    if response.errors:
        errors = "; ".join(f"{error.message} ({error.code})" for error in response.errors)
        raise InvalidSpec(f"response errors: {errors}")
    raise InvalidSpec("certificate signing request failed")


def parse_url(url: str) -> tuple[str, int, str]:
    """Return host, port and path of an external CA's URL.

    Raises:
        InvalidSpec: not a valid HTTPS URL.
    """
    try:
        parts = urlsplit(url)
        host, port = parts.hostname, parts.port or HTTPS_PORT
    except ValueError as error:
        raise InvalidSpec(str(error)) from None
    if parts.scheme != "https":
        raise InvalidSpec("invalid HTTP scheme")
    if not host:
        raise InvalidSpec("no host in request URL")
    path = parts.path or "/"
    return host, port, f"{path}?{parts.query}" if parts.query else path
