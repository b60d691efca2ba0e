"""The syntax of scenarios is YAML 1.2, that of stack files Docker's, with or without libyaml."""

from __future__ import annotations

import pytest
import yaml

from simswarm.docker.compose.client import client
from simswarm.docker.compose.yaml import StackDocument
from simswarm.files.problems import ScenarioErrors
from simswarm.files.yamltext import Document
from tools.site.python.libyaml_rules import PurePythonParser


@pytest.fixture(autouse=True, params=["as installed", "without libyaml"])
def _pyyaml(request, monkeypatch):
    if request.param == "without libyaml":
        monkeypatch.setattr(yaml, "CBaseLoader", PurePythonParser)


def stack(text: str, file: str) -> StackDocument:
    return StackDocument(text, file, client("28.2.2"))


@pytest.mark.parametrize(
    ("text", "data"),
    [
        ("[web:1, web:, ::1]", ["web:1", "web:", "::1"]),
        ("a: {image: shop/web:1, ip: ::1}", {"a": {"image": "shop/web:1", "ip": "::1"}}),
        ("{url: http://x/?a=1, if: a ? b}", {"url": "http://x/?a=1", "if": "a ? b"}),
        ('{"a":1,"b" :[2]}', {"a": 1, "b": [2]}),
        ("[a\n  b # remark\n , c#d]", ["a b", "c#d"]),
        ("{a:\t1,\n\tb: 2}", {"a": 1, "b": 2}),
        ("[&web.1 a, *web.1, &web.1 b, *web.1]", ["a", "a", "b", "b"]),
        ("[!!str 1, ! 2]", ["1", 2]),
        (": {a: 1, : 2}", {"": {"a": 1, "": 2}}),
        ("\ufeffa: 1\r\nb: x\u2028y", {"a": 1, "b": "x\u2028y"}),
        ('"\\ud83d\\ude00"', "\U0001f600"),
        ("# nothing", None),
    ],
)
def test_scenarios_have_the_syntax_of_yaml_1_2(text, data):
    assert Document(text, "f").data == data


@pytest.mark.parametrize(
    ("text", "place", "message"),
    [
        ("a:\n\tb: 1", (2, 1), "found character '\\t' that cannot start any token"),
        ("a: [1, 2\nb: 3", (2, 2), "expected ',' or ']', but got ':'"),
        ("{a: 1,, b: 2}", (1, 7), "expected the node content, but found ','"),
        ("a: 1\nb: x\x07", (2, 5), "the character #x0007 is not allowed in YAML"),
        ("a: 'x\u2028y'\nb: *c", (2, 4), "found undefined alias 'c'"),
        ("a: * 2", (1, 5), "expected the name of an anchor, but found ' '"),
        ("a: 1\n---\nb: 2", (2, 1), "expected a single document"),
        ('a: "\\U00110000"', (1, 7), "this number is too large"),
        ('a: "\\UFFFFFFFF"', (1, 7), "this number is too large"),
    ],
)
def test_a_syntax_error_has_its_location(text, place, message):
    with pytest.raises(ScenarioErrors) as raised:
        Document(text, "f")
    (problem,) = raised.value.problems
    assert (problem.code, (problem.line, problem.column)) == ("E001", place)
    assert problem.message == message


@pytest.mark.parametrize("read", [Document, stack])
@pytest.mark.parametrize(("level", "column"), [("- ", 123), ("[" + " " * 20, 1282)])
def test_deep_nesting_is_refused_at_the_first_level_too_many(read, level, column):
    with pytest.raises(ScenarioErrors) as raised:
        read(level * 50_000, "f")
    (problem,) = raised.value.problems
    assert (problem.code, problem.column, problem.message) == ("E005", column, "nested too deeply")


def test_a_stack_file_may_have_tabs_that_do_not_indent():
    text = "a:\tb\tc\t# remark\nd: [\thttp://x/,\t'e'\t]\n"
    assert stack(text, "f").data == {"a": "b\tc", "d": ["http://x/", "e"]}


@pytest.mark.parametrize("text", ["a:\n b: 1\n\tc: 2", "a: [web:]", "a: [::1]", "a: &web.1 b"])
def test_a_stack_file_is_refused_where_docker_refuses_it(text):
    with pytest.raises(ScenarioErrors) as raised:
        stack(text, "f")
    assert raised.value.problems[0].code == "E001"
