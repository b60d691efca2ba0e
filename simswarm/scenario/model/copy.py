"""The state of a real swarm with which a scenario begins; `init --from-swarm` writes it."""

import re
from collections.abc import Mapping
from ipaddress import ip_address
from typing import Annotated, Any, Literal

from pydantic import Field

from simswarm.scenario.grammar.durations import Spread
from simswarm.scenario.grammar.forms import CustomSyntax, FrozenModel, describe, invalid, text_of
from simswarm.scenario.grammar.quantities import Flag, Text
from simswarm.scenario.host_names import strip_encoded_hosts
from simswarm.scenario.model.images import Create, Exit, Healthy, ImageBehaviour, Listen, Start
from simswarm.swarm.model.secrets_configs import FINGERPRINT_LENGTH, fingerprint

UNKNOWN_SECRET = b"The content of this secret is unknown.\n"
"""The content of the file that stands for the secrets of a copy."""
MOST_TASKS = 150
"""The tasks of a service that can be placed; one write to the store holds them all."""
HIDDEN_PREFIX = "hidden-"
_HIDDEN = re.compile(f"{HIDDEN_PREFIX}([0-9a-f]{{{FINGERPRINT_LENGTH}}})")


def hidden(value: bytes) -> str:
    """Return the text that a copy has in place of a config's content."""
    return HIDDEN_PREFIX + fingerprint(value)


def hidden_fingerprint(text: str) -> str | None:
    """Return the fingerprint of a hidden config or variable; None for any other text."""
    found = _HIDDEN.fullmatch(strip_encoded_hosts(text))
    return found and found[1]


def _tasks(value: object) -> Mapping[int, str]:
    if isinstance(value, list | tuple):
        value = dict(enumerate(value, 1))
    if not isinstance(value, Mapping) or not all(
        re.fullmatch("[1-9][0-9]{0,8}", str(slot)) and isinstance(node, str)
        for slot, node in value.items()
    ):
        hint = "[w1, w2] for the slots 1 and 2, or {1: w1, 3: w2}"
        raise invalid("E103", f"expected the nodes of tasks, found {describe(value)}", hint)
    if len(value) > MOST_TASKS:
        hint = "leave the others to the scheduler"
        raise invalid("E105", f"at most {MOST_TASKS} tasks can be placed, found {len(value)}", hint)
    return dict(sorted((int(slot), node) for slot, node in value.items()))


def write_tasks(tasks: Mapping[int, str]) -> Any:
    """Write the nodes of tasks: as a list, unless a slot is missing."""
    if list(tasks) == list(range(1, len(tasks) + 1)):
        return list(tasks.values())
    return {str(slot): node for slot, node in tasks.items()}


def _address(value: object) -> str:
    try:
        return str(ip_address(text_of(value)))
    except ValueError:
        raise invalid("E110", f"{describe(value)} is no address", "such as 192.0.2.7") from None


Tasks = Annotated[
    Mapping[int, str],
    CustomSyntax(_tasks, write_tasks, {"type": ["array", "object"], "examples": [["w1", "w2"]]}),
]
Address = Annotated[str, CustomSyntax(_address, None, {"type": "string"})]


class CopiedNode(FrozenModel):
    """A node of the real swarm."""

    id: Text | None = None
    address: Address | None = None
    """Constraints on `node.id` and `node.ip` that name these values mean this node."""
    availability: Literal["active", "pause", "drain"] = "active"
    down: Flag = False


class CopiedService(FrozenModel):
    """A service of the real swarm. The keys after `tasks` are those of `images`, which take
    precedence. Failures, except of `create`, last until the service gets another image or
    command."""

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
        """True if its tasks fail, or exit by themselves."""
        return (
            self.exit is not None or self.healthy == "never" or "fail" in (self.create, self.start)
        )

    def behaviour(self, image: ImageBehaviour) -> ImageBehaviour:
        """Add what is known of the service to the settings that aren't written for its image."""
        known = {key: value for key, value in self if key != "tasks" and value is not None}
        written = image.model_dump(exclude_defaults=True)
        return image.model_copy(update={key: known[key] for key in known if key not in written})


class Copy(FrozenModel):
    """The parts of a real swarm's state that neither `cluster` nor a stack file describes."""

    nodes: Mapping[Text, CopiedNode] = Field(default_factory=dict)
    services: Mapping[Text, CopiedService] = Field(default_factory=dict)
