"""Lists the variables of conditions, each with an example and its meaning.

    services.NAME.running    tasks['web.1'].state    nodes.NAME.tasks    flows.NAME.requests
    events.ID.error    raft.leader    time

The runner fills the tree; a condition's names are checked against it when the file is read.

Invariant: the names below `services`, `tasks`, `nodes`, `flows` and `events` come from the
scenario; everything else is listed here.
"""

from __future__ import annotations

from simswarm.swarm.base.values import Value


class Variable(Value, frozen=True):
    """A value at the end of a path. `example` has the type that the runner supplies."""

    example: bool | int | float | str
    meaning: str


SERVICE: dict[str, Variable] = {
    "running": Variable(6, "tasks that run, by what the managers know"),
    "healthy": Variable(6, "tasks whose container runs and is healthy, by what the engines know"),
    "desired": Variable(6, "tasks there should be; of a job: that should complete"),
    "completed": Variable(0, "of a job: tasks of this iteration that are complete"),
    "tasks": Variable(6, "tasks that have not ended"),
    "pending": Variable(0, "tasks that wait for a node"),
    "failed": Variable(0, "tasks in the history that failed or were rejected"),
    "last_error": Variable("", "error of the newest task that has one"),
    "updating": Variable(False, "an update or a rollback is in progress"),
    "update_state": Variable("completed", "state of the last update; empty without one"),
    "update_message": Variable("", "text of the last update"),
    "image": Variable("shop/web:1", "image of the current spec, without its digest"),
    "digest": Variable("", "the digest that the current spec pins; empty if it has none"),
    "versions": Variable(1, "different images that its containers run, by what the engines know"),
    "max_per_zone": Variable(2, "running tasks in the zone that has most"),
    "min_per_zone": Variable(2, "running tasks in the zone that has fewest"),
    "max_per_node": Variable(1, "running tasks on the node that has most"),
    "min_per_node": Variable(0, "running tasks on the node that has fewest, of those that are up"),
    "failed_requests": Variable(0, "requests of `traffic` that have failed so far"),
    "broken_connections": Variable(0, "kept connections of `traffic` that have broken so far"),
}
"""`services.NAME.…`; and `images.IMAGE`: running tasks by image."""
IMAGES = "images"

TASK: dict[str, Variable] = {
    "state": Variable("running", "its state, by what the managers know"),
    "desired_state": Variable("running", "the state that the managers want"),
    "error": Variable("", "its error; empty without one"),
    "node": Variable("w1", "its node; empty while it has none"),
}
"""`tasks['web.1'].…`: the newest task of a slot; `tasks['agent.w1']` for a global service."""

FLOW: dict[str, Variable] = {
    "requests": Variable(100, "requests sent so far"),
    "failed_requests": Variable(0, "requests that have failed so far"),
    "broken_connections": Variable(0, "kept connections that have broken so far"),
    "last_error": Variable("", "error of the request that ended last; empty if it succeeded"),
}
"""`flows.NAME.…`; and `errors.ERROR`: failed requests by error."""
ERRORS = "errors"

NODE: dict[str, Variable] = {
    "role": Variable("manager", "manager or worker"),
    "status": Variable("ready", "ready, down, disconnected or unknown, by what the managers know"),
    "availability": Variable("active", "active, pause or drain"),
    "tasks": Variable(2, "tasks assigned to it that have not ended"),
    "up": Variable(True, "its process runs"),
    "leader": Variable(False, "it leads"),
    "gossip_members": Variable(6, "nodes in its gossip group, with itself"),
    "gossip_mismatch": Variable("", "a difference between its tables and the running containers"),
    "gossip_false_tombstones": Variable(0, "entries that it alone takes for deleted (moby#47728)"),
    "gossip_deaths": Variable(0, "times that another node's gossip took it for dead"),
}
"""`nodes.NAME.…`; and `last_command`: the last docker command that was sent to it; and
`resolves.NAME`: the addresses of a name in its DNS."""
LAST_COMMAND = "last_command"
RESOLVES = "resolves"

COMMAND: dict[str, Variable] = {
    "command": Variable("service scale web=2", "the command line"),
    "output": Variable("web scaled to 2", "what it printed"),
    "error": Variable("", "what it complained; empty if it succeeded"),
}
"""`nodes.NAME.last_command.…`, and `events.ID.…`: the last command of an event."""

RAFT: dict[str, Variable] = {
    "leader": Variable("m1", "name of the leader of the highest term; empty without one"),
    "term": Variable(2, "the highest term"),
    "members": Variable(3, "number of managers in the member list"),
    "members_reachable": Variable(3, "members that are up and can talk to a quorum"),
    "leaders_in_same_term": Variable(1, "most leaders that any term has had"),
    "leader_changes": Variable(0, "elections won since the swarm is up"),
    "snapshots": Variable(0, "snapshots that managers have made or received since the swarm is up"),
}

TIME = Variable(30.5, "seconds since the swarm is up, or with `begin` has converged")
