"""Normalize docker commands and faults into steps that can be compared across runs.

A step has a verb and a subject: the name of a service or node. Options are left out; if they
differ, the effects show it. Changes of labels are not steps: they have no effect by themselves, and
one side may have the labels from the beginning.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from dataclasses import dataclass

FAULT_VERBS = ("crash", "boot", "cut off", "reconnect", "freeze", "resume", "join")
NODE_VERBS = {"promote": "promote", "demote": "demote", "rm": "remove node"}
SERVICE_VERBS = {"update": "update", "rollback": "roll back", "rm": "remove"}
END_CONTAINER = "end a container"
"""The `ScenarioStep.verb` value for a container that is terminated from outside the swarm."""
MAX_RESPONSE_DELAY = 0.25
"""Upper bound in seconds from a command's effect to its response (0.21 s in 102 samples)."""


@dataclass(frozen=True)
class ScenarioStep:
    """A command or fault."""

    t: float
    verb: str
    subject: str
    """The name of the service or node that the command or fault targets."""
    words: str
    """The original text of the command or fault."""
    on_node: bool = False
    took: float = 0.0
    """The command's response time in seconds."""

    @property
    def effect(self) -> float:
        """The estimated time at which the step took effect, allowing for slow delivery."""
        return max(self.t, self.t + self.took - MAX_RESPONSE_DELAY)


def parse_command_steps(
    t: float, line: str, host: str = "", took: float = 0.0
) -> list[ScenarioStep]:
    """Parse a docker command into steps; read-only and label commands produce none."""
    try:
        words = shlex.split(line)
    except ValueError:
        return []
    words = words[1:] if words[:1] == ["docker"] else words
    while words[:1] == ["--host"] or words[:1] == ["-H"]:
        host = words[1]
        words = words[2:]
    if len(words) < 2:
        return []
    kind = words[0]
    verb = words[1]
    rest = words[2:]
    text = " ".join(words)
    match kind:
        case "service":
            return [
                ScenarioStep(t, action, name, text, False, took)
                for action, name in _parse_service_command(verb, rest)
            ]
        case "node":
            return [
                ScenarioStep(t, action, name, text, True, took)
                for action, name in _parse_node_command(verb, rest)
            ]
        case "swarm" if verb in ("leave", "join", "init"):
            return [ScenarioStep(t, verb, host, text, True, took)]
        case "swarm" if verb in ("update", "ca"):
            return [ScenarioStep(t, f"{verb} the swarm", "", text, False, took)]
    return []


def parse_label_changes(line: str) -> Iterator[tuple[str, str, str | None]]:
    """Yield (node, label, value) for a `node update`; the value is None for a removal."""
    words = shlex.split(line) if line.count("'") % 2 == 0 and line.count('"') % 2 == 0 else []
    if "node" not in words or "update" not in words:
        return
    for flag, value in _parse_flags(words):
        if flag == "--label-add":
            key, _, text = value.partition("=")
            yield words[-1], key, text
        elif flag == "--label-rm":
            yield words[-1], value, None


def _parse_service_command(verb: str, rest: list[str]) -> Iterator[tuple[str, str]]:
    if verb == "create":
        yield from (("create", value) for flag, value in _parse_flags(rest) if flag == "--name")
    elif verb == "scale":
        yield from (("scale", word.partition("=")[0]) for word in _get_positional_arguments(rest))
    elif verb == "rm":
        yield from (("remove", word) for word in _get_positional_arguments(rest))
    elif verb in SERVICE_VERBS and rest:
        yield SERVICE_VERBS[verb], rest[-1]


def _parse_node_command(verb: str, rest: list[str]) -> Iterator[tuple[str, str]]:
    if verb == "update":
        for flag, value in _parse_flags(rest):
            if flag == "--availability":
                yield {"drain": "drain", "pause": "pause"}.get(value, "activate"), rest[-1]
            elif flag == "--role":
                yield "promote" if value == "manager" else "demote", rest[-1]
    elif verb in NODE_VERBS:
        yield from ((NODE_VERBS[verb], word) for word in _get_positional_arguments(rest))


def _parse_flags(rest: list[str]) -> Iterator[tuple[str, str]]:
    for number, word in enumerate(rest):
        if word.startswith("--"):
            flag, equals, value = word.partition("=")
            if not equals and number + 1 < len(rest):
                value = rest[number + 1]
            yield flag, value


def _get_positional_arguments(rest: list[str]) -> list[str]:
    """Return the words that are not flags."""
    return [word for word in rest if not word.startswith("-")]
