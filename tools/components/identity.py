"""Runs recorded test cases for ids, join tokens and task names."""

from __future__ import annotations

from simswarm.swarm.base.entropy import Entropy, combine_ids, new_id
from simswarm.swarm.base.errors import InvalidSpec, Unsupported
from simswarm.swarm.base.json_types import JsonMapping
from simswarm.swarm.model.objects import Task, TaskState, TaskStatus
from simswarm.swarm.model.specs import ContainerSpec, TaskSpec
from simswarm.swarm.pki.tokens import new_token, parse_token


class FixedBytes(Entropy):
    """Entropy that returns the given bytes."""

    def __init__(self, data: bytes) -> None:
        super().__init__(0)
        self._data = data

    def bytes(self, size: int) -> bytes:
        assert size == len(self._data), "asks for another number of bytes"
        return self._data


def identity(case: JsonMapping) -> JsonMapping:
    """Run one operation on ids or tokens."""
    match case["op"]:
        case "new_id":
            entropy: Entropy = FixedBytes(bytes.fromhex(case["random_hex"]))
            return {"id": new_id(entropy)}
        case "combine_ids":
            return {"id": combine_ids(case["a"], case["b"])}
        case "make_token":
            token = new_token(case["root_digest"], Entropy(1), fips=case.get("fips", False))
            return {"token": token.text}
        case "parse_token":
            return _parsed(case["token"])
        case op:
            raise Unsupported(f"identity: unknown op {op!r}")


def _parsed(text: str) -> JsonMapping:
    try:
        token = parse_token(text)
    except InvalidSpec as error:
        return {"valid": False, "error": error.message}
    return {
        "valid": True,
        "version": token.version,
        "root_digest": token.root_digest,
        "secret": token.secret,
        "fips": token.fips,
    }


def naming(case: JsonMapping) -> JsonMapping:
    """Return a task's display name."""
    task = Task(
        case["id"],
        TaskSpec(ContainerSpec("")),
        service_id="",
        service_name=case.get("service_name", ""),
        status=TaskStatus(TaskState.NEW, 0),
        desired_state=TaskState.RUNNING,
        slot=case.get("slot", 0),
        node_id=case.get("node_id", ""),
    )
    return {"task_name": case.get("name") or task.name}
