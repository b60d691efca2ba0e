"""Defines the actions that change images, the registry and single containers."""

import re
from collections.abc import Mapping
from typing import Annotated, ClassVar, Self

from pydantic import ConfigDict, Field, GetJsonSchemaHandler, RootModel, model_validator
from pydantic_core import CoreSchema

from simswarm.scenario.grammar.forms import (
    CustomSyntax,
    FrozenModel,
    JsonSchema,
    ShorthandModel,
    describe,
    invalid,
)
from simswarm.scenario.grammar.quantities import Flag, Integer
from simswarm.scenario.model.images import ImageChange
from simswarm.swarm.base.values import Value
from simswarm.swarm.model.image_names import is_image_name


class ChangeImages(RootModel[Mapping[str, ImageChange]]):
    """Change how images behave from now on: `image: {shop/web:2: {healthy: never}}`."""

    model_config = ConfigDict(frozen=True, defer_build=True)

    @model_validator(mode="before")
    @classmethod
    def _expand(cls, data: object) -> object:
        if isinstance(data, Mapping) and isinstance(data.get("name"), str):
            return {data["name"]: {key: data[key] for key in data if key != "name"}}
        return data

    @classmethod
    def __get_pydantic_json_schema__(
        cls, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> JsonSchema:
        whole = handler.resolve_ref_schema(handler(schema))
        flat = {"properties": {"name": {"type": "string"}}, "required": ["name"]}
        return {"anyOf": [whole, {"type": "object", **flat}]}

    @property
    def images(self) -> Mapping[str, ImageChange]:
        """The changes by image."""
        return self.root


class Push(RootModel[Mapping[str, ImageChange]]):
    """Move tags to new images: `push: {shop/web:latest: {healthy: never}}`.

    Keys that aren't given are as under `images`, except for its faults.
    """

    model_config = ConfigDict(frozen=True, defer_build=True)

    @model_validator(mode="after")
    def _names_tags(self) -> Self:
        if not self.root:
            raise invalid("E102", "a push needs an image", "write push: {shop/web:1: {}}")
        for name, change in self.root.items():
            if "@" in name or not is_image_name(name):
                hint = "write a name and a tag, without a digest: shop/web:1"
                raise invalid("E103", f"'{name}' is no tag of an image", hint, key=name)
            if change.pull == "missing":
                hint = f"to take it out of the registry, write image: {{{name}: {{pull: missing}}}}"
                raise invalid("E104", "a pushed image can't be missing", hint, key=name)
        return self

    @property
    def images(self) -> Mapping[str, ImageChange]:
        """The behaviour of the new images, by tag."""
        return self.root


class RegistryFault(FrozenModel):
    """Take the registry down, or bring it back."""

    down: Flag
    """While it is down, pulls fail and docker's client can't pin digests."""


class Container(Value, frozen=True):
    """A reference to a service's container: by `slot`, or by a node name or task id in `node`."""

    service: str
    slot: int | None
    node: str | None


_CONTAINER = re.compile(r"([A-Za-z0-9][A-Za-z0-9_-]*)\.([A-Za-z0-9][A-Za-z0-9_-]*)")


def _container(value: object) -> Container:
    found = _CONTAINER.fullmatch(str(getattr(value, "text", value)))
    if found is None:
        hint = "SERVICE.SLOT, such as web.3; SERVICE.NODE for a global service"
        raise invalid("E130", f"{describe(value)} names no container", hint)
    is_slot = found[2].isdecimal()
    return Container(
        found[1], int(found[2][:9]) if is_slot else None, None if is_slot else found[2]
    )


def _write_container(value: Container) -> str:
    return f"{value.service}.{value.slot if value.node is None else value.node}"


class ContainerFault(ShorthandModel):
    """Make one container exit, or turn unhealthy."""

    short: ClassVar[str] = "target"
    target: Annotated[
        Container,
        CustomSyntax(_container, _write_container, {"type": "string", "examples": ["web.3"]}),
    ]
    exit: Annotated[Integer, Field(ge=0, le=255)] | None = None
    """Its exit code; 1 if `unhealthy` isn't given either."""
    unhealthy: Flag | None = None
    """It is unhealthy from now on, even if it has no health check, so Swarm stops it."""

    @model_validator(mode="after")
    def _does_one_thing(self) -> Self:
        if self.unhealthy and self.exit is not None:
            hint = "leave out exit: Swarm stops an unhealthy container"
            raise invalid("E125", "a container either exits or turns unhealthy", hint)
        if self.unhealthy is False and self.exit is None:
            hint = "write unhealthy: true, or exit: 1"
            raise invalid("E125", "an unhealthy container can't be made healthy again", hint)
        return self

    @property
    def exit_code(self) -> int:
        """The code with which it exits, unless it turns unhealthy."""
        return 1 if self.exit is None else self.exit
