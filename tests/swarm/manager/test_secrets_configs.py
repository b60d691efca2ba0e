"""Secrets and configs in the control API: validation, redaction, and removal while in use."""

from __future__ import annotations

import pytest

from simswarm.swarm.base.values import replace
from simswarm.swarm.model.objects import Secret
from simswarm.swarm.model.secrets_configs import (
    Reference,
    SecretOrConfigSpec,
    build_placeholder,
    fingerprint,
)
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec
from simswarm.swarm.wire.control import (
    CallFailed,
    CreateSecretOrConfig,
    CreateService,
    ListSecretsOrConfigs,
    Removed,
    RemoveSecretOrConfig,
    RemoveService,
    SecretOrConfigList,
    SecretOrConfigResult,
    ServiceResult,
    UpdateSecretOrConfig,
)
from tests.swarm.manager.control_api import ControlApiHarness

PAYLOAD = b"correct horse battery staple"


def create(harness, kind="secret", name="pw", data=PAYLOAD, **more):
    return harness.request(CreateSecretOrConfig(kind, SecretOrConfigSpec(name, data, **more)))


def refusal(result) -> str:
    assert isinstance(result, CallFailed)
    return f"{result.code}: {result.message}"


def using(name, *secrets) -> ServiceSpec:
    wanted = tuple(Reference(secret.id, secret.spec.name, secret.spec.name) for secret in secrets)
    return ServiceSpec(name, TaskSpec(ContainerSpec("db:1", secrets=wanted)))


def test_api20_the_payload_of_a_config_is_returned_but_never_that_of_a_secret():
    harness = ControlApiHarness()
    for kind, shown in (("secret", b""), ("config", PAYLOAD)):
        made = create(harness, kind)
        assert isinstance(made, SecretOrConfigResult)
        listed = harness.request(ListSecretsOrConfigs(kind, names=("PW",)))
        assert isinstance(listed, SecretOrConfigList)
        assert made.item.spec.data == listed.secrets_and_configs[0].spec.data == shown
    stored = harness.store.find(Secret)[0]
    assert stored.spec.data == PAYLOAD
    assert "horse" not in repr(stored)
    assert fingerprint(PAYLOAD) in repr(stored)


@pytest.mark.parametrize(("kind", "limit"), [("secret", 500 * 1024), ("config", 1000 * 1024)])
def test_api20_a_payload_is_neither_empty_nor_too_large(kind, limit):
    harness = ControlApiHarness()
    text = f"invalid argument: {kind} data must be larger than 0 and less than {limit} bytes"
    assert refusal(create(harness, kind, data=b"")) == text
    assert refusal(create(harness, kind, data=b"x" * limit)) == text
    assert isinstance(create(harness, kind, data=b"x" * (limit - 1)), SecretOrConfigResult)


def test_api20_names_are_validated():
    harness = ControlApiHarness()
    assert refusal(create(harness, name="")) == "invalid argument: name must be provided"
    for name in ("a b", "-a", "a.", "a" * 65, "ä", "a\n"):
        assert "only 64 [a-zA-Z0-9-_.] characters" in refusal(create(harness, name=name))
    assert isinstance(create(harness, name="a.b-c_d"), SecretOrConfigResult)
    assert (
        refusal(create(harness, name="A.b-C_d")) == "already exists: secret A.b-C_d already exists"
    )
    assert isinstance(create(harness, "config", name="a.b-c_d"), SecretOrConfigResult)


def test_api20_only_labels_can_be_changed():
    harness = ControlApiHarness()
    made = create(harness).item
    spec, version = made.spec, made.meta.version

    def update(new, version):
        return harness.request(UpdateSecretOrConfig("secret", made.id, version, new))

    only = "invalid argument: only updates to Labels are allowed"
    assert refusal(update(replace(spec, name="other"), version)) == only
    assert refusal(update(replace(spec, data=b"other"), version)) == only
    changed = update(replace(spec, labels=(("a", "b"),)), version)
    assert changed.item.spec.labels == (("a", "b"),)
    assert harness.store.find(Secret)[0].spec.data == PAYLOAD
    assert refusal(update(spec, version)) == "unknown: update out of sequence"
    assert refusal(update(spec, 0)) == "invalid argument: invalid argument"


def test_api20_secrets_and_configs_in_use_cannot_be_removed():
    harness = ControlApiHarness()
    secret = create(harness).item
    for name in ("one", "two"):
        assert isinstance(harness.request(CreateService(using(name, secret))), ServiceResult)
    text = refusal(harness.request(RemoveSecretOrConfig("secret", secret.id)))
    assert text.startswith("invalid argument: secret 'pw' is in use by the following services: ")
    assert sorted(text.rpartition(": ")[2].split(", ")) == ["one", "two"]
    for service in harness.store.find(type(harness.find_service("one"))):
        harness.request(RemoveService(service.id))
    assert harness.request(RemoveSecretOrConfig("secret", secret.id)) == Removed(secret.id)
    gone = refusal(harness.request(CreateService(using("three", secret))))
    assert gone == "invalid argument: secret not found: pw"


def test_api10_references_are_complete_and_their_files_distinct():
    harness = ControlApiHarness()
    one, two = create(harness).item, create(harness, name="key").item

    def ask(*wanted) -> str:
        spec = ServiceSpec("db", TaskSpec(ContainerSpec("db:1", secrets=wanted)))
        return refusal(harness.request(CreateService(spec))).removeprefix("invalid argument: ")

    assert ask(Reference("", "pw", "f")) == "malformed secret reference"
    assert ask(Reference(one.id, "pw")) == "malformed secret reference, no target provided"
    assert ask(Reference(one.id, "pw", "")).startswith("malformed file secret reference")
    assert ask(Reference(one.id, "other", "f")) == "secret not found: other"
    assert ask(Reference("x", "a", "f"), Reference("y", "b", "g")) == "secrets not found: a, b"
    assert ask(Reference(one.id, "pw", "f"), Reference(two.id, "key", "f")) == (
        "secret references 'pw' and 'key' have a conflicting target: 'f'"
    )


def test_a_placeholder_is_identified_by_the_fingerprint_of_the_original():
    other = build_placeholder(fingerprint(PAYLOAD), len(PAYLOAD))
    assert fingerprint(other) == fingerprint(PAYLOAD)
    assert len(other) == len(PAYLOAD)
    assert other != PAYLOAD
