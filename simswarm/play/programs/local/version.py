"""Implement `docker version`."""

from __future__ import annotations

from simswarm.docker.api.versions import get_default_api
from simswarm.docker.flags import Flag, FlagSet, ParsedArguments
from simswarm.play.program import Invocation
from simswarm.play.programs.local.command import define_command
from simswarm.play.programs.local.daemon_client import DaemonClient
from simswarm.swarm.base.gotemplate import render, to_json

_DEFAULT_TEMPLATE = """\
Client:
 Version:           {{.Client.Version}}
 API version:       {{.Client.ApiVersion}}
 OS/Arch:           {{.Client.Os}}/{{.Client.Arch}}
 Context:           {{.Client.Context}}

Server: {{.Server.Platform.Name}}
 Engine:
  Version:          {{.Server.Version}}
  API version:      {{.Server.ApiVersion}} (minimum version {{.Server.MinAPIVersion}})
  OS/Arch:          {{.Server.Os}}/{{.Server.Arch}}
  Experimental:     false"""


async def _print_version(invocation: Invocation, parsed: ParsedArguments) -> int:
    daemon = DaemonClient(invocation)
    server = await daemon.call("GET /version")
    client_api = get_default_api(daemon.request.session.runner.state.versions.name)
    client = {
        "Version": client_api.release,
        "ApiVersion": f"1.{min(client_api.newest, daemon.request.api.newest)}",
        "Os": server["Os"],
        "Arch": server["Arch"],
        "Context": "default",
    }
    template = parsed.last("format") or _DEFAULT_TEMPLATE
    parts = {"Client": client, "Server": server}
    # In Go, the field is called `APIVersion`; templates may use either spelling.
    fields = {name: part | {"APIVersion": part["ApiVersion"]} for name, part in parts.items()}
    await invocation.print(to_json(parts) if template == "json" else render(template, fields))
    return 0


VERSION = define_command(
    _print_version,
    "Show the versions of the client and the engine",
    FlagSet(Flag("format", shorthand="f", help="Print a Go template, or json")),
)
