"""The adapter that runs the server of `tcp_raft.py` as a `lab.Process`."""

from __future__ import annotations

from concurrent.futures import Future

from simswarm import lab


def tcp_member(version: str) -> type[lab.Process]:
    """Return the adapter of a version of `server.py`."""

    class TcpRaft(lab.Process):
        def main(self) -> None:
            from tools.foreign.tcp_raft import start

            self.server = start(version, self.name, self.others, self.folder)

        def serve(self, command: lab.Command) -> object:
            result: Future[object] = Future()
            fields = command.op, command.key, command.input, command.expected
            if not self.server.propose(fields, result.set_result):
                raise lab.Refused(self.server.raft.leader)
            return result.result()

        def view(self) -> lab.View:
            raft = self.server.raft
            return lab.View(raft.term, raft.role == "leader", raft.log, raft.commit)

        def describe(self, data: bytes) -> str:
            return super().describe(data.partition(b" ")[2])

    return TcpRaft
