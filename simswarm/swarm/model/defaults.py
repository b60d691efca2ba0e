"""Swarm's default values, each with its source. Durations are in nanoseconds.

`SK` stands for moby/swarmkit, `MB` for moby/moby.
"""

from __future__ import annotations

from simswarm.swarm.base.time import HOUR, MILLISECOND, MINUTE, SECOND, Duration
from simswarm.swarm.model.versions import Rules

# Raft: SK manager/state/raft/raft.go (NewNode, DefaultNodeConfig, DefaultRaftConfig,
# lostQuorumTimeout); MAX_PROPOSAL_BYTES: manager/state/store/memory.go (MaxTransactionBytes)
RAFT_TICK: Duration = 1 * SECOND
HEARTBEAT_TICKS = 1
ELECTION_TICKS = 10
MAX_PROPOSAL_BYTES = 1_572_864
SNAPSHOT_INTERVAL = 10_000
LOG_ENTRIES_FOR_SLOW_FOLLOWERS = 500
WAL_SEGMENT_BYTES = 1 << 20
"""The size at which a new WAL segment is started. This is simswarm's value; etcd uses 64 MB."""
LOST_QUORUM_TICKS = 10
"""The number of ticks without a leader after which API calls are refused."""
SEND_TIMEOUT: Duration = 2 * SECOND
"""The timeout for sending one Raft message and receiving its response.

Source: SK manager/state/raft/raft.go NewNode.
"""
SNAPSHOT_PIECE_BYTES = 4 << 20
"""The size of a snapshot chunk. SK manager/state/raft/transport/peer.go GRPCMaxMsgSize."""

# Store: SK manager/state/store/memory.go
MAX_CHANGES_PER_TRANSACTION = 200
WEDGE_TIMEOUT: Duration = 30 * SECOND
WEDGED_HANDOVER_PERIOD: Duration = 1 * MINUTE
"""The minimum interval between leadership transfers caused by a deadlocked (wedged) store.

Source: SK manager/state/raft/raft.go Run.
"""

# Dispatcher: SK manager/dispatcher/dispatcher.go, nodes.go
HEARTBEAT_PERIOD: Duration = 5 * SECOND
HEARTBEAT_EPSILON: Duration = 500 * MILLISECOND
GRACE_MULTIPLIER = 3
UNKNOWN_GRACE_MULTIPLIER = 2 * GRACE_MULTIPLIER
REGISTRATION_LIMIT = 3
REGISTRATION_WINDOW: Duration = 8 * SECOND
STATUS_BATCH_INTERVAL: Duration = 100 * MILLISECOND
STATUS_BATCH_ITEMS = 10_000
ASSIGNMENT_BATCH_INTERVAL: Duration = 100 * MILLISECOND
ASSIGNMENT_BATCH_CHANGES = 100
ORPHAN_AFTER: Duration = 24 * HOUR

# Agent: SK agent/agent.go, agent/session.go, agent/task.go
SESSION_BACKOFF_INITIAL: Duration = 100 * MILLISECOND
SESSION_BACKOFF_MAX: Duration = 8 * SECOND
DISPATCHER_RPC_TIMEOUT: Duration = 5 * SECOND
TASK_RETRY_DELAY: Duration = 1 * SECOND
GOSSIP_CONVERGENCE: Duration = 2 * SECOND
"""The delay between removing a task from its service's DNS records and stopping its container.

Source: MB daemon/cluster/executor/container/controller.go.
"""

# Orchestration: SK manager/orchestrator/restart/restart.go, taskreaper/task_reaper.go,
# api/defaults/service.go; TASK_HISTORY_LIMIT: manager/manager.go
RESTART_DELAY: Duration = 5 * SECOND
OLD_TASK_TIMEOUT: Duration = 1 * MINUTE
TASK_HISTORY_LIMIT = 5
REAPER_BATCH_INTERVAL: Duration = 250 * MILLISECOND
REAPER_MAX_DIRTY = 1000
UPDATE_MONITOR: Duration = 5 * SECOND
"""The time for which a rolling update monitors each new task for failure."""
STOP_GRACE: Duration = 10 * SECOND

# Scheduler: SK manager/scheduler/scheduler.go
SCHEDULER_DEBOUNCE: Duration = 50 * MILLISECOND
SCHEDULER_MAX_LATENCY: Duration = 1 * SECOND

# Networks: SK manager/controlapi/cluster.go; libnetwork ipamutils
ADDRESS_POOL = "10.0.0.0/8"
SUBNET_SIZE = 24

# Engine: the plugins that a node of Docker 20.10.24 reports; recorded
_ENGINE_PLUGINS: tuple[tuple[str, str], ...] = (
    *(
        ("Log", name)
        for name in (
            "awslogs", "fluentd", "gcplogs", "gelf", "journald",
            "json-file", "local", "logentries", "splunk", "syslog",
        )
    ),
    *(("Network", name) for name in ("bridge", "host", "ipvlan", "macvlan", "null", "overlay")),
    ("Volume", "local"),
)  # fmt: skip

# Client calls: MB daemon/cluster/cluster.go (swarmRequestTimeout); recorded on 20.10.24
CALL_TIMEOUT: Duration = 20 * SECOND

assert HEARTBEAT_TICKS < ELECTION_TICKS
assert HEARTBEAT_EPSILON < HEARTBEAT_PERIOD


def list_builtin_plugins(rules: Rules) -> tuple[tuple[str, str], ...]:
    """Return the type and name of each plugin that is built into an engine."""
    removed = ("Log", "logentries") if rules.logentries_is_removed else None
    return tuple(plugin for plugin in _ENGINE_PLUGINS if plugin != removed)
