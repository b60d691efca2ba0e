"""The first bytes of an unauthenticated connection are limited in size and time, or refused."""

from __future__ import annotations

import asyncio
from contextlib import suppress

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from simswarm.swarm.base.effects import Channel
from simswarm.swarm.base.errors import RemoteProtocolError
from simswarm.worlds.live.framing import (
    MAX_FRAME_BYTES,
    datagram,
    decode_datagram,
    decode_hello,
    encode_frame,
    hello,
    read_frame,
)

HELLO = hello("m1", Channel.CONTROL, b"-----BEGIN CERTIFICATE-----")
DATAGRAM = datagram("m1", b"payload")


@st.composite
def damaged(draw: st.DrawFn, good: bytes) -> bytes:
    changed = bytearray(good)
    for _ in range(draw(st.integers(1, 4))):
        place = draw(st.integers(0, len(changed)))
        changed[place : place + draw(st.integers(0, 3))] = draw(st.binary(max_size=4))
    return bytes(changed)


@given(st.one_of(damaged(HELLO), st.binary(max_size=60)))
@example(b"\x91" * 100_000)
@example(b"\xdd\xff\xff\xff\xff")
def test_any_greeting_is_read_or_refused(payload):
    with suppress(RemoteProtocolError):
        assert decode_hello(payload).version == 1


@given(st.one_of(damaged(DATAGRAM), st.binary(max_size=60)))
def test_any_datagram_is_read_or_refused(data):
    with suppress(RemoteProtocolError):
        sender, payload = decode_datagram(data)
        assert isinstance(sender.name, str)
        assert len(payload) < len(data)


def test_a_length_beyond_all_bounds_is_refused_before_anything_is_kept():
    async def script() -> None:
        reader = asyncio.StreamReader()
        reader.feed_data(encode_frame(b"fine") + (MAX_FRAME_BYTES + 1).to_bytes(4, "big"))
        assert await read_frame(reader) == b"fine"
        with pytest.raises(RemoteProtocolError, match="frame of"):
            await read_frame(reader)

    asyncio.run(script())


@pytest.mark.parametrize("name", ["m1", "node one", "häns", "10.0.0.1:2377"])
def test_a_node_may_have_any_name_that_can_be_shown(name):
    assert decode_hello(hello(name, Channel.CONTROL)).name == name


@pytest.mark.parametrize("name", ["", "m1\x1b[2J", "m1?4f9a02c1", 256 * "m"])
def test_other_names_are_refused(name):
    with pytest.raises(RemoteProtocolError, match="name"):
        decode_hello(hello(name, Channel.CONTROL))
