"""Read the state of a machine that live runs must preserve, and compare two readings."""

from __future__ import annotations

import re
from collections.abc import Iterator, Set

_COMMANDS = {
    "module": "cut -d ' ' -f 1 /proc/modules",
    "sysctl": "sysctl --all 2>/dev/null",
    "firewall": "nft --stateless list ruleset 2>/dev/null",
    "link": "ls /sys/class/net",
    "route": "ip -4 route",
    "device": "find /dev -type b -o -type c",
    "loop": "losetup --all",
    "mount": "findmnt --list --noheadings --output TARGET",
    "cgroup": "find /sys/fs/cgroup -maxdepth 2 -type d",
    "profile": "cat /sys/kernel/security/apparmor/profiles",
    "container": "docker ps --all --quiet",
    "volume": "docker volume ls --quiet",
    "network": "docker network ls --quiet",
    "process": "pgrep --list-full --full '[s]imswarm'",
}
READ_STATE = "\n".join(f"{command} | sed 's/^\\s*/{kind} /'" for kind, command in _COMMANDS.items())
"""A script that prints one fact on each line, such as `module vxlan`."""

_VOLATILE = re.compile(
    r"""
    sysctl\ fs\.(aio-nr|dentry-state|file-nr|inode-nr|inode-state|quota\.)
    | sysctl\ kernel\.(ns_last_pid|pty\.nr|random\.)
    | sysctl\ net\.netfilter\.nf_conntrack_count
    | mount\ /run/user/
    | cgroup\ .*(/user\.slice/|\.service$)
    """,
    re.VERBOSE,
)
"""Counters, and the traces of logins and of systemd's timers."""
_MAY_REMAIN = re.compile(
    r"""
    module\b
    | sysctl\ (?!net\.bridge\.bridge-nf-call-\w+\ =\ 1)
    | device\ /dev/loop\d+$
    | mount\ /run/docker/netns/default$
    """,
    re.VERBOSE,
)
"""The additions that the reference lists. A new sysctl belongs to a new module."""


def find_changes(before: Set[str], after: Set[str]) -> Iterator[str]:
    """Describe each difference between the lines of two readings that a live run must not cause."""
    for fact in sorted(before ^ after):
        if _VOLATILE.match(fact):
            continue
        if fact in before:
            yield f"changed or removed: {fact}"
        elif not _MAY_REMAIN.match(fact):
            yield f"added: {fact}"


def list_modules(facts: Set[str]) -> list[str]:
    """Return the names of the kernel modules among the lines of a reading."""
    return sorted(fact.removeprefix("module ") for fact in facts if fact.startswith("module "))
