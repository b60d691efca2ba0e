"""`simswarm serve`: the Docker Engine API of a simulated swarm."""

from __future__ import annotations

import re
import shlex
import sys
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from simswarm.cli.exits import InvalidUsage, as_usage_error, handle_errors
from simswarm.cli.options import SEED, SET, build_overrides
from simswarm.cli.show import print_file_warnings
from simswarm.cli.state import print_json, print_status, put, state
from simswarm.cli.variables import ENV, ENV_FILE
from simswarm.files.userfiles import check_outputs, check_writable, register_input_files, write_file
from simswarm.quoting import quote
from simswarm.swarm.base.words import plural

if TYPE_CHECKING:
    from simswarm.serve.server import ListenAddresses

DEFAULT_FOLDER = Path(".simswarm/serve")

FILE = Annotated[
    str | None,
    typer.Argument(
        metavar="FILE", help="The scenario to start from. Default: 3 managers and 3 workers."
    ),
]

SOCKET = Annotated[
    Path | None, typer.Option(metavar="PATH", help="The path of the main Unix socket.")
]

SOCKET_DIR = Annotated[
    Path | None, typer.Option(metavar="DIR", help="Create one socket per node in this directory.")
]

TCP = Annotated[
    str | None, typer.Option(metavar="HOST:PORT", help="Also listen on this TCP address.")
]

ALLOW_HOST = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME",
        help="Also accept this name in the Host and Origin headers of TCP requests. Repeatable.",
    ),
]

SPEED = Annotated[
    str,
    typer.Option(
        metavar="FACTOR",
        help="The simulation speed relative to real time; 0 for a manual clock, or 'max'.",
    ),
]

RECORD = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Save the session as a scenario in this file.")
]

NO_SWARM = Annotated[
    bool, typer.Option("--no-swarm", help="Start the nodes without forming a swarm.")
]


TLS_CERT = Annotated[
    Path | None, typer.Option(metavar="FILE", help="The server's TLS certificate for --tcp.")
]

TLS_KEY = Annotated[
    Path | None, typer.Option(metavar="FILE", help="The private key for --tls-cert.")
]

TLS_CA = Annotated[
    Path | None, typer.Option(metavar="FILE", help="The CA certificate for verifying clients.")
]


@handle_errors
def serve(
    file: FILE = None,
    socket: SOCKET = None,
    socket_dir: SOCKET_DIR = None,
    tcp: TCP = None,
    allow_host: ALLOW_HOST = None,
    speed: SPEED = "1",
    record: RECORD = None,
    no_swarm: NO_SWARM = False,
    seed: SEED = None,
    set: SET = None,
    env: ENV = None,
    env_file: ENV_FILE = None,
    tls_cert: TLS_CERT = None,
    tls_key: TLS_KEY = None,
    tls_ca: TLS_CA = None,
) -> None:
    """Serve the Docker Engine API of a simulated swarm.

    Prints the DOCKER_HOST with which docker and other clients can connect.

    Example:
        simswarm serve --speed 10 --record session.yaml
    """
    if sys.platform == "win32":
        raise InvalidUsage("simswarm serve needs Unix sockets: use WSL")
    from simswarm.serve.server import ListenAddresses, Server, Tls
    from simswarm.serve.session import Session, load_served_scenario, parse_speed
    from simswarm.worlds.live.open_files import raise_open_files_limit

    tls = Tls(tls_cert, tls_key, tls_ca) if tcp and tls_cert and tls_key and tls_ca else None
    if tls is None and (tls_cert or tls_key or tls_ca):
        raise InvalidUsage("TLS needs all of --tcp, --tls-cert, --tls-key and --tls-ca")
    if socket is None:
        socket_dir = socket_dir or DEFAULT_FOLDER
        socket = socket_dir / "docker.sock"
    names = _parse_allowed_hosts(allow_host or [], tcp)
    addresses = ListenAddresses(
        socket, socket_dir, None if tcp is None else _parse_tcp_address(tcp), tls, names
    )
    with as_usage_error(ValueError, "--speed: "):
        factor = parse_speed(speed)
    changes = build_overrides(set, env, env_file)
    changes |= {"cluster.formed": False} if no_swarm else {}
    scenario = load_served_scenario(file, changes | ({} if seed is None else {"seed": seed}))
    print_file_warnings(scenario.origin.file_warnings)  # also without --record: clients can save it
    register_input_files(tls_cert, tls_key, tls_ca)
    check_outputs({"--record": record, "--socket": socket}, socket_dir)
    if record is not None:
        check_writable(record)
    print_status(f"starting {plural(scenario.cluster.managers + scenario.cluster.workers, 'node')}")
    raise_open_files_limit()  # Large swarms need many sockets.
    with closing(Session(scenario, factor)) as session:
        server = Server(session, addresses)
        try:
            server.run(lambda: _print_listen_addresses(addresses, server.tcp_port))
        finally:
            if record is not None and server.has_served:
                _save_recording(record, session.recording())
        print_status(f"stopped at {session.now / 1e9:.1f} s, digest {session.world.digest}")


def _parse_allowed_hosts(names: list[str], tcp: str | None) -> tuple[str, ...]:
    if names and tcp is None:
        raise InvalidUsage("--allow-host needs --tcp: host names aren't checked on Unix sockets")
    for name in names:
        if not re.fullmatch(r"[\w.-]+|\[[0-9a-fA-F:]+\]", name):
            example = "a name without a port, such as host.docker.internal"
            raise InvalidUsage(f"--allow-host: expected {example}, found '{name}'")
    return tuple(name.strip("[]").lower() for name in names)


def _parse_tcp_address(text: str) -> tuple[str, int]:
    match = re.fullmatch(r"(?:(.*):)?([0-9]{1,5})", text.removeprefix("tcp://"))
    if match is None or int(match[2]) > 65535:
        raise InvalidUsage(f"--tcp: expected HOST:PORT, such as 127.0.0.1:2375, found '{text}'")
    return (match[1] or "127.0.0.1").strip("[]"), int(match[2])


def _print_listen_addresses(addresses: ListenAddresses, port: int) -> None:
    host = f"unix://{addresses.socket.absolute()}"
    folder = addresses.folder and str(addresses.folder.absolute())
    if state.format == "text":
        put(f"export DOCKER_HOST={shlex.quote(host)}")
    else:
        print_json({"host": host, "socket_dir": folder, "tcp_port": port or None})
    sys.stdout.flush()
    if folder:
        print_status(f"each node has its own socket at {folder}/NODE.sock")
    if port:
        print_status(f"also listening on TCP port {port}")
    print_status("Ctrl-C stops the swarm")


def _save_recording(path: Path, recording: str) -> None:
    from simswarm.files.yamltext import is_too_large

    write_file(path, recording, private=True)
    if is_too_large(recording):
        print_status(f"warning: {path} is too large for simswarm run: record shorter sessions")
    else:
        print_status(f"repeat this session: simswarm run {quote(path)}")
