"""List the playground's programs, and implement `help`."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from simswarm.play.program import (
    NOT_FOUND,
    CommandError,
    Invocation,
    Program,
    build_not_simulated_error,
)
from simswarm.play.programs import ssh, system, watch
from simswarm.play.programs.docker import docker
from simswarm.play.programs.local.curl import curl
from simswarm.play.programs.simulation import format_sim_help, sim
from simswarm.play.shell import define_relay

_HELP = """\
Commands on the current node:
  docker …                      Docker's client; see `docker --help`
  ssh NODE [COMMAND…]           switch to a node, or run one command there; `exit` returns
  curl HOST[:PORT]              send one request to a published port
  hostname [-i]                 print the node's name or address
  sleep SECONDS                 let simulated time pass
  watch [-n SECONDS] COMMAND…   repeat a command
  systemctl restart docker      restart the node's Docker daemon
  vi FILE, nano FILE            edit a file (in the browser)
  simswarm run FILE             run a scenario (on the website); see `simswarm --help`

Commands that control the simulation:
{sim}

The shell is bash, with pipes, variables, loops, here-documents and tools such as cat, grep, sed,
awk and jq. Files are kept in memory, and all nodes share them."""


async def _print_help(invocation: Invocation) -> int:
    await invocation.print(_HELP.format(sim=format_sim_help()))
    return 0


async def _print_history(invocation: Invocation) -> int:
    for command in list(invocation.playground.history):
        await invocation.print(f"{command.number:5}  {command.line}")
    return 0


async def _clear_screen(invocation: Invocation) -> int:
    invocation.front_end.clear()
    return 0


async def _point_to_real_shell(invocation: Invocation) -> int:
    """Refuse `simswarm`, which would reach real files. The static page has its own version."""
    raise CommandError(
        "simswarm: this prompt is simulated; run the command in a shell of your own machine",
        NOT_FOUND,
    )


def _leave_out(name: str, alternative: str) -> Program:
    async def refuse(invocation: Invocation) -> int:
        raise build_not_simulated_error(f"{name}; use {alternative}")

    return refuse


PROGRAMS: Mapping[str, Program] = {
    "clear": _clear_screen,
    "curl": curl,
    "date": system.date,
    "docker": docker,
    "docker-compose": _leave_out("docker-compose", "docker stack deploy"),
    "docker-machine": _leave_out("docker-machine", "ssh NODE"),
    "help": _print_help,
    "history": _print_history,
    "hostname": system.hostname,
    "http": _leave_out("http", "curl"),
    "ip": _leave_out("ip", "hostname -i"),
    "nano": system.edit,
    "service": system.service,
    "sim": sim,
    "simswarm": _point_to_real_shell,
    "sleep": system.sleep,
    "systemctl": system.systemctl,
    "timeout": _leave_out("timeout", "Ctrl-C; in a script, commands end at a time limit"),
    "uname": system.uname,
    "uptime": _leave_out("uptime", "date or sim status"),
    "vi": system.edit,
    "vim": system.edit,
    "watch": _leave_out("watch in a child shell", "'source' to run the script"),
    "wget": _leave_out("wget", "curl"),
    "__pause_watch": watch.pause_watch,
    ssh.PLAN_PROGRAM: ssh.plan_ssh,
    "__plan_watch": watch.plan_watch,
}
"""The programs by name. Names that start with `__` serve `SHELL_DEFINITIONS`."""
_RELAYED = ("curl", "sim", "__reader")
"""The other programs that write to both streams, or that wait after they have written."""
_DOCKER_EXECUTABLE = f'#!/bin/bash\n{define_relay("docker")}docker "$@"\n'
"""A file instead of a function, which a child shell such as `bash setup.sh` wouldn't inherit."""
SHELL_DEFINITIONS = (
    f"printf %s {shlex.quote(_DOCKER_EXECUTABLE)} > /usr/bin/docker; chmod +x /usr/bin/docker\n"
    + "".join([ssh.DEFINITIONS, watch.DEFINITIONS, *map(define_relay, _RELAYED)])
)
"""The commands that must be written in the shell's own language."""
