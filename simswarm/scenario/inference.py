"""Infers from a scenario's stacks what its services do with each other."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from simswarm.scenario.guesses import Guess
from simswarm.scenario.model import Flow, Scenario
from simswarm.scenario.model.applications import Application


class Inferred(NamedTuple):
    """A scenario's applications and flows, completed by inference."""

    applications: Mapping[str, Application]
    """By service: as written, with `calls`, `resolve` and `state` added where inferred."""
    flows: tuple[Flow, ...]
    """Those of `traffic` in order, with `through` added where inferred."""
    guesses: tuple[Guess, ...]
    """One for each value that was added."""

    @property
    def has_dependencies(self) -> bool:
        """True if any service reaches another one, so that gossip must run."""
        calls = any(one.calls or one.needs for one in self.applications.values())
        return calls or any(flow.through for flow in self.flows)


def infer(scenario: Scenario) -> Inferred:
    """Complete a scenario's applications and flows."""
    return Inferred(scenario.applications, scenario.traffic, ())
