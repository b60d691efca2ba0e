"""Recognizes health checks whose command has the same result whatever the server does.

Only lists of simple commands are understood, such as `curl -f localhost || exit 0`. Any program
other than `true`, `false`, `exit` and `echo` may both succeed and fail.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence

from simswarm.worlds.sim.machine.shell import strip_system_directory

_QUOTED = re.compile(r"""'[^']*'|"[^"]*"|\$\{\w+\}""")
_DISCARDED_OUTPUT = re.compile(r"[12&]?> */dev/null|[12]?>&[12]")
_OTHER_SYNTAX = re.compile(
    r"""[(){}#`\\'"]|<<|(?<!&)&(?!&)"""
    r"|(^|[;&|\n])\s*(if|while|until|for|case|set|trap|exec|eval|source|\.)\s"
)
"""Matches syntax that can change which commands run."""
_OPERATOR = re.compile(r"(&&|\|\||;|\n)\s*")


def find_constant_result(test: Sequence[str]) -> bool | None:
    """Return True if a health check can't fail, False if it can't succeed, and otherwise None."""
    script = _DISCARDED_OUTPUT.sub(" ", _QUOTED.sub("_", _extract_check_script(test)))
    if _OTHER_SYNTAX.search(script):
        return None
    parts = [";", *_OPERATOR.split(script.strip().removesuffix(";"))]
    results = {True}  # The possible results of the commands so far.
    exits: set[bool] = set()
    for operator, command in zip(parts[::2], parts[1::2], strict=True):
        skipped = results & {"&&": {False}, "||": {True}}.get(operator, set())
        reaching = results - skipped
        results = skipped
        if not reaching:
            continue
        match strip_system_directory(command.split()):
            case ["exit"]:
                exits |= reaching
            case ["exit", code] if re.fullmatch("[0-9]{1,3}", code):
                exits.add(int(code) % 256 == 0)
            case ["exit", *_]:
                return None
            case ["true" | ":" | "echo" | "false" as name, *_] if not re.search("[<>|]", command):
                results.add(name != "false")
            case _:
                results |= {True, False}
    results |= exits
    return results.pop() if len(results) == 1 else None


def _extract_check_script(test: Sequence[str]) -> str:
    """Return the command of a health check in shell syntax."""
    if test and test[0] == "CMD-SHELL":
        return " ".join(test[1:2]).strip()
    match strip_system_directory(test[1:]):
        case ["sh" | "ash" | "bash", "-c", script]:
            return script.strip()
        case words:
            return shlex.join(words)
