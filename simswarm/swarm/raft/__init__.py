"""The Raft consensus algorithm, as a sans-I/O library modeled on etcd-io/raft.

Start with `README.md`. Then read `messages`, `log`, `quorum`, `progress`, `raft`, the roles
`follower`, `candidate` and `leader`, `step`, and `ready` and `rawnode`, which the application uses.
The rest is optional at first: `membership`, `reconfigure`, `reads`, `sessions`. The package imports
only `simswarm.swarm.base`.
"""

from simswarm.swarm.base.entropy import Entropy
from simswarm.swarm.raft import quorum
from simswarm.swarm.raft.config import RaftConfig
from simswarm.swarm.raft.log import Log, after_snapshot
from simswarm.swarm.raft.membership import ChangeKind, ConfChange, MemberChange, Transition
from simswarm.swarm.raft.messages import (
    AppendEntries,
    AppendEntriesReply,
    Entry,
    EntryKind,
    HardState,
    Index,
    InstallSnapshot,
    LeaderHeartbeat,
    LeaderHeartbeatReply,
    Membership,
    PreVote,
    PreVoteReply,
    RaftID,
    RaftMessage,
    ReadProbe,
    ReadProbeReply,
    ReadReply,
    ReadRequest,
    RequestVote,
    RequestVoteReply,
    Snapshot,
    Term,
    TimeoutNow,
)
from simswarm.swarm.raft.progress import ProgressState
from simswarm.swarm.raft.raft import Raft
from simswarm.swarm.raft.rawnode import RawNode
from simswarm.swarm.raft.ready import Outgoing, ReadState, Ready, Role, SoftState

__all__ = [
    "AppendEntries",
    "AppendEntriesReply",
    "ChangeKind",
    "ConfChange",
    "Entropy",
    "Entry",
    "EntryKind",
    "HardState",
    "Index",
    "InstallSnapshot",
    "LeaderHeartbeat",
    "LeaderHeartbeatReply",
    "Log",
    "MemberChange",
    "Membership",
    "Outgoing",
    "PreVote",
    "PreVoteReply",
    "ProgressState",
    "Raft",
    "RaftConfig",
    "RaftID",
    "RaftMessage",
    "RawNode",
    "ReadProbe",
    "ReadProbeReply",
    "ReadReply",
    "ReadRequest",
    "ReadState",
    "Ready",
    "RequestVote",
    "RequestVoteReply",
    "Role",
    "Snapshot",
    "SoftState",
    "Term",
    "TimeoutNow",
    "Transition",
    "after_snapshot",
    "quorum",
]
