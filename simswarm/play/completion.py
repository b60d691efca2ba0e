"""Complete the word at the end of a command line, for the Tab key."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from itertools import dropwhile
from posixpath import join, normpath
from typing import NamedTuple

from simswarm.docker.client.command import Syntax
from simswarm.docker.client.command_table import GLOBAL_FLAGS
from simswarm.docker.compose.stacks import NAMESPACE_LABEL
from simswarm.docker.flags import Flag, FlagSet
from simswarm.play.playground import Playground
from simswarm.play.programs.docker import PLAYGROUND_COMMANDS
from simswarm.play.programs.registry import PROGRAMS
from simswarm.play.programs.simulation import USAGES, VERBS_WITH_TARGETS
from simswarm.swarm.base.values import label
from simswarm.swarm.model.objects import Config, Secret

_SHELL_COMMANDS = (
    "awk", "base64", "cat", "cd", "echo", "env", "exit", "export", "grep", "head", "jq", "ls",
    "mkdir", "printf", "rm", "sed", "seq", "sort", "ssh", "tail", "watch", "wc", "xargs",
)  # fmt: skip
_PREFIX_WORDS = frozenset(("do", "else", "if", "sudo", "then", "until", "while"))
"""The words that are followed by a command."""
_WORD = re.compile(r"(?:\\.|[^\s\\<>])*\\?", re.DOTALL)
_SEPARATOR = re.compile(r"(?<!\\)[|;&(`\n]")
_FLAG_VALUES = {
    "availability": "active|drain|pause",
    "compose-file": "FILE",
    "config": "CONFIG",
    "endpoint-mode": "dnsrr|vip",
    "env-file": "FILE",
    "mode": "global|global-job|replicated|replicated-job",
    "network": "NETWORK",
    "restart-condition": "any|none|on-failure",
    "role": "manager|worker",
    "secret": "SECRET",
    "update-failure-action": "continue|pause|rollback",
    "update-order": "start-first|stop-first",
}
"""The values of flags, in the notation of `Syntax.operands`. Keys have no `-add` or `-rm`."""


class Completion(NamedTuple):
    """The texts that can replace the last word of a line."""

    start: int
    """The offset of the word in the line."""
    candidates: tuple[str, ...]
    """The sorted replacements, escaped for the shell. The name of a directory ends in `/`."""


def complete(prompt_text: str, playground: Playground, directory: str) -> Completion:
    """Return the completions of the last word of `prompt_text`, the text left of the cursor."""
    command = _SEPARATOR.split(prompt_text)[-1]
    words = [word for word in _WORD.findall(command) if word]
    typed = words.pop() if words and command.endswith(words[-1]) else ""
    start = len(prompt_text) - len(typed)
    prefix = re.sub(r"\\(.)", r"\1", typed)
    completer = _Completer(playground, directory, prefix)
    is_redirection = prompt_text[:start].rstrip().endswith(("<", ">"))
    names = completer.list_files() if is_redirection else completer.list_candidates(words)
    matches = {
        re.sub(r"([^\w@%+=:,./-])", r"\\\1", name) for name in names if name.startswith(prefix)
    }
    return Completion(start, tuple(sorted(matches)))


class _Completer:
    """Lists the words that may stand at the position of the word being completed."""

    def __init__(self, playground: Playground, directory: str, prefix: str) -> None:
        self._playground = playground
        self._directory = directory
        self._prefix = prefix

    def list_candidates(self, words: Sequence[str]) -> Iterable[str]:
        """Return the words that may follow the first words of a command."""
        match list(dropwhile(lambda word: word in _PREFIX_WORDS or "=" in word, words)):
            case []:
                return [*_SHELL_COMMANDS, *(name for name in PROGRAMS if name[0] != "_")]
            case ["ssh"] | ["curl", *_]:
                return self._playground.nodes
            case ["ssh", _, *rest] | ["watch", "-n", _, *rest] | ["watch" | "xargs", *rest]:
                return self.list_candidates(rest)
            case ["docker", *rest]:
                return self._list_docker_words(rest)
            case ["sim"]:
                return USAGES
            case ["sim", verb, *_] if verb in (*VERBS_WITH_TARGETS, "partition"):
                return [*self._playground.nodes, "leader"]
            case ["sim", "explain"]:
                return ["task"]
            case ["sim", "explain", "task"]:
                return self._list_names("TASK")
            case ["sim", *_]:
                return []
        return self.list_files()

    def list_files(self) -> list[str]:
        """Return the entries of the in-memory directory that the word starts with."""
        typed = self._prefix[: self._prefix.rfind("/") + 1]
        files = self._playground.files
        folder = normpath(join(self._directory, typed))
        return [
            f"{typed}{name}{'/' if files.is_directory(join(folder, name)) else ''}"
            for name in files.list_directory(folder)
        ]

    def _list_docker_words(self, words: Sequence[str]) -> Iterable[str]:
        top_level, groups = PLAYGROUND_COMMANDS
        match words:
            case ["-H" | "--host"]:
                return self._playground.nodes
            case ["-H" | "--host", _, *rest] | ["help", *rest]:
                return self._list_docker_words(rest)
            case [] if self._prefix.startswith("-"):
                return _list_flags(GLOBAL_FLAGS)
            case []:
                return [*top_level.commands, *groups]
            case [name] if name in groups:
                return groups[name].commands
        group, (name, *rest) = (
            (groups[words[0]], words[1:]) if words[0] in groups else (top_level, words)
        )
        syntax = group.commands.get(group.aliases.get(name, name))
        return [] if syntax is None else self._list_arguments(syntax, rest)

    def _list_arguments(self, syntax: Syntax, words: Sequence[str]) -> Iterable[str]:
        """Return the flags, the values of a flag, or the operands that may follow `words`."""
        position = 0
        open_flag = None
        for word in words:
            if open_flag is None and not word.startswith("-"):
                position += 1
            open_flag = None if open_flag else _find_flag_with_value(syntax.flags, word)
        if open_flag is not None:
            name = open_flag.name.removesuffix("-add").removesuffix("-rm")
            return self._expand(_FLAG_VALUES.get(name, ""))
        if self._prefix.startswith("-"):
            return _list_flags(syntax.flags)
        operands = syntax.operands.split()
        if syntax.max_args is None:
            return self._expand(operands[min(position, len(operands) - 1)] if operands else "")
        return self._expand(operands[position] if position < len(operands) else "")

    def _expand(self, operand: str) -> list[str]:
        """Return the words for an operand such as `self|NODE`, in which capitals mark a kind."""
        words: list[str] = []
        for choice in operand.strip("[]().").split("|"):
            if choice == "SERVICE=REPLICAS":
                words += [f"{name}=" for name in self._list_names("SERVICE")]
            elif choice == "FILE":
                words += self.list_files()
            else:
                words += [choice] if choice.islower() else self._list_names(choice)
        return words

    def _list_names(self, kind: str) -> Iterable[str]:
        """Return the names of the existing objects of a kind, on any node."""
        playground = self._playground
        committed = playground.session.runner.state.committed
        services = committed.services.values()
        daemons = playground.engines.state.daemons.values()
        match kind:
            case "NODE" | "HOST:PORT":
                return playground.nodes
            case "SERVICE":
                return committed.services_by_name
            case "TASK":
                return {committed.slot_name(t) for facts in services for t in facts.tasks.values()}
            case "STACK":
                stacks = (label(facts.service.spec.labels, NAMESPACE_LABEL) for facts in services)
                return filter(None, stacks)
            case "NETWORK":
                return [network.spec.name for network in committed.networks.values()]
            case "SECRET" | "CONFIG":
                return self._list_stored_names(Secret if kind == "SECRET" else Config)
            case "VOLUME":
                return [name for daemon in daemons for name in daemon.volumes]
            case "CONTAINER" | "ID":
                containers = (item for daemon in daemons for item in daemon.containers.values())
                return [container.state.config.name for container in containers]
        return []

    def _list_stored_names(self, kind: type[Secret | Config]) -> list[str]:
        nodes = map(self._playground.engines.node, self._playground.nodes)
        stores = (node.manager.store for node in nodes if node and node.manager)
        return [item.spec.name for store in stores for item in store.find(kind)]


def _list_flags(flags: FlagSet) -> list[str]:
    return ["--help", *(f"--{name}" for name, flag in flags.by_name.items() if flag.supported)]


def _find_flag_with_value(flags: FlagSet, word: str) -> Flag | None:
    """Return the flag that a word names, if the next word is the flag's value."""
    for flag in flags.by_name.values():
        if flag.kind != "switch" and word in (f"--{flag.name}", f"-{flag.shorthand or '-'}"):
            return flag
    return None
