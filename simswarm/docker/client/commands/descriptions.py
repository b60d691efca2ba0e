"""Contains the texts that `--help` prints for the client's commands and flags.

They are kept apart from the definitions because many commands and flags are generated from shared
tables.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.docker.client.command import Group, Syntax
from simswarm.docker.flags import FILTER, FORMAT

_GROUPS = {
    "": "The Docker client of a simulated swarm",
    "config": "Manage the configuration files of services",
    "container": "Manage the containers of a node",
    "image": "Manage the images of a node",
    "network": "Manage networks",
    "node": "Manage the members of the swarm",
    "secret": "Manage the secrets of services",
    "service": "Manage services",
    "stack": "Manage groups of services that a stack file describes",
    "swarm": "Create, join and configure a swarm",
    "system": "Show the state and the events of a node",
    "volume": "Manage volumes",
}
_EVENTS = "", "Print changes to the swarm as they happen"
_INFO = "", "Show the node's role in the swarm"
_PULL = "IMAGE", "Download an image to the node"
_REMOVE_IMAGES = "IMAGE [IMAGE...]", "Delete images from the node"
_TAG = "SOURCE_IMAGE TARGET_IMAGE", "Give an image another name"
_COMMANDS: Mapping[str, tuple[str, str]] = {
    "events": _EVENTS,
    "info": _INFO,
    "pull": _PULL,
    "rmi": _REMOVE_IMAGES,
    "tag": _TAG,
    "config create": ("NAME FILE|-", "Store a file or standard input as a config"),
    "config inspect": ("CONFIG [CONFIG...]", "Show the details of configs"),
    "config ls": ("", "List configs"),
    "config rm": ("CONFIG [CONFIG...]", "Delete configs that no service uses"),
    "image prune": ("", "Delete the images that no container uses"),
    "image pull": _PULL,
    "image rm": _REMOVE_IMAGES,
    "image tag": _TAG,
    "network connect": ("NETWORK CONTAINER", "Add a container to a network"),
    "network create": ("NAME", "Create a network"),
    "network disconnect": ("NETWORK CONTAINER", "Take a container out of a network"),
    "network inspect": ("NETWORK [NETWORK...]", "Show the details of networks"),
    "network ls": ("", "List networks"),
    "network prune": ("", "Delete the networks that nothing uses"),
    "network rm": ("NETWORK [NETWORK...]", "Delete networks"),
    "node demote": ("NODE [NODE...]", "Turn managers into workers"),
    "node inspect": ("self|NODE [NODE...]", "Show the details of nodes"),
    "node ls": ("", "List the nodes of the swarm"),
    "node promote": ("NODE [NODE...]", "Turn workers into managers"),
    "node ps": ("[NODE...]", "List the tasks of nodes, by default of this node"),
    "node rm": ("NODE [NODE...]", "Delete nodes from the swarm"),
    "node update": ("NODE", "Change the availability, role or labels of a node"),
    "secret create": ("NAME [FILE|-]", "Store a file or standard input as a secret"),
    "secret inspect": ("SECRET [SECRET...]", "Show the details of secrets, without their content"),
    "secret ls": ("", "List secrets"),
    "secret rm": ("SECRET [SECRET...]", "Delete secrets that no service uses"),
    "service create": ("IMAGE [COMMAND] [ARG...]", "Create a service"),
    "service inspect": ("SERVICE [SERVICE...]", "Show the details of services"),
    "service logs": ("SERVICE|TASK", "Print the output of a service or a task"),
    "service ls": ("", "List services"),
    "service ps": ("SERVICE [SERVICE...]", "List the tasks of services"),
    "service rm": ("SERVICE [SERVICE...]", "Delete services and their tasks"),
    "service rollback": ("SERVICE", "Return a service to its previous settings"),
    "service scale": ("SERVICE=REPLICAS [SERVICE=REPLICAS...]", "Set the number of replicas"),
    "service update": ("SERVICE", "Change a service, and replace its tasks if necessary"),
    "stack config": ("", "Print stack files after merging them and inserting variables"),
    "stack deploy": ("STACK", "Create or update the services of a stack file"),
    "stack ls": ("", "List stacks"),
    "stack ps": ("STACK", "List the tasks of a stack"),
    "stack rm": ("STACK [STACK...]", "Delete stacks"),
    "stack services": ("STACK", "List the services of a stack"),
    "swarm ca": ("", "Print or replace the root certificate"),
    "swarm init": ("", "Create a swarm with this node as its first manager"),
    "swarm join": ("HOST:PORT", "Join a swarm through one of its managers"),
    "swarm join-token": ("(worker|manager)", "Print or replace the token for joining"),
    "swarm leave": ("", "Take this node out of the swarm"),
    "swarm unlock": ("", "Unlock a restarted manager with the key on standard input"),
    "swarm unlock-key": ("", "Print or replace the key that unlocks managers"),
    "swarm update": ("", "Change the settings of the swarm"),
    "system events": _EVENTS,
    "system info": _INFO,
    "volume create": ("[NAME]", "Create a volume"),
    "volume inspect": ("VOLUME [VOLUME...]", "Show the details of volumes"),
    "volume ls": ("", "List volumes"),
    "volume rm": ("VOLUME [VOLUME...]", "Delete volumes"),
    "volume update": ("VOLUME", "Change the availability of a cluster volume"),
}
"""The operands and the summary of each command."""

_SERVICE_LISTS = {
    "config": "a config, as a file in the containers",
    "constraint": "a rule that nodes must satisfy, such as node.role==worker",
    "container-label": "a label of the containers",
    "dns": "a DNS server",
    "dns-option": "a DNS resolver option",
    "dns-search": "a DNS search domain",
    "env": "an environment variable",
    "generic-resource": "a reservation of a custom resource",
    "group": "a supplementary user group",
    "host": "an entry of /etc/hosts",
    "label": "a label of the service",
    "mount": "a volume, bind or tmpfs mount",
    "network": "a network",
    "placement-pref": "a preference, such as spread=node.labels.zone",
    "publish": "a published port, such as 8080:80",
    "secret": "a secret, as a file in /run/secrets",
    "sysctl": "a kernel parameter",
    "ulimit": "a process limit",
}
_POLICY = {
    "delay": "Pause between the batches of {}",
    "failure-action": "Reaction to a failure during {}",
    "max-failure-ratio": "Fraction of tasks that may fail during {}",
    "monitor": "Time for which each new task is watched during {}",
    "order": "Order during {}: stop-first or start-first",
    "parallelism": "Tasks per batch of {} (0 for all)",
}
_FLAGS: Mapping[str, Mapping[str, str]] = {
    "": {
        "availability": "Whether tasks may use it: active, pause or drain",
        "filter": FILTER.help,
        "format": FORMAT.help,
        "label": "Add a label",
        "no-resolve": "Print IDs instead of names",
        "no-trunc": "Print long values in full",
        "since": "Start at this timestamp, or this long ago",
        "template-driver": "Expand the content as a template (golang)",
        "until": "End at this timestamp, or this long ago",
        "with-registry-auth": "Pass registry credentials to the nodes",
    },
    "image": {"all": "Also delete images that have a tag"},
    "network": {
        "alias": "Add a name for the container",
        "attachable": "Allow standalone containers on the network",
        "aux-address": "Reserve an address",
        "config-from": "Copy the settings of a config-only network",
        "config-only": "Store settings only, for use with --config-from",
        "driver": "Network driver, such as overlay or bridge",
        "driver-opt": "Add an option for the network driver",
        "gateway": "Gateway address of a subnet",
        "ingress": "Use the network for the routing mesh",
        "internal": "Block traffic to the outside",
        "ip": "IPv4 address of the container",
        "ip-range": "Part of a subnet from which addresses are assigned",
        "ip6": "IPv6 address of the container",
        "ipam-driver": "Driver that assigns addresses",
        "ipam-opt": "Add an option for the driver that assigns addresses",
        "ipv4": "Assign IPv4 addresses",
        "ipv6": "Assign IPv6 addresses",
        "link": "Add a link to another container",
        "link-local-ip": "Add a link-local address",
        "opt": "Add an option for the network driver",
        "scope": "Extent of the network: local or swarm",
        "subnet": "Subnet, such as 10.1.0.0/24",
        "verbose": "Include services and their tasks",
    },
    "node": {
        "label-add": "Add or change a label",
        "label-rm": "Remove a label",
        "role": "Role of the node: worker or manager",
    },
    "secret": {"driver": "Plugin that provides the content"},
    "service": {
        **{
            f"{name}{suffix}": f"{verb} {item}"
            for name, item in _SERVICE_LISTS.items()
            for suffix, verb in (("", "Add"), ("-add", "Add"), ("-rm", "Remove"))
        },
        **{f"update-{name}": text.format("an update") for name, text in _POLICY.items()},
        **{f"rollback-{name}": text.format("a rollback") for name, text in _POLICY.items()},
        "args": "Arguments of the containers' command",
        "cap-add": "Grant a Linux capability",
        "cap-drop": "Withdraw a Linux capability",
        "credential-spec": "Credentials of a Windows service account",
        "details": "Include the attributes of each line",
        "endpoint-mode": "Service discovery: vip or dnsrr",
        "entrypoint": "Program to run instead of the image's",
        "env-file": "Add the environment variables in a file",
        "follow": "Keep printing new lines",
        "force": "Replace the tasks even if nothing has changed",
        "health-cmd": "Command that checks the health of a container",
        "health-interval": "Time between health checks",
        "health-retries": "Failed checks in a row that make a container unhealthy",
        "health-start-interval": "Time between health checks in the start period",
        "health-start-period": "Time after the start in which failed checks don't count",
        "health-timeout": "Time limit of one health check",
        "hostname": "Host name of the containers",
        "image": "Image of the containers",
        "init": "Run an init process in each container",
        "isolation": "Isolation technology of the containers",
        "limit-cpu": "Most CPUs that a task may use",
        "limit-memory": "Most memory that a task may use",
        "limit-pids": "Most processes that a task may run",
        "log-driver": "Logging driver",
        "log-opt": "Add an option for the logging driver",
        "max-concurrent": "Most tasks of a job that run at the same time",
        "mode": "replicated, global, replicated-job or global-job",
        "name": "Name of the service",
        "no-healthcheck": "Turn off the image's health check",
        "no-resolve-image": "Don't pin the image to its current digest",
        "no-task-ids": "Omit the task IDs",
        "oom-score-adj": "Bias of the out-of-memory killer (-1000 to 1000)",
        "raw": "Omit the prefix of each line",
        "read-only": "Make the root file system read-only",
        "replicas": "Number of tasks",
        "replicas-max-per-node": "Most tasks on one node (0 for no limit)",
        "reserve-cpu": "CPUs to set aside for each task",
        "reserve-memory": "Memory to set aside for each task",
        "restart-condition": "When to replace a task that ends: none, on-failure or any",
        "restart-delay": "Pause before a task is replaced",
        "restart-max-attempts": "Most replacements of a task",
        "restart-window": "Period in which replacements are counted",
        "rollback": "Return to the previous settings",
        "stop-grace-period": "Time between the stop signal and SIGKILL",
        "stop-signal": "Signal that stops a container",
        "tail": "Print only this many of the last lines of each task",
        "timestamps": "Print the time of each line",
        "tty": "Give each container a terminal",
        "user": "User that runs the command",
        "workdir": "Working directory of the command",
    },
    "stack": {
        "compose-file": "Stack file, or - for standard input; later files override earlier ones",
        "orchestrator": "Orchestrator; only swarm is supported",
        "prune": "Delete the services that are no longer in the file",
        "resolve-image": "When to pin images to digests: always, changed or never",
        "skip-interpolation": "Leave variables as they are",
    },
    "swarm": {
        "advertise-addr": "Address or interface at which other nodes reach this node",
        "autolock": "Require a key to restart a manager",
        "ca-cert": "File with the new root certificate",
        "ca-key": "File with the key of the new root certificate",
        "cert-expiry": "Lifetime of node certificates",
        "data-path-addr": "Address or interface for the traffic of containers",
        "data-path-port": "UDP port for the traffic of containers",
        "default-addr-pool": "Subnets from which overlay networks are allocated",
        "default-addr-pool-mask-length": "Prefix length of each overlay network",
        "dispatcher-heartbeat": "Time between the heartbeats of a node",
        "external-ca": "Service that signs certificates",
        "force-new-cluster": "Recover from a lost quorum, with this node as the only manager",
        "listen-addr": "Address or interface on which to listen",
        "max-snapshots": "Number of old Raft snapshots to keep",
        "rotate": "Replace it with a new one",
        "snapshot-interval": "Raft log entries between snapshots",
        "task-history-limit": "Number of tasks to keep for each replica",
        "token": "Token from `docker swarm join-token`",
    },
    "volume": {
        "cluster": "List only cluster volumes",
        "driver": "Volume driver",
        "group": "Group of a cluster volume",
        "limit-bytes": "Largest size of a cluster volume",
        "name": "Name of the volume",
        "opt": "Add an option for the volume driver",
        "required-bytes": "Smallest size of a cluster volume",
        "scope": "Nodes that may use a cluster volume at once: single or multi",
        "secret": "Pass a secret to the storage plugin",
        "sharing": "Sharing of a cluster volume: none, readonly, onewriter or all",
        "type": "Access to a cluster volume: mount or block",
    },
}
"""The description of each flag, by command group. Those of `""` apply to all groups."""


def add_descriptions(group: Group) -> Group:
    """Return a copy of a group with the help texts of its commands and their flags."""
    flag_texts = {**_FLAGS[""], **_FLAGS.get(group.name, {})}

    def describe(name: str, syntax: Syntax) -> Syntax:
        operands, summary = _COMMANDS[f"{group.name} {name}".strip()]
        flags = (
            flag._replace(help=flag_texts.get(flag.name, flag.help))
            for flag in syntax.flags.by_name.values()
        )
        return syntax._replace(
            flags=syntax.flags.with_flags(*flags), summary=summary, operands=operands
        )

    commands = {name: describe(name, syntax) for name, syntax in group.commands.items()}
    return group._replace(commands=commands, summary=_GROUPS[group.name])
