"""Find the `TaskSpec` fields that a live run doesn't support, and those that need permission.

A setting is either passed to the Docker engine, handled by the swarm nodes, or omitted with a
warning. Some settings that are passed to the engine give a container privileged access to its host,
and require the user's permission.

Settings are passed to the engine in `docker.py`, and reported in `live/support.py`.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from operator import attrgetter

from simswarm.swarm.base.engine import NO_NEW_PRIVILEGES, ContainerMount, ContainerOptions
from simswarm.swarm.model.specs import ContainerSpec, TaskSpec

ALLOW_FLAG = "--allow-privileges"

LEFT_OUT: Mapping[str, str] = {
    "container.options.isolation": "its isolation",
    "container.options.credential_spec": "its credential spec",
    "container.options.security": "the SELinux, seccomp, AppArmor and no-new-privileges options",
    "container.options.oom_score_adj": "its OOM score",
    "container.options.swap_bytes": "its swap limit",
    "container.options.swappiness": "its swappiness",
}
"""Unsupported fields, with their descriptions for messages. The first two are Windows-only."""

_HARMLESS_ULIMITS = ("core", "cpu", "data", "fsize", "locks", "nofile", "nproc", "rss", "stack")
"""Ulimits that are always allowed; others can grant real-time priority or locked memory."""
_TMPFS_FLAGS = frozenset(("", "size", "mode", "uid", "gid", "noexec", "nosuid", "nodev"))
_SLOT_TEMPLATE = re.compile(r"\{\{ *\.Task\.Slot *\}\}")
"""The `{{.Task.Slot}}` template. It expands to a number or node ID, never a mount flag."""
_UNPRIVILEGED_MOUNTS = ("volume", "tmpfs", "cluster", "image", "npipe")
"""An allowlist, because dockerd also accepts "" and other capitalizations for `bind`."""


def list_ignored_settings(task: TaskSpec) -> Iterator[str]:
    """Yield a description of each task setting that is not applied to its live container."""
    default = TaskSpec(ContainerSpec(""))
    for field, description in LEFT_OUT.items():
        if attrgetter(field)(task) != attrgetter(field)(default):
            yield description
    for network in task.networks:
        if network.driver_options:
            yield f"the attachment options for the network '{network.target}'"
    if any(option.startswith("ndots") for option in task.container.options.dns_options):
        yield "the DNS option ndots on overlay networks"


def privileges(options: ContainerOptions, mounts: Iterable[ContainerMount]) -> list[str]:
    """Return descriptions of the settings that give a container extra privileges on its host.

    Mounts may contain templates. A template is assumed to expand to the most dangerous value,
    because labels and hostnames can change after this check, and Docker's agents don't check again.
    """
    security = options.security.options if options.security else []
    return [
        *(f"security option {option[:40]}" for option in security if option != NO_NEW_PRIVILEGES),
        *([f"OOM score {options.oom_score_adj}"] if options.oom_score_adj < 0 else []),
        *(f"capability {name}" for name in options.capabilities_add),
        *(f"sysctl {name}" for name, _ in options.sysctls),
        *(
            f"ulimit {ulimit.name}"
            for ulimit in options.ulimits
            if ulimit.name not in _HARMLESS_ULIMITS
        ),
        *filter(None, map(_describe_privileged_mount, mounts)),
    ]


def _describe_privileged_mount(mount: ContainerMount) -> str:
    """Describe a mount that exposes the host's files or devices; return "" for other mounts."""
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
