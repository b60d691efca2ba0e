"""A stack: the content of a Compose file, and how docker understands it.

The content is kept as it was read, so that a locked scenario can hold it inline.

Not here: reading and converting it (`compose/`), which the loader does before anything else.
"""

from collections.abc import Mapping
from typing import Annotated, Any, NamedTuple

from simswarm.docker.compose.model import Config
from simswarm.scenario.grammar.forms import CustomSyntax, JsonSchema, invalid
from simswarm.scenario.secrets_configs import SecretOrConfigData
from simswarm.swarm.model.specs import ServiceSpec


class Stack(NamedTuple):
    """A stack file's content and the objects that it declares."""

    name: str
    """Its name in the scenario. The services' names don't have it as a prefix yet."""
    content: Mapping[str, Any]
    config: Config
    """The same as `docker stack deploy` reads it."""
    services: tuple[ServiceSpec, ...] = ()
    """Its services as deployed without a stack's name, in the order of the file."""
    variables: frozenset[str] = frozenset()
    """The names of the variables that it asks for."""


_STACK_SCHEMA: JsonSchema = {
    "anyOf": [
        {"type": "string", "description": "path of a stack file", "examples": ["./stack.yml"]},
        {
            "type": "array",
            "items": {"type": "string"},
            "description": "paths of stack files, which are merged",
        },
        {"type": "object", "description": "the content of a stack file"},
    ]
}


def _stack(value: object) -> Stack:
    if isinstance(value, Stack):
        return value
    raise invalid("E103", "a stack is the path of a stack file, or its content")


def _stacks(value: object) -> tuple[Stack, ...]:
    if isinstance(value, tuple) and all(isinstance(one, Stack) for one in value):
        return value
    raise invalid("E103", "a stack is the path of a stack file, its content, or {name: path}")


def _write_stack(value: Stack) -> Any:
    return value.content


def _write_stacks(value: tuple[Stack, ...]) -> Any:
    if len(value) == 1 and not value[0].name:
        return value[0].content
    return {stack.name: stack.content for stack in value}


def _secret_or_config_data(value: object) -> SecretOrConfigData:
    if isinstance(value, SecretOrConfigData):
        return value
    raise invalid("E103", "this is written into locked scenarios alone")


def _write_secret_or_config_data(value: SecretOrConfigData) -> Any:
    return value.kept.model_dump(exclude_defaults=True)


SecretOrConfigDataField = Annotated[
    SecretOrConfigData,
    CustomSyntax(_secret_or_config_data, _write_secret_or_config_data, {"type": "object"}),
]
"""A field that holds the data of a secret or config."""
StackField = Annotated[Stack, CustomSyntax(_stack, _write_stack, _STACK_SCHEMA)]
"""A field that holds one stack."""
StacksField = Annotated[tuple[Stack, ...], CustomSyntax(_stacks, _write_stacks, _STACK_SCHEMA)]
"""A field that holds the stacks that are deployed at the start."""
