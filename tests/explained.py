"""Explains a task of a scenario that hasn't been run yet."""

from simswarm.runner import explain
from simswarm.runner.seek import replay_until


def explain_task(scenario, name, at):
    return explain.explain_task(scenario, replay_until(scenario, at).world.trace, name, at)
