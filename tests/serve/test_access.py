"""Only the owner of a server can use it."""

import http.client
import resource
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, closing

import pytest

from simswarm.cli.app import run
from simswarm.serve.server import MAX_CONNECTIONS
from tests.serve.served import served


@pytest.fixture(scope="module")
def server():
    with served("--tcp", ":0", "--allow-host", "Friend.example") as running:
        yield running


def status(connection, path="/_ping", **headers):
    with closing(connection):
        connection.request("GET", path, headers=headers)
        with connection.getresponse() as response:
            return response.status


@pytest.mark.slow
def test_sockets_are_for_their_owner_alone(server):
    assert [path.stat().st_mode & 0o777 for path in server.folder.iterdir()] == [0o600] * 8


@pytest.mark.parametrize("path", ["/_ping", "/v1.41/nodes", "/simswarm/save", "/nosuch"])
def test_host_and_origin_are_checked_on_every_path_over_tcp_alone(server, path):
    def over_tcp(**headers):
        return status(http.client.HTTPConnection("127.0.0.1", server.port), path, **headers)

    accepted = 404 if path == "/nosuch" else 200
    hosts = ("evil.example", "localhost.evil.example:80", "127.0.0.1.evil.example", "unix.sock")
    origins = ("http://evil.example", "null", "http://localhost:3000")
    for headers in (
        *({"Host": host} for host in hosts),
        *({"Origin": origin} for origin in origins),
        {"Host": "friend.example", "Origin": "http://evil.example"},
        {"Host": "friend.example", "Sec-Fetch-Site": "cross-site"},
    ):
        assert (over_tcp(**headers), status(server.connect(), path, **headers)) == (403, accepted)
    assert over_tcp() == over_tcp(Host="friend.example:2375") == accepted
    assert over_tcp(Origin="https://friend.example:9000") == accepted


def test_the_tcp_port_refuses_connections_for_a_time(server):
    server.post("/simswarm/faults", {"kind": "refuse", "node": "m1"})
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", server.port))
    server.ok("DELETE", "/simswarm/faults", node="w1")
    assert status(http.client.HTTPConnection("127.0.0.1", server.port)) == 200


@pytest.mark.slow
@pytest.mark.parametrize(
    ("options", "text"),
    [
        (["--tcp", "0.0.0.0:2375"], "only a loopback address"),
        (["--tcp", "0.0.0.0:2375", "--tls-cert", "a", "--tls-key", "b"], "--tls-ca"),
        (["--tcp", "nowhere"], "HOST:PORT"),
        (["--allow-host", "a.example"], "needs --tcp"),
        (["--tcp", ":0", "--allow-host", "a.example:80"], "without a port"),
        (["--speed", "nan"], "between 0 and"),
    ],
)
def test_unsafe_and_wrong_options_are_refused(options, text, capsys):
    assert run(["serve", *options]) == 2
    assert text in capsys.readouterr().err


@pytest.mark.slow
def test_the_socket_of_a_running_server_is_left_alone(server):
    command = [sys.executable, "-m", "simswarm", "serve", "--socket", server.folder / "docker.sock"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert (done.returncode, "docker.sock: Address already in use" in done.stderr) == (2, True)
    assert server.get("/_ping") == b"OK"


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("openssl"), reason="needs openssl")
def test_tls_requires_a_certificate_of_the_client(tmp_path):
    cert, key = tmp_path / "cert.pem", tmp_path / "key.pem"
    command = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -addext"
    names = "subjectAltName=DNS:swarm.example,IP:127.0.0.1"
    subprocess.run([*command.split(), names, "-out", cert, "-keyout", key], check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(cert)
    with served("--tcp", ":0", "--tls-cert", cert, "--tls-key", key, "--tls-ca", cert) as server:

        def ask(host):
            return status(
                http.client.HTTPSConnection("127.0.0.1", server.port, context=context), Host=host
            )

        with pytest.raises((ssl.SSLError, ConnectionError)):
            ask("swarm.example")
        context.load_cert_chain(cert, key)
        assert (ask("swarm.example"), ask("evil.example")) == (200, 403)


@pytest.mark.slow
def test_idle_connections_lock_nobody_out():
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    with served("--tcp", ":0") as running, ExitStack() as cleanup:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
        cleanup.callback(resource.setrlimit, resource.RLIMIT_NOFILE, (soft, hard))
        owner = running.connect()
        idle = [
            cleanup.enter_context(socket.create_connection(("127.0.0.1", running.port), 60))
            for _ in range(MAX_CONNECTIONS + 200)
        ]
        assert status(http.client.HTTPConnection("127.0.0.1", running.port)) == 200
        assert idle[0].recv(1) == b""
        assert status(owner) == 200
