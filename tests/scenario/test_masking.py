"""Secret values are replaced in messages, in every spelling, and names are left unchanged."""

import base64
import json

import pytest

from simswarm.scenario.grammar.forms import shorten
from simswarm.scenario.masking import SecretMasker
from simswarm.scenario.secret_key import SecretKey
from simswarm.swarm.model.specs import ContainerSpec, ServiceSpec, TaskSpec

KEY = SecretKey()


def build_masker(*values, command=()):
    container = ContainerSpec("postgres:16", command=command)
    return SecretMasker(values, [ServiceSpec("postgres", TaskSpec(container))], ["w1"], KEY)


@pytest.mark.parametrize(
    ("value", "spelling"),
    [
        ("hunter2", "hunter2"),
        ('a"b\\c-def', r"a\"b\\c-def"),
        ('a"b\\c-def', r"a\\\"b\\\\c-def"),
        ('a"b"\\c-def', "abc-def"),
        ("a<b&c>def", r"a\u003cb\u0026c\u003edef"),
        ("pä\x01ssword", r"pä\x01ssword"),
        ("pä\x01ssword", json.dumps("pä\x01ssword")[1:-1]),
        ('it\'s "mine"', repr('it\'s "mine"')[1:-1]),
        ("first line\nsecond line", r"first line\nsecond line"),
        ("first line\nsecond line", "second line"),
        ("hunter2-9", base64.b64encode(b"hunter2-9").decode()),
    ],
)
def test_each_spelling_of_a_secret_becomes_its_fingerprint(value, spelling):
    masked = build_masker(value).mask(f"exec: {spelling}: not found")
    assert masked == f"exec: {KEY.identify(value.encode())}: not found"


def test_no_part_of_nested_or_overlapping_secrets_remains():
    mask = build_masker("hunter2", "x-hunter2-y", "ter2-other").mask
    assert mask("got x-hunter2-y") == f"got {KEY.identify(b'x-hunter2-y')}"
    assert (
        mask("got hunter2-other") == f"got {KEY.identify(b'hunter2')}{KEY.identify(b'ter2-other')}"
    )


def test_the_beginning_of_a_truncated_secret_is_masked():
    value = "hunter2-" * 6
    masked = build_masker(value).mask(shorten(f"exec: {value}"))
    assert masked == f"exec: {KEY.identify(value.encode())}…"


@pytest.mark.parametrize("value", ["postgres", "running", "w1", "1", "e"])
def test_a_name_or_a_short_value_is_masked_only_as_the_password(value):
    command = f"migrate --host postgres --password {value}"
    mask = build_masker(value, command=(command,)).mask
    ordinary = "postgres.1 on w1: 1 of 2 running; No such image: postgres:16"
    assert mask(ordinary) == ordinary
    expected = f'exec: "migrate --host postgres --password {KEY.identify(value.encode())}"'
    assert mask(f'exec: "{command}"') == expected


def test_identifiers_and_parts_of_names_are_unchanged():
    data = {"role": "manager", "errors": [("error", "No such image: postgres:16"), None, 1]}
    assert build_masker("manager", "gres:16").mask(data) == data
