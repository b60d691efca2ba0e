"""Certificates have the right contents, also for OpenSSL, and are determined by the seed."""

from __future__ import annotations

import os
import subprocess
import sys
from base64 import b64encode
from contextlib import suppress
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.x509.oid import NameOID
from hypothesis import example, given
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.errors import InvalidSpec
from simswarm.swarm.base.time import HOUR, MINUTE, SECOND
from simswarm.swarm.pki.certificates import (
    BACKDATE,
    Authority,
    Subject,
    create_csr,
    create_root,
    cross_sign,
    extract_csr_public_key,
    issue,
    matches_private_key,
    new_serial,
)
from simswarm.swarm.pki.keys import new_private_key, parse_key_pem
from simswarm.swarm.pki.verify import Untrusted, get_validity_period, identify, verify, verify_peer
from tests.swarm.pki.plain_keys import encode_key_pem

NOW = 1_767_225_600 * SECOND
DAY = 24 * HOUR
CHANCE = Entropy(1)
ROOT = create_root(CHANCE, NOW)
OTHER = create_root(CHANCE, NOW)
KEY = new_private_key(CHANCE)
W1, M1 = Subject("w1id", "worker", "swarm1"), Subject("m1id", "manager", "swarm1")


def certificate(subject: Subject = W1, root: Authority = ROOT, **settings: int) -> bytes:
    return issue(root, create_csr(KEY), subject, NOW, new_serial(Entropy(2)), **settings)


def openssl(*arguments: str, files: dict[str, bytes], folder: Path) -> str:
    """Run OpenSSL on some files and return its output."""
    for name, content in files.items():
        (folder / name).write_bytes(content)
    done = subprocess.run(
        ["openssl", *arguments], cwd=folder, capture_output=True, text=True, check=False
    )
    return done.stdout + done.stderr


def verified(chain: bytes, roots: bytes, folder: Path, at: int = NOW) -> str:
    leaf, *above = [part + b"\n" for part in chain.split(b"\n-----END CERTIFICATE-----\n")[:-1]]
    end = b"-----END CERTIFICATE-----\n"
    files = {"leaf": leaf + end, "roots": roots, "above": b"".join(one + end for one in above)}
    extra = ("-untrusted", "above") if above else ()
    return openssl(
        "verify", "-attime", str(at // SECOND), "-CAfile", "roots", *extra, "leaf",
        files=files, folder=folder,
    )  # fmt: skip


def test_a_certificate_proves_its_subject():
    proven = verify(certificate(M1), ROOT.certificate, NOW)
    assert proven.subject == M1
    assert proven.identity("m1") == Identity("m1", "m1id", "manager", "swarm1")
    assert get_validity_period(certificate(M1)) == (NOW - BACKDATE, NOW + 90 * DAY)
    assert (proven.not_before, proven.not_after) == (NOW - 5 * MINUTE, NOW + 90 * DAY)  # the root's


def test_openssl_verifies_a_certificate_and_reads_the_same_fields(tmp_path):
    chain = certificate(M1)
    assert verified(chain, ROOT.certificate, tmp_path) == "leaf: OK\n"
    text = openssl("x509", "-noout", "-text", "-in", "leaf", files={}, folder=tmp_path)
    for words in (
        "Issuer: CN = swarm-ca",
        "Subject: O = swarm1, OU = swarm-manager, CN = m1id",
        "DNS:swarm-manager, DNS:m1id, DNS:swarm-ca",
        "TLS Web Server Authentication, TLS Web Client Authentication",
        "Not Before: Dec 31 23:00:00 2025 GMT",
        "Not After : Apr  1 00:00:00 2026 GMT",
        "NIST CURVE: P-256",
        "CA:FALSE",
    ):
        assert words in text
    text = openssl("x509", "-noout", "-text", "-in", "roots", files={}, folder=tmp_path)
    assert "Subject: CN = swarm-ca" in text
    assert "CA:TRUE" in text
    assert "2045 GMT" in text


@pytest.mark.parametrize(
    ("node_id", "kind"), [("9zk2m4", "PRINTABLESTRING"), ("node_9", "UTF8STRING")]
)
def test_names_are_encoded_as_those_of_a_real_swarm(node_id, kind, tmp_path):
    files = {"leaf": certificate(Subject(node_id, "worker", "swarm1"))}
    text = openssl("asn1parse", "-in", "leaf", files=files, folder=tmp_path)
    strings = [
        (line.split("prim: ")[1].split()[0], line.rsplit(":", 1)[1])
        for line in text.splitlines()
        if "STRING  " in line and "OCTET" not in line and "BIT" not in line
    ]
    assert strings == [
        ("PRINTABLESTRING", "swarm-ca"),
        ("PRINTABLESTRING", "swarm1"),
        ("PRINTABLESTRING", "swarm-worker"),
        (kind, node_id),
    ]


def test_the_roots_name_has_the_bytes_that_docker_shows():
    root = x509.load_pem_x509_certificate(ROOT.certificate)
    assert b64encode(root.subject.public_bytes()) == b"MBMxETAPBgNVBAMTCHN3YXJtLWNh"


def test_a_signing_request_contains_no_name(tmp_path):
    files = {"request": create_csr(KEY)}
    text = openssl("req", "-in", "request", "-noout", "-text", files=files, folder=tmp_path)
    assert "Subject: \n" in text


def test_a_worker_is_not_called_swarm_ca(tmp_path):
    files = {"leaf": certificate(W1)}
    text = openssl("x509", "-noout", "-text", "-in", "leaf", files=files, folder=tmp_path)
    assert "DNS:swarm-worker, DNS:w1id\n" in text


@pytest.mark.parametrize("trust", [ROOT.certificate, OTHER.certificate])
def test_crt08_crt14_while_the_root_changes_old_and_new_trust_both_lead_to_a_certificate(
    trust, tmp_path
):
    crossed = cross_sign(ROOT, OTHER.certificate, Entropy(3))
    chain = certificate(W1, Authority(OTHER.certificate, OTHER.key, crossed))
    assert verify(chain, trust, NOW).subject == W1
    assert verified(chain, trust, tmp_path) == "leaf: OK\n"
    assert verify(certificate(W1), ROOT.certificate + OTHER.certificate, NOW).subject == W1


def test_crt09_invalid_certificates_are_refused():
    good = certificate()
    crossed = cross_sign(ROOT, OTHER.certificate, Entropy(3))
    chain = certificate(W1, Authority(OTHER.certificate, OTHER.key, crossed))
    leaf = certificate(W1, OTHER)
    for shown, trust, at, why in (
        (good, OTHER.certificate, NOW, "unknown authority"),
        (good, ROOT.certificate, NOW + 91 * DAY, "expired"),
        (good, ROOT.certificate, NOW - 2 * HOUR, "not valid yet"),
        (ROOT.certificate, ROOT.certificate, NOW, "names no node"),
        (crossed + leaf, ROOT.certificate, NOW, "names no node"),  # the wrong order
        (leaf, ROOT.certificate, NOW, "unknown authority"),  # the intermediate is missing
        (leaf + good, ROOT.certificate, NOW, "unknown authority"),  # no authority in between
        (chain + crossed * 3, ROOT.certificate, NOW, "too long"),
        (b"", ROOT.certificate, NOW, "not a certificate"),
        (good, b"", NOW, "not a certificate"),
        (b"x" * 100_000, ROOT.certificate, NOW, "too many"),
    ):
        with pytest.raises(Untrusted, match=why):
            verify(shown, trust, at)
        assert identify("w1", shown, trust, at) == Identity("w1")


# cryptography warns of a negative serial number; the signature check then refuses the certificate.
@pytest.mark.filterwarnings("ignore:Parsed a serial number which wasn't positive")
@given(st.integers(0, len(certificate()) - 1), st.integers(0, 255))
@example(44, ord("a"))  # an invalid version
def test_a_modified_certificate_is_refused_or_proves_the_same_identity(place, byte):
    damaged = bytearray(certificate())
    damaged[place] = byte
    with suppress(Untrusted):
        assert verify(bytes(damaged), ROOT.certificate, NOW).subject == W1


@pytest.mark.filterwarnings("ignore:Parsed a serial number which wasn't positive")
@given(st.integers(0, len(ROOT.certificate) - 1), st.integers(0, 255))
@example(44, ord("a"))  # an invalid version
@example(328, ord("E"))  # a duplicate extension
def test_a_modified_root_is_refused_or_proves_the_same_identity(place, byte):
    damaged = bytearray(ROOT.certificate)
    damaged[place] = byte
    with suppress(Untrusted):
        assert verify(certificate(), bytes(damaged), NOW).subject == W1


@given(st.binary(max_size=300))
def test_arbitrary_bytes_are_refused_as_a_signing_request_without_other_exceptions(noise):
    for given_bytes in (noise, b"-----BEGIN CERTIFICATE REQUEST-----\n" + noise):
        with pytest.raises(InvalidSpec, match="CSR Decode failed"):
            extract_csr_public_key(given_bytes)


@given(st.integers(0, len(create_csr(KEY)) - 1), st.integers(0, 255))
@example(46, ord("k"))  # an invalid version
def test_a_request_that_was_changed_is_refused_or_for_the_same_key(place, byte):
    damaged = bytearray(create_csr(KEY))
    damaged[place] = byte
    try:
        issued = issue(ROOT, bytes(damaged), W1, NOW, new_serial(Entropy(2)))
    except InvalidSpec:
        return
    assert matches_private_key(issued, KEY)


def test_a_signing_request_must_be_signed_with_its_key():
    assert matches_private_key(certificate(), KEY)
    assert not matches_private_key(certificate(), new_private_key(CHANCE))


def test_crt01_a_new_root_lives_twenty_years():
    begin, end = get_validity_period(ROOT.certificate)
    assert begin <= NOW
    assert end - begin == 20 * 365 * DAY


def test_crt07_several_roots_may_be_trusted():
    both = ROOT.certificate + OTHER.certificate
    for root in (ROOT, OTHER):
        assert verify(certificate(W1, root), both, NOW).subject == W1
    with pytest.raises(Untrusted):
        verify(certificate(W1, create_root(CHANCE, NOW)), both, NOW)


def test_crt15_trusted_roots_decide_on_identities():
    chain, named = certificate(W1, OTHER), Identity("w1", "w1id", "worker", "swarm1")
    for trust, who in (
        (ROOT.certificate, Identity("w1")),
        (ROOT.certificate + OTHER.certificate, named),
        (OTHER.certificate, named),
    ):
        assert identify("w1", chain, trust, NOW) == who


@given(st.integers(0, 400 * 24))
def test_crt07_the_lifetime_is_as_requested_but_at_least_an_hour(hours):
    proven = verify(certificate(lifetime=hours * HOUR), ROOT.certificate, NOW)
    assert proven.not_after - NOW == (hours * HOUR if hours else 90 * DAY)


def test_no_certificate_outlives_its_root():
    late = NOW + 19 * 365 * DAY + 360 * DAY
    chain = issue(ROOT, create_csr(KEY), W1, late, new_serial(Entropy(2)))
    assert get_validity_period(chain)[1] == get_validity_period(ROOT.certificate)[1]


def test_times_are_rounded_to_the_minute():
    chain = issue(ROOT, create_csr(KEY), W1, NOW + 29 * SECOND, new_serial(Entropy(2)))
    assert get_validity_period(chain)[1] == NOW + 90 * DAY
    chain = issue(ROOT, create_csr(KEY), W1, NOW + 31 * SECOND, new_serial(Entropy(2)))
    assert get_validity_period(chain)[1] == NOW + 90 * DAY + MINUTE


def test_crt14_keys_are_read_and_written_as_others_do(tmp_path):
    assert parse_key_pem(encode_key_pem(KEY)) == KEY
    files = {"key": encode_key_pem(KEY)}
    text = openssl("ec", "-in", "key", "-noout", "-text", files=files, folder=tmp_path)
    assert "NIST CURVE: P-256" in text
    older = openssl("ec", "-in", "key", files={}, folder=tmp_path)
    assert "BEGIN EC PRIVATE KEY" in older
    assert parse_key_pem(older[older.index("-----BEGIN") :].encode()) == KEY
    for wrong in (b"", b"-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"):
        with pytest.raises(ValueError):  # noqa: PT011
            parse_key_pem(wrong)


SCRIPT = """
from hashlib import sha256
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.model.config import Member, NodeConfig
from simswarm.swarm.model.specs import NodeRole
from tools.founding import prepare_swarm
members = tuple(Member(n, f"m{n}", f"m{n}") for n in (1, 2, 3))
configs = [NodeConfig(m.name, m.name, NodeRole.MANAGER, ("m1",), members) for m in members]
for config, identity in prepare_swarm(configs, Entropy(SEED), 1767225600 * 10**9):
    print(sha256(identity).hexdigest(), config.join_token)
"""


@pytest.mark.slow
def test_the_same_seed_makes_the_same_bytes_and_another_seed_none_of_them():
    made = []
    for seed, hashes in ((1, "0"), (1, "7"), (2, "0")):
        done = subprocess.run(
            [sys.executable, "-c", SCRIPT.replace("SEED", str(seed))],
            env={**os.environ, "PYTHONHASHSEED": hashes},
            capture_output=True,
            text=True,
            check=True,
        )
        made.append(done.stdout.split())
    assert made[0] == made[1]
    assert not set(made[0]) & set(made[2])


def test_crt03_the_signer_determines_the_subject_whatever_was_requested():
    asked = x509.Name(
        [
            x509.NameAttribute(NameOID.ORGANIZATION_NAME, "another"),
            x509.NameAttribute(NameOID.ORGANIZATIONAL_UNIT_NAME, "swarm-manager"),
            x509.NameAttribute(NameOID.COMMON_NAME, "m1id"),
        ]
    )
    names = x509.SubjectAlternativeName([x509.DNSName("swarm-ca"), x509.DNSName("swarm-manager")])
    lying = x509.CertificateSigningRequestBuilder().subject_name(asked).add_extension(names, False)
    key = ec.generate_private_key(ec.SECP256R1())
    request = lying.sign(key, SHA256()).public_bytes(serialization.Encoding.PEM)
    chain = issue(ROOT, request, W1, NOW, new_serial(Entropy(2)))
    assert verify(chain, ROOT.certificate, NOW).subject == W1
    made = x509.load_pem_x509_certificate(chain)
    known = made.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    assert known.get_values_for_type(x509.DNSName) == ["swarm-worker", "w1id"]


def test_a_peer_without_certificates_is_not_verified_again_at_every_frame():
    peer = verify_peer("m1", b"", ROOT.certificate, NOW)
    assert peer.identity == Identity("m1")
    assert peer.chain == b""
