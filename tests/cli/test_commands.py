"""The list of commands, and options that exclude each other."""

import re

import pytest

from simswarm.cli.app import run


def test_help_lists_the_commands_of_the_main_uses_first(capsys):
    assert run(["--help"]) == 0
    sections = re.findall(r"^(\w.*):\n((?:  .*\n)+)", capsys.readouterr().out, re.MULTILINE)
    listed = {title: re.findall(r"^  (\w+)", body, re.MULTILINE) for title, body in sections}
    assert list(listed.items()) == [
        ("Options", []),
        (
            "Replay a failure",
            ["demo", "init", "check", "run", "replay", "view", "explain", "trace", "diff"],
        ),
        ("Property-based testing", ["hunt", "shrink"]),
        ("Plot convergence", ["sweep", "plot"]),
        ("Teaching", ["play", "serve"]),
        ("Live backend", ["live", "validate", "doctor"]),
        ("Extras", ["audit", "lab"]),
    ]


def test_an_unknown_command_gets_a_hint(capsys):
    assert run(["valdate"]) == 2
    error = capsys.readouterr().err
    assert "No such command" in error
    assert "Did you mean 'validate'?" in error


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("check --schema a.yaml --explain E110", "leave out a.yaml, --explain"),
        ("check --schema --env A=1 --env-file a.env", "leave out --env, --env-file"),
        ("check --schema --format junit", "leave out --format junit"),
        ("check --explain E110 a.yaml", "leave out a.yaml"),
        ("validate a.yaml --bundle last --on far --runs 2", "leave out --on, --runs"),
        ("validate a.yaml --bundle last --allow-privileges", "leave out --allow-privileges"),
        ("validate a.yaml --columns simulated --bundle last", "leave out --bundle"),
        ("validate a.yaml --columns simulated --calibrate b.yaml", "leave out --calibrate"),
        ("validate leader-crash --calibrate last", "pass saved runs with --bundle"),
        ("validate leader-crash --calibrate b.yaml --out b.yaml", "choose different paths"),
    ],
)
def test_conflicting_options_are_refused_before_any_work(
    line, message, tmp_path, monkeypatch, capsys
):
    monkeypatch.chdir(tmp_path)
    assert run(line.split()) == 2
    assert message in capsys.readouterr().err
    assert list(tmp_path.iterdir()) == []
