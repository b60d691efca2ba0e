"""Creates, stores and loads a node's credentials: its certificate, its key and the trusted roots.

They are stored in the file `identity`. If the swarm has an unlock key, the private parts of the
file are encrypted, and a restarted manager is *locked*: it does nothing until a client sends it
this key.

`docker swarm init` creates a swarm of one manager. Managers that boot together from one member list
(a restored swarm, tests, benchmarks) get their credentials from `create_swarm_of` before their
first boot.

Invariants:
    I1. The disk contains unencrypted keys only if no unlock key is set.

Source: swarmkit ca/keyreadwriter.go, ca/config.go (NewConfigPaths: swarm-node.crt, .key,
swarm-root-ca.crt), node/node.go, ca/certificates.go (CreateRootCA, IssueAndSaveNewCertificates).
swarmkit keeps each in a separate file, and an unlock key encrypts the PKCS#8 file of the key.
Not here: requests for certificates (`enrolment.py`), keys of the log (`raftmember/keys.py`), the
cluster object made from a `NewSwarm` (`manager/ca/bootstrap.py`).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.base.records import newest_value
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.ca.bootstrap import NewSwarm, authority_of, create_cluster_ca
from simswarm.swarm.model.objects import Cluster, RootCA
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.pki.certificates import MANAGER, Subject, is_for, issue, new_request, new_serial
from simswarm.swarm.pki.datakeys import WrongKey
from simswarm.swarm.pki.encryption import (
    Algorithm,
    KeyEncrypter,
    MaybeEncryptedRecord,
    decrypt_record,
)
from simswarm.swarm.pki.keys import new_private_key
from simswarm.swarm.pki.verify import Untrusted, VerifiedSubject, verify

IDENTITY_FILE = "identity"
FORMAT = 1
_CONTEXT = b"identity/1"


class Credentials(Value, frozen=True):
    """A node's certificates and key."""

    node_id: str
    cluster_id: str
    role: NodeRole
    chain: bytes
    """The node's certificate and its intermediate certificates, in PEM."""
    key: bytes
    trust: bytes
    """The root certificates that the node trusts, in PEM."""
    new_swarm: NewSwarm | None = None
    """On the first managers of a swarm: its new root CA, until the cluster object contains it."""


class _Secret(Value, frozen=True):
    key: bytes
    new_swarm: NewSwarm | None


class _File(Value, frozen=True):
    format: int
    node_id: str
    cluster_id: str
    role: NodeRole
    chain: bytes
    trust: bytes
    secret: MaybeEncryptedRecord


_file = msgspec.msgpack.Decoder(_File)
_secret = msgspec.msgpack.Decoder(_Secret)


def credentials_from(
    proven: VerifiedSubject, chain: bytes, key: bytes, trust: bytes
) -> Credentials:
    """Return credentials with the ids and role that the certificate contains."""
    subject = proven.subject
    role = NodeRole.MANAGER if subject.role == MANAGER else NodeRole.WORKER
    return Credentials(subject.node_id, subject.cluster_id, role, chain, key, trust)


def encode_credentials(own: Credentials, unlock: bytes, entropy: Entropy) -> bytes:
    """Encode the content of the file `identity`; `entropy` must differ for every write."""
    plain = msgspec.msgpack.encode(_Secret(own.key, own.new_swarm))
    if unlock:
        secret = KeyEncrypter((unlock,), entropy).encrypt_part(plain, _CONTEXT)
    else:
        secret = MaybeEncryptedRecord(Algorithm.NONE, b"", plain)
    return msgspec.msgpack.encode(
        _File(FORMAT, own.node_id, own.cluster_id, own.role, own.chain, own.trust, secret)
    )


def load_credentials(disk: Mapping[str, bytes], unlock: bytes) -> tuple[Credentials, bytes] | None:
    """Return the stored credentials and the key that encrypts them; None if there are none.

    Raises:
        WrongKey: they are encrypted, and `unlock` is empty or not their key.
        StorageCorrupt: the file is damaged in a way that no crash explains.
    """
    file = newest_value(disk, IDENTITY_FILE, _file.decode)
    if file is None:
        return None
    if file.format != FORMAT:
        raise StorageCorrupt(f"{IDENTITY_FILE}: unknown format version {file.format}")
    secret = _open(file.secret, unlock)
    own = Credentials(
        file.node_id,
        file.cluster_id,
        file.role,
        file.chain,
        secret.key,
        file.trust,
        secret.new_swarm,
    )
    if not _keys_match(own):
        raise StorageCorrupt(f"{IDENTITY_FILE}: a key is another certificate's")
    return own, b"" if file.secret.algorithm is Algorithm.NONE else unlock


def _keys_match(own: Credentials) -> bool:
    pairs = [(own.chain, own.key)]
    if own.new_swarm is not None:
        pairs.append((own.new_swarm.root_ca.certificate, own.new_swarm.root_ca.key))
    try:
        return all(is_for(chain, key) for chain, key in pairs)
    except (InvalidSpec, ValueError):
        return False


def _open(encrypted: MaybeEncryptedRecord, unlock: bytes) -> _Secret:
    plain = encrypted.data
    if encrypted.algorithm is not Algorithm.NONE:
        if not unlock:
            raise WrongKey(f"{IDENTITY_FILE}: this manager is locked: it needs the unlock key")
        try:
            plain = decrypt_record(encrypted, _CONTEXT, (unlock,))
        except StorageCorrupt:
            raise WrongKey(f"{IDENTITY_FILE}: this is not its unlock key") from None
    try:
        return _secret.decode(plain)
    except (msgspec.DecodeError, ValueError) as error:
        raise StorageCorrupt(f"{IDENTITY_FILE}: not a key: {error}") from None


def create_swarm(name: str, entropy: Entropy, now: Instant) -> Credentials:
    """Create a swarm of one manager; `now` is the wall-clock time."""
    (credentials,) = create_swarm_of((name,), entropy, now).values()
    return credentials


def create_swarm_of(names: Sequence[str], entropy: Entropy, now: Instant) -> dict[str, Credentials]:
    """Create a swarm of these managers; return their credentials by name."""
    new_swarm = create_cluster_ca(new_id(entropy), entropy, now)
    ids = {name: new_id(entropy) for name in names}
    new_swarm = replace(new_swarm, managers=tuple((id, name) for name, id in ids.items()))
    return {name: _manager(id, new_swarm, entropy, now) for name, id in ids.items()}


def issue_credentials(
    root_ca: RootCA, id: str, cluster_id: str, entropy: Entropy, now: Instant
) -> Credentials:
    """Create a manager's credentials, signed with the root's key."""
    key = new_private_key(entropy)
    subject = Subject(id, MANAGER, cluster_id)
    chain = issue(authority_of(root_ca), new_request(key), subject, now, new_serial(entropy))
    return Credentials(id, cluster_id, NodeRole.MANAGER, chain, key, root_ca.trust)


def renew_if_invalid(
    own: Credentials, cluster: Cluster, entropy: Entropy, now: Instant
) -> Credentials | None:
    """Issue a manager's certificate again with the root's key; None if the present one is valid."""
    try:
        verify(own.chain, own.trust, now)
    except Untrusted:
        assert cluster.root_ca is not None, "it had a certificate"
        return issue_credentials(cluster.root_ca, own.node_id, own.cluster_id, entropy, now)
    return None


def _manager(id: str, new_swarm: NewSwarm, entropy: Entropy, now: Instant) -> Credentials:
    own = issue_credentials(new_swarm.root_ca, id, new_swarm.cluster_id, entropy, now)
    return replace(own, new_swarm=new_swarm)
