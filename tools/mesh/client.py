"""Sends requests to the published port of a real swarm, and records the outcome of each."""

from __future__ import annotations

import asyncio
import errno
import time
from contextlib import closing
from pathlib import Path

from tools.mesh.cases import PORT, Flow, Outcome, Request


async def send_until(flow: Flow, address: str, is_over: asyncio.Event) -> list[Request]:
    """Send a flow's requests until the event is set, and wait for their ends."""
    running = []
    while not is_over.is_set():
        running.append(asyncio.create_task(send(flow, address)))
        await asyncio.sleep(1 / flow.rate)
    return await asyncio.gather(*running)


async def send(flow: Flow, address: str) -> Request:
    """Send one request on a new connection."""
    sent, task = time.time(), ""
    outcome: Outcome
    try:
        async with asyncio.timeout(flow.timeout):
            task = await _get(address, f"/cgi-bin/slow?{flow.takes}" if flow.takes else "/task")
        outcome = "answered" if task else "closed"
    except OSError as error:
        outcome = classify_error(error)
    return Request(flow, sent, round(time.time() - sent, 3), outcome, task)


def classify_error(error: OSError) -> Outcome:
    """Return the outcome of a failed request. Raise the error again if it is unexpected."""
    match error:
        case ConnectionRefusedError():
            return "refused"
        case ConnectionError():
            return "closed"
        case TimeoutError():
            return "timed out"
        case OSError(errno=errno.EHOSTUNREACH | errno.ENETUNREACH):
            return "no route"
    raise error


def use_exponential_syn_backoff() -> None:
    """Repeat a SYN after 1, 3, 7 … s in this network namespace, like the model and Linux < 6.5."""
    Path("/proc/sys/net/ipv4/tcp_syn_linear_timeouts").write_text("0")


async def _get(address: str, path: str) -> str:
    """Return the body of the response, which is empty if the connection ends before it."""
    reader, writer = await asyncio.open_connection(address, PORT)
    with closing(writer):
        writer.write(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return (await reader.read()).partition(b"\r\n\r\n")[2].decode().strip()
