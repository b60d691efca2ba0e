"""Handles the actions that are docker commands: `docker`, and short forms such as `scale`.

`operator.py` translates most of the short forms. `command_sender.py` sends the commands, and
records their results.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import TypeAlias, assert_never

from simswarm.docker.client import operations
from simswarm.runner.bootstrap import build_joining_config
from simswarm.runner.events.boots import BootTracker
from simswarm.runner.events.client import (
    ClientRequest,
    Clients,
    build_docker_request,
    get_join_token,
)
from simswarm.runner.events.event_targets import EventTargets
from simswarm.runner.events.handler_interface import (
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.events.images import build_digest_lookup
from simswarm.runner.events.operator import OperatorAction, build_operator_request, set_availability
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import Target
from simswarm.scenario.model import Event, Scenario, actions
from simswarm.swarm.base.time import SECOND
from simswarm.swarm.model.specs import Availability
from simswarm.swarm.pki.tokens import without_secrets
from simswarm.worlds.world import World

CommandAction: TypeAlias = actions.Docker | actions.Join | actions.Leave | OperatorAction


@dataclass(slots=True, eq=False, repr=False)
class CommandHandler:
    """Turns actions into docker commands."""

    _world: World
    _view: ClusterView
    _targets: EventTargets
    _scenario: Scenario
    _clients: Clients
    _boots: BootTracker

    def prepare(self, occurrence: Occurrence, action: CommandAction) -> PreparedAction:
        """Return the commands that an action sends."""
        if isinstance(action, OperatorAction):
            return self._prepare_operator_action(occurrence, action)
        match action:
            case actions.Docker():
                return self._prepare_command_line(action)
            case actions.Join():
                return self._prepare_join(action)
            case actions.Leave():
                return self._prepare_leave(occurrence, action)
            case _:
                assert_never(action)

    def _prepare_command_line(self, action: actions.Docker) -> PreparedAction:
        if action.input is not None and action.input not in self._view.action_results.outputs:
            reason = f"'{action.input}' hasn't succeeded, so there is no input for the command"
            return PreparedAction(remarks=[reason], no_effect=NoEffect.FAILED)
        request = build_docker_request(self._world, self._view, action, self._scenario)
        return PreparedAction(
            targets=() if request.host is None else (request.host,),
            text=f"docker {without_secrets(request.method)}",
            commands=[request],
        )

    # ── services and nodes ───────────────────────────────────────────────────────────────────

    def _prepare_operator_action(
        self, occurrence: Occurrence, action: OperatorAction
    ) -> PreparedAction:
        match action:
            case actions.Remove(node=targets) if targets is not None:
                return self._prepare_node_command(occurrence, action, targets, "node")
            case actions.NodeAction(target=targets) | actions.Label(target=targets):
                return self._prepare_node_command(occurrence, action, targets, "target")
        registry = build_digest_lookup(self._world, self._scenario)
        request = build_operator_request(action, (), registry, self._view)
        return PreparedAction(text=request.method, commands=[request])

    def _prepare_node_command(
        self, occurrence: Occurrence, action: OperatorAction, targets: Sequence[Target], field: str
    ) -> PreparedAction:
        nodes, missed = self._targets.resolve(occurrence, targets, field)
        request = build_operator_request(action, nodes, registry=None, view=self._view)
        undo = None
        if nodes and isinstance(action, actions.Drain | actions.PauseNode):
            undo = partial(self._activate, occurrence.event, nodes)
        return PreparedAction(
            targets=nodes,
            text=request.method,
            remarks=self._targets.describe_missing(occurrence, targets, nodes),
            missed=missed,
            no_effect=None if nodes else NoEffect.FAILED,
            apply=lambda: AppliedAction(nodes=nodes, undo=undo),
            commands=[request] if nodes else [],
        )

    def _activate(self, event: Event, nodes: Sequence[str]) -> None:
        """Undo a `drain` or `pause_node`, and retry for as long as the nodes exist."""
        request = set_availability(nodes, Availability.ACTIVE)
        request.retry = SECOND
        request.fatal = ("not found",)
        request.event = event.id
        self._clients.ask(request)

    # ── membership ───────────────────────────────────────────────────────────────────────────

    def _prepare_join(self, action: actions.Join) -> PreparedAction:
        """Join a new machine, a former member, or a machine with a new disk to the swarm."""
        name = action.node
        view = self._view
        # The event is the command, so the machine that runs it boots before the event's record.
        self._provide_machine(name)
        others = [member for member in view.members if member != name]
        functioning = [member for member in others if view.truth.is_functioning_manager(member)]
        managers = functioning or others
        line = f"swarm join --token {action.role} {' '.join(managers[:1])}"
        join = partial(operations.join_swarm, managers, get_join_token(view, action.role))
        return PreparedAction(
            targets=(name,),
            text=f"{name}: {line}",
            commands=[ClientRequest(line, join, host=name)],
        )

    def _provide_machine(self, name: str) -> None:
        """Boot a machine that is about to join, if it is new or has lost its disk."""
        truth = self._view.truth
        if name not in self._view.nodes:
            self._world.add_machine(build_joining_config(self._scenario.cluster, name))
        elif name in truth.down and name in truth.lost_disks:
            self._boots.forget(name)
            self._world.reinstall(build_joining_config(self._scenario.cluster, name))

    def _prepare_leave(self, occurrence: Occurrence, action: actions.Leave) -> PreparedAction:
        """Run `docker swarm leave` on nodes; managers refuse it."""
        nodes, missed = self._targets.resolve(occurrence, action.target)
        leave = partial(operations.leave_swarm, force=False)
        return PreparedAction(
            targets=nodes,
            remarks=self._targets.describe_missing(occurrence, action.target, nodes),
            missed=missed,
            no_effect=None if nodes else NoEffect.FAILED,
            commands=[ClientRequest("swarm leave", leave, host=name) for name in nodes],
        )
