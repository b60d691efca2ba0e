"""Loading any file gives a scenario or a list of problems, never a traceback.

The inputs are valid files with truncated, duplicated or corrupted text; valid files with corrupted
data trees, so that wrong values get past the YAML parser; and random bytes. Every scenario that
still loads must survive locking.
"""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from simswarm.files.yamltext import Document
from simswarm.scenario.loading.load import check
from simswarm.scenario.text.codes import EXPLANATIONS
from tests.paths import DATA
from tests.scenario.any_input import judge
from tests.scenario.places import EVERYTHING, EXAMPLES
from tests.searches import scale_examples

STACK = Document((EXAMPLES / "docker-stack.yml").read_text(), "stack").data
GOOD = [path.read_text() for path in sorted(EXAMPLES.glob("*.yaml"))]
BAD = [path.read_text() for path in sorted((DATA / "bad-scenarios").glob("*.yaml"))]
TREES = [
    *({**Document(text, "file").data, "stack": STACK} for text in GOOD[1:3]),
    *[Document(EVERYTHING.read_text(), "file").data] * 3,
]
JUNK = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**70), 2**70),
    st.floats(),
    st.text(max_size=8),
    st.sampled_from(
        [
            *("", "..", "a..b", "5s", "5", "-1s", "1s..2s", "100%", "101%", "random(", "leader"),
            *("end", "nemesis", "zone=", "labels.a==b", "web.3", "services", "x-y", "${A}", "*"),
            *("service scale", "service create --name a b", "--host", "a b", "1e999", "\0", "é"),
            *("services.web.running == 3", "nodes['m1'].up", "a.b.c", "1 ==", "true", "time > 3"),
        ]
    ),
    st.just([]),
    st.just({}),
    st.just(["m1", ["w1"]]),
    st.just({"target": "m1", "services": {}}),
)


@pytest.mark.slow
@given(st.text(max_size=200))
@example("a: &a [*a, *a]")
@example("%YAML 1.1\n---\n")
@example("? ? ?")
@example("simswarm: 1\nexpect: [5]\n")
@example("{" * 800)
@example("- " * 800)
@example("!!python/object/apply:os.system [x]\n")
def test_any_text_loads_or_is_refused(text):
    judge(text)


@given(st.binary(max_size=200))
@pytest.mark.slow
def test_any_bytes_load_or_are_refused(tmp_path_factory, content):
    path = tmp_path_factory.mktemp("bytes") / "file.yaml"
    path.write_bytes(content)
    assert all(problem.code in EXPLANATIONS for problem in check(path))


@pytest.mark.slow
@settings(max_examples=scale_examples(150), deadline=None)
@given(st.data())
def test_corrupted_texts_load_or_are_refused(data):
    text = data.draw(st.sampled_from(GOOD + BAD)).replace("./docker-stack.yml", "{services: {}}")
    for _ in range(data.draw(st.integers(1, 4))):
        start = data.draw(st.integers(0, len(text)))
        end = data.draw(st.integers(start, min(len(text), start + 20)))
        put = data.draw(st.one_of(st.text(max_size=4), st.sampled_from([*"{}[],:#&*!|>'\"\n\t -"])))
        text = text[:start] + put + text[end:]
    judge(text)


@st.composite
def spoilt_trees(draw: st.DrawFn) -> Any:
    tree = draw(st.sampled_from(TREES))
    for _ in range(draw(st.integers(1, 3))):
        tree = _spoil(draw, tree, draw(st.integers(1, 7)))
    return tree


def _spoil(draw: st.DrawFn, tree: Any, depth: int) -> Any:
    junk = draw(JUNK)
    if depth and isinstance(tree, dict) and tree:
        key = draw(st.sampled_from(list(tree)))
        kind = draw(st.sampled_from(["below", "below", "below", "below", "drop", "add"]))
        if kind == "drop":
            return {name: one for name, one in tree.items() if name != key}
        if kind == "add":
            return {**tree, draw(st.sampled_from(["service", "for", "x", "within", "id"])): junk}
        return {**tree, key: _spoil(draw, tree[key], depth - 1)}
    if depth and isinstance(tree, list) and tree:
        index = draw(st.integers(0, len(tree) - 1))
        return [*tree[:index], _spoil(draw, tree[index], depth - 1), *tree[index + 1 :]]
    return junk


def as_text(tree: Any) -> str:
    # JSON is YAML, but for numbers that JSON has no words for
    return json.dumps(tree, allow_nan=True, ensure_ascii=False) + "\n"


@pytest.mark.slow
@settings(max_examples=scale_examples(30), deadline=None)
@given(spoilt_trees())
def test_corrupted_trees_load_or_are_refused(tree):
    judge(as_text(tree))


def test_an_unreadable_stack_is_refused_next_to_a_named_stack_that_an_event_deploys():
    deploy = {"stack": {"services": {"tool": {"image": "tool:1"}}}, "name": "extra"}
    judge(as_text({"simswarm": 1, "stack": False, "events": [{"at": "1s", "deploy": deploy}]}))


@pytest.mark.soak
@settings(max_examples=1000, deadline=None)
@given(spoilt_trees())
def test_many_corrupted_trees_load_or_are_refused(tree):
    judge(as_text(tree))
