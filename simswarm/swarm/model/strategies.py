"""Placement strategies: functions that choose a node for a task, and the values that they receive.

Docker has only `spread` (`manager/scheduler/spread.py`). `binpack` and `random` use the same
interface as a user's function. The scheduler calls them in `manager/scheduler/placement.py`.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from types import MappingProxyType
from typing import Literal, TypeAlias

from simswarm.swarm.base.values import Value


@dataclass(frozen=True, slots=True)
class PendingTask:
    """The task that a placement strategy places. It is read-only."""

    service: str
    """The name of the task's service."""
    slot: int
    """The task's slot, which is the 2 in `web.2`."""
    labels: Mapping[str, str]
    """The labels of the service."""
    cpus: float
    """The reserved CPUs, in cores."""
    memory: int
    """The reserved memory, in bytes."""
    random: float
    """A pseudorandom number in [0, 1) that is derived from the task's id."""


@dataclass(frozen=True, slots=True)
class EligibleNode:
    """A node that passes all of Swarm's filters for a task. It is read-only."""

    name: str
    """The node's name, such as `w1`."""
    role: Literal["manager", "worker"]
    """The node's role in the swarm."""
    labels: Mapping[str, str]
    """The node's labels."""
    cpus: float
    """The node's CPUs, in cores."""
    memory: int
    """The node's memory, in bytes."""
    free_cpus: float
    """The cores that no task has reserved."""
    free_memory: int
    """The bytes that no task has reserved."""
    tasks: Mapping[str, int]
    """The number of active tasks by service name, for the services that have any on this node."""

    def __hash__(self) -> int:
        # Unlike the hash of a string, this is the same in every process, and so is a set's order.
        return int.from_bytes(self.name.encode())


StrategyFunction: TypeAlias = Callable[[PendingTask, Sequence[EligibleNode]], EligibleNode]
"""A pure function that returns one of the nodes, which are sorted by name and never empty."""


def binpack(task: PendingTask, nodes: Sequence[EligibleNode]) -> EligibleNode:
    """Choose the fullest node: by free memory, then by free CPUs, then by its number of tasks."""
    return min(nodes, key=lambda n: (n.free_memory, n.free_cpus, -sum(n.tasks.values())))


def random(task: PendingTask, nodes: Sequence[EligibleNode]) -> EligibleNode:
    """Choose any node, with equal probability."""
    return nodes[int(task.random * len(nodes))]


_FUNCTIONS: Mapping[str, StrategyFunction] = MappingProxyType(
    {"binpack": binpack, "random": random}
)
BUILT_IN = ("spread", *_FUNCTIONS)
"""The names of the built-in strategies."""


def get_function_name(function: object) -> str:
    """Return the name of a function, of the one that a `partial` wraps, or of an object's class."""
    named = getattr(function, "func", function)
    return getattr(named, "__name__", type(named).__name__)


class Strategy(Value, frozen=True):
    """A built-in strategy or a user's function. Without `function`, it can be serialized."""

    name: str = "spread"
    is_custom: bool = False
    """True for a user's function, whatever its name is."""
    function: StrategyFunction | None = None
    """The user's function. It is None after loading a file, which contains only the name."""
    source: str = ""
    """`FILE:FUNCTION` with an absolute path, if `--strategy` has loaded the function."""

    @classmethod
    def from_function(cls, function: StrategyFunction) -> Strategy:
        """Return the strategy that calls a user's function."""
        return cls(get_function_name(function), True, function)

    @property
    def is_spread(self) -> bool:
        """True for Docker's own algorithm."""
        return self.name == "spread" and not self.is_custom

    def choose(self, task: PendingTask, nodes: Sequence[EligibleNode]) -> EligibleNode:
        """Call the function of a strategy other than `spread`."""
        function = self.function if self.is_custom else _FUNCTIONS[self.name]
        assert function is not None, f"the function {self.name} hasn't been loaded"
        return function(task, nodes)


SPREAD = Strategy()
