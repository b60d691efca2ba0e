"""Implement `docker info` with the details of the engine and the machine.

Source: docker/cli cli/command/system/info.go.
"""

from __future__ import annotations

from simswarm.docker.api.versions import get_default_api
from simswarm.docker.client.commands.info import format_swarm_section
from simswarm.docker.client.go_types import decode_go_value
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.docker.units import add_title_line, format_size
from simswarm.play.program import Invocation
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.swarm.base.gotemplate import parse_template, render, to_json
from simswarm.swarm.base.json_types import JsonObject
from simswarm.swarm.model.versions import OLDEST, version


async def _print_info(invocation: Invocation, parsed: ParsedArguments) -> int:
    template = parsed.last("format") or ""
    parse_template(template)
    info = await DaemonClient(invocation, waits_for_leader=True).call("GET /info")
    client = invocation.playground.session.runner.state.versions.name
    if template == "json":
        await invocation.print(to_json(info))
    elif template:
        swarm = _build_template_fields(info["Swarm"], client)
        await invocation.write(f"{render(template, info | {'Swarm': swarm})}\n")
    else:
        await invocation.print(_format_info(info, get_default_api(client).release))
        await invocation.print_error("\n".join(info["Warnings"] or ()))
    return 0


def _build_template_fields(swarm: JsonObject, client: str) -> JsonObject:
    """Add the counts that the API omits if they are zero, and make durations print as in Go."""
    fields = swarm | {count: swarm.get(count, 0) for count in ("Nodes", "Managers")}
    if "Cluster" not in swarm:
        return fields
    spec = decode_go_value("swarm.Spec", swarm["Cluster"]["Spec"], (version(client) or OLDEST)[0])
    return fields | {"Cluster": swarm["Cluster"] | {"Spec": spec}}


def _format_info(info: JsonObject, client_release: str) -> str:
    plugins = info["Plugins"]
    lines = [
        "Client:",
        f" Version:    {client_release}",
        " Context:    default",
        " Debug Mode: false",
        "",
        "Server:",
        f" Containers: {info['Containers']}",
        *(f"  {state}: {info[f'Containers{state}']}" for state in ("Running", "Paused", "Stopped")),
        f" Images: {info['Images']}",
        f" Server Version: {info['ServerVersion']}",
        f" Storage Driver: {info['Driver']}",
        f" Logging Driver: {info['LoggingDriver']}",
        f" Cgroup Driver: {info['CgroupDriver']}",
        " Plugins:",
        *(f"  {kind}: {' '.join(plugins[kind] or ())}" for kind in ("Volume", "Network", "Log")),
        *format_swarm_section(info["Swarm"]),
        f" Runtimes: {' '.join(info['Runtimes'])}",
        f" Default Runtime: {info['DefaultRuntime']}",
        f" Kernel Version: {info['KernelVersion']}",
        # The API names simswarm here, which `docker info | grep -i swarm` should not match.
        " Operating System: simulated",
        f" OSType: {info['OSType']}",
        f" Architecture: {info['Architecture']}",
        f" CPUs: {info['NCPU']}",
        f" Total Memory: {format_size(info['MemTotal'])}",
        f" Name: {info['Name']}",
        f" ID: {info['ID']}",
        f" Docker Root Dir: {info['DockerRootDir']}",
        *add_title_line(" Labels:", (f"  {label}" for label in info["Labels"])),
        " Experimental: false",
        " Live Restore Enabled: false",
    ]
    return "\n".join(lines)


INFO = define_command(
    _print_info,
    "Show the state of this node and its swarm",
    FlagSet(Flag("format", shorthand="f", help="Print a Go template, or json")),
)
