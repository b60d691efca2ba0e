"""Docker Engine's error messages for swarm commands that a node can't serve in its current state.

A node may belong to a swarm without being active in it (`InactiveReason`). The commands it then
accepts are:

                leave           init, join        init --force-new-cluster   all others
    JOINING     yes             refused           refused                    refused
    LOCKED      with --force    refused           refused                    refused but `unlock`
    FAILED      yes             refused           refused                    refused
    UNREADABLE  refused         refused; the      refused                    refused
                                files are gone

Source: moby daemon/cluster (errors.go, cluster.go, noderunner.go, swarm.go), swarmkit node/node.go;
as recorded.
"""

from enum import Enum

from simswarm.swarm.agent.taskdb import TASKS_FILE
from simswarm.swarm.base.errors import StorageCorrupt
from simswarm.swarm.node.contacts import CONTACTS_FILE
from simswarm.swarm.node.credentials import IDENTITY_FILE
from simswarm.swarm.pki.verify import OutsideValidityPeriod, Untrusted
from simswarm.swarm.wire.control import LocalNodeState


class InactiveReason(Enum):
    """The reason why a node that has swarm state isn't active in its swarm."""

    JOINING = 0
    """No manager has admitted the node yet."""
    LOCKED = 1
    """The node was restarted and needs the unlock key."""
    FAILED = 2
    """The node's files are damaged, or its certificate has expired or belongs to another root.

    The engine doesn't retry until it restarts.
    """
    UNREADABLE = 3
    """`--force-new-cluster` stopped the node and then failed to read its encrypted state.

    Until it restarts, the engine reports that it isn't in a swarm.
    """


NO_SWARM_TEXT = (
    'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect '
    "this node to swarm and try again."
)
IN_A_SWARM_TEXT = (
    'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join '
    "another one."
)
NOT_IN_A_SWARM_TEXT = "This node is not part of a swarm"
MANAGER_LEAVES_TEXT = (
    "You are attempting to leave the swarm on a node that is participating as a manager. "
)
"""The start of the error; `docker/client/operations.py` appends details on the other managers."""
LOCKED_TEXT = (
    "Swarm is encrypted and needs to be unlocked before it can be used. Please use "
    '"docker swarm unlock" to unlock it.'
)
INVALID_KEY_TEXT = "swarm could not be unlocked: invalid key provided"
LOCKED_LEAVES_TEXT = (
    "Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message."
)
NOT_A_MANAGER_TEXT = (
    "This node is not a swarm manager. Worker nodes can't be used to view or modify cluster "
    "state. Please run this command on a manager node or promote the current node to a manager."
)
JOIN_TIMEOUT_TEXT = (
    "Timeout was reached before node joined. The attempt to join the swarm will continue in the "
    'background. Use the "docker info" command to see the current swarm status of your node.'
)
INVALID_ROOT_TEXT = "error while validating Root CA Certificate: "
"""The start of the error; the reason follows."""
INVALID_MANAGER_TEXT = (
    'rpc error: code = Unavailable desc = connection error: desc = "transport: authentication '
    'handshake failed: x509: certificate has expired or is not yet valid"'
)
_BAD_CERTIFICATE = (
    "error while loading TLS certificate in /var/lib/docker/swarm/certificates/swarm-node.crt: "
)


def get_local_node_state(idle: InactiveReason) -> LocalNodeState:
    """Return the state that `docker info` shows."""
    match idle:
        case InactiveReason.JOINING:
            return "pending"
        case InactiveReason.LOCKED:
            return "locked"
        case InactiveReason.FAILED:
            return "error"
        case InactiveReason.UNREADABLE:
            return "inactive"


def format_certificate_error(error: Untrusted) -> str:
    """Return the error of `docker info` for a certificate that isn't valid."""
    x509 = "x509: certificate has expired or is not yet valid"
    return _BAD_CERTIFICATE + (x509 if isinstance(error, OutsideValidityPeriod) else error.message)


def format_corruption_error(damage: StorageCorrupt) -> str:
    """Return the `docker info` error for a corrupt file."""
    if damage.file == IDENTITY_FILE:
        return _BAD_CERTIFICATE + damage.message
    if damage.file in (TASKS_FILE, CONTACTS_FILE):
        return damage.message
    wal = "irreparable WAL error: " if damage.file.startswith("wal/") else ""
    return f"manager stopped: can't initialize raft node: {wal}{damage.message}"
