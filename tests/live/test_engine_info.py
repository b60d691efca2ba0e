"""`docker info` on a live swarm reports the response of the host's dockerd, or its failure."""

import asyncio
import socket
from types import SimpleNamespace

import pytest

from simswarm.docker.api.errors import ApiError
from simswarm.live.api.forwarding import fetch_engine_info

HEAD = b"HTTP/1.0 %d Status\r\nContent-Type: application/json\r\n\r\n"


def request_info(response):
    client, engine = socket.socketpair()
    with client, engine:
        engine.sendall(response)
        engine.shutdown(socket.SHUT_WR)
        host = SimpleNamespace(name="m1", open_channel=lambda name: client)
        return asyncio.run(fetch_engine_info(host))


def test_the_response_is_decoded():
    assert request_info(HEAD % 200 + b'{"Name": "m1"}\n') == {"Name": "m1"}


@pytest.mark.parametrize(
    ("response", "status", "message"),
    [
        (b"", 503, "The host of m1 is powered off"),
        (HEAD % 200 + b'{"Na', 503, "The host of m1 is powered off"),
        (HEAD % 500 + b'{"message": "no space"}\n', 500, "no space"),
    ],
)
def test_a_missing_truncated_or_failed_response_is_an_error(response, status, message):
    with pytest.raises(ApiError) as raised:
        request_info(response)
    assert raised.value.status == status
    assert raised.value.message.startswith(message)
