"""Defines the JSON lines protocol between the lab and a member that runs as a subprocess.

    lab ──> {"given": "Timeout", "now": 250, "name": "election"}
        <── [{"send": "m2", "data": "aGk="}, {"timer": "election", "after": 300}]

Bytes are written in base64. `docs/reference/lab.md` describes all fields. A reply comes from
untrusted code, so every field is checked for its type and range.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct

from simswarm.hunt.register_commands import Output
from simswarm.lab.vocabulary import (
    LOG,
    Effect,
    Input,
    Message,
    NotLeader,
    PeerLost,
    Request,
    Response,
    Save,
    Saved,
    Send,
    Setup,
    Start,
    Stop,
    Timeout,
    Timer,
)

_LARGEST = 1 << 40
Count = Annotated[int, Meta(ge=0, le=_LARGEST)]
Name = Annotated[str, Meta(max_length=200)]


class NodeRequest(Struct):
    """A JSON request to a node's subprocess: either a start command or an input event."""

    boot: str = ""
    members: tuple[str, ...] = ()
    files: dict[str, tuple[bytes, ...]] = {}
    seed: int = 0
    max_election_timeout: int = 0
    given: str = ""
    now: int = 0
    source: str = ""
    peer: str = ""
    data: bytes = b""
    name: str = ""
    count: int = 0
    id: int = 0


class ViewUpdate(Struct, forbid_unknown_fields=True):
    """An incremental update of the Raft state that a member reports for checking.

    The member's log is the first `keep` entries of its previous view, followed by `log`.
    """

    term: Count
    leads: bool
    log: list[tuple[Count, Any]]
    committed: Count
    first: Annotated[int, Meta(ge=1, le=_LARGEST)] = 1
    keep: Count = 0


class ReplyItem(Struct, forbid_unknown_fields=True, omit_defaults=True):
    """An element of a subprocess's JSON response: an effect, a Raft state update or an error."""

    send: Name | None = None
    data: bytes | None = None
    timer: Name | None = None
    after: Annotated[int, Meta(ge=-_LARGEST, le=_LARGEST)] | None = None
    save: tuple[bytes, ...] | None = None
    replace: bool = False
    file: Name = LOG
    answer: Count | None = None
    output: Output = None
    elsewhere: Count | None = None
    leader: Name | None = None
    durable: bool = False
    view: ViewUpdate | None = None
    error: str | None = None
    cause: str = ""
    """The kind of `error`. Only the grader's host of a submission sets it."""


decode_prompt = msgspec.json.Decoder(NodeRequest).decode
decode_reply = msgspec.json.Decoder(list[ReplyItem]).decode


def encode_boot(setup: Setup) -> bytes:
    """Serialize the JSON request that tells a subprocess to start its node."""
    return msgspec.json.encode(
        {
            "boot": setup.name,
            "members": setup.members,
            "log": setup.log,
            "files": setup.files,
            "seed": setup.seed,
            "max_election_timeout": setup.max_election_timeout,
        }
    )


def encode_input(node_input: Input, now: int) -> bytes:
    """Serialize a node input as a JSON message."""
    fields = {"given": type(node_input).__name__, "now": now, **msgspec.structs.asdict(node_input)}
    if type(node_input) is Request:
        command = node_input.command
        names = ("client", "number", "op", "key", "input", "expected")
        fields |= {"given": "Ask", "command": {name: getattr(command, name) for name in names}}
    return msgspec.json.encode(fields)


def parse_input(prompt: NodeRequest) -> Input:
    """Convert a line written by `encode_input` back into a node input."""
    match prompt.given:
        case "Message":
            return Message(prompt.source, prompt.data)
        case "PeerLost":
            return PeerLost(prompt.peer)
        case "Timeout":
            return Timeout(prompt.name)
        case "Saved":
            return Saved(prompt.count)
        case "Ask":
            return Request(prompt.id, prompt.data)
        case "Start":
            return Start()
        case _:
            return Stop()


def effect_to_item(effect: object) -> ReplyItem:
    """Convert an effect into an element of a JSON reply.

    Raises:
        TypeError: The object is not an effect, or its data isn't bytes.
    """
    match effect:
        case Send(to, bytes(data), durable):
            return ReplyItem(send=to, data=data, durable=bool(durable))
        case Timer(name, after):
            return ReplyItem(timer=name, after=int(after))
        case Save(records, replace, file) if all(isinstance(record, bytes) for record in records):
            return ReplyItem(save=records, replace=bool(replace), file=file)
        case Response(id, output, durable):
            return ReplyItem(answer=id, output=output, durable=bool(durable))
        case NotLeader(id, leader):
            return ReplyItem(elsewhere=id, leader=leader)
        case _:
            rule = "step() must return a list of lab effects whose data is bytes"
            raise TypeError(f"{rule}; found {effect!r:.200}")


def item_to_effect(item: ReplyItem) -> Effect:
    """Convert an element of a JSON reply into an effect.

    Raises:
        ValueError: The item doesn't have the required fields of any effect.
    """
    if item.send is not None and item.data is not None:
        return Send(item.send, item.data, item.durable)
    if item.timer is not None and item.after is not None:
        return Timer(item.timer, item.after)
    if item.save is not None:
        return Save(item.save, item.replace, item.file)
    if item.answer is not None:
        return Response(item.answer, item.output, item.durable)
    if item.elsewhere is not None:
        return NotLeader(item.elsewhere, item.leader or "")
    raise ValueError(
        "expected a reply item with the keys "
        "send and data, timer and after, save, answer, elsewhere, or view"
    )
