"""`simswarm serve`: the Docker Engine API of a simulated swarm."""

from __future__ import annotations

import re
import shlex
import sys
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import InvalidUsage, guarded
from simswarm.cli.run import SET, settings
from simswarm.cli.show import warn_of_files
from simswarm.cli.state import put, put_json, say, state
from simswarm.cli.variables import ENV, ENV_FILE, variable_settings
from simswarm.files.userfiles import check_outputs, check_writable, note_inputs, write_file
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.serve.server import Addresses

DEFAULT_FOLDER = Path(".simswarm/serve")


@guarded
def serve(
    file: Annotated[
        str | None, typer.Argument(help="A scenario; else 3 managers, 3 workers.")
    ] = None,
    socket: Annotated[Path | None, typer.Option(help="The main Unix socket.")] = None,
    socket_dir: Annotated[Path | None, typer.Option(help="Folder for a socket per node.")] = None,
    tcp: Annotated[str | None, typer.Option(help="Also listen at HOST:PORT.")] = None,
    allow_host: Annotated[
        list[str] | None, typer.Option(help="A further name in Host and Origin over TCP.")
    ] = None,
    speed: Annotated[str, typer.Option(help="A factor, 0 for a manual clock, or 'max'.")] = "1",
    record: Annotated[Path | None, typer.Option(help="Save the session as a scenario.")] = None,
    no_swarm: Annotated[bool, typer.Option("--no-swarm", help="Start outside a swarm.")] = False,
    seed: Annotated[int | None, typer.Option(help="Instead of the scenario's own.", min=0)] = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    tls_cert: Annotated[Path | None, typer.Option(help="The certificate for --tcp.")] = None,
    tls_key: Annotated[Path | None, typer.Option(help="The key of that certificate.")] = None,
    tls_ca: Annotated[Path | None, typer.Option(help="The CA of clients' certificates.")] = None,
) -> None:
    """Serve the Docker Engine API of a simulated swarm, for docker and other clients."""
    if sys.platform == "win32":
        raise InvalidUsage("simswarm serve needs Unix sockets: use WSL")
    from simswarm.serve.server import Addresses, Server, Tls, raise_open_files_limit
    from simswarm.serve.session import Session, load_served

    tls = Tls(tls_cert, tls_key, tls_ca) if tcp and tls_cert and tls_key and tls_ca else None
    if tls is None and (tls_cert or tls_key or tls_ca):
        raise InvalidUsage("TLS needs all of --tcp, --tls-cert, --tls-key and --tls-ca")
    if socket is None:
        socket_dir = socket_dir or DEFAULT_FOLDER
        socket = socket_dir / "docker.sock"
    names = _allowed_names(allow_host or [], tcp)
    addresses = Addresses(
        socket, socket_dir, None if tcp is None else _tcp_address(tcp), tls, names
    )
    factor = _speed(speed)
    given = settings(set or []) | variable_settings(env, env_file)
    given |= {"cluster.formed": False} if no_swarm else {}
    scenario = load_served(file, given | ({} if seed is None else {"seed": seed}))
    warn_of_files(scenario.origin.file_warnings)  # also without --record: clients can save it
    note_inputs(tls_cert, tls_key, tls_ca)
    check_outputs({"--record": record, "--socket": socket}, socket_dir)
    if record is not None:
        check_writable(record)
    say(f"starting {plural(scenario.cluster.managers + scenario.cluster.workers, 'node')}")
    raise_open_files_limit()
    with closing(Session(scenario, factor)) as session:
        server = Server(session, addresses)
        try:
            server.run(lambda: _announce(addresses, server.tcp_port))
        finally:
            if record is not None and server.has_served:
                _save(record, session.recording())
        say(f"stopped at {session.now / 1e9:.1f} s, digest {session.world.digest}")


def _speed(text: str) -> float:
    from simswarm.serve.session import parse_speed

    try:
        return parse_speed(text)
    except ValueError as error:
        raise InvalidUsage(f"--speed: {error}") from None


def _allowed_names(names: list[str], tcp: str | None) -> tuple[str, ...]:
    if names and tcp is None:
        raise InvalidUsage("--allow-host needs --tcp: Unix sockets accept every name")
    for name in names:
        if not re.fullmatch(r"[\w.-]+|\[[0-9a-fA-F:]+\]", name):
            example = "a name without a port, such as host.docker.internal"
            raise InvalidUsage(f"--allow-host: expected {example}, found '{name}'")
    return tuple(name.strip("[]").lower() for name in names)


def _tcp_address(text: str) -> tuple[str, int]:
    found = re.fullmatch(r"(?:(.*):)?([0-9]{1,5})", text.removeprefix("tcp://"))
    if found is None or int(found[2]) > 65535:
        raise InvalidUsage(f"--tcp: expected HOST:PORT, such as 127.0.0.1:2375, found '{text}'")
    return (found[1] or "127.0.0.1").strip("[]"), int(found[2])


def _announce(addresses: Addresses, port: int) -> None:
    host = f"unix://{addresses.socket.absolute()}"
    folder = addresses.folder and str(addresses.folder.absolute())
    if state.format == "text":
        put(f"export DOCKER_HOST={shlex.quote(host)}")
    else:
        put_json({"host": host, "socket_dir": folder, "tcp_port": port or None})
    sys.stdout.flush()
    if folder:
        say(f"each node answers as itself at {folder}/NODE.sock")
    if port:
        say(f"also listening on TCP port {port}")
    say("Ctrl-C stops the swarm")


def _save(path: Path, recording: str) -> None:
    from simswarm.files.yamltext import is_too_large

    write_file(path, recording, private=True)
    if is_too_large(recording):
        say(f"warning: {path} is too large for simswarm run: record shorter sessions")
    else:
        say(f"repeat this session: simswarm run {shlex.quote(str(path))}")
