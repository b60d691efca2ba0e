"""Small programs give the same results in the lab as on the real operating system."""

import asyncio
import datetime
import gzip
import http.client
import http.server
import logging
import mmap
import os
import pickle
import queue
import sched
import select
import selectors
import shutil
import socket
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Client, Listener
from pathlib import Path

import pytest

from tests.lab.process.running import results_of

LOCAL = "127.0.0.1"


def error_of(function, *args):
    try:
        return function(*args)
    except (OSError, ValueError, RuntimeError, IndexError, queue.Empty) as error:
        return type(error), getattr(error, "errno", None)


def files(folder):
    path = folder / "a"
    with path.open("w+") as file:
        file.write("hello")
        yield path.read_text()
        file.seek(7)
        file.write("x")
    with path.open("ab", buffering=0) as file:
        yield file.tell()
        path.rename(folder / "b")
        file.write(b"more")
        file.truncate(10)
    yield (folder / "b").read_bytes(), path.exists(), os.path.getsize(folder / "b")
    yield error_of(open, path), error_of(open, folder / "b", "x"), error_of(open, path / "c", "w")
    yield error_of(open, folder), error_of(os.rmdir, folder), error_of(os.remove, folder)
    with gzip.open(path, "wb") as packed:
        packed.write(b"data")
    yield gzip.decompress(path.read_bytes())


def folders(folder):
    (folder / "a/b").mkdir(parents=True)
    with tempfile.NamedTemporaryFile(dir=folder, delete=False) as file:
        file.write(b"1")
    shutil.move(file.name, folder / "a/b/c")
    shutil.copytree(folder / "a", folder / "d")
    os.rename(folder / "d", folder / "e")
    shutil.rmtree(folder / "a")
    yield sorted(str(path.relative_to(folder)) for path in folder.rglob("*"))
    yield (folder / "e/b/c").resolve().read_text()
    with tempfile.TemporaryFile() as file, tempfile.NamedTemporaryFile() as named:
        yield file.write(b"12")
    yield os.path.exists(named.name)


def mapped_files(folder):
    (folder / "a").write_bytes(b"0123")
    with open(folder / "a", "r+b") as file, mmap.mmap(file.fileno(), 0) as mapped:
        mapped.resize(6)
        mapped[1:3] = b"ab"
        yield mapped[-3], mapped.read(2), mapped.write(b"z"), error_of(mapped.write, b"long")
        yield error_of(mapped.__setitem__, slice(5, 7), b"xy")
    yield (folder / "a").read_bytes()


def tcp(folder):
    with socket.create_server((LOCAL, 0)) as server:
        address = server.getsockname()
        yield error_of(socket.create_server, address)
        with socket.create_connection(address, 0.01) as client, server.accept()[0] as accepted:
            yield error_of(client.recv, 1), error_of(accepted.recv, 1, socket.MSG_DONTWAIT)
            client.sendall(b"one\ntwo")
            client.shutdown(socket.SHUT_WR)
            yield accepted.recv(2, socket.MSG_PEEK), isinstance(accepted, socket.socket)
            with accepted.makefile() as lines:
                yield list(lines)
            yield error_of(client.send, b"x")
        with socket.create_connection(address) as client:
            client.send(b"unread")
            with server.accept()[0] as accepted:
                select.select([accepted], [], [])
            yield error_of(client.recv, 1), error_of(client.recv, 1)
    yield error_of(socket.create_connection, address), error_of(client.send, b"x")


def connections_of_multiprocessing(folder):
    with Listener((LOCAL, 0)) as listener, Client(listener.address) as client:
        client.send("text")
        with listener.accept() as accepted:
            yield accepted.recv()


def udp(folder):
    with socket.socket(type=socket.SOCK_DGRAM) as one, selectors.DefaultSelector() as selector:
        one.bind((LOCAL, 0))
        selector.register(one, selectors.EVENT_READ)
        yield selector.select(0.01)
        one.sendto(b"abc", one.getsockname())
        yield len(selector.select()), one.recv(2), selector.select(0)


def pipes(folder):
    reading, writing = os.pipe()
    os.set_blocking(reading, False)
    yield error_of(os.read, reading, 1), os.write(writing, b"ab")
    os.close(writing)
    yield [os.read(reading, 1) for _ in range(3)]
    os.close(reading)


def threads(folder):
    local, results, lock = threading.local(), queue.SimpleQueue(), threading.RLock()
    local.value = 1
    timer = threading.Timer(0.01, lambda: results.put((vars(local).copy(), lock.acquire(False))))
    with lock, lock:
        timer.start()
        yield results.get(), timer.join(), timer.is_alive(), error_of(timer.start), local.value
    yield error_of(queue.Queue().get, True, 0.01), threading.Event().wait(0.01)
    with ThreadPoolExecutor(3) as pool:
        barrier = threading.Barrier(3)
        yield sorted(pool.map(lambda _: barrier.wait(), range(3)))


def event_loops(folder):
    async def echo(reader, writer):
        writer.write(await asyncio.to_thread(bytes.upper, await reader.readline()))
        writer.close()

    async def talk():
        async with await asyncio.start_server(echo, LOCAL, 0) as server:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            writer.write(b"hi\n")
            answer = await reader.read()
            writer.close()
            return answer

    with ThreadPoolExecutor(2) as pool:
        yield list(pool.map(asyncio.run, [talk(), talk()]))


def tasks_that_block(folder):
    async def block():
        task = asyncio.current_task()
        time.sleep(0.01)
        return asyncio.current_task() is task

    with ThreadPoolExecutor(2) as pool:
        yield list(pool.map(asyncio.run, [block(), block()]))


def copied_files(folder):
    (folder / "source").write_text("data")
    for name, copy in (("a", shutil.copyfile), ("b", getattr(Path, "copy", shutil.copy))):
        yield copy(folder / "source", folder / name).read_text()


def web_server(folder):
    with http.server.HTTPServer((LOCAL, 0), http.server.BaseHTTPRequestHandler) as server:
        thread = threading.Thread(target=server.handle_request)
        thread.start()
        connection = http.client.HTTPConnection(*server.server_address)
        connection.request("GET", "/")
        with connection.getresponse() as response:
            yield response.status, response.read(), thread.join()


def clocks(folder):
    now, began, events = datetime.datetime.now(), time.monotonic(), sched.scheduler()
    yield abs(now.timestamp() - time.time()) < 60, pickle.loads(pickle.dumps(now)) == now
    events.enter(0.01, 0, bool)
    events.run()
    yield time.monotonic() - began >= 0.01


def log_files(folder):
    logger, handler = logging.Logger("own"), logging.FileHandler(folder / "log")
    logger.addHandler(handler)
    logger.info("one")
    handler.close()
    yield (folder / "log").read_text()


@pytest.mark.parametrize(
    "program",
    [
        files,
        folders,
        mapped_files,
        tcp,
        connections_of_multiprocessing,
        udp,
        pipes,
        threads,
        event_loops,
        tasks_that_block,
        copied_files,
        web_server,
        clocks,
        log_files,
    ],
)
@pytest.mark.slow
def test_a_program_gets_the_results_of_the_real_system(program, tmp_path):
    (simulated,) = results_of(lambda adapter: list(program(Path(adapter.folder))))
    assert simulated == list(program(tmp_path))
