"""Names the quirks of Docker because of which a swarm may miss an outcome."""

from enum import Enum


class Quirk(Enum):
    """A way in which real swarms fall short. Its value is a sentence and the source."""

    def __init__(self, effect: str, source: str) -> None:
        self.effect, self.source = effect, source

    @property
    def label(self) -> str:
        """Its name in summaries and documents."""
        return self.name.lower().replace("_", " ")

    # networks
    FALSE_TOMBSTONE = (
        "A node that hears late of another one leaving a network also deletes the entries that "
        "this one has written since it came back.",
        "libnetwork networkdb/networkdb.go (deleteNodeNetworkEntries); moby/moby#47728, fixed in "
        "Engine 25.0.13 and 29.0",
    )
    OLD_GOSSIP_NAME = (
        "A node that hears a restarted node's old name after its new one drops that node.",
        "libnetwork networkdb/nodemgmt.go (purgeReincarnation); moby/moby#53688",
    )
    SPLIT_GOSSIP = (
        "Two gossip groups stay apart if neither takes a node of the other for failed, and each "
        "node either has one of the managers that it first joined in its group, or reaches none.",
        "libnetwork networkdb/cluster.go (rejoinClusterBootStrap)",
    )
    MISSED_GOSSIP_KEYS = (
        "A node that has missed several rotations of the gossip keys installs only the newest key, "
        "and can't gossip until the next rotation.",
        "libnetwork agent.go (handleKeyChange); moby/swarmkit#1954",
    )
    UNBOUND_TASK = (
        "A task that is updated while it waits for its health check never gets names or requests.",
        "moby daemon/cluster/executor/container/controller.go (Start); moby/moby#35508",
    )
    SHARED_VIRTUAL_IP = (
        "Of two load balancers on a node with one virtual IP, as after a change of published "
        "ports, only the first gets tasks. Of two with one port, only the last gets requests.",
        "libnetwork service_linux.go (addLBBackend, configureFWMark); moby/moby#41364, fixed for "
        "virtual IPs in Engine 29.7",
    )
    CHANGED_SERVICE_NAMES = (
        "A service's virtual IP and its names on a node are those of the first task there, and "
        "only those of the last task are removed.",
        "libnetwork service_common.go (addServiceBinding, rmServiceBinding); fixed for aliases in "
        "Engine 29.5",
    )
    OLD_BALANCER_ADDRESS = (
        "A node keeps its old address on a network if the managers take it off the network and "
        "attach it again while one of its containers is still there.",
        "moby daemon/cluster/executor/container/executor.go (Configure)",
    )
    ADDRESS_CLAIMED_TWICE = (
        "A node that was removed, or hears no manager, goes on announcing its addresses. If they "
        "are given out again, other nodes keep sending packets for them to it.",
        "libnetwork drivers/overlay/peerdb.go (peerAddOp; peerAdd in Engine 29)",
    )
    REUSED_TASK_ADDRESS = (
        "A task that gets the address of a disabled task of its service keeps the weight 0.",
        "libnetwork service_linux.go (addLBBackend)",
    )

    # operations
    CHANGE_OF_MANAGERS_IS_FORGOTTEN = (
        "A manager that crashes before the next write after a demotion forgets that it was "
        "committed. If it then needs the demoted one's vote, there is never a leader again.",
        "etcd server/storage/wal/wal.go (Save), raft/node.go (MustSync)",
    )
    REMOVED_MANAGER_IS_NEVER_TOLD = (
        "A new manager that is demoted while it is away, and before it has got the log, stays down "
        "for ever. It asks nobody for a vote, and its agent talks only to itself.",
        "swarmkit manager/state/raft/raft.go (JoinAndStart), connectionbroker/broker.go (Select)",
    )
    OUTDATED_TASK_IS_FORGOTTEN = (
        "The scheduler forgets a pending task that fits nowhere once its service has a newer spec.",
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
        "A task waits for ever for a volume that was just being unpublished from its node.",
        "swarmkit manager/scheduler/scheduler.go (applySchedulingDecisions)",
    )
    UPDATE_AWAITS_LOST_TASK = (
        "An update waits for ever for a new task that was given up or deleted before it ran.",
        "swarmkit manager/orchestrator/update/updater.go (updateTask)",
    )
    UPDATE_AWAITS_SILENT_TASKS = (
        "A stop-first update waits a minute for each old task whose end no node reports.",
        "swarmkit manager/orchestrator/restart/restart.go (DelayStart)",
    )
    SAME_SPEC_KEEPS_THE_OLD_UPDATE = (
        "A change to an equal spec starts no update while the last one waits for its tasks.",
        "swarmkit manager/orchestrator/update/updater.go (Supervisor.Update)",
    )
    NEW_PLACEMENT_HIDES_NEW_PORTS = (
        "A task keeps its old ports if the placement changes with them and its node still suits.",
        "swarmkit manager/orchestrator/task.go (IsTaskDirty)",
    )
    GLOBAL_UPDATE_WITHOUT_TASKS = (
        "An update or rollback of a global service may not end if no active node has a task of it.",
        "swarmkit manager/orchestrator/global/global.go (reconcileServices)",
    )
    ROLLBACK_OF_JOB_NEVER_ENDS = (
        "A job that is rolled back keeps the state rollback_started, because jobs have no updater.",
        "swarmkit manager/controlapi/service.go (UpdateService), manager/orchestrator/jobs",
    )
    JOBS_IGNORE_NODES = (
        "Jobs don't watch nodes, so a task may stay on one that is drained or down. A global job's "
        "task on a removed node is replaced by one for the same node.",
        "swarmkit manager/orchestrator/jobs/orchestrator.go (handleEvent), global/reconciler.go "
        "(ReconcileService)",
    )
    SECOND_LEADERSHIP_DOUBLES_JOBS = (
        "A manager that leads for the second time may create each task of a job twice.",
        "swarmkit manager/manager.go (becomeFollower); moby/moby#53632",
    )
    REMOVED_JOB_KEEPS_ITS_TASKS = (
        "Before Engine 23.0.2, the tasks of a removed job stay.",
        "swarmkit manager/orchestrator/jobs/orchestrator.go (handleEvent); moby/swarmkit 75e563b4b",
    )

    # tasks and nodes
    START_BEFORE_SECRETS = (
        "After a boot, a node may start a task before it has its secrets and configs again, and "
        "the task fails.",
        "swarmkit agent/worker.go (Init), agent/secrets/secrets.go",
    )
    RUNNING_BEFORE_HEALTHY = (
        "A task that is updated while it waits for its health check is reported running at once.",
        "swarmkit agent/task.go (run); moby/moby#35508",
    )
    UNHEALTHY_GOES_UNNOTICED = (
        "A container that turns unhealthy in the second after an update of its task keeps running.",
        "swarmkit agent/task.go (run); moby daemon/cluster/executor/container/controller.go (Wait)",
    )
    GENERIC_RESOURCES_ARE_REJECTED = (
        "Before Engine 25.0.3, a change of a node may reject a task with generic resources there.",
        "swarmkit manager/orchestrator/constraintenforcer; moby/swarmkit 770a4d305, d67eec88a",
    )
    PENDING_TASKS_DISPLACE_OTHERS = (
        "A task may be rejected if it doesn't fit beside a global service's task that waits for "
        "room.",
        "swarmkit manager/orchestrator/constraintenforcer (rejectNoncompliantTasks)",
    )
    ENDED_TASKS_KEEP_RESERVATIONS = (
        "Before Engine 29.6, a task may be rejected if it doesn't fit beside tasks that have ended "
        "but weren't shut down, such as those of a job.",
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
        "An update that finds an up-to-date task beside the old one, as a failed or interrupted "
        "start-first update leaves it, shuts the old one down even if the other doesn't run.",
        "swarmkit manager/orchestrator/update/updater.go (worker, useExistingTask)",
    )
