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
from tests.swarm.manager.control_api import Bench

PAYLOAD = b"correct horse battery staple"


def create(bench, kind="secret", name="pw", data=PAYLOAD, **more):
    return bench.ask(CreateSecretOrConfig(kind, SecretOrConfigSpec(name, data, **more)))


def refusal(result) -> str:
    assert isinstance(result, CallFailed)
    return f"{result.code}: {result.message}"


def using(name, *secrets) -> ServiceSpec:
    wanted = tuple(Reference(secret.id, secret.spec.name, secret.spec.name) for secret in secrets)
    return ServiceSpec(name, TaskSpec(ContainerSpec("db:1", secrets=wanted)))


def test_api20_the_payload_of_a_config_is_returned_but_never_that_of_a_secret():
    bench = Bench()
    for kind, shown in (("secret", b""), ("config", PAYLOAD)):
        made = create(bench, kind)
        assert isinstance(made, SecretOrConfigResult)
        listed = bench.ask(ListSecretsOrConfigs(kind, names=("PW",)))
        assert isinstance(listed, SecretOrConfigList)
        assert made.item.spec.data == listed.secrets_and_configs[0].spec.data == shown
    stored = bench.store.find(Secret)[0]
    assert stored.spec.data == PAYLOAD
    assert "horse" not in repr(stored)
    assert fingerprint(PAYLOAD) in repr(stored)


@pytest.mark.parametrize(("kind", "limit"), [("secret", 500 * 1024), ("config", 1000 * 1024)])
def test_api20_a_payload_is_neither_empty_nor_too_large(kind, limit):
    bench = Bench()
    text = f"invalid argument: {kind} data must be larger than 0 and less than {limit} bytes"
    assert refusal(create(bench, kind, data=b"")) == text
    assert refusal(create(bench, kind, data=b"x" * limit)) == text
    assert isinstance(create(bench, kind, data=b"x" * (limit - 1)), SecretOrConfigResult)


def test_api20_names_are_validated():
    bench = Bench()
    assert refusal(create(bench, name="")) == "invalid argument: name must be provided"
    for name in ("a b", "-a", "a.", "a" * 65, "ä", "a\n"):
        assert "only 64 [a-zA-Z0-9-_.] characters" in refusal(create(bench, name=name))
    assert isinstance(create(bench, name="a.b-c_d"), SecretOrConfigResult)
    assert refusal(create(bench, name="A.b-C_d")) == "already exists: secret A.b-C_d already exists"
    assert isinstance(create(bench, "config", name="a.b-c_d"), SecretOrConfigResult)


def test_api20_only_labels_can_be_changed():
    bench = Bench()
    made = create(bench).item
    spec, version = made.spec, made.meta.version

    def update(new, version):
        return bench.ask(UpdateSecretOrConfig("secret", made.id, version, new))

    only = "invalid argument: only updates to Labels are allowed"
    assert refusal(update(replace(spec, name="other"), version)) == only
    assert refusal(update(replace(spec, data=b"other"), version)) == only
    changed = update(replace(spec, labels=(("a", "b"),)), version)
    assert changed.item.spec.labels == (("a", "b"),)
    assert bench.store.find(Secret)[0].spec.data == PAYLOAD
    assert refusal(update(spec, version)) == "unknown: update out of sequence"
    assert refusal(update(spec, 0)) == "invalid argument: invalid argument"


def test_api20_secrets_and_configs_in_use_cannot_be_removed():
    bench = Bench()
    secret = create(bench).item
    for name in ("one", "two"):
        assert isinstance(bench.ask(CreateService(using(name, secret))), ServiceResult)
    text = refusal(bench.ask(RemoveSecretOrConfig("secret", secret.id)))
    assert text.startswith("invalid argument: secret 'pw' is in use by the following services: ")
    assert sorted(text.rpartition(": ")[2].split(", ")) == ["one", "two"]
    for service in bench.store.find(type(bench.named("one"))):
        bench.ask(RemoveService(service.id))
    assert bench.ask(RemoveSecretOrConfig("secret", secret.id)) == Removed(secret.id)
    gone = refusal(bench.ask(CreateService(using("three", secret))))
    assert gone == "invalid argument: secret not found: pw"


def test_api10_references_are_complete_and_their_files_distinct():
    bench = Bench()
    one, two = create(bench).item, create(bench, name="key").item

    def ask(*wanted) -> str:
        spec = ServiceSpec("db", TaskSpec(ContainerSpec("db:1", secrets=wanted)))
        return refusal(bench.ask(CreateService(spec))).removeprefix("invalid argument: ")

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
