"""Deploys the stacks of a scenario's `stack` section, and reports those that the swarm refuses."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from simswarm.docker.client import Done
from simswarm.docker.client.deploy import deploy
from simswarm.runner.events.client import ClientRequest
from simswarm.runner.events.images import build_digest_lookup
from simswarm.runner.simulation import Simulation
from simswarm.runner.state.events import build_stack_deployment
from simswarm.swarm.base.errors import ScenarioError
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.base.values import replace

REFUSALS = ("code = InvalidArgument", "code = Unimplemented")
"""The deployment errors that are permanent, and therefore not retried."""
NOT_FOUND = ("not found", "could not be found")
"""Errors of a deploy that refers to a missing external network, secret or config."""
TAKEN = ("already exists", "name conflicts")
"""Errors of a deploy that creates an object which belongs to another stack."""


class InitialStacks:
    """The stacks that are deployed when the swarm is up, before any event."""

    def __init__(self, simulation: Simulation) -> None:
        self._simulation = simulation
        self._refusal = ""
        """The error with which the swarm has refused the scenario's only stack."""

    def deploy(self) -> None:
        """Start `docker stack deploy` for each stack, one after another."""
        scenario = self._simulation.scenario
        if not scenario.services:
            return
        stacks = [
            stack
            for stack in scenario.stack
            if stack.config.services or stack.config.secrets or stack.config.configs
        ]
        request = None
        for stack in reversed(stacks):  # Each request refers to the one that follows it.
            config, name = stack.get_deploy_arguments()
            is_copy = config.is_copy(name)  # Its images are pinned already, or must not be.
            registry = None if is_copy else build_digest_lookup(self._simulation.world, scenario)
            has_others = len(stacks) > 1
            request = ClientRequest(
                f"stack deploy {name or (stack.name if has_others else '')}".rstrip(),
                partial(deploy, config, name, registry=registry),
                retry=SECOND,
                fatal=REFUSALS,
                # Beside other stacks, a refused one is a failed expectation, not a wrong scenario.
                on_done=None if has_others else self._on_only_stack_done,
                deploys=replace(build_stack_deployment(name, config), is_awaited=has_others),
                following=request,
            )
        if request is not None:
            self._simulation.clients.ask(request)

    def _on_only_stack_done(self, done: Done) -> None:
        self._refusal = done.error

    def require_not_refused(self) -> None:
        """Raise `ScenarioError` if the swarm has refused the scenario's only stack."""
        if self._refusal:
            raise ScenarioError(f"the stack was refused: {self._refusal}")

    def describe_refusals(self) -> list[str]:
        """Return an error message for each of the scenario's stacks that was never deployed."""
        own = [
            tuple(spec.name for spec in stack.services) for stack in self._simulation.scenario.stack
        ]
        return [
            f"{deployment.words} was not deployed: {error}"
            for deployment, error in self._simulation.view.action_results.not_deployed.items()
            if deployment.is_stack
            and deployment.services in own
            and not self._all_services_exist(deployment.services)
            if any(words in error for words in (*REFUSALS, *NOT_FOUND, *TAKEN))
        ]

    def _all_services_exist(self, services: Sequence[str]) -> bool:
        return all(name in self._simulation.view.committed.services_by_name for name in services)
