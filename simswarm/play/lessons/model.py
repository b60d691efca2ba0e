"""Define the format of a lesson file. `docs/how-to/lessons.md` describes it for teachers."""

import re
from collections.abc import Mapping
from typing import Annotated, Any, Literal, Self

from pydantic import AfterValidator, Field, field_validator, model_validator

from simswarm.files.problems import did_you_mean
from simswarm.play.playground import DEFAULT_NODES, MAX_NODES, load_start_scenario
from simswarm.play.stepping import Layer
from simswarm.scenario.grammar.cel import ConditionField
from simswarm.scenario.grammar.forms import FrozenModel, Many, ManyOrNone, describe_value, invalid
from simswarm.scenario.grammar.quantities import AnyText, Text
from simswarm.scenario.model import Scenario
from simswarm.scenario.model.machines import MachineNames
from simswarm.scenario.shipped import list_shipped_scenarios
from simswarm.serve.request import is_valid_pattern
from simswarm.swarm.model.strategies import Strategy

MAX_STEPS = 100
MAX_PATTERN_LENGTH = 500
_FILE_NAME = re.compile(r"\w[\w.-]{0,63}(/\w[\w.-]{0,63}){0,3}", re.ASCII)
_SUBCOMMAND = re.compile(r"\b(docker( [a-z][a-z-]*){1,2}|sim [a-z]+)(?!\S)")
"""A command without its options, such as `docker swarm join`."""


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


class DoneWhen(FrozenModel):
    """The requirements that mark a step as done. All of them must be met."""

    cluster: ConditionField | None = None
    """A condition on the cluster, as in a scenario."""
    event: Pattern | None = None
    """The description of an event that the step's layer draws, as the button *Step* shows it."""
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
        if self.cluster is None and self.event is None:
            raise invalid("E102", "a step needs a requirement", "add 'cluster', 'ran' or 'event'")
        return self


class Step(FrozenModel):
    """An instruction, a command to try or a wait, and the requirements that mark it as done."""

    text: Paragraph
    node: Text | None = None
    """The node at whose prompt the student should type the command."""
    command: Command | None = None
    wait_until: Paragraph | None = None
    """Instead of a command: `done_when` in words. The clock runs until `done_when` is met."""
    done_when: DoneWhen
    explanation: Paragraph | None = None
    """The text that is shown once the step is done."""
    layer: Layer = "tasks"
    """The layer of the page that shows the step's subject."""

    def is_attempted_by(self, line: str) -> bool:
        """Return True if a line is the step's command, or has its subcommand in any variant."""
        if self.command is None or "--help" in line.split():
            return False
        subcommand = _SUBCOMMAND.search(self.command)
        wanted = self.command if subcommand is None else subcommand[0]
        return f" {' '.join(wanted.split())} " in f" {' '.join(line.split())} "

    @model_validator(mode="after")
    def _check_kind(self) -> Self:
        if self.wait_until is None:
            if self.node is None or self.command is None:
                raise invalid("E102", "a step needs 'node' and 'command', or 'wait_until'")
            if self.done_when.event is not None:
                hint = "wait for the event in a step of its own"
                raise invalid("E125", "'event' requires 'wait_until'", hint, key="done_when")
        elif self.node or self.command or self.done_when.ran:
            message = "a step with 'wait_until' has no 'node', 'command' or 'ran'"
            raise invalid("E125", message, "give the command a step of its own", key="wait_until")
        return self


class Lesson(FrozenModel):
    """A question about Swarm, and the steps with which a student finds the answer."""

    name: Text
    """By default, the file's name without its extension and leading number."""
    title: Paragraph
    question: Paragraph
    nodes: MachineNames = DEFAULT_NODES
    """The machines, which are in no swarm until `setup` or the student forms one."""
    demo: Text | None = None
    """Instead of `nodes`: the built-in scenario whose swarm, services and traffic to start with."""
    files: Mapping[str, AnyText] = Field(default_factory=dict)
    """The contents of in-memory files, by their paths relative to the home directory."""
    setup: ManyOrNone[Command] = ()
    """The commands that run on the first node before the first step."""
    steps: Many[Step]
    conclusion: Paragraph

    def load_scenario(self, seed: int, strategy: Strategy | None = None) -> Scenario:
        """Load the scenario on which `setup` runs. For `strategy`, see `load_start_scenario`."""
        settings: dict[str, Any] = {"seed": seed}
        if self.demo is None:
            return load_start_scenario(None, self.nodes, settings, strategy)
        settings |= {"events": [], "expect": [], "until": "0s"}
        file = str(list_shipped_scenarios()[self.demo])
        return load_start_scenario(file, settings=settings, strategy=strategy)

    @model_validator(mode="after")
    def _check_demo(self) -> Self:
        if self.demo is None:
            return self
        if self.demo not in (demos := list_shipped_scenarios()):
            hint = did_you_mean(self.demo, demos) or "`simswarm demo --list` prints the names"
            raise invalid("E132", f"there is no demo {describe_value(self.demo)}", hint, key="demo")
        if "nodes" in self.model_fields_set:
            raise invalid("E125", "a demo has its own machines", "remove 'nodes'", key="nodes")
        return self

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
