"""Say what a live run does with each setting of a task: every field of `TaskSpec` is listed here.

A setting is passed on to the engine, used by the swarm itself, or left out and reported. Some of
those that are passed on give a container power over its host; they need the user's permission.

Not here: passing them on (`live/docker.py`), reporting them (`live/support.py`).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from operator import attrgetter

from simswarm.swarm.base.engine import NO_NEW_PRIVILEGES, ContainerMount, ContainerOptions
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
    "container.mounts",
    "container.options.user",
    "container.options.directory",
    "container.options.groups",
    "container.options.init",
    "container.options.tty",
    "container.options.open_stdin",
    "container.options.read_only",
    "container.options.pids",
    "container.options.hosts",
    "container.options.nameservers",
    "container.options.dns_search",
    "container.options.dns_options",
    "container.options.sysctls",
    "container.options.capabilities_add",
    "container.options.capabilities_drop",
    "container.options.ulimits",
    "container.options.log_options",
    "log_driver",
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
    "container.options.isolation": "its isolation",
    "container.options.credential_spec": "its credential spec",
    "container.options.security": "its SELinux, seccomp, AppArmor and no-new-privileges options",
    "container.options.oom_score_adj": "its OOM score",
    "container.options.swap_bytes": "its swap limit",
    "container.options.swappiness": "its swappiness",
}
"""Field → its name in a message. The first two are for Windows."""

_HARMLESS_ULIMITS = ("core", "cpu", "data", "fsize", "locks", "nofile", "nproc", "rss", "stack")
"""The others can grant real-time priority or memory that the host can't reclaim."""
_TMPFS_FLAGS = frozenset(("", "size", "mode", "uid", "gid", "noexec", "nosuid", "nodev"))
_SLOT_TEMPLATE = re.compile(r"\{\{ *\.Task\.Slot *\}\}")
"""Expands to a number or a node's id, so it can't add a mount flag."""
_UNPRIVILEGED_MOUNTS = ("volume", "tmpfs", "cluster", "image", "npipe")
"""Listed instead of `bind`, because dockerd also reads an empty type and other cases as `bind`."""


def left_out(task: TaskSpec) -> Iterator[str]:
    """Yield the settings of a task that its live container doesn't get."""
    default = TaskSpec(ContainerSpec(""))
    for field, words in LEFT_OUT.items():
        if attrgetter(field)(task) != attrgetter(field)(default):
            yield words
    for network in task.networks:
        if network.driver_options:
            yield f"its options on the network '{network.target}'"
    if any(option.startswith("ndots") for option in task.container.options.dns_options):
        yield "the DNS option ndots on overlay networks"


def privileges(options: ContainerOptions, mounts: Iterable[ContainerMount]) -> list[str]:
    """Return the settings that give a container more power over its host than it has by default.

    The mounts may contain templates. A template counts as the worst text that it can expand to:
    labels and host names can change after this check, and Docker's agents don't check again.
    """
    security = options.security.options if options.security else []
    return [
        *(f"security option {one[:40]}" for one in security if one != NO_NEW_PRIVILEGES),
        *([f"OOM score {options.oom_score_adj}"] if options.oom_score_adj < 0 else []),
        *(f"capability {name}" for name in options.capabilities_add),
        *(f"sysctl {name}" for name, _ in options.sysctls),
        *(f"ulimit {one.name}" for one in options.ulimits if one.name not in _HARMLESS_ULIMITS),
        *filter(None, map(_mount_privilege, mounts)),
    ]


def _mount_privilege(mount: ContainerMount) -> str:
    """Describe a mount of the host's files or devices; empty for any other."""
    if mount.kind not in _UNPRIVILEGED_MOUNTS:
        return f"bind mount {mount.source}"
    options = dict(mount.options)
    if not any(key.startswith("driver_opts.") for key in options):
        return ""
    description = f"driver_opts of the volume {mount.source or mount.target}"
    flag_list = _SLOT_TEMPLATE.sub("1", options.get("driver_opts.o", ""))
    if "{{" in flag_list:
        return f"{description} (a template in 'o' can expand to any mount flag)"
    # With `bind` among the flags, the kernel ignores the type.
    flags = {flag.partition("=")[0] for flag in flag_list.split(",")}
    if options.get("driver_opts.type") == "tmpfs" and flags <= _TMPFS_FLAGS:
        return ""
    return description
