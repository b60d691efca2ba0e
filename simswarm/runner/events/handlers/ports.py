"""Handles `ports` events, which let containers outside the swarm occupy ports of a node."""

from __future__ import annotations

from functools import partial

from simswarm.runner.events.handler_interface import AppliedAction, NoEffect, PreparedAction
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.model import actions
from simswarm.worlds.sim.world import as_simulated
from simswarm.worlds.world import World


def prepare_bound_ports(
    world: World, view: ClusterView, action: actions.BindPorts
) -> PreparedAction:
    """Return the node whose ports are about to change, or the reason why they can't."""
    node = action.node
    ports = ", ".join(action.bound) or "no ports"
    text = f"containers outside the swarm publish {ports} on {node}"
    if node not in world.hosts or node in view.truth.down:
        remark = f"{node} is not running"
        return PreparedAction(text=text, remarks=[remark], no_effect=NoEffect.FAILED)
    return PreparedAction(targets=(node,), text=text, apply=partial(_bind_ports, world, action))


def _bind_ports(world: World, action: actions.BindPorts) -> AppliedAction:
    as_simulated(world).set_bound_ports(action.node, frozenset(action.bound))
    return AppliedAction()
