"""Requests to external CAs have cfssl's format, and their responses are validated."""

from __future__ import annotations

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec, Unavailable
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.pki.certificates import (
    MANAGER,
    Subject,
    create_csr,
    create_root,
    parse_single_certificate,
)
from simswarm.swarm.pki.cfssl import (
    build_node_sign_request,
    build_root_sign_request,
    parse_sign_response,
    parse_url,
)
from simswarm.swarm.pki.keys import new_private_key
from simswarm.worlds.sim.external_cas import sign

CHANCE = Entropy(1)
WALL = 1_767_225_600 * SECOND
OLD, NEW = create_root(CHANCE, WALL), create_root(CHANCE, WALL)


def test_a_managers_request_has_cfssls_format():
    request = create_csr(new_private_key(CHANCE))
    assert json.loads(build_node_sign_request(request, Subject("id", MANAGER, "org"))) == {
        "certificate_request": request.decode(),
        "subject": {"CN": "id", "names": [{"OU": "swarm-manager", "O": "org"}]},
        "hosts": ["swarm-manager", "id", "swarm-ca"],
    }


def test_crt38_a_root_is_cross_signed_under_its_own_name():
    asked = build_root_sign_request(NEW)
    said = json.loads(asked)
    assert said["profile"] == "CA"
    assert said["extensions"] == [{"id": "2.5.29.19", "critical": True, "value": "30030101ff"}]
    crossed = parse_single_certificate(parse_sign_response(200, sign(asked, OLD, WALL, CHANCE)))
    crossed.verify_directly_issued_by(parse_single_certificate(OLD.certificate))
    new = parse_single_certificate(NEW.certificate)
    assert (crossed.subject, crossed.public_key()) == (new.subject, new.public_key())


@pytest.mark.parametrize(
    ("status", "answer", "error", "why"),
    [
        (500, b"{}", Unavailable, "unexpected status code in CSR response: 500"),
        (200, b"", Unavailable, "unable to parse JSON"),
        (200, b'{"success":true', Unavailable, "unable to parse JSON"),
        (200, b"[1]", InvalidSpec, "invalid result"),
        (200, b'{"success":true,"result":{"certificate":7}}', InvalidSpec, "invalid result"),
        (200, b'{"success":true,"result":{"certificate":"x"}}', InvalidSpec, "not a certificate"),
        (200, b'{"success":true}', InvalidSpec, "certificate signing request failed"),
        (200, b'{"errors":[{"code":9,"message":"no"}]}', InvalidSpec, r"errors: no \(9\)"),
    ],
)
def test_crt38_responses_without_a_certificate_are_errors(status, answer, error, why):
    with pytest.raises(error, match=why):
        parse_sign_response(status, answer)


@given(st.binary() | st.text().map(lambda text: json.dumps({"result": text}).encode()))
def test_no_response_causes_an_unexpected_exception(answer):
    with pytest.raises((InvalidSpec, Unavailable)):
        parse_sign_response(200, answer)


def test_the_url_of_an_external_ca_is_parsed():
    assert parse_url("https://ca:8888/api?x=1") == ("ca", 8888, "/api?x=1")
    assert parse_url("https://[::1]") == ("::1", 443, "/")
    for url in ("http://ca", "ca", "", "https://", "https://ca:x", "https://[", "https://ca:99999"):
        with pytest.raises(InvalidSpec):
            parse_url(url)
