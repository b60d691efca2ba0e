"""The model of a stack: the raw content of a Compose file, and docker's interpretation of it.

The raw content is kept so that a locked scenario can inline it.

Parsing and conversion are implemented in `docker/compose/`, and run before model validation.
"""

from collections.abc import Mapping
from typing import Annotated, Any, NamedTuple

from simswarm.docker.compose.model import Config
from simswarm.scenario.empty_addresses import EmptyAddress
from simswarm.scenario.grammar.forms import CustomSyntax, JsonSchema, invalid
from simswarm.scenario.secrets_configs import SecretOrConfigData
from simswarm.scenario.upstreams import ProxyConfig
from simswarm.swarm.model.specs import ServiceSpec


class Stack(NamedTuple):
    """A stack file's content and the objects that it declares."""

    name: str
    """The name under which the scenario's `stack` lists it, or an empty string."""
    content: Mapping[str, Any]
    config: Config
    """The parsed content. The objects of a named stack have their full names."""
    services: tuple[ServiceSpec, ...] = ()
    """The services of `config`, in file order."""
    variables: frozenset[str] = frozenset()
    """The names of the variables that the stack references."""
    one_shot: tuple[str, ...] | None = None
    """The names of the `services` that the stack lists as `one_shot`; None if it has no list."""
    absent_files: tuple[str, ...] = ()
    """The files that the stack refers to, and that were replaced by placeholders."""
    unprefixed_config: Config | None = None
    """For a named stack, the parsed content before its objects got the prefix."""
    proxy_configs: Mapping[str, ProxyConfig] = {}
    """The configuration of each of the `services` that is given one of a proxy."""
    empty_addresses: Mapping[str, tuple[EmptyAddress, ...]] = {}
    """The addresses of each of the `services` that lack a host because a variable has no value."""

    def get_deploy_arguments(self, name: str | None = None) -> tuple[Config, str | None]:
        """Return the file and the name for `docker stack deploy`; a named stack ignores `name`."""
        if self.unprefixed_config is None:
            return self.config, name
        return self.unprefixed_config, self.name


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


def _require_stack(value: object) -> Stack:
    if isinstance(value, Stack):
        return value
    raise invalid("E103", "a stack is the path of a stack file, or its content")


def _require_stacks(value: object) -> tuple[Stack, ...]:
    if isinstance(value, tuple) and all(isinstance(item, Stack) for item in value):
        return value
    raise invalid("E103", "a stack is the path of a stack file, its content, or {name: path}")


def _serialize_stack(value: Stack) -> Any:
    return value.content


def _serialize_stacks(value: tuple[Stack, ...]) -> Any:
    if len(value) == 1 and not value[0].name:
        return value[0].content
    return {stack.name: stack.content for stack in value}


def _require_secret_or_config_data(value: object) -> SecretOrConfigData:
    if isinstance(value, SecretOrConfigData):
        return value
    raise invalid("E103", "this key is reserved for locked scenarios")


def _serialize_secret_or_config_data(value: SecretOrConfigData) -> Any:
    return value.kept.model_dump(exclude_defaults=True)


SecretOrConfigDataField = Annotated[
    SecretOrConfigData,
    CustomSyntax(
        _require_secret_or_config_data, _serialize_secret_or_config_data, {"type": "object"}
    ),
]
"""The field type for the data of a secret or config."""
StackField = Annotated[Stack, CustomSyntax(_require_stack, _serialize_stack, _STACK_SCHEMA)]
"""The field type for a single stack."""
StacksField = Annotated[
    tuple[Stack, ...], CustomSyntax(_require_stacks, _serialize_stacks, _STACK_SCHEMA)
]
"""The field type for the initial stacks."""
