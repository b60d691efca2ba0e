"""Only the playground's own page can send commands, and bad requests get a 4xx response."""

from __future__ import annotations

import json
import socket

import psutil
import pytest

from simswarm.play.web.access import TOKEN_HEADER
from simswarm.serve.app import BODY_LIMIT
from simswarm.swarm.base.errors import FailedPrecondition
from tests.play.web.served import served_page

COMMAND = json.dumps({"console": "node1", "text": "echo attacked"}).encode()
ENDPOINTS = [
    "poll",
    "lesson",
    *(f"files/{action}" for action in ("list", "read", "write")),
    *(f"console/{action}" for action in ("type", "click", "interrupt", "clear", "complete")),
]


def test_the_server_listens_on_the_loopback_address_only(server):
    addresses = {
        connection.laddr.ip
        for connection in psutil.Process().net_connections()
        if connection.status == psutil.CONN_LISTEN and connection.laddr.port == server.port
    }
    assert addresses == {"127.0.0.1"}


def test_each_server_has_its_own_token_which_the_page_does_not_contain(server):
    with served_page() as other:
        assert other.token != server.token
    assert len(server.token) >= 32
    assert server.token not in server.request("GET", "/", headers={}).text


def test_every_endpoint_requires_the_token_in_the_header(server):
    wrong = [{}, *({TOKEN_HEADER: token} for token in ("", "é", server.token[:-1]))]
    for headers in [*wrong, {"Cookie": f"{TOKEN_HEADER}={server.token}"}]:
        for endpoint in ENDPOINTS:
            path = f"/api/{endpoint}?token={server.token}"
            assert server.request("POST", path, COMMAND, headers).status == 401
    assert server.read_screen() == ""


def test_another_host_or_origin_is_refused_even_with_the_token(server):
    port = server.port
    hosts = ["127.0.0.1", f"127.0.0.1:{port + 1}", f"evil.example:{port}", f"a.localhost:{port}"]
    origins = ["null", "", f"https://127.0.0.1:{port}", *(f"http://{host}" for host in hosts)]
    for header in [*({"Host": host} for host in hosts), *({"Origin": o} for o in origins)]:
        headers = header | {TOKEN_HEADER: server.token}
        assert server.request("POST", "/api/console/type", COMMAND, headers).status == 403, header
        assert server.request("GET", "/", headers=headers).status == 403, header
    assert server.read_screen() == ""


@pytest.mark.parametrize("name", ["127.0.0.1", "localhost"])
def test_the_own_origin_is_accepted(server, name):
    host = f"{name}:{server.port}"
    headers = {"Host": host, "Origin": f"http://{host}", TOKEN_HEADER: server.token}
    assert server.request("POST", "/api/poll", b"{}", headers).status == 200


def test_responses_forbid_framing_and_have_no_cookies_or_cors(server):
    preflight = {"Origin": "http://evil.example", "Access-Control-Request-Method": "POST"}
    for answer in (
        server.request("GET", "/"),
        server.post("poll"),
        server.request("OPTIONS", "/api/poll", headers=preflight),
    ):
        policy = answer.headers["Content-Security-Policy"]
        assert {"default-src 'none'", "connect-src 'self'", "frame-ancestors 'none'"} <= set(
            policy.split("; ")
        )
        assert "unsafe" not in policy
        assert not [name for name in answer.headers if name.startswith(("set-cookie", "access-"))]


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("GET", "/_ping", b"", 405),
        ("POST", "/v1.43/swarm/init", b"{}", 404),
        ("POST", "/simswarm/inject", b"{}", 404),
        ("POST", "/api/poll", b"{", 400),
        ("POST", "/api/poll", b"[]", 400),
        ("POST", "/api/poll", b'{"cursor": "x"}', 400),
        pytest.param("POST", "/api/poll", b'{"x":' + b"[" * 100_000, 400, id="nested"),
        pytest.param("POST", "/api/poll", b" " * (BODY_LIMIT + 1), 413, id="large"),
        ("POST", "/api/console/type", b'{"console": "\xff"}', 400),
        ("POST", "/api/console/type", b'{"console": "node1", "text": "\\ud800"}', 400),
        ("POST", "/api/console/type", b'{"console": "node9"}', 404),
        ("POST", "/api/console/dance", b'{"console": "node1"}', 404),
        ("POST", "/api/files/read", b'{"path": "/root"}', 400),
        ("POST", "/api/files/write", b'{"path": "/root"}', 400),
        ("POST", "/api/files/write", b'{"path": "a", "content": "*"}', 400),
        ("POST", "/api/lesson", b'{"position": 0}', 404),
        ("POST", "/api/lesson", b'{"position": "/etc/passwd"}', 400),
    ],
)
def test_a_bad_request_gets_a_message(server, method, path, body, status):
    answer = server.request(method, path, body)
    assert answer.status == status
    assert json.loads(answer.text)["message"]


def test_the_editor_neither_reads_nor_writes_real_files(server, tmp_path):
    real = tmp_path / "real"
    real.write_text("secret")
    for path in (str(real), f"../..{real}"):
        assert server.call("files/read", path=path) == {
            "path": str(real),
            "text": "",
            "hash": "",
        }
    server.call("files/write", path=str(real), content="eA==")
    assert real.read_text() == "secret"


def test_a_port_in_use_is_reported():
    with (
        socket.create_server(("127.0.0.1", 0)) as taken,
        pytest.raises(FailedPrecondition, match="choose another port"),
        served_page(port=taken.getsockname()[1]),
    ):
        pass
