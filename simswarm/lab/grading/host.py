"""Runs a student's node class as a subprocess that speaks the lab's JSON lines protocol.

Usage: `python -m simswarm.lab.grading.host FILE CLASS`.

It shares its process with the student's code, so the grader trusts nothing that it writes.
"""

from __future__ import annotations

import importlib.util
import os
import random
import sys
from functools import cache
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import ModuleType
from typing import Any

import msgspec

from simswarm.lab.jsonlines import (
    NodeRequest,
    ReplyItem,
    ViewUpdate,
    decode_prompt,
    effect_to_item,
    parse_input,
)
from simswarm.lab.tracebacks import classify_exception, describe_exception
from simswarm.lab.vocabulary import Node, Setup, View

IMPORT_RULE = (
    "a submission can import only its own files, the standard library, msgspec and the node "
    "interface of simswarm.lab; existing Raft implementations and the simulator "
    "aren't available in grading"
)
MISSING_CLASS = "the submission doesn't define the class to be graded"
# The causes of the errors for which the grader gives advice.
BAD_IMPORT = "missing module"
NO_CLASS = "missing class"


class _MissingClassError(Exception):
    pass


class Member:
    """A wrapper around an instance of the student's node class, which is replaced on restart."""

    def __init__(self, make: Any, boot: NodeRequest) -> None:
        random.seed(boot.seed)  # a node that ignores `setup.random` is still deterministic
        generator = random.Random(boot.seed)
        timeout = boot.max_election_timeout
        setup = Setup(boot.boot, boot.members, boot.files, generator, timeout, boot.seed)
        self._node: Node = make(setup)
        self._make_view = getattr(self._node, "view", None)
        self._view: View | None = None

    def step(self, prompt: NodeRequest) -> list[ReplyItem]:
        """Pass an input to the node; return its effects, and its Raft state if that has changed."""
        items = [
            effect_to_item(effect)
            for effect in self._node.step(parse_input(prompt), prompt.now) or ()
        ]
        view = self._make_view() if self._make_view else None
        if view is not None and view != self._view:
            if view.leads not in (True, False):
                raise TypeError(f"View.leads must be True or False, not {view.leads!r:.200}")
            old = self._view.log if self._view else []
            log = list(view.log)
            keep = len(old) if log[: len(old)] == old else 0
            self._view = view._replace(log=log)
            update = ViewUpdate(
                view.term, bool(view.leads), log[keep:], view.committed, view.first, keep
            )
            items.append(ReplyItem(view=update))
        return items


@cache
def _load_node_class(file: Path, name: str) -> Any:
    sys.path.insert(0, str(file.parent))
    if not file.exists():  # a package, or a module in one: `raft.node`
        return _find_class(importlib.import_module(file.stem), name)
    loader = SourceFileLoader("submission" if file.stem in sys.modules else file.stem, str(file))
    spec = importlib.util.spec_from_loader(loader.name, loader)
    assert spec is not None
    module = sys.modules[loader.name] = importlib.util.module_from_spec(spec)
    loader.exec_module(module)
    return _find_class(module, name)


def _find_class(module: ModuleType, name: str) -> Any:
    if not hasattr(module, name):
        raise _MissingClassError(f"AttributeError: {MISSING_CLASS}, '{name}'")
    return getattr(module, name)


def _build_error_item(error: BaseException) -> ReplyItem:
    if isinstance(error, _MissingClassError):
        return ReplyItem(error=str(error), cause=NO_CLASS)
    if isinstance(error, ModuleNotFoundError):
        return ReplyItem(error=f"{describe_exception(error)}; {IMPORT_RULE}", cause=BAD_IMPORT)
    return ReplyItem(error=describe_exception(error), cause=classify_exception(error))


def serve(file: Path, name: str) -> None:
    """Run the node class `name` from `file`, responding to JSON requests on stdin until EOF."""
    encode = msgspec.json.Encoder(enc_hook=vars).encode
    with os.fdopen(os.dup(1), "wb") as replies:
        os.dup2(2, 1)  # the student's own output goes to stderr
        for line in sys.stdin.buffer:
            prompt = decode_prompt(line)
            try:
                if prompt.boot:
                    member = Member(_load_node_class(file, name), prompt)
                reply = b"[]" if prompt.boot else encode(member.step(prompt))
            except (Exception, SystemExit) as error:
                reply = encode([_build_error_item(error)])
            replies.write(reply + b"\n")
            replies.flush()


if __name__ == "__main__":
    serve(Path(sys.argv[1]), sys.argv[2])
