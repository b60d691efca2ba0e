"""Define the format of a lesson file. `docs/how-to/lessons.md` describes it for teachers."""

import re
from collections.abc import Mapping
from typing import Annotated, Literal, Self

from pydantic import AfterValidator, Field, field_validator, model_validator

from simswarm.play.playground import DEFAULT_NODES, MAX_NODES
from simswarm.scenario.grammar.cel import ConditionField
from simswarm.scenario.grammar.forms import FrozenModel, Many, ManyOrNone, describe_value, invalid
from simswarm.scenario.grammar.quantities import AnyText, Text
from simswarm.scenario.model.machines import MachineNames
from simswarm.serve.request import is_valid_pattern

MAX_STEPS = 100
MAX_PATTERN_LENGTH = 500
_FILE_NAME = re.compile(r"\w[\w.-]{0,63}(/\w[\w.-]{0,63}){0,3}", re.ASCII)


def _require_valid_pattern(pattern: str) -> str:
    if len(pattern) > MAX_PATTERN_LENGTH:
        raise invalid("E105", f"a pattern may have at most {MAX_PATTERN_LENGTH} characters")
    if not is_valid_pattern(pattern):
        hint = r"write \( for a literal (; look-around and backreferences are not supported"
        raise invalid("E110", f"{describe_value(pattern)} is not a valid regular expression", hint)
    return pattern


Pattern = Annotated[Text, AfterValidator(_require_valid_pattern)]
"""A regular expression that is matched in linear time, and may match anywhere in a text."""
Paragraph = Annotated[Text, AfterValidator(lambda text: " ".join(text.split()))]
"""Plain text on one line, in which backticks enclose code."""
Command = Annotated[Text, AfterValidator(str.strip)]
Layer = Literal["raft", "gossip", "requests", "trust"]


class DoneWhen(FrozenModel):
    """The requirements that mark a step as done. All of them must be met."""

    cluster: ConditionField | None = None
    """A condition on the cluster, as in a scenario."""
    ran: Pattern | None = None
    """A command line that the student has run since the previous step was done."""
    output: Pattern | None = None
    """The output or error message of that command."""
    status: Literal["success", "failure", "any"] = "success"
    """The exit status of that command."""
    node: Text | None = None
    """The node on which that command ran; by default, any node."""

    @model_validator(mode="after")
    def _check_keys(self) -> Self:
        if self.ran is not None:
            return self
        for key in ("output", "status", "node"):
            if key in self.model_fields_set:
                hint = "add a pattern for the command, such as ran: docker node ls"
                raise invalid("E125", f"'{key}' requires 'ran'", hint, key=key)
        if self.cluster is None:
            raise invalid("E102", "a step needs a requirement", "add 'cluster', 'ran' or both")
        return self


class Step(FrozenModel):
    """An instruction, a command to try, and the requirements that mark the step as done."""

    text: Paragraph
    node: Text
    """The node at whose prompt the student should type the command."""
    command: Command
    done_when: DoneWhen
    explanation: Paragraph | None = None
    """The text that is shown once the step is done."""
    layer: Layer | None = None
    """The layer that the page selects when the step begins. By default, the layer stays."""


class Lesson(FrozenModel):
    """A question about Swarm, and the steps with which a student finds the answer."""

    name: Text
    """By default, the file's name without its extension and leading number."""
    title: Paragraph
    question: Paragraph
    nodes: MachineNames = DEFAULT_NODES
    """The machines, which are in no swarm until `setup` or the student forms one."""
    files: Mapping[str, AnyText] = Field(default_factory=dict)
    """The contents of in-memory files, by their paths relative to the home directory."""
    setup: ManyOrNone[Command] = ()
    """The commands that run on the first node before the first step."""
    steps: Many[Step]
    conclusion: Paragraph

    @field_validator("files")
    @classmethod
    def _check_file_names(cls, files: Mapping[str, str]) -> Mapping[str, str]:
        for name in files:
            if not _FILE_NAME.fullmatch(name):
                message = f"{describe_value(name)} is not a valid file name"
                raise invalid("E110", message, "use a relative path, such as stack.yml", key=name)
        return files

    @model_validator(mode="after")
    def _check_limits(self) -> Self:
        for key, items, limit in (
            ("nodes", self.nodes, MAX_NODES),
            ("steps", self.steps, MAX_STEPS),
        ):
            if len(items) > limit:
                message = f"a lesson may have at most {limit} {key}, found {len(items):,}"
                raise invalid("E105", message, key=key)
        return self
