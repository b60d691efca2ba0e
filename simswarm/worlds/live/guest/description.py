"""Give a host what its dockerd reports about it in Docker's own swarm."""

from __future__ import annotations

import json
import socket
from pathlib import Path

from simswarm.files.userfiles import make_folder, write_file
from simswarm.worlds.live.guest.orders import Describe

ENGINE_CONFIG = Path("/etc/docker/daemon.json")


def describe(order: Describe) -> None:
    """Set the host name, and configure the next start of dockerd."""
    socket.sethostname(order.hostname)
    settings = {"labels": order.labels, "node-generic-resources": order.generic}
    make_folder(ENGINE_CONFIG.parent)
    write_file(ENGINE_CONFIG, json.dumps({key: one for key, one in settings.items() if one}))
