"""A server for Maelstrom's `lin-kv`: `maelstrom_raft.py VERSION`. It keeps its log in a file."""

from __future__ import annotations

import json
import sys
from functools import partial
from pathlib import Path
from typing import Any

from server import Server

UNAVAILABLE, NO_SUCH_KEY, OTHER_VALUE = 11, 20, 22


def send(source: str, target: str, **body: Any) -> None:
    sys.stdout.write(json.dumps({"src": source, "dest": target, "body": body}) + "\n")
    sys.stdout.flush()


def reply(request: Any, **body: Any) -> None:
    send(request["dest"], request["src"], in_reply_to=request["body"]["msg_id"], **body)


def answer(request: Any, result: Any) -> None:
    op = request["body"]["type"]
    if result is None or result is False:
        reply(request, type="error", code=NO_SUCH_KEY if op == "read" else OTHER_VALUE)
    elif op == "read":
        reply(request, type="read_ok", value=result)
    else:
        reply(request, type=f"{op}_ok")


def main(version: str) -> None:
    init = json.loads(input())
    name = init["body"]["node_id"]
    others = [other for other in init["body"]["node_ids"] if other != name]

    def send_raft(to: str, message: bytes) -> None:
        send(name, to, type="raft", **json.loads(message))

    server = Server(version, name, others, Path(f"{name}.log"), send_raft)
    reply(init, type="init_ok")
    for message in map(json.loads, sys.stdin):
        body = message["body"]
        if body["type"] == "raft":
            server.receive(message["src"], json.dumps(body).encode())
            continue
        command = body["type"], body["key"], body.get("value", body.get("to")), body.get("from")
        if not server.propose(command, partial(answer, message)):
            reply(message, type="error", code=UNAVAILABLE)


if __name__ == "__main__":
    main(sys.argv[1])
