"""Say what a live run does with each setting of a task: every field of `TaskSpec` is listed here.

A setting is passed on to the engine, used by the swarm itself, or left out and reported. Some of
those that are passed on give a container power over its host; they need the user's permission.

Not here: passing them on (`live/docker.py`), reporting them (`runner/live/support.py`).
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from operator import attrgetter

from simswarm.swarm.base.engine import ContainerOptions
from simswarm.swarm.model.specs import ContainerSpec, TaskSpec

ALLOW_FLAG = "--allow-privileges"

PASSED_ON = (
    "container.image",
    "container.command",
    "container.args",
    "container.env",
    "container.hostname",
    "container.labels",
    "container.health",
    "container.stop_signal",
    "container.options.user",
    "container.options.directory",
    "container.options.groups",
    "container.options.init",
    "container.options.tty",
    "container.options.open_stdin",
    "container.options.read_only",
    "container.options.pids",
    "container.options.hosts",
    "container.options.dns_search",
    "container.options.dns_options",
    "container.options.sysctls",
    "container.options.capabilities_add",
    "container.options.capabilities_drop",
    "container.options.ulimits",
    "limits.nano_cpus",
    "limits.memory_bytes",
)
"""Fields that the engine gets when it creates the container."""

CARRIED_OUT_BY_NODES = (
    "container.stop_grace",
    "container.secrets",
    "container.configs",
    "networks",
    "reservations",
    "limits.generic",
    "restart",
    "placement",
    "force_update",
    "runtime",
)
"""Fields on which managers and agents act, with the same code as in a simulation."""

LEFT_OUT: Mapping[str, str] = {
    "container.mounts": "its mounts (volumes, bind mounts, tmpfs)",
    "container.options.nameservers": "its DNS servers",
    "container.options.isolation": "its isolation",
    "container.options.credential_spec": "its credential spec",
    "container.options.log_options": "its log options",
    "log_driver": "its log driver",
}
"""Field → its name in a message. Bind mounts, DNS servers and log drivers reach beyond the
container: whoever passes them on must add them to `privileges`.
"""

_HARMLESS_ULIMITS = ("core", "cpu", "data", "fsize", "locks", "nofile", "nproc", "rss", "stack")
"""The others can grant real-time priority or memory that the host can't reclaim."""


def left_out(task: TaskSpec) -> Iterator[str]:
    """Yield the settings of a task that its live container doesn't get."""
    default = TaskSpec(ContainerSpec(""))
    for field, words in LEFT_OUT.items():
        if attrgetter(field)(task) != attrgetter(field)(default):
            yield words
    for network in task.networks:
        if network.settings:
            yield f"its address and options on the network '{network.target}'"
        if network.target in ("host", "bridge"):
            yield f"the host's network '{network.target}' (an internal bridge takes its place)"


def privileges(options: ContainerOptions) -> list[str]:
    """Return the options that give a container more power over its host than it has by default."""
    return [
        *(f"capability {name}" for name in options.capabilities_add),
        *(f"sysctl {name}" for name, _ in options.sysctls),
        *(f"ulimit {one.name}" for one in options.ulimits if one.name not in _HARMLESS_ULIMITS),
    ]
