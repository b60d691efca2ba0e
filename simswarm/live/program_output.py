"""Show the user what a real program printed before it failed.

Invariants:
    I1. The text goes only to a callback for the terminal, never into a trace, a result or a bundle.
    I2. No text that is shown lies next to a cut that was made before it was masked.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import NamedTuple

from simswarm.live.masking import mask_program_output
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.images import shorten_image_name
from simswarm.worlds.live.guest.commands import ProgramFailed

MAX_LINES = 5
MAX_LINE_LENGTH = 300
MAX_LENGTH = 20_000
"""The number of characters to mask. The run's events wait meanwhile."""
_COLOR = re.compile(r"\x1b\[[0-9;]*m")


class Cause(NamedTuple):
    """A way in which the containers of one service fail, whose output is shown only once."""

    service: str
    image: str
    exit_code: int | None
    """None for a failed health check."""


def show_program_output(
    failure: ProgramFailed, scenario: Scenario, shown: set[Cause], say: Callable[[str], None]
) -> None:
    """Pass a failure's last lines to `say`, and add its cause to `shown`, unless it is there."""
    image = shorten_image_name(failure.image)
    cause = Cause(failure.service, image, None if failure.is_check else failure.exit_code)
    if cause in shown:
        return
    shown.add(cause)
    masked = mask_program_output(_COLOR.sub("", failure.output[-MAX_LENGTH:]), scenario)
    lines = [line.rstrip() for line in masked.splitlines() if line.strip()]
    if len(failure.output) > MAX_LENGTH and len(lines) > 1:
        del lines[0]
    say(f"{failure.service} ({image}) {_describe_failure(failure, has_output=bool(lines))}")
    for line in lines[-MAX_LINES:]:
        say(f"  | {line if len(line) <= MAX_LINE_LENGTH else '…' + line[-MAX_LINE_LENGTH:]}")


def _describe_failure(failure: ProgramFailed, *, has_output: bool) -> str:
    if failure.is_check:
        output = "and printed:" if has_output else "without output"
        return f"is unhealthy; its last check exited with code {failure.exit_code}, {output}"
    output = "its log ends with:" if has_output else "the engine has no log of it"
    return f"exited with code {failure.exit_code}; {output}"
