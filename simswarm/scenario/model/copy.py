"""Models for the `copy` section: a real swarm's state, as captured by `init --from-swarm`."""

import re
from collections.abc import Mapping
from ipaddress import ip_address
from typing import Annotated, Any, Literal

from pydantic import Field

from simswarm.scenario.grammar.durations import Spread
from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    describe_value,
    get_source_text,
    invalid,
)
from simswarm.scenario.grammar.quantities import Flag, Text
from simswarm.scenario.model.images import Create, Exit, Healthy, ImageBehaviour, Listen, Start

MAX_PLACED_TASKS = 150
"""The maximum number of pre-placed tasks per service; all must fit in one store write."""


def _parse_task_placements(value: object) -> Mapping[int, str]:
    if isinstance(value, list | tuple):
        value = dict(enumerate(value, 1))
    if not isinstance(value, Mapping) or not all(
        re.fullmatch("[1-9][0-9]{0,8}", str(slot)) and isinstance(node, str)
        for slot, node in value.items()
    ):
        hint = "[w1, w2] for the slots 1 and 2, or {1: w1, 3: w2}"
        raise invalid(
            "E103", f"expected a list or mapping of nodes, found {describe_value(value)}", hint
        )
    if len(value) > MAX_PLACED_TASKS:
        hint = "list fewer tasks; the scheduler places the rest"
        raise invalid(
            "E105", f"at most {MAX_PLACED_TASKS} tasks can be placed, found {len(value)}", hint
        )
    return dict(sorted((int(slot), node) for slot, node in value.items()))


def serialize_task_placements(tasks: Mapping[int, str]) -> Any:
    """Format task placements as a list of nodes, or as a mapping if the slots have gaps."""
    if list(tasks) == list(range(1, len(tasks) + 1)):
        return list(tasks.values())
    return {str(slot): node for slot, node in tasks.items()}


def _parse_address(value: object) -> str:
    try:
        return str(ip_address(get_source_text(value)))
    except ValueError:
        raise invalid(
            "E110", f"{describe_value(value)} is not an IP address", "such as 192.0.2.7"
        ) from None


Tasks = Annotated[
    Mapping[int, str],
    CustomSyntax(
        _parse_task_placements,
        serialize_task_placements,
        {"type": ["array", "object"], "examples": [["w1", "w2"]]},
    ),
]
Address = Annotated[str, CustomSyntax(_parse_address, None, {"type": "string"})]


class CopiedNode(FrozenModel):
    """A node of the real swarm."""

    id: Text | None = None
    address: Address | None = None
    """The real IP address. `node.ip` and `node.id` constraints on the real values select this node.
    """
    availability: Literal["active", "pause", "drain"] = "active"
    """The default for `cluster.nodes.NAME.availability`."""
    down: Flag = False


class CopiedService(FrozenModel):
    """A service of the real swarm.

    The keys other than `tasks` are the same as under `images`, whose entries take precedence.
    Failures, except of `create`, last until the service gets another image or command.
    """

    tasks: Tasks | None = None
    """The node of each task that runs, by slot. `begin: converged` waits only for these."""
    create: Create | None = None
    start: Start | None = None
    listen: Listen | None = None
    healthy: Healthy | None = None
    exit: Exit | None = None
    job: Spread | None = None

    @property
    def ends(self) -> bool:
        """True if the service's tasks fail, or exit by themselves."""
        return (
            self.exit is not None or self.healthy == "never" or "fail" in (self.create, self.start)
        )

    def apply_observed_behaviour(self, image: ImageBehaviour) -> ImageBehaviour:
        """Return the image's behavior, with defaults overridden by the real service's behavior."""
        known = {key: value for key, value in self if key != "tasks" and value is not None}
        written = image.model_dump(exclude_defaults=True)
        return image.model_copy(update={key: known[key] for key in known if key not in written})


class Copy(FrozenModel):
    """The `copy` section: state captured from a real swarm, such as node ids and task placement."""

    nodes: Mapping[Text, CopiedNode] = Field(default_factory=dict)
    services: Mapping[Text, CopiedService] = Field(default_factory=dict)
    readable: Mapping[Text, Text] | None = None
    """The keyed fingerprints of readable values, by their plain ones; written by simswarm."""
