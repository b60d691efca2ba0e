"""The Trust layer in a real browser, compared with connections, Raft entries and containers."""

from __future__ import annotations

from base64 import b64encode

import pytest
from cryptography import x509
from cryptography.x509.oid import NameOID
from playwright.sync_api import expect

from simswarm.swarm.model.objects import Cluster, Secret
from simswarm.swarm.pki.datakeys import format_unlock_key
from simswarm.swarm.pki.keys import load_private_key
from simswarm.swarm.raft import EntryKind
from simswarm.swarm.store.changes import Put
from simswarm.swarm.wire.codec import decode_proposal
from tests.browsers import assert_accessible
from tests.play.web.page import card, open_layer
from tests.play.web.served import SWARM

pytestmark = pytest.mark.slow

JOIN = "ssh {} docker swarm join --token $(docker swarm join-token -q {}) node1:2377"
DATABASE = """\
printf hunter2 | docker secret create password -
docker service create --name db --secret password --constraint node.hostname==node3 nginx"""


def list_logged(host, kind):
    entries = host.consensus.raw.raft.log.entries()
    proposals = [decode_proposal(e.data) for e in entries if e.data and e.kind != EntryKind.CONFIG]
    changes = [change for proposal in proposals for change in proposal.changes]
    return [c.object for c in changes if isinstance(c, Put) and isinstance(c.object, kind)]


def list_expected_lines(host):
    if not host.port.chain:
        return ["no certificate"]
    leaf = x509.load_pem_x509_certificate(host.port.chain)
    (unit,) = leaf.subject.get_attributes_for_oid(NameOID.ORGANIZATIONAL_UNIT_NAME)
    issuer = leaf.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
    days = (leaf.not_valid_after_utc - leaf.not_valid_before_utc).days
    role = unit.value.removeprefix("swarm-")
    lines = [f"{role} certificate from CA {issuer.key_identifier.hex()[:4]}, {days} days left"]
    if host.consensus:
        key = load_private_key(list_logged(host, Cluster)[-1].root_ca.key).public_key()
        ca = x509.SubjectKeyIdentifier.from_public_key(key).digest.hex()[:4]
        lines += [f"key of CA {ca}: can sign", "join tokens · autolock off"]
        lines += [f"secret {s.spec.name} in the encrypted log" for s in list_logged(host, Secret)]
    for container in host.engine.containers.values():
        config = container.config
        for file in config.files if container.running else ():
            name = file.path.removeprefix("/run/secrets/")
            lines.append(f"secret {name} in memory, for {config.service}.{config.slot}")
    return lines


def expect_holdings(tab, server, *, signers, holders):
    for name, host in server.playground.session.world.hosts.items():
        expect(card(tab, name).locator(".holdings li")).to_have_text(list_expected_lines(host))
    summary = [f"Can sign certificates: {signers}", f"Holds a secret: {holders}"]
    expect(tab.locator(".layer-caption .note")).to_have_text(summary)


def test_the_cards_agree_with_the_simulation_after_a_join_a_move_and_a_rewind(tab, server):
    open_layer(tab, server, "Trust")
    expect_holdings(tab, server, signers="no node", holders="no node")
    server.run(f"docker swarm init --cert-expiry 240h; {JOIN.format('node3', 'worker')}")
    expect_holdings(tab, server, signers="node1", holders="no node")
    server.run(DATABASE)
    before_move = server.call("poll")["now"]
    expect_holdings(tab, server, signers="node1", holders="node1, node3")
    server.run(
        f"sleep 1; {JOIN.format('node2', 'manager')}\n"
        "docker service update --constraint-rm node.hostname==node3 "
        "--constraint-add node.hostname==node2 db"
    )
    expect_holdings(tab, server, signers="node1, node2", holders="node1, node2")
    expect(card(tab, "node2")).to_contain_text("password in memory, for db.1")
    assert_accessible(tab)
    server.run(f"sim rewind --to {before_move}ms")
    expect_holdings(tab, server, signers="node1", holders="node1, node3")


def test_a_locked_manager_cannot_sign_and_the_page_gets_no_secret_token_or_key(tab, server):
    server.run(
        f"{SWARM}\n{DATABASE}\ndocker swarm update --autolock\n"
        "echo x | docker secret create old -; docker secret rm old; sleep 1"
    )
    hosts = server.playground.session.world.hosts
    cluster = list_logged(hosts["node1"], Cluster)[-1]
    ca = cluster.root_ca
    values = [b"hunter2", list_logged(hosts["node1"], Secret)[0].spec.data, ca.key]
    values += [cluster.unlock_key, *(host.node.credentials.key for host in hosts.values())]
    texts = [format_unlock_key(cluster.unlock_key), ca.worker_token[-25:], ca.manager_token[-25:]]
    for value in values:
        texts += [value.hex(), b64encode(value).decode(), repr(value)[2:-1]]
    server.run("clear")  # The student has typed or asked for some of them.
    sent = server.post("poll", cursor=0).text
    assert '"task":"db.1"' in sent
    assert [text for text in texts if text in sent] == []

    server.run("sim crash node1; sim restart node1; sleep 10")
    open_layer(tab, server, "Trust")
    expect(card(tab, "node1").locator(".holdings li")).to_contain_text(
        ["manager certificate", "on disk", "log is locked", "password in the", "old removed, but"]
    )
    expect(tab.locator(".layer-caption")).to_contain_text("Can sign certificates: no node")
    assert_accessible(tab)
