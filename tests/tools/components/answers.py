"""Compares our components' responses to recorded cases with those of the real components."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from typing import Any

from simswarm.swarm.base.json_types import JsonMapping
from tools.components.__main__ import COMPONENTS

FACTS = ("node_id", "state", "message", "err", "generic")


def agrees(component: str, given: JsonMapping, expected: JsonMapping) -> bool:
    """Return True if our answer to a case is one of the real ones."""
    ours = COMPONENTS[component](given)
    match component:
        case "allocator" | "constraints" | "naming" | "validation":
            return ours == expected
        case "identity" if "prefix" in expected:
            head, secret = ours["token"][:-25], ours["token"][-25:]
            return head == expected["prefix"] and secret.isalnum() and secret.islower()
        case "identity":
            return (
                {**ours} == {"fips": False, **expected} if ours.get("valid") else ours == expected
            )
        case "scheduler":
            return not differences(given, expected, ours["tasks"])
        case "broadcast_queue" | "discovery" | "memberlist" | "networkdb" | "overlay_peers":
            return _changes(ours["steps"]) == [_in_order(step) for step in expected["steps"]]
        case "swim_probe":
            return _in_order(ours) == _in_order(expected)
        case "swim_timers" if "dead_after_ms" in expected:
            late = ours["dead_after_ms"] - expected["dead_after_ms"]
            return ours["passed_on"] == expected["passed_on"] and abs(late) <= 5
        case "swim_timers":
            return ours == expected
        case "updater":
            return any(_same_update(ours, real) for real in expected["outcomes"])
    return _outcome_of(ours["outcome"]) in [_outcome_of(real) for real in expected["outcomes"]]


def _changes(steps: list[JsonMapping]) -> list[JsonMapping]:
    """Replace the facts after each step by those that changed; a fact that is gone is empty."""
    found, before = [], {}
    for step in steps:
        facts = step.get("state", {})
        changed = {name: text for name, text in facts.items() if before.get(name) != text}
        changed |= {name: "" for name in before if name not in facts}
        kept = {name: value for name, value in step.items() if name != "state" and value != []}
        found.append(_in_order({**kept, "state": changed} if changed else kept))
        before = facts
    return found


def _in_order(step: JsonMapping) -> JsonMapping:
    """Sort what may come in any order: messages, and events about different things."""
    ordered = dict(step)
    if "sent" in step:
        ordered["sent"] = sorted(step["sent"])
    if "events" in step:
        ordered["events"] = sorted(step["events"], key=lambda event: event.split()[1])
    return ordered


def _same_update(ours: JsonMapping, real: JsonMapping) -> bool:
    return {**real, "slot_sequences": sorted(s for s in real["slot_sequences"] if s)} == ours


def _outcome_of(real: list[Any]) -> list[Any]:
    outcome: list[Any] = []
    for snapshot in real:
        outcome.append(outcome[-1] if snapshot == "same" else _normal(snapshot))
    return outcome


def _normal(snapshot: JsonMapping) -> Any:
    """Without empty fields, and in an order that does not depend on ids of new tasks."""
    tasks = [
        {key: value for key, value in task.items() if value not in ("", None, 0) or key == "slot"}
        for task in snapshot["tasks"] or ()
    ]
    for task in tasks:
        task.setdefault("slot", 0)
    states = {key: value for key, value in (snapshot["update_states"] or {}).items() if value}
    return sorted(json.dumps(task, sort_keys=True) for task in tasks), states


def differences(
    given: JsonMapping, expected: JsonMapping, ours: dict[str, dict[str, str]]
) -> list[str]:
    """Facts that were never seen in the real scheduler. Like tasks are interchangeable; where the
    real one was of two minds, the numbers per node must be among those seen."""
    if expected.get("hangs_in_reference"):
        return []
    told = {item["id"]: item for item in given.get("tasks") or ()}
    for step in given.get("then") or ():
        told |= {op["task"]["id"]: op["task"] for op in step if op["op"] == "create_task"}
    groups: dict[tuple[Any, ...], list[str]] = defaultdict(list)
    for id, item in told.items():
        groups[_group(item)].append(id)
    found: list[str] = []
    seen = expected.get("tasks") or {}
    for ids in groups.values():
        for fact in FACTS:
            allowed = [value for id in ids for value in _seen(told[id], seen.get(id), fact)]
            found += [
                f"{id}: {fact} {ours[id][fact]!r} is none of {allowed}"
                for id in ids
                if id in ours and ours[id][fact] not in allowed
            ]
    return found + _wrong_numbers(told, expected, ours)


def _group(item: JsonMapping) -> tuple[Any, ...]:
    if item.get("node_id"):
        return ("preassigned", item["id"])
    keys = ("service_id", "spec_version", "state", "desired_state")
    return tuple(item.get(key) for key in keys)


def _seen(item: JsonMapping, seen: JsonMapping | None, fact: str) -> list[str]:
    if seen is not None:
        return seen.get(fact) or [""]
    if fact == "generic":
        pieces = item.get("assigned_generic") or ()
        texts = sorted(f"{piece['kind']}={piece.get('name') or piece['count']}" for piece in pieces)
        return [",".join(texts)]
    return [item.get(fact) or ("new" if fact == "state" else "")]


def _wrong_numbers(
    told: JsonMapping, expected: JsonMapping, ours: dict[str, dict[str, str]]
) -> list[str]:
    found: list[str] = []
    for group, real in (expected.get("placements") or {}).items():
        numbers: Counter[str] = Counter()
        for id, item in told.items():
            version = item.get("spec_version")
            key = f"task {id}" if version is None else f"{item.get('service_id', '')}@{version}"
            if key == group and not item.get("node_id") and id in ours and ours[id]["node_id"]:
                numbers[ours[id]["node_id"]] += 1
        one_way = len(real) == 1 and dict(numbers) == real[0]
        several = len(real) > 1 and sorted(numbers.values()) in [sorted(r.values()) for r in real]
        if not one_way and not several:
            found.append(f"{group}: {dict(numbers)} is none of {real}")
    return found
