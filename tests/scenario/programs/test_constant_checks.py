"""Health check commands with a constant result."""

from __future__ import annotations

import pytest

from simswarm.scenario.programs.constant_checks import find_constant_result


@pytest.mark.parametrize(
    ("script", "result"),
    [
        ("true", True),
        ("exit 1", False),
        ("curl -f 'http://localhost/?a&b' >/dev/null 2>&1 || exit 0", True),
        ("curl localhost | grep ok || echo down", True),
        ("curl localhost; true", True),
        ("curl localhost && exit 1", False),
        ("curl localhost || exit 1", None),
        ("curl localhost || exit 1; true", None),
        ("curl localhost && exit 0 || exit 1", None),
        ("set -e; curl localhost; true", None),
        ("if curl localhost; then exit 0; fi; exit 1", None),
        ("echo > /dev/tcp/localhost/80", None),
        ("echo ping | nc localhost 80", None),
        ("true # the image's health check", None),
        ("", None),
    ],
)
def test_only_a_result_that_no_program_can_change_is_constant(script, result):
    assert find_constant_result(("CMD-SHELL", script)) is result


def test_a_command_without_a_shell_has_no_operators():
    assert find_constant_result(("CMD", "/bin/false")) is False
    assert find_constant_result(("CMD", "curl", "||", "true")) is None
    assert find_constant_result(("CMD", "sh", "-c", "curl || true")) is True
