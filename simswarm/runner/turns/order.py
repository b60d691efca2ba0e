"""Chooses the node of each turn.

Invariants:
    I1. Every service loses the node with most of its tasks, if the target includes that node.
    I2. A loss doesn't count for a limit whose `unless_down` accepts the same turn's outage of
        another service. It is repeated, so a node may get a second turn.
    I3. Every flow with `entry` loses one of those nodes, if the target includes one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import NamedTuple, TypeAlias

from simswarm.runner.expectations.occurrences import find_starting_event
from simswarm.runner.expectations.request_subjects import (
    list_needed_by_limit,
    select_evaluated_flows,
)
from simswarm.runner.state.targets import Resolver
from simswarm.runner.state.turns import Loss
from simswarm.runner.state.view import ClusterView
from simswarm.scenario.grammar.targets import Each, Target
from simswarm.scenario.model import Event, Scenario
from simswarm.scenario.programs.inference import InferenceResult
from simswarm.swarm.base.entropy import Entropy

MAX_TRIES = 3
"""The number of turns that hide a loss before it is given up."""

_Placement: TypeAlias = Mapping[str, Mapping[str, int]]
"""Service → each running node that has tasks of it → their number."""


class Entrance(NamedTuple):
    """The nodes at which a flow enters the swarm."""

    nodes: tuple[Target, ...]
    accepted: tuple[str, ...]
    """The services whose outage would hide the loss of such a node from the flow's limits."""


class TurnOrder:
    """The nodes that one event has yet to take."""

    def __init__(
        self, view: ClusterView, target: Each, losses: Sequence[Loss], entrances: Sequence[Entrance]
    ) -> None:
        """Begin the turns. `losses` are those that the scenario's limits must see."""
        self._view = view
        self._target = target
        self._losses = losses
        self._entrances = list(entrances)
        """Those that haven't lost a node yet."""
        self._nodes = Resolver(view, Entropy(0)).nodes([target])
        """The target is resolved once, since turns change who leads, and where tasks run."""
        self._taken: list[str] = []
        self._tested: set[Loss] = set()
        self._hidden = Counter[Loss]()
        """The number of turns that have hidden each loss."""

    def list_candidates(self) -> list[str]:
        """Return the nodes that need a turn now, the most useful first."""
        placement = self._read_placement()
        usefulness = self._rate_nodes(placement)
        nodes = [node for node in self._nodes if node in self._view.nodes]
        needed = sorted(filter(usefulness.__contains__, nodes), key=lambda node: -usefulness[node])
        waiting = [] if self._target.only_needed else nodes
        waiting = [node for node in waiting if node not in self._taken]
        # A node that another event has crashed may be back by the last turn.
        waiting.sort(key=lambda node: node in self._view.truth.down)
        leader = self._view.truth.leader
        is_leader_due = leader in waiting or (
            leader in nodes and any(leader in counts for counts in placement.values())
        )
        first = [leader] if is_leader_due and not self._taken else []
        return list(dict.fromkeys((*first, *waiting, *needed)))

    def take(self, node: str) -> None:
        """Record that a node's turn begins."""
        self._taken.append(node)
        placement = self._read_placement()
        self._entrances = [
            entrance
            for entrance in self._entrances
            if node not in self._list_entry_nodes(entrance, placement)
        ]
        for loss in self._list_untested(placement):
            if node not in _list_fullest_nodes(placement[loss.service]):
                continue
            if _is_hidden(loss, node, placement):
                self._hidden[loss] += 1
            else:
                self._tested.add(loss)

    def list_hidden_losses(self) -> list[Loss]:
        """Return the losses that every try has hidden, although another placement wouldn't."""
        placement = self._read_placement()
        return [
            loss
            for loss, tries in self._hidden.items()
            if tries >= MAX_TRIES and loss not in self._tested
            if self._can_be_seen(loss, placement)
        ]

    def _read_placement(self) -> _Placement:
        committed = self._view.committed
        down = self._view.truth.down
        return {
            name: {
                node: count
                for id, count in service.per_node.items()
                if (node := committed.node_name(id)) not in down
            }
            for name, service in committed.services_by_name.items()
        }

    def _list_untested(self, placement: _Placement) -> list[Loss]:
        """Return the losses that no turn has tested, of the services that have a task now."""
        losses = dict.fromkeys((*map(Loss, placement), *self._losses))
        return [loss for loss in losses if placement.get(loss.service) and loss not in self._tested]

    def _rate_nodes(self, placement: _Placement) -> dict[str, float]:
        """Map each node whose turn would test a loss, or move its service, to its usefulness.

        A service on few nodes weighs more, because one on many loses a node in other turns too.
        """
        usefulness: dict[str, float] = {}
        for loss in self._list_untested(placement):
            counts = placement[loss.service]
            fullest = [node for node in _list_fullest_nodes(counts) if node in self._nodes]
            visible = [node for node in fullest if not _is_hidden(loss, node, placement)]
            for node in visible:
                usefulness[node] = usefulness.get(node, 0) + 1 / len(counts)
            if not visible and self._is_worth_moving(loss, placement):
                usefulness |= {node: 0 for node in fullest if node not in usefulness}
        for entrance in self._entrances:
            for node in (nodes := self._list_entry_nodes(entrance, placement)):
                usefulness[node] = usefulness.get(node, 0) + 1 / len(nodes)
        return usefulness

    def _list_entry_nodes(self, entrance: Entrance, placement: _Placement) -> list[str]:
        """Return the nodes whose turn would test an entrance; if possible, without being hidden."""
        selected = Resolver(self._view, Entropy(0)).nodes(entrance.nodes)
        down = self._view.truth.down
        nodes = [node for node in selected if node in self._nodes and node not in down]
        return [node for node in nodes if not _is_hidden(entrance, node, placement)] or nodes

    def _is_worth_moving(self, loss: Loss, placement: _Placement) -> bool:
        """Return True if a turn that hides a loss may put its service where the next one won't."""
        return self._hidden[loss] < MAX_TRIES and self._can_be_seen(loss, placement)

    def _can_be_seen(self, loss: Loss, placement: _Placement) -> bool:
        """Return True if a service may run on a node of the target that doesn't hide its loss."""
        committed = self._view.committed
        service = committed.services_by_name.get(loss.service)
        return service is not None and any(
            facts.node.name in self._nodes
            and facts.accepts_new_task(service)
            and facts.is_suitable(service)
            and not _is_hidden(loss, facts.node.name, placement)
            for facts in committed.nodes.values()
        )


def _list_fullest_nodes(counts: Mapping[str, int]) -> list[str]:
    most = max(counts.values())
    return [node for node, count in counts.items() if count == most]


def _is_hidden(loss: Loss | Entrance, node: str, placement: _Placement) -> bool:
    """Return True if a node's crash also begins an outage that is accepted."""
    return any([*placement.get(name, ())] == [node] for name in loss.accepted)


def list_losses_to_see(
    event: Event, scenario: Scenario, view: ClusterView, inferred: InferenceResult
) -> list[Loss]:
    """Return a loss for each service that a limit needs, if it accepts the outage of others."""
    limits = filter(None, (expectation.availability for expectation in scenario.expect))
    losses = (
        Loss(service, tuple(sorted(limit.unless_down)))
        for limit in limits
        if limit.unless_down and find_starting_event(limit) in (None, event.id)
        for service in list_needed_by_limit(limit, view.flows, inferred)
        if service not in limit.unless_down
    )
    return list(dict.fromkeys(losses))


def list_entrances(
    scenario: Scenario, view: ClusterView, inferred: InferenceResult
) -> list[Entrance]:
    """Return the entrance of each flow that names its entry nodes."""
    limits = [
        expectation.availability for expectation in scenario.expect if expectation.availability
    ]
    entrances = []
    for name, flow in view.flows.items():
        if flow.entry is not None:
            own = (
                limit for limit in limits if select_evaluated_flows(limit, {name: flow}, inferred)
            )
            accepted = dict.fromkeys(service for limit in own for service in limit.unless_down)
            entrances.append(Entrance(tuple(flow.entry), tuple(accepted)))
    return entrances
