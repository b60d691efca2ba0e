"""Create, store and load a node's credentials: its certificate, its key and the trusted roots.

They are stored in the file `identity`. If the swarm has an unlock key, the private parts of the
file are encrypted, and a restarted manager is *locked*: it does nothing until a client sends it
this key.

`docker swarm init` creates a swarm of one manager. Managers that boot together from one member list
(a restored swarm, tests, benchmarks) get their credentials from `create_swarm_with_managers`
before their first boot.

Invariants:
    I1. The disk contains unencrypted keys only if no unlock key is set.
    I2. The key that opens this file opens the whole disk: a new unlock key is written here first,
        along with the previous keys, which stay until the file `keys` has the new key too.

Source: swarmkit ca/keyreadwriter.go, ca/config.go (NewConfigPaths: swarm-node.crt, .key,
swarm-root-ca.crt), node/node.go, ca/certificates.go (CreateRootCA, IssueAndSaveNewCertificates).
swarmkit keeps each in a separate file, and an unlock key encrypts the PKCS#8 file of the key.
Certificates are requested in `enrolment.py`, the Raft log's keys are in `raftmember/keys.py`, and
`manager/ca/bootstrap.py` creates the cluster object from a `InitialSwarmState`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import msgspec

from simswarm.swarm.base.entropy import Entropy, new_id
from simswarm.swarm.base.errors import InvalidSpec, StorageCorrupt
from simswarm.swarm.base.records import read_last_record
from simswarm.swarm.base.time import Instant
from simswarm.swarm.base.values import Value, replace
from simswarm.swarm.manager.ca.bootstrap import (
    InitialSwarmState,
    create_cluster_ca,
    get_signing_authority,
)
from simswarm.swarm.model.objects import Cluster, RootCA
from simswarm.swarm.model.specs import NodeRole
from simswarm.swarm.pki.certificates import (
    MANAGER,
    Subject,
    create_csr,
    issue,
    matches_private_key,
    new_serial,
)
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
    new_swarm: InitialSwarmState | None = None
    """The root CA of a new swarm, kept by its founding managers until the cluster object has it."""
    unlock_version: int = 0
    """The version of the cluster object that last changed a manager's unlock key."""
    previous_unlock_keys: tuple[bytes, ...] = ()
    """The earlier unlock keys that may still lock the file `keys`, oldest first."""


class _PrivateCredentials(Value, frozen=True):
    key: bytes
    new_swarm: InitialSwarmState | None
    unlock_version: int = 0
    previous_unlock_keys: tuple[bytes, ...] = ()


class _IdentityFile(Value, frozen=True):
    format: int
    node_id: str
    cluster_id: str
    role: NodeRole
    chain: bytes
    trust: bytes
    secret: MaybeEncryptedRecord


_file_decoder = msgspec.msgpack.Decoder(_IdentityFile)
_secret_decoder = msgspec.msgpack.Decoder(_PrivateCredentials)


def build_credentials(
    verified: VerifiedSubject, chain: bytes, key: bytes, trust: bytes
) -> Credentials:
    """Return credentials with the ids and role that the certificate contains."""
    subject = verified.subject
    role = NodeRole.MANAGER if subject.role == MANAGER else NodeRole.WORKER
    return Credentials(subject.node_id, subject.cluster_id, role, chain, key, trust)


def encode_credentials(credentials: Credentials, unlock: bytes, entropy: Entropy) -> bytes:
    """Encode the content of the file `identity`; `entropy` must differ for every write."""
    previous = credentials.previous_unlock_keys if credentials.role is NodeRole.MANAGER else ()
    plain = msgspec.msgpack.encode(
        _PrivateCredentials(
            credentials.key, credentials.new_swarm, credentials.unlock_version, previous
        )
    )
    if unlock:
        secret = KeyEncrypter((unlock,), entropy).encrypt_part(plain, _CONTEXT)
    else:
        secret = MaybeEncryptedRecord(Algorithm.NONE, b"", plain)
    return msgspec.msgpack.encode(
        _IdentityFile(
            FORMAT,
            credentials.node_id,
            credentials.cluster_id,
            credentials.role,
            credentials.chain,
            credentials.trust,
            secret,
        )
    )


def load_credentials(disk: Mapping[str, bytes], unlock: bytes) -> tuple[Credentials, bytes] | None:
    """Return the stored credentials and the key that encrypts them; None if there are none.

    Raises:
        WrongKey: they are encrypted, and `unlock` is empty or not their key.
        StorageCorrupt: the file is damaged in a way that no crash explains.
    """
    file = read_last_record(disk, IDENTITY_FILE, _file_decoder.decode)
    if file is None:
        return None
    if file.format != FORMAT:
        raise StorageCorrupt(f"unknown format version {file.format}", IDENTITY_FILE)
    secret = _decrypt_secret(file.secret, unlock)
    credentials = Credentials(
        file.node_id,
        file.cluster_id,
        file.role,
        file.chain,
        secret.key,
        file.trust,
        secret.new_swarm,
        secret.unlock_version,
        secret.previous_unlock_keys,
    )
    if not _keys_match_certificates(credentials):
        raise StorageCorrupt("a key is another certificate's", IDENTITY_FILE)
    return credentials, b"" if file.secret.algorithm is Algorithm.NONE else unlock


def _keys_match_certificates(credentials: Credentials) -> bool:
    pairs = [(credentials.chain, credentials.key)]
    if credentials.new_swarm is not None:
        pairs.append((credentials.new_swarm.root_ca.certificate, credentials.new_swarm.root_ca.key))
    try:
        return all(matches_private_key(chain, key) for chain, key in pairs)
    except (InvalidSpec, ValueError):
        return False


def _decrypt_secret(encrypted: MaybeEncryptedRecord, unlock: bytes) -> _PrivateCredentials:
    plain = encrypted.data
    if encrypted.algorithm is not Algorithm.NONE:
        if not unlock:
            raise WrongKey(f"{IDENTITY_FILE}: this manager is locked: it needs the unlock key")
        try:
            plain = decrypt_record(encrypted, _CONTEXT, (unlock,))
        except StorageCorrupt:
            raise WrongKey(f"{IDENTITY_FILE}: this is not its unlock key") from None
    try:
        return _secret_decoder.decode(plain)
    except (msgspec.DecodeError, ValueError) as error:
        raise StorageCorrupt(f"not a key: {error}", IDENTITY_FILE) from None


def create_swarm(name: str, entropy: Entropy, now: Instant) -> Credentials:
    """Create the credentials of a new swarm's only manager; `now` is the wall-clock time."""
    (credentials,) = create_swarm_with_managers((name,), entropy, now).values()
    return credentials


def create_swarm_with_managers(
    names: Sequence[str], entropy: Entropy, now: Instant
) -> dict[str, Credentials]:
    """Create the credentials of a new swarm's founding managers, keyed by manager name."""
    new_swarm = create_cluster_ca(new_id(entropy), entropy, now)
    ids = {name: new_id(entropy) for name in names}
    new_swarm = replace(new_swarm, managers=tuple((id, name) for name, id in ids.items()))
    return {
        name: _issue_founder_credentials(id, new_swarm, entropy, now) for name, id in ids.items()
    }


def issue_credentials(
    root_ca: RootCA, id: str, cluster_id: str, entropy: Entropy, now: Instant
) -> Credentials:
    """Create a manager's credentials, signed with the root's key."""
    key = new_private_key(entropy)
    subject = Subject(id, MANAGER, cluster_id)
    chain = issue(
        get_signing_authority(root_ca), create_csr(key), subject, now, new_serial(entropy)
    )
    return Credentials(id, cluster_id, NodeRole.MANAGER, chain, key, root_ca.trust)


def renew_certificate_if_invalid(
    credentials: Credentials, cluster: Cluster, entropy: Entropy, now: Instant
) -> Credentials | None:
    """Reissue a manager's certificate with the root key, or return None if it is still valid."""
    try:
        verify(credentials.chain, credentials.trust, now)
    except Untrusted:
        assert cluster.root_ca is not None, "renewing a node certificate requires a root CA"
        return issue_credentials(
            cluster.root_ca, credentials.node_id, credentials.cluster_id, entropy, now
        )
    return None


def _issue_founder_credentials(
    id: str, new_swarm: InitialSwarmState, entropy: Entropy, now: Instant
) -> Credentials:
    credentials = issue_credentials(new_swarm.root_ca, id, new_swarm.cluster_id, entropy, now)
    return replace(credentials, new_swarm=new_swarm)
