"""Reads the stages of a graded assignment. Each stage is a fuzzing run, graded pass or fail."""

from __future__ import annotations

from hashlib import sha256
from pathlib import Path
from typing import Annotated, Literal

from pydantic import Field, ValidationError

from simswarm.files.problems import ScenarioErrors
from simswarm.files.yamltext import Document
from simswarm.lab.hosting import MAX_ELECTION_TIMEOUT
from simswarm.lab.planning import TIMEOUT_RANGE
from simswarm.lab.run import Promises
from simswarm.scenario.grammar.forms import FrozenModel
from simswarm.scenario.grammar.quantities import MAX_RUNS
from simswarm.scenario.text.files import read_text
from simswarm.scenario.text.translate import Translator


class Stage(FrozenModel):
    """A graded part of an assignment: its name, its points and the arguments for `lab.hunt`."""

    name: str
    points: Annotated[float, Field(gt=0, allow_inf_nan=False)] = 1
    profile: Literal[
        "no-faults", "process", "network", "disk", "clock", "churn", "basic", "swarm"
    ] = "swarm"
    members: Annotated[int, Field(ge=1, le=9)] = 3
    seeds: Annotated[int, Field(ge=1, le=MAX_RUNS)] = 100
    promises: Promises = "all"
    max_election_timeout: Annotated[int, Field(ge=TIMEOUT_RANGE[0], le=TIMEOUT_RANGE[1])] = (
        MAX_ELECTION_TIMEOUT
    )
    stable_leader: bool = False
    needs_view: bool = False
    """If True, a node without `view()` fails, because its Raft invariants can't be checked."""

    def derive_seeds(self, salt: str) -> range:
        """Derive the stage's random seeds from a secret salt, so students can't predict them."""
        first = int.from_bytes(sha256(ascii((salt, self.name)).encode()).digest()[:6])
        return range(first, first + self.seeds)


class Assignment(FrozenModel):
    """The schema of the YAML file that lists an assignment's stages."""

    stages: tuple[Stage, ...]


def read_stages(path: Path) -> tuple[Stage, ...]:
    """Load and validate the stages of a graded assignment from a YAML file.

    Raises:
        ScenarioErrors: the file is wrong; every error has its line and column.
    """
    document = Document(*read_text(path))
    try:
        stages = Assignment.model_validate(document.data).stages
    except ValidationError as error:
        problems = Translator(document, (), Assignment, document.data).problems(error)
        raise ScenarioErrors(problems) from None
    if not stages:
        raise ScenarioErrors([document.problem("E102", "expected at least one stage", ("stages",))])
    return stages
