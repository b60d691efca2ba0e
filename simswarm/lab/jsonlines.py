"""Defines the JSON lines between the lab and a user's Raft member that runs as its own process.

    lab ──> {"given": "Timeout", "now": 250, "name": "election"}
        <── [{"send": "m2", "data": "aGk="}, {"timer": "election", "after": 300}]

Bytes are written in base64. `docs/how-to/lab-programs.md` describes all fields. A reply comes from
untrusted code, so every field is checked for its type and range.
"""

from __future__ import annotations

from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct

from simswarm.hunt.register_commands import Output
from simswarm.lab.vocabulary import (
    LOG,
    Answer,
    Effect,
    Input,
    Message,
    NotLeader,
    PeerLost,
    Request,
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


class Prompt(Struct):
    """A line from the lab: a boot or an input."""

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
    """The Raft state that a member reports for checking (its view). The member's log is the first
    `keep` entries of its previous view, followed by `log`."""

    term: Count
    leads: bool
    log: list[tuple[Count, Any]]
    committed: Count
    first: Annotated[int, Meta(ge=1, le=_LARGEST)] = 1
    keep: Count = 0


class Item(Struct, forbid_unknown_fields=True, omit_defaults=True):
    """One element of a reply: an effect, a view or an error."""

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


decode_prompt = msgspec.json.Decoder(Prompt).decode
decode_reply = msgspec.json.Decoder(list[Item]).decode


def encode_boot(setup: Setup) -> bytes:
    """Return the line that boots a member."""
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


def encode_input(given: Input, now: int) -> bytes:
    """Return the line for one input."""
    fields = {"given": type(given).__name__, "now": now, **msgspec.structs.asdict(given)}
    if type(given) is Request:
        command, names = given.command, ("client", "number", "op", "key", "input", "expected")
        fields |= {"given": "Ask", "command": {name: getattr(command, name) for name in names}}
    return msgspec.json.encode(fields)


def input_of(prompt: Prompt) -> Input:
    """Return the input that `encode_input` has written."""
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


def item_of(effect: object) -> Item:
    """Return the item for an effect.

    Raises:
        TypeError: it is not an effect, or its data isn't bytes.
    """
    match effect:
        case Send(to, bytes(data), durable):
            return Item(send=to, data=data, durable=bool(durable))
        case Timer(name, after):
            return Item(timer=name, after=int(after))
        case Save(records, replace, file) if all(isinstance(record, bytes) for record in records):
            return Item(save=records, replace=bool(replace), file=file)
        case Answer(id, output, durable):
            return Item(answer=id, output=output, durable=bool(durable))
        case NotLeader(id, leader):
            return Item(elsewhere=id, leader=leader)
        case _:
            rule = "step returns a list of the lab's effects, whose data is bytes"
            raise TypeError(f"{rule}; found {effect!r:.200}")


def effect_of(item: Item) -> Effect:
    """Return the effect that an item stands for.

    Raises:
        ValueError: it lacks the fields of any effect.
    """
    if item.send is not None and item.data is not None:
        return Send(item.send, item.data, item.durable)
    if item.timer is not None and item.after is not None:
        return Timer(item.timer, item.after)
    if item.save is not None:
        return Save(item.save, item.replace, item.file)
    if item.answer is not None:
        return Answer(item.answer, item.output, item.durable)
    if item.elsewhere is not None:
        return NotLeader(item.elsewhere, item.leader or "")
    raise ValueError("expected send and data, timer and after, save, answer, elsewhere, or view")
