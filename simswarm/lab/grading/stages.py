"""Reads the stages of an assignment. Each is one hunt, and gives all of its points or none."""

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
    """The points for one hunt; the other fields are arguments of `lab.hunt`."""

    name: str
    points: Annotated[float, Field(gt=0, allow_inf_nan=False)] = 1
    profile: Literal["calm", "process", "network", "disk", "clock", "churn", "basic", "swarm"] = (
        "swarm"
    )
    members: Annotated[int, Field(ge=1, le=9)] = 3
    seeds: Annotated[int, Field(ge=1, le=MAX_RUNS)] = 100
    promises: Promises = "all"
    max_election_timeout: Annotated[int, Field(ge=TIMEOUT_RANGE[0], le=TIMEOUT_RANGE[1])] = (
        MAX_ELECTION_TIMEOUT
    )
    stable_leader: bool = False
    needs_view: bool = False
    """Give no points to a node without a view, which would be spared the checks of Raft."""

    def salted_seeds(self, salt: str) -> range:
        """Return seeds that nobody can foresee without the salt."""
        first = int.from_bytes(sha256(ascii((salt, self.name)).encode()).digest()[:6])
        return range(first, first + self.seeds)


class Assignment(FrozenModel):
    """A file of stages."""

    stages: tuple[Stage, ...]


def read_stages(path: Path) -> tuple[Stage, ...]:
    """Read a file of stages.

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
        raise ScenarioErrors([document.problem("E102", "there is no stage", ("stages",))])
    return stages
