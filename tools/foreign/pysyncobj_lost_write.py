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


def serve(address: str, folder: str, commands: Connection) -> None:
    path, values = os.path.join(folder, address), ReplDict()
    conf = SyncObjConf(journalFile=path, fullDumpFile=f"{path}.dump", logCompactionMinEntries=30)
    raft = SyncObj(address, [peer for peer in ADDRESSES if peer != address], conf, [values])
    while True:
        match commands.recv():
            case "leader":
                commands.send(str(raft.getStatus()["leader"]))
            case "set", key, value:
                values.set(key, value, callback=lambda _, error: commands.send(error))
            case "get", key:
                commands.send(values.get(key))


class Member:
    def __init__(self, address: str, folder: str) -> None:
        self.commands, theirs = Pipe()
        self.process = Process(target=serve, args=(address, folder, theirs))
        self.process.start()

    def answer(self) -> object:
        if not self.commands.poll(SECONDS):
            raise TimeoutError("a member doesn't answer")
        return self.commands.recv()

    def ask(self, command: object) -> object:
        self.commands.send(command)
        return self.answer()


def loses_a_write(members: dict[str, Member], folder: str) -> bool:
    members[ADDRESSES[0]].ask(("set", "first", 1))
    leader = members[members[ADDRESSES[0]].ask("leader")]
    followers = [address for address in ADDRESSES if members[address] is not leader]
    print("killing both followers; the leader accepts a write, and is paused")
    for address in followers:
        members[address].process.kill()
        members[address].process.join()
    leader.commands.send(("set", "precious", 1))
    time.sleep(0.5)
    os.kill(leader.process.pid, signal.SIGSTOP)
    print("the followers return, and write until they take a snapshot of several pieces")
    members.update({address: Member(address, folder) for address in followers})
    for number in range(70):
        members[followers[0]].ask(("set", number, os.urandom(40_000)))
    os.kill(leader.process.pid, signal.SIGCONT)
    error = leader.answer()
    print(f"the old leader resumes, and reports {error or 'success'} for its write")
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
            for member in started.values():
                member.process.kill()
