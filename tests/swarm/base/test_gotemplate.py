"""Templates of `--format`."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from simswarm.swarm.base.errors import Unsupported
from simswarm.swarm.base.gotemplate import BadTemplate, render

VALUE = {
    "ID": "x",
    "Err": "",
    "Networks": [],
    "Spec": {"Name": "web", "Labels": {"a": "b", "z": "<"}},
    "Ports": [{"Port": 1}, {"Port": 2}],
}


@pytest.mark.parametrize(
    ("template", "text"),
    [
        ("{{.ID}}: {{.Spec.Name}}", "x: web"),
        ("{{json .Spec.Labels}}", '{"a":"b","z":"\\u003c"}'),
        ("{{.Spec.Labels}} {{.Ports}}", "map[a:b z:<] [map[Port:1] map[Port:2]]"),
        ("{{range .Ports}}{{.Port}} {{end}}", "1 2 "),
        ("{{range .Networks}}x{{else}}none{{end}}", "none"),
        ("{{if .Err}}e{{else if .ID}}i{{else}}n{{end}}|", "i|"),
        ("{{with .Spec}}{{.Name}}{{end}}", "web"),
        ('{{index .Spec.Labels "a" | upper}}', "B"),
        ('{{(index .Ports 1).Port}} {{printf "%s-%v" .ID (len .Ports)}}', "2 x-2"),
        ('{{if and (eq .ID "x") (gt (len .Ports) 1)}}yes{{end}}', "yes"),
        ("a {{- /* nothing */ -}} b", "ab"),
        ('{{printf "%-3s|%3d" .ID 7}}', "x  |  7"),
        ("{{range $k, $v := .Spec.Labels}}{{$k}}={{$v}} {{end}}", "a=b z=< "),
        ("{{range $i, $p := .Ports}}{{$i}}:{{$p.Port}} {{$.ID}} {{end}}", "0:1 x 1:2 x "),
        ("{{$n := .ID}}{{range .Ports}}{{$n = .Port}}{{end}}{{$n}}", "2"),
        ("{{with $s := .Spec}}{{$s.Name}}{{end}}", "web"),
    ],
)
def test_templates_render_as_in_go(template, text):
    assert render(template, VALUE) == text


@pytest.mark.parametrize(
    ("template", "words"),
    [
        ("{{.Foo}}", 'no entry for key "Foo"'),
        ("{{.Spec.Labels.b}}", ':1:7: executing "" at <.Spec.Labels.b>: map has no entry for key'),
        ("{{", "unclosed action"),
        ("{{end}}", "unexpected {{end}}"),
        ("{{range .Ports}}", "unexpected EOF"),
        ("{{}}", "missing value"),
        ("{{nothing .ID}}", 'function "nothing" not defined'),
        ("{{if .Err}}{{nothing}}{{end}}", 'function "nothing" not defined'),
        ("{{if .ID}}{{$x := 1}}{{end}}{{$x}}", 'undefined variable "$x"'),
        ("{{join .ID}}", "error calling join"),
        ("{{eq 18446744073709551616 1}}", 'integer overflow: "18446744073709551616"'),
        ("{{index .Ports " + "9" * 5_000 + "}}", "integer overflow"),
    ],
)
def test_invalid_input_is_refused(template, words):
    with pytest.raises(BadTemplate) as raised:
        render(template, VALUE)
    assert words in raised.value.message


PIECES = st.sampled_from(
    [
        *("{{", "}}", "{{end}}", "{{else}}", "{{if .ID}}", "{{range .Ports}}", "{{.Port}}", "|"),
        *("{{json .}}", " ", "x", "(", ")", '"', "`", "-", "{{.", "len", "index", ".ID", "$x", "1"),
        *(":=", ",", "$x := ", "{{range $i, $x := .Ports}}"),
    ]
)


@given(st.one_of(st.text(max_size=30), st.lists(PIECES, max_size=12).map("".join)))
def test_any_template_is_rendered_or_refused(template):
    try:
        said = render(template, VALUE)
    except (BadTemplate, Unsupported) as refusal:
        said = refusal.message
    assert isinstance(said, str)
