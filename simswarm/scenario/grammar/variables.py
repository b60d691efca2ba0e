"""Defines the variables available in conditions, each with an example value and a description.

    services.NAME.running    tasks['web.1'].state    nodes.NAME.tasks    flows.NAME.requests
    events.ID.error    raft.leader    time

The runner supplies the values. A condition's names are checked against these definitions when the
scenario is loaded.

Invariant: the names below `services`, `tasks`, `nodes`, `flows` and `events` come from the
scenario; everything else is listed here.
"""

from __future__ import annotations

from simswarm.swarm.base.values import Value


class Variable(Value, frozen=True):
    """A variable available in conditions. `example` has the type that the runner supplies."""

    example: bool | int | float | str
    meaning: str


SERVICE: dict[str, Variable] = {
    "running": Variable(6, "number of running tasks, according to the managers"),
    "healthy": Variable(6, "tasks whose container runs and is healthy, according to the engines"),
    "desired": Variable(6, "desired tasks; for a job, the required completions"),
    "completed": Variable(0, "for a job, the completed tasks of this iteration"),
    "tasks": Variable(6, "tasks that have not ended"),
    "pending": Variable(0, "number of tasks waiting to be scheduled"),
    "failed": Variable(0, "tasks in the history that failed or were rejected"),
    "killed": Variable(0, "containers that have exited with 137 (SIGKILL) so far"),
    "last_error": Variable("", "error message of the newest task with an error"),
    "updating": Variable(False, "an update or a rollback is in progress"),
    "update_state": Variable("completed", "state of the last update; empty if there is none"),
    "update_message": Variable("", "status message of the last update"),
    "image": Variable("shop/web:1", "image of the current spec, without its digest"),
    "digest": Variable("", "the digest that the current spec pins; empty if it has none"),
    "versions": Variable(
        1, "distinct images that the service's containers run, according to the engines"
    ),
    "max_per_zone": Variable(2, "highest number of running tasks in any zone"),
    "min_per_zone": Variable(2, "lowest number of running tasks in any zone"),
    "max_per_node": Variable(1, "highest number of running tasks on any node"),
    "min_per_node": Variable(0, "lowest number of running tasks on any node that is up"),
    "failed_requests": Variable(0, "requests of `traffic` that have failed so far"),
    "broken_connections": Variable(0, "persistent connections of `traffic` broken so far"),
}
"""The variables under `services.NAME`. In addition, `images.IMAGE` counts running tasks by image,
and `secrets.FILE` names the secret that the current spec provides as that file.
"""
IMAGES = "images"
SECRETS = "secrets"

TASK: dict[str, Variable] = {
    "state": Variable("running", "the task's state, according to the managers"),
    "desired_state": Variable("running", "the task's desired state"),
    "error": Variable("", "the task's error message; empty if there is none"),
    "node": Variable("w1", "the task's node; empty until the task is assigned"),
}
"""The condition variables that describe the newest task in a service's slot.

The task is addressed as `tasks['web.1']`, or as `tasks['agent.w1']` for a global service.
"""

FLOW: dict[str, Variable] = {
    "requests": Variable(100, "requests sent so far"),
    "failed_requests": Variable(0, "requests that have failed so far"),
    "broken_connections": Variable(0, "persistent connections that have broken so far"),
    "last_error": Variable("", "error of the request that ended last; empty if it succeeded"),
    "last_service": Variable("", "service that sent the last response, behind the proxy if any"),
}
"""The variables under `flows.NAME`. In addition, `errors.ERROR` counts failed requests by error."""
ERRORS = "errors"

NODE: dict[str, Variable] = {
    "role": Variable("manager", "manager or worker"),
    "status": Variable("ready", "ready, down, disconnected or unknown, according to the managers"),
    "availability": Variable("active", "active, pause or drain"),
    "tasks": Variable(2, "unfinished tasks that are assigned to the node"),
    "up": Variable(True, "the node's dockerd is running"),
    "leader": Variable(False, "the node considers itself the Raft leader"),
    "gossip_members": Variable(6, "size of the node's gossip group, including the node itself"),
    "gossip_mismatch": Variable("", "the node's gossip tables differ from the running containers"),
    "gossip_false_tombstones": Variable(
        0, "entries that only this node considers deleted (moby#47728)"
    ),
    "gossip_deaths": Variable(
        0, "number of times that other nodes' gossip declared this node dead"
    ),
}
"""The variables under `nodes.NAME`. In addition, `last_command` is the last docker command sent to
the node, and `resolves.NAME` lists the addresses that its DNS returns for a name.
"""
LAST_COMMAND = "last_command"
RESOLVES = "resolves"

COMMAND: dict[str, Variable] = {
    "command": Variable("service scale web=2", "the command line"),
    "output": Variable("web scaled to 2", "its standard output"),
    "error": Variable("", "the command's error message; empty on success"),
}
"""The variables of the last docker command, under `nodes.NAME.last_command` and `events.ID`."""

RAFT: dict[str, Variable] = {
    "leader": Variable("m1", "name of the leader of the highest term; empty if there is none"),
    "term": Variable(2, "the highest term"),
    "members": Variable(3, "number of managers in the member list"),
    "members_reachable": Variable(3, "members that are up and can talk to a quorum"),
    "leaders_in_same_term": Variable(1, "maximum number of leaders in any one term"),
    "leader_changes": Variable(0, "number of elections won since the swarm started"),
    "snapshots": Variable(0, "snapshots that managers made or received since the swarm started"),
}

TIME = Variable(30.5, "seconds since the swarm was formed or, with `begin`, converged")
