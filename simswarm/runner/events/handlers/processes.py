"""Handles the actions that stop or start a process: a node's dockerd, or a task's container.

    crash ──`for` or restart──> boot (`power.py`)        container: exits, or turns unhealthy
    pause ──`for` or resume───> continue

A crash or restart may also target a switch or a rack, which then loses or regains its power.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import TypeAlias, assert_never

from simswarm.runner.events.event_targets import EventTargets
from simswarm.runner.events.handler_interface import (
    AppliedAction,
    NoEffect,
    Occurrence,
    PreparedAction,
)
from simswarm.runner.events.power import CANNOT_RESTART_MESSAGE, MachinePower
from simswarm.runner.events.topology_faults import find_named_switches
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import Group
from simswarm.scenario.model import Event, actions
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World

ProcessAction: TypeAlias = (
    actions.Crash | actions.Restart | actions.Pause | actions.Resume | actions.ContainerFault
)


@dataclass(slots=True, eq=False, repr=False)
class ProcessHandler:
    """Crashes, restarts, pauses and resumes nodes, and makes containers fail."""

    _world: World
    _view: ClusterView
    _targets: EventTargets
    _power: MachinePower

    def prepare(self, occurrence: Occurrence, action: ProcessAction) -> PreparedAction:
        """Return what an action is about to do."""
        match action:
            case actions.Crash():
                return self._prepare_crash(occurrence, action)
            case actions.Restart():
                return self._prepare_restart(occurrence, action)
            case actions.Pause():
                return self._prepare_pause(occurrence, action)
            case actions.Resume():
                return self._prepare_resume(occurrence, action)
            case actions.ContainerFault():
                return self._prepare_container_fault(action)
            case _:
                assert_never(action)

    def describe_crashes(self) -> list[str]:
        """Describe the nodes that are down, and the switches without power."""
        truth = self._view.truth
        states = {name: "booting" if name in truth.booting else "down" for name in truth.down}
        states |= dict.fromkeys(truth.failed, "down because of its damaged disk")
        return [
            *(f"{name} is {state}" for name, state in states.items()),
            *(f"{name} is powered off" for name in self._world.switched_off),
        ]

    def describe_active_faults(self) -> list[str]:
        """Describe the active faults of processes, other than crashes."""
        truth = self._view.truth
        return [f"{name} is {truth.describe_pause(name)}" for name in truth.paused]

    def _describe_skipped_nodes(self, nodes: Sequence[str], state: str, verb: str) -> list[str]:
        """Return remarks on nodes that are left alone, in this `state` unless they are paused."""
        truth = self._view.truth
        by_state: dict[str, list[str]] = {}
        for name in nodes:
            actual = truth.describe_pause(name) if name in truth.paused else state
            by_state.setdefault(actual, []).append(name)
        return [
            remark
            for actual, names in by_state.items()
            for remark in _describe_skipped(names, actual, verb)
        ]

    # ── crash ────────────────────────────────────────────────────────────────────────────────

    def _prepare_crash(self, occurrence: Occurrence, action: actions.Crash) -> PreparedAction:
        truth = self._view.truth
        nodes, missed = self._targets.resolve(occurrence, action.target)
        crashing = tuple(
            name for name in nodes if name not in truth.down or self._power.boots.is_booting(name)
        )
        down = [name for name in nodes if name not in crashing]
        named = find_named_switches(self._world.topology, action.target)
        switches = tuple(name for name in named if name not in self._world.switched_off)

        remarks = self._targets.describe_missing(occurrence, action.target, nodes + switches)
        remarks += _describe_skipped(down, "down already", "crash")
        spared = [name for name in down if name not in truth.lost_disks]
        if action.lose == "disk" and spared:
            missed = f"{spared[0]} was already down, so its disk was not erased"
        no_effect = None
        if not crashing and not switches:
            no_effect = NoEffect.SATISFIED if nodes else NoEffect.FAILED
        return PreparedAction(
            targets=nodes or switches,
            remarks=remarks,
            missed=missed,
            no_effect=no_effect,
            apply=partial(self._crash, occurrence.event, action, crashing, down, switches),
        )

    def _crash(
        self,
        event: Event,
        action: actions.Crash,
        nodes: tuple[str, ...],
        skipped: Sequence[str],
        switches: Sequence[str],
    ) -> AppliedAction:
        for switch in switches:
            self._world.set_power(switch, is_on=False)
        pending = None
        running = [name for name in nodes if name not in self._view.truth.down]
        if action.at_effect is not None and running:
            names = ", ".join(running)
            reason = f"{names} never reached effect {action.at_effect}, so no crash occurred"
            pending = self._power.expect_start_or_stop(running, reason)
        for name in nodes:
            self._crash_node(action, name)
        return AppliedAction(
            nodes=nodes,
            skipped_nodes=skipped,
            undo=partial(self._undo_crash, event, action, nodes, switches),
            # A node loses its state even if it restarts at once, whereas a switch has no state.
            is_active=None if nodes else partial(self._is_any_switched_off, switches),
            pending=pending,
        )

    def _crash_node(self, action: actions.Crash, name: str) -> None:
        boots = self._power.boots
        if boots.is_booting(name):
            boots.interrupt(name, action)
            return
        boots.set_powered_off(name, is_off=action.stops_machine)
        if action.graceful:
            self._world.shut_down(name)
        elif action.at_effect is None:
            self._world.crash(name, action.lose, containers=action.containers)
        else:
            as_simulated(self._world).crash_at_effect(name, action.at_effect, action.lose)

    def _is_any_switched_off(self, switches: Sequence[str]) -> bool:
        return any(name in self._world.switched_off for name in switches)

    def _undo_crash(
        self, event: Event, action: actions.Crash, nodes: Sequence[str], switches: Sequence[str]
    ) -> None:
        for switch in switches:
            self._world.set_power(switch, is_on=True)
        for name in nodes:
            if action.at_effect is not None:
                as_simulated(self._world).cancel_pending_crash(name)
            self._power.boot_after(event, name)

    # ── restart ──────────────────────────────────────────────────────────────────────────────

    def _prepare_restart(self, occurrence: Occurrence, action: actions.Restart) -> PreparedAction:
        nodes, missed = self._targets.resolve(occurrence, action.target)
        wiped = [name for name in nodes if self._power.is_wiped(name)]
        down = self._view.truth.down
        restarting = tuple(name for name in nodes if name in down and name not in wiped)
        named = find_named_switches(self._world.topology, action.target)
        switches = tuple(
            name for name in self._world.switched_off if name in named or Group.ALL in action.target
        )

        remarks = self._targets.describe_missing(occurrence, action.target, nodes + switches)
        if wiped:
            remarks.append(CANNOT_RESTART_MESSAGE.format(" and ".join(wiped)))
        else:
            up = [name for name in nodes if name not in restarting]
            remarks += self._describe_skipped_nodes(up, "up", "restart")
        no_effect = None
        if not restarting and not switches:
            # `restart: all` is a common way to end whatever crashes there were, if any.
            no_effect = NoEffect.NOTHING_TO_END if nodes and not wiped else NoEffect.FAILED
        return PreparedAction(
            targets=nodes or switches,
            remarks=remarks,
            missed=missed,
            no_effect=no_effect,
            apply=partial(self._restart, restarting, switches),
        )

    def _restart(self, nodes: tuple[str, ...], switches: Sequence[str]) -> AppliedAction:
        for switch in switches:
            self._world.set_power(switch, is_on=True)
        for name in nodes:
            self._power.switch_on(name)
        return AppliedAction(nodes=nodes)

    # ── pause and resume ─────────────────────────────────────────────────────────────────────

    def _prepare_pause(self, occurrence: Occurrence, action: actions.Pause) -> PreparedAction:
        truth = self._view.truth
        nodes, missed = self._targets.resolve(occurrence, action.target)
        running = tuple(name for name in nodes if truth.is_up(name))
        stopped = [name for name in nodes if name not in running]
        is_freeze = isinstance(action, actions.Freeze)

        remarks = self._targets.describe_missing(occurrence, action.target, nodes)
        remarks += self._describe_skipped_nodes(stopped, "not running", occurrence.event.verb)
        no_effect = None
        if not running:
            no_effect = NoEffect.SATISFIED if nodes else NoEffect.FAILED
        if nodes and all(name in truth.down for name in nodes):
            missed = f"nothing was {'frozen' if is_freeze else 'paused'} because {nodes[0]} is down"
        if is_freeze and (spared := list(filter(truth.is_up_or_paused, stopped))):
            missed = f"{spared[0]} wasn't frozen, because its dockerd is paused; resume it first"
        stop = self._world.freeze if is_freeze else self._world.pause
        return PreparedAction(
            targets=nodes,
            remarks=remarks,
            missed=missed,
            no_effect=no_effect,
            apply=partial(self._pause, stop, running, stopped),
        )

    def _pause(
        self, stop: Callable[[str], bool], nodes: tuple[str, ...], skipped: Sequence[str]
    ) -> AppliedAction:
        for name in nodes:
            stop(name)
        return AppliedAction(
            nodes=nodes,
            skipped_nodes=skipped,
            undo=partial(self._resume, nodes),
            is_active=partial(self._is_any_paused, (*nodes, *skipped)),
        )

    def _is_any_paused(self, nodes: Sequence[str]) -> bool:
        return any(name in self._view.truth.paused for name in nodes)

    def _prepare_resume(self, occurrence: Occurrence, action: actions.Resume) -> PreparedAction:
        nodes, missed = self._targets.resolve(occurrence, action.target)
        paused = tuple(name for name in nodes if name in self._view.truth.paused)
        others = [name for name in nodes if name not in paused]

        remarks = self._targets.describe_missing(occurrence, action.target, nodes)
        remarks += _describe_skipped(others, "not paused", "resume")
        no_effect = None
        if not paused:
            no_effect = NoEffect.NOTHING_TO_END if nodes else NoEffect.FAILED
        return PreparedAction(
            targets=nodes,
            remarks=remarks,
            missed=missed,
            no_effect=no_effect,
            apply=partial(self._resume, paused),
        )

    def _resume(self, nodes: tuple[str, ...]) -> AppliedAction:
        for name in nodes:
            self._world.resume(name)
        return AppliedAction(nodes=nodes)

    # ── containers ───────────────────────────────────────────────────────────────────────────

    def _prepare_container_fault(self, action: actions.ContainerFault) -> PreparedAction:
        wanted = action.target
        name = f"{wanted.service}.{wanted.slot if wanted.node is None else wanted.node}"
        change = "turns unhealthy" if action.unhealthy else f"exits with {action.exit_code}"
        found = find_container(self._view, wanted)
        if found is None:
            return PreparedAction(
                text=f"container {name} {change}",
                remarks=[f"the container {name} is not running: the event has no effect"],
                no_effect=NoEffect.FAILED,
            )
        node, task = found
        if wanted.node == task:  # A slot and a node say more than a task's id.
            slot = self._view.truth.containers[found].slot
            replica = wanted.service if slot is None else f"{wanted.service}.{slot}"
            name = f"{replica} on {node}"
        return PreparedAction(
            targets=(node,),
            text=f"container {name} {change}",
            service=wanted.service,
            apply=partial(self._fail_container, action, node, task),
        )

    def _fail_container(
        self, action: actions.ContainerFault, node: str, task: str
    ) -> AppliedAction:
        if action.unhealthy:
            self._world.make_unhealthy(node, task)
        else:
            self._world.exit_container(node, task, action.exit_code)
        return AppliedAction()


def find_container(view: ClusterView, wanted: actions.Container) -> tuple[str, str] | None:
    """Return the node and task id of the container that a fault targets, if it runs."""
    for (node, task), container in view.truth.containers.items():
        if container.service == wanted.service and (
            container.slot == wanted.slot if wanted.node is None else wanted.node in (node, task)
        ):
            return node, task
    return None


def _describe_skipped(nodes: Sequence[str], state: str, verb: str) -> list[str]:
    """Return a remark on the nodes that an action leaves alone because of their state, if any."""
    if not nodes:
        return []
    return [
        f"{' and '.join(nodes)} {'are' if len(nodes) > 1 else 'is'} {state}: {verb} does nothing"
    ]
