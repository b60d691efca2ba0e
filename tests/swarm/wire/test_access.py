"""Receivers accept each message only from the right roles: every message × role × certificate."""

from __future__ import annotations

from typing import get_args

import pytest

from simswarm.swarm.base.effects import Identity
from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.base.time import HOUR, SECOND
from simswarm.swarm.pki.certificates import Subject, create_csr, create_root, issue, new_serial
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.pki.verify import identify
from simswarm.swarm.wire.access import ACCESS, Access, is_authorized_sender
from simswarm.swarm.wire.codec import Message

NOW = 1_767_225_600 * SECOND
CHANCE = Entropy(1)
ROOT, FOREIGN = create_root(CHANCE, NOW), create_root(CHANCE, NOW)
OPEN_TO_ALL = {"GetRoot", "IssueCertificate", "GetCertificate", "RootCertificate"}
OF_AGENTS = {
    "OpenSession",
    "Heartbeat",
    "OpenAssignments",
    "UpdateTaskStatus",
    "VolumesReleased",
    "PublishLogs",
    "Packet",
    "StateExchange",
    "BulkSync",
}


def shown(role: str, state: str) -> Identity:
    """Return the identity that the receiver derives from this sender's certificate."""
    if role == "nobody":
        return identify("x", b"", ROOT.certificate, NOW)
    root = FOREIGN if state == "foreign root" else ROOT
    cluster = "swarm2" if state == "foreign swarm" else "swarm1"
    made = NOW - 2160 * HOUR - HOUR if state == "expired" else NOW
    request = create_csr(new_private_key(CHANCE))
    chain = issue(root, request, Subject("x1", role, cluster), made, new_serial(CHANCE))
    return identify("x", chain, ROOT.certificate, NOW)


@pytest.mark.parametrize("state", ["valid", "expired", "foreign root", "foreign swarm"])
@pytest.mark.parametrize("role", ["manager", "worker", "nobody"])
def test_mgr23_access_matches_the_table_for_every_message_and_role(role, state):
    """Names are told apart here explicitly, not by the table that is tested."""
    identity = shown(role, state)
    believed = state == "valid" and role != "nobody"
    for kind in get_args(Message):
        name = kind.__name__
        if name in OPEN_TO_ALL:
            expected = True
        elif ACCESS[kind] is Access.CALL:
            expected = False
        elif name in OF_AGENTS:
            expected = believed
        else:
            expected = believed and role == "manager"
        assert is_authorized_sender(identity, kind, "swarm1") is expected, name


def test_requests_and_results_are_never_sent():
    calls = {kind.__name__ for kind, access in ACCESS.items() if access is Access.CALL}
    assert {"CreateService", "UpdateCluster", "UnlockSwarm", "NodeList", "CallFailed"} <= calls
    assert not calls & (OPEN_TO_ALL | OF_AGENTS)


def test_a_joining_node_identifies_managers_by_the_root_certificate_alone():
    identity = shown("manager", "foreign swarm")
    kinds = {kind.__name__: kind for kind in get_args(Message)}
    assert is_authorized_sender(identity, kinds["CertificateIssued"], "")
    assert not is_authorized_sender(identity, kinds["CertificateIssued"], "swarm1")
    assert not is_authorized_sender(shown("worker", "valid"), kinds["CertificateIssued"], "")
