"""Extensions and resources in the control API: every resource has a declared kind."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.specs import ExtensionSpec, ResourceSpec
from simswarm.swarm.wire.control import (
    CreateExtension,
    CreateResource,
    ExtensionResult,
    GetExtension,
    GetResource,
    ListResources,
    Removed,
    RemoveExtension,
    RemoveResource,
    ResourceResult,
    UpdateResource,
)
from tests.swarm.manager.test_secrets_configs import refusal
from tests.swarm.manager.test_service_validation import Bench


def declared(bench: Bench, name: str = "pet"):
    made = bench.ask(CreateExtension(ExtensionSpec(name)))
    assert isinstance(made, ExtensionResult)
    return made.extension


def created(bench: Bench, name: str, kind: str = "pet", **more):
    made = bench.ask(CreateResource(ResourceSpec(name, kind, **more)))
    assert isinstance(made, ResourceResult), made
    return made.resource


def test_api22_a_resource_needs_a_name_and_a_kind_that_is_declared():
    bench = Bench()
    ask = bench.ask
    assert refusal(ask(CreateResource(ResourceSpec("", "pet")))).endswith("must have a name")
    assert "must belong to an Extension" in refusal(ask(CreateResource(ResourceSpec("rex", ""))))
    undeclared = ask(CreateResource(ResourceSpec("rex", "pet")))
    assert refusal(undeclared) == "invalid argument: Kind pet is not registered"
    declared(bench)
    rex = created(bench, "rex")
    assert ask(GetResource(rex.id)) == ResourceResult(rex)
    again = refusal(ask(CreateResource(ResourceSpec("Rex", "pet"))))
    assert again == "already exists: A resource with name Rex already exists"


def test_api22_a_resource_keeps_its_name_and_kind():
    bench = Bench()
    declared(bench)
    declared(bench, "plant")
    rex = created(bench, "rex", payload=b"woof")

    def update(version: int = rex.meta.version, **changed):
        return bench.ask(UpdateResource(rex.id, version, replace(rex.spec, **changed)))

    assert refusal(update(0)) == "invalid argument: must include ID and version"
    assert refusal(update(99)) == "invalid argument: update out of sequence"
    assert refusal(update(name="max")) == "invalid argument: cannot change resource name"
    assert refusal(update(kind="plant")) == "invalid argument: cannot change resource kind"
    after = update(payload=b"", labels=(("big", ""),)).resource
    assert after.spec == replace(rex.spec, labels=(("big", ""),)), "no payload: it stays"
    assert update(after.meta.version, payload=b"wuff").resource.spec.payload == b"wuff"


def test_api22_an_extension_stays_as_long_as_there_are_resources_of_it():
    bench = Bench()
    pet, rex = declared(bench), created(bench, "rex")
    text = "unknown: cannot delete extension because objects of this type exist in the data store"
    assert refusal(bench.ask(RemoveExtension(pet.id))) == text
    assert bench.ask(RemoveResource(rex.id)) == Removed(rex.id)
    assert bench.ask(RemoveExtension(pet.id)) == Removed(pet.id)
    gone = f"not found: could not find extension {pet.id}"
    assert refusal(bench.ask(RemoveExtension(pet.id))) == gone


def test_api22_extension_names_are_validated():
    bench = Bench()
    pet = declared(bench)
    assert bench.ask(GetExtension(pet.id)) == ExtensionResult(pet)
    for name in ("Pet", "service", "resource"):
        made = bench.ask(CreateExtension(ExtensionSpec(name)))
        assert refusal(made) == f"already exists: extension {name} already exists"


@pytest.mark.parametrize(
    ("request_", "why"),
    [
        (CreateExtension(ExtensionSpec("")), "invalid argument: extension name must be provided"),
        (GetExtension(""), "invalid argument: extension ID must be provided"),
        (RemoveExtension(""), "invalid argument: extension ID must be provided"),
        (GetExtension("x"), "not found: extension x not found"),
        (GetResource(""), "invalid argument: resource ID must be present"),
        (RemoveResource(""), "invalid argument: resource ID must be present"),
        (RemoveResource("x"), "not found: resource x not found"),
        (UpdateResource("x", 1, ResourceSpec("", "")), "not found: resource x not found"),
    ],
)
def test_api22_missing_objects_are_reported_as_not_found(request_, why):
    assert refusal(Bench().ask(request_)) == why


def test_api22_resources_are_listed_by_name_id_kind_and_label():
    bench = Bench()
    declared(bench)
    declared(bench, "plant")
    rex = created(bench, "rex", labels=(("big", "yes"),))
    fern, rose = created(bench, "fern", "plant"), created(bench, "rose", "plant")

    def listed(**wanted) -> set[str]:
        found = bench.ask(ListResources(**wanted)).resources
        assert list(found) == sorted(found, key=lambda one: one.id)
        return {one.spec.name for one in found}

    assert listed() == {"rex", "fern", "rose"}
    assert listed(names=("REX",), prefixes=(fern.id[:20],)) == {"rex", "fern"}
    assert listed(name_prefixes=("r",)) == {"rex", "rose"}
    assert listed(name_prefixes=("r",), kind="plant") == {rose.spec.name}
    for value, found in (("", {"rex"}), ("yes", {rex.spec.name}), ("no", set())):
        assert listed(labels=(("big", value),)) == found
