"""Configure the hostname, labels and generic resources that dockerd reports to a real swarm."""

from __future__ import annotations

import json
import socket
from pathlib import Path

from simswarm.files.userfiles import make_folder, write_file
from simswarm.worlds.live.guest.commands import SetDescription

ENGINE_CONFIG = Path("/etc/docker/daemon.json")


def apply_host_description(command: SetDescription) -> None:
    """Set the hostname, and write the `daemon.json` that dockerd reads at its next start."""
    socket.sethostname(command.hostname)
    settings = {"labels": command.labels, "node-generic-resources": command.generic}
    make_folder(ENGINE_CONFIG.parent)
    write_file(ENGINE_CONFIG, json.dumps({key: value for key, value in settings.items() if value}))
