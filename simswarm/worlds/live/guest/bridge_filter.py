"""Load the kernel module `br_netfilter`, and keep the machine's existing bridges unfiltered.

The module passes bridged frames to the firewall, whose policy is usually to drop them. It does so
in every network namespace, unless that namespace turns it off. In swarm mode, a host's dockerd
would load the module itself, and so cut off the machine's bridged virtual machines.

This program therefore runs before the hosts exist, in a privileged container that shares the
machine's network and PID namespaces.

Source: moby#48492.
"""

from __future__ import annotations

import contextlib
import socket
import subprocess
import sys
from pathlib import Path

SETTINGS_DIRECTORY = Path("/proc/sys/net/bridge")
"""The module's settings, which exist only while it is loaded."""
_TURN_OFF = f'for setting in {SETTINGS_DIRECTORY}/bridge-nf-call-*; do echo 0 >"$setting"; done'


def main() -> None:
    """Load the module and turn it off in all namespaces; if it is loaded, change nothing."""
    if _is_loaded():
        return
    namespaces = _list_network_namespaces()
    # The kernel tries to load a module with the name of an unknown device. dockerd uses the same
    # request, so a host can't load the module if this fails.
    with contextlib.suppress(OSError):
        socket.if_nametoindex("br_netfilter")
    if not _is_loaded():
        sys.exit("the kernel can't load br_netfilter")
    subprocess.run(["sh", "-ec", _TURN_OFF], check=True)
    for namespace in namespaces:
        # The namespace's process may have exited in the meantime.
        subprocess.run(["nsenter", f"--net={namespace}", "sh", "-ec", _TURN_OFF], check=False)


def _is_loaded() -> bool:
    return SETTINGS_DIRECTORY.exists()


def _list_network_namespaces() -> list[Path]:
    """Return one path for each network namespace that has a process."""
    by_inode: dict[int, Path] = {}
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            namespace = path / "ns" / "net"
            by_inode.setdefault(namespace.stat().st_ino, namespace)
    return list(by_inode.values())


if __name__ == "__main__":
    main()
