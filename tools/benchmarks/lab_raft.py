"""A reference implementation of figure 2 of the Raft paper, written as a `simswarm.lab` node.

`lab_mistakes.py` plants bugs in this source.
"""

from __future__ import annotations

import json
from typing import Any

from simswarm import lab

HEARTBEAT = 80
ELECTION = (200, 400)


class MyRaft:
    def __init__(self, setup: lab.Setup) -> None:
        self.name, self.others, self.random = setup.name, setup.others, setup.random
        self.majority = len(setup.members) // 2 + 1
        self.term, self.voted_for, self.log = 0, "", []
        for record in map(json.loads, setup.log):
            self.term, self.voted_for = record["term"], record["vote"]
            self.log[record["keep"] :] = map(tuple, record["add"])
        self.role, self.leader, self.commit, self.applied = "follower", "", 0, 0
        self.votes, self.next, self.match, self.waiting = {}, {}, {}, {}
        self.registers = lab.Registers()

    def view(self) -> lab.View:
        return lab.View(self.term, self.role == "leader", self.log, self.commit)

    def step(self, input: lab.Input, now: int) -> list[lab.Effect]:
        self.out = []
        match input:
            case lab.Message(source, data):
                message = json.loads(data.decode())
                if message["term"] > self.term:
                    self.enter_newer_term(message["term"])
                getattr(self, "on_" + message["kind"])(source, message)
            case lab.Timeout("heartbeat"):
                self.on_heartbeat_timeout()
            case lab.Timeout("election"):
                self.on_election_timeout()
            case lab.Request(id, command):
                self.on_client_request(id, command)
            case lab.Start():
                self.restart_election_timer()
        self.apply_and_answer()
        return self.out

    def save(self, keep: int) -> None:
        record = {"term": self.term, "vote": self.voted_for, "keep": keep, "add": self.log[keep:]}
        self.out.append(lab.Save((json.dumps(record).encode(),)))

    def send(self, to: str, kind: str, durable: bool = True, **fields: Any) -> None:
        data = json.dumps({"kind": kind, "term": self.term, **fields}).encode()
        self.out.append(lab.Send(to, data, durable))

    def term_at(self, index: int) -> int:
        return self.log[index - 1][0] if index else 0

    def restart_election_timer(self) -> None:
        self.out.append(lab.Timer("election", self.random.randint(*ELECTION)))

    def enter_newer_term(self, term: int) -> None:
        self.term, self.role, self.leader = term, "follower", ""
        self.voted_for = ""
        self.save(len(self.log))

    def on_election_timeout(self) -> None:
        self.restart_election_timer()
        if self.role == "leader":
            return
        self.term, self.voted_for = self.term + 1, self.name
        self.role, self.leader, self.votes = "candidate", "", {}
        last = len(self.log)
        self.save(last)
        for other in self.others:
            self.send(other, "request_vote", last_index=last, last_term=self.term_at(last))
        self.send(self.name, "vote", granted=True)

    def on_request_vote(self, source: str, message: Any) -> None:
        term, index, last = message["last_term"], message["last_index"], len(self.log)
        up_to_date = (term, index) >= (self.term_at(last), last)
        granted = message["term"] == self.term and self.voted_for in ("", source) and up_to_date
        if granted:
            self.voted_for = source
            self.save(last)
            self.restart_election_timer()
        self.send(source, "vote", granted=granted)

    def on_vote(self, source: str, message: Any) -> None:
        if self.role == "candidate" and message["term"] == self.term and message["granted"]:
            self.votes[source] = True
            if len(self.votes) >= self.majority:
                self.role, self.leader = "leader", self.name
                self.match = dict.fromkeys([self.name, *self.others], 0)
                self.next = dict.fromkeys(self.match, len(self.log) + 1)
                self.on_heartbeat_timeout()

    def on_heartbeat_timeout(self) -> None:
        if self.role == "leader":
            self.out.append(lab.Timer("heartbeat", HEARTBEAT))
            self.replicate()

    def on_client_request(self, id: int, command: bytes) -> None:
        if self.role != "leader":
            self.out.append(lab.NotLeader(id, self.leader))
            return
        self.log.append((self.term, command.hex()))
        self.save(len(self.log) - 1)
        self.waiting[len(self.log)] = self.term, id
        self.send(self.name, "append_reply", ok=True, index=len(self.log))
        self.replicate()

    def replicate(self) -> None:
        for other in self.others:
            prev = self.next[other] - 1
            fields = {"prev": prev, "prev_term": self.term_at(prev), "entries": self.log[prev:]}
            self.send(other, "append", durable=False, commit=self.commit, **fields)

    def on_append(self, source: str, message: Any) -> None:
        prev, entries = message["prev"], [tuple(entry) for entry in message["entries"]]
        if message["term"] == self.term:
            self.role, self.leader = "follower", source
            self.restart_election_timer()
        fits = prev <= len(self.log) and self.term_at(prev) == message["prev_term"]
        if message["term"] < self.term or not fits:
            self.send(source, "append_reply", ok=False, index=self.commit)
            return
        last = prev + len(entries)
        if self.log[prev:last] != entries:
            self.log[prev:] = entries
            self.save(prev)
        self.commit = max(self.commit, min(message["commit"], last))
        self.send(source, "append_reply", ok=True, index=last)

    def on_append_reply(self, source: str, message: Any) -> None:
        if self.role != "leader" or message["term"] != self.term:
            return
        if message["ok"]:
            self.match[source] = max(self.match[source], message["index"])
            self.advance_commit()
        self.next[source] = max(self.match[source], message["index"]) + 1

    def advance_commit(self) -> None:
        index = sorted(self.match.values())[-self.majority]
        if self.term_at(index) == self.term:
            self.commit = index

    def apply_and_answer(self) -> None:
        for term, command in self.log[self.applied : self.commit]:
            self.applied += 1
            output = self.registers.apply(bytes.fromhex(command))
            proposed_in, id = self.waiting.pop(self.applied, (0, 0))
            if proposed_in == term:
                self.out.append(lab.Response(id, output))
