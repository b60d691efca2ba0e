"""Lists the known bugs and limitations of Docker that simswarm reproduces.

A missed deadline or the story names the quirk that caused it, and `tests/oracles/` tolerates all.
"""

from enum import Enum


class Quirk(Enum):
    """A surprising, but known behavior of Docker. The value is (effect, source)."""

    def __init__(self, effect: str, source: str) -> None:
        self.effect = effect
        self.source = source

    @property
    def label(self) -> str:
        """The quirk's human-readable name, as used in summaries and in the documentation."""
        return self.name.lower().replace("_", " ")

    # networks
    FALSE_TOMBSTONE = (
        "Before Engine 29.0, except in 25.0 since 25.0.13, a node that receives a peer's network "
        "leave event late also deletes the entries that the peer has written since it rejoined.",
        "libnetwork networkdb/networkdb.go (deleteNodeNetworkEntries); moby/moby#47728",
    )
    OLD_GOSSIP_NAME = (
        "A node drops a restarted peer if it receives the peer's old gossip name after the new "
        "name.",
        "libnetwork networkdb/nodemgmt.go (purgeReincarnation); moby/moby#53688",
    )
    SPLIT_GOSSIP = (
        "Two gossip groups never merge if neither considers a node of the other failed, and each "
        "node either has one of its bootstrap managers in its own group or can reach none of "
        "them.",
        "libnetwork networkdb/cluster.go (rejoinClusterBootStrap)",
    )
    MISSED_GOSSIP_KEYS = (
        "A node that has missed several rotations of the gossip keys installs only the newest key, "
        "and can't gossip until the next rotation.",
        "libnetwork agent.go (handleKeyChange); moby/swarmkit#1954",
    )
    UNBOUND_TASK = (
        "A task that is updated while it waits for its health check never gets DNS records or "
        "requests.",
        "moby daemon/cluster/executor/container/controller.go (Start); moby/moby#35508",
    )
    SHARED_VIRTUAL_IP = (
        "Before Engine 29.7, if two load balancers on a node share a virtual IP, as after a change "
        "of published ports, only the first gets backends. If they share a port, only the last "
        "gets requests.",
        "libnetwork service_linux.go (addLBBackend, configureFWMark); moby/moby#41364",
    )
    CHANGED_SERVICE_NAMES = (
        "A node takes a service's virtual IP and DNS names from the first task that it adds, but "
        "deletes only those of the last task that it removes.",
        "libnetwork service_common.go (addServiceBinding, rmServiceBinding); fixed for aliases in "
        "Engine 29.5",
    )
    OLD_BALANCER_ADDRESS = (
        "A node keeps its old address on a network if the managers detach and reattach it while "
        "it still has a container on that network.",
        "moby daemon/cluster/executor/container/executor.go (Configure)",
    )
    ADDRESS_CLAIMED_TWICE = (
        "A node that was removed, or is disconnected from the managers, keeps announcing its "
        "addresses. If they are reallocated, other nodes keep sending their packets to that node.",
        "libnetwork drivers/overlay/peerdb.go (peerAddOp; peerAdd in Engine 29)",
    )
    REUSED_TASK_ADDRESS = (
        "A task that reuses the address of a disabled task of its service keeps a load balancer "
        "weight of 0.",
        "libnetwork service_linux.go (addLBBackend)",
    )

    # operations
    RETURNING_MANAGER_DEPOSES_LEADER = (
        "A manager that is back from an outage gets no heartbeats until the leader's connection "
        "retries. If it campaigns in the meantime, its higher term deposes the leader.",
        "swarmkit manager/state/raft/transport/peer.go (sendProcessMessage)",
    )
    CHANGE_OF_MANAGERS_IS_FORGOTTEN = (
        "A manager that crashes between a demotion and the next write forgets that the demotion "
        "was committed. If it then needs the demoted manager's vote, no leader is ever elected "
        "again.",
        "etcd server/storage/wal/wal.go (Save), raft/node.go (MustSync)",
    )
    REMOVED_MANAGER_IS_NEVER_TOLD = (
        "A new manager that is demoted while it is offline, before it has received the log, stays "
        "down permanently. It never requests votes, and its agent connects only to the local "
        "manager.",
        "swarmkit manager/state/raft/raft.go (JoinAndStart), connectionbroker/broker.go (Select)",
    )
    OUTDATED_TASK_IS_FORGOTTEN = (
        "The scheduler stops retrying a pending task that fits on no node once its service has a "
        "newer spec.",
        "swarmkit manager/scheduler/scheduler.go (noSuitableNode)",
    )
    DELETED_GLOBAL_TASK_IS_NOT_REPLACED = (
        "A deleted task of a global service is replaced only when its service or node changes.",
        "swarmkit manager/orchestrator/global/global.go (Run)",
    )
    OLD_NETWORK_KEEPS_ITS_NAME = (
        "A task can't start while its node has a removed network of the same name.",
        "moby daemon/cluster/executor/container/controller.go (Start), adapter.go (createNetworks)",
    )
    VOLUME_NOT_PUBLISHED_AGAIN = (
        "A task waits indefinitely for a volume that was being unpublished from its node when the "
        "task was assigned.",
        "swarmkit manager/scheduler/scheduler.go (applySchedulingDecisions)",
    )
    UPDATE_AWAITS_LOST_TASK = (
        "An update waits indefinitely for a new task that was shut down or deleted before it ran.",
        "swarmkit manager/orchestrator/update/updater.go (updateTask)",
    )
    UPDATE_AWAITS_SILENT_TASKS = (
        "A stop-first update waits a minute for each old task whose termination is never reported.",
        "swarmkit manager/orchestrator/restart/restart.go (DelayStart)",
    )
    SAME_SPEC_KEEPS_THE_OLD_UPDATE = (
        "Submitting an identical spec starts no new update while the previous update waits for "
        "its tasks.",
        "swarmkit manager/orchestrator/update/updater.go (Supervisor.Update)",
    )
    NEW_PLACEMENT_HIDES_NEW_PORTS = (
        "A task keeps its old ports if an update changes both ports and placement, and the task's "
        "node still meets the constraints.",
        "swarmkit manager/orchestrator/task.go (IsTaskDirty)",
    )
    GLOBAL_UPDATE_WITHOUT_TASKS = (
        "An update or rollback of a global service may never finish if the service has no task on "
        "an active node.",
        "swarmkit manager/orchestrator/global/global.go (reconcileServices)",
    )
    ROLLBACK_OF_JOB_NEVER_ENDS = (
        "A job that is rolled back keeps the state rollback_started, because jobs have no updater.",
        "swarmkit manager/controlapi/service.go (UpdateService), manager/orchestrator/jobs",
    )
    JOBS_IGNORE_NODES = (
        "The job orchestrator ignores node events, so a task may stay on a node that is drained "
        "or down. A global job's task on a removed node is replaced by a task for the same node.",
        "swarmkit manager/orchestrator/jobs/orchestrator.go (handleEvent), global/reconciler.go "
        "(ReconcileService)",
    )
    SECOND_LEADERSHIP_DOUBLES_JOBS = (
        "A manager that becomes leader for the second time may create each task of a job twice.",
        "swarmkit manager/manager.go (becomeFollower); moby/moby#53632",
    )
    REMOVED_JOB_KEEPS_ITS_TASKS = (
        "Before Engine 23.0.2, the tasks of a removed job are never deleted.",
        "swarmkit manager/orchestrator/jobs/orchestrator.go (handleEvent); moby/swarmkit 75e563b4b",
    )

    # tasks and nodes
    FROZEN_MANAGER_TAKES_NODES_DOWN = (
        "A leader that resumes after a freeze marks the nodes down whose heartbeats it should have "
        "handled meanwhile, and replaces their tasks.",
        "swarmkit manager/dispatcher/dispatcher.go (markNodeNotReady), heartbeat/heartbeat.go",
    )
    FALSE_START = (
        "A container that exits with 0 before it is healthy is reported as running for a moment, "
        "so a start-first update may stop the healthy old task, and miss its rollback.",
        "moby daemon/cluster/executor/container/controller.go (Start); swarmkit "
        "manager/orchestrator/update/updater.go (updateTask)",
    )
    START_BEFORE_SECRETS = (
        "After a reboot, a node may start a task before it has received the task's secrets and "
        "configs again, so the task fails.",
        "swarmkit agent/worker.go (Init), agent/secrets/secrets.go",
    )
    CLEAN_STOP_COMPLETES_TASKS = (
        "After a clean restart of dockerd, a task on a network is complete if its container exited "
        "with 0, so the restart condition on-failure doesn't replace it.",
        "moby daemon/daemon.go (Shutdown), cluster/executor/container/controller.go (Remove)",
    )
    UNSTORED_TASK_STAYS_ACCEPTED = (
        "A task that its node couldn't store on a full disk stays accepted, even after space is "
        "freed, until the managers change the task or the node reboots.",
        "swarmkit agent/worker.go (reconcileTaskState, updateTaskStatus)",
    )
    RUNNING_BEFORE_HEALTHY = (
        "A task that is updated while it waits for its health check is reported running at once.",
        "swarmkit agent/task.go (run); moby/moby#35508",
    )
    UNHEALTHY_GOES_UNNOTICED = (
        "A container that becomes unhealthy within a second after an update of its task keeps "
        "running.",
        "swarmkit agent/task.go (run); moby daemon/cluster/executor/container/controller.go (Wait)",
    )
    GENERIC_RESOURCES_ARE_REJECTED = (
        "Before Engine 25.0.3, updating a node may cause its tasks with generic resources to be "
        "rejected.",
        "swarmkit manager/orchestrator/constraintenforcer; moby/swarmkit 770a4d305, d67eec88a",
    )
    PENDING_TASKS_DISPLACE_OTHERS = (
        "A task may be rejected because the reservations of a pending global task are counted "
        "against its node's capacity.",
        "swarmkit manager/orchestrator/constraintenforcer (rejectNoncompliantTasks)",
    )
    ENDED_TASKS_KEEP_RESERVATIONS = (
        "Before Engine 29.6, a task may be rejected because terminated tasks that weren't shut "
        "down, such as those of a job, still count against its node's capacity. A job's completed "
        "tasks can be rejected too, and then all run again at once.",
        "swarmkit manager/orchestrator/constraintenforcer; moby/swarmkit 4e661c892",
    )

    # updates and work
    TASK_IS_REJECTED_AGAIN = (
        "Before Engine 29.6, a rejected task that still waits for its restart is rejected and "
        "written again at every change of its unsuitable node.",
        "swarmkit manager/orchestrator/constraintenforcer (rejectNoncompliantTasks); moby/swarmkit "
        "4e661c892",
    )
    SECOND_UPDATE_STOPS_OLD_TASK = (
        "If a failed or interrupted start-first update leaves both an old and a new task in a "
        "slot, the next update shuts the old task down even if the new task isn't running.",
        "swarmkit manager/orchestrator/update/updater.go (worker, useExistingTask)",
    )
