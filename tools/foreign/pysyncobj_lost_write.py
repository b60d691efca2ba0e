"""Shows with three real processes that PySyncObj 0.3.17 loses an acknowledged write.

It needs only PySyncObj and three ports on loopback. The exit code is 1 if the write is lost.
"""

from __future__ import annotations

import os
import signal
import sys
import tempfile
import time
from multiprocessing import Pipe, Process
from multiprocessing.connection import Connection

from pysyncobj import SyncObj, SyncObjConf
from pysyncobj.batteries import ReplDict

ADDRESSES = [f"127.0.0.1:{port}" for port in (24321, 24322, 24323)]
SECONDS = 60


def serve(address: str, folder: str, orders: Connection) -> None:
    path, values = os.path.join(folder, address), ReplDict()
    conf = SyncObjConf(journalFile=path, fullDumpFile=f"{path}.dump", logCompactionMinEntries=30)
    raft = SyncObj(address, [one for one in ADDRESSES if one != address], conf, [values])
    while True:
        match orders.recv():
            case "leader":
                orders.send(str(raft.getStatus()["leader"]))
            case "set", key, value:
                values.set(key, value, callback=lambda _, error: orders.send(error))
            case "get", key:
                orders.send(values.get(key))


class Member:
    def __init__(self, address: str, folder: str) -> None:
        self.orders, theirs = Pipe()
        self.process = Process(target=serve, args=(address, folder, theirs))
        self.process.start()

    def answer(self) -> object:
        if not self.orders.poll(SECONDS):
            raise TimeoutError("a member doesn't answer")
        return self.orders.recv()

    def ask(self, order: object) -> object:
        self.orders.send(order)
        return self.answer()


def loses_a_write(members: dict[str, Member], folder: str) -> bool:
    members[ADDRESSES[0]].ask(("set", "first", 1))
    leader = members[members[ADDRESSES[0]].ask("leader")]
    followers = [address for address in ADDRESSES if members[address] is not leader]
    print("killing both followers; the leader takes a write, and is paused")
    for address in followers:
        members[address].process.kill()
        members[address].process.join()
    leader.orders.send(("set", "precious", 1))
    time.sleep(0.5)
    os.kill(leader.process.pid, signal.SIGSTOP)
    print("the followers return, and write until they take a snapshot of several pieces")
    members.update({address: Member(address, folder) for address in followers})
    for number in range(70):
        members[followers[0]].ask(("set", number, os.urandom(40_000)))
    os.kill(leader.process.pid, signal.SIGCONT)
    error = leader.answer()
    print(f"the old leader goes on, and reports {error or 'success'} for its write")
    time.sleep(5)
    values = [member.ask(("get", "precious")) for member in members.values()]
    print(f"its value on the three members: {values}")
    return not error and not any(values)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as data:
        started = {address: Member(address, data) for address in ADDRESSES}
        try:
            sys.exit(loses_a_write(started, data))
        finally:
            for one in started.values():
                one.process.kill()
