"""The docker commands that concern only the current node: `ps`, `exec`, `logs`, `run` and others.

They call the Engine API handlers of `simswarm.serve` in process, and add the flags and tables of
the Docker CLI. All their timestamps are simulated times. `curl` and the network programs of
`exec` are here too, because they reach the node's own containers.
"""

from __future__ import annotations

from collections.abc import Mapping

from simswarm.play.programs.local import containers, lifecycle, networks, volumes
from simswarm.play.programs.local.command import LocalCommand
from simswarm.play.programs.local.execution import EXEC
from simswarm.play.programs.local.images import IMAGES
from simswarm.play.programs.local.info import INFO
from simswarm.play.programs.local.inspection import INSPECT, define_inspect_command
from simswarm.play.programs.local.logs import LOGS
from simswarm.play.programs.local.run import RUN
from simswarm.play.programs.local.version import VERSION

_CONTAINER_COMMANDS = {
    "exec": EXEC,
    "kill": lifecycle.KILL,
    "logs": LOGS,
    "port": containers.PORT,
    "ps": containers.PS,
    "restart": lifecycle.RESTART,
    "rm": lifecycle.REMOVE,
    "run": RUN,
    "start": lifecycle.START,
    "stop": lifecycle.STOP,
    "top": containers.TOP,
}
"""The commands that exist both at the top level and under `docker container`."""

LOCAL_COMMANDS: Mapping[tuple[str, ...], LocalCommand] = {
    **{(name,): command for name, command in _CONTAINER_COMMANDS.items()},
    ("images",): IMAGES,
    ("info",): INFO,
    ("inspect",): INSPECT,
    ("version",): VERSION,
    ("container", "ls"): containers.PS,
    **{("container", name): command for name, command in _CONTAINER_COMMANDS.items()},
    ("container", "inspect"): define_inspect_command("container"),
    ("container", "prune"): lifecycle.PRUNE,
    ("image", "inspect"): define_inspect_command("image"),
    ("image", "ls"): IMAGES,
    ("network", "connect"): networks.CONNECT,
    ("network", "disconnect"): networks.DISCONNECT,
    ("network", "inspect"): networks.INSPECT,
    ("network", "ls"): networks.LIST,
    ("network", "prune"): networks.PRUNE,
    ("network", "rm"): networks.REMOVE,
    ("system", "info"): INFO,
    ("volume", "create"): volumes.CREATE,
    ("volume", "inspect"): define_inspect_command("volume"),
    ("volume", "ls"): volumes.LIST,
    ("volume", "prune"): volumes.PRUNE,
    ("volume", "rm"): volumes.REMOVE,
}
"""The commands by their words. Aliases are those of the client's groups."""
