"""Tests `--help` of the docker client."""

from __future__ import annotations

import pytest

import simswarm
from simswarm.docker.client import parse
from simswarm.docker.client.commands import HelpCommand


def get_help(line: str) -> str:
    command = parse(line).command
    assert isinstance(command, HelpCommand)
    return command.text


@pytest.mark.parametrize(
    ("line", "usage"),
    [
        ("docker", "[OPTIONS] COMMAND"),
        ("docker --help", "[OPTIONS] COMMAND"),
        ("help", "[OPTIONS] COMMAND"),
        ("swarm", "swarm COMMAND"),
        ("swarm -h", "swarm COMMAND"),
        ("help swarm", "swarm COMMAND"),
        ("help stack up", "stack deploy [OPTIONS] STACK"),
        ("--host w1 service create --name a --help", "service create [OPTIONS] IMAGE"),
        ("node promote --help", "node promote NODE [NODE...]"),
    ],
)
def test_help_starts_with_the_usage(line: str, usage: str) -> None:
    assert get_help(line).startswith(f"Usage:  docker {usage}")


def test_help_lists_the_supported_flags_in_columns() -> None:
    assert get_help("image prune --help").endswith(
        "Options:\n"
        "  -a, --all     Also delete images that have a tag\n"
        "  -f, --force   Skip the safety checks"
    )


def test_a_flag_of_the_container_is_not_a_request_for_help() -> None:
    assert not isinstance(parse("service create alpine ls --help").command, HelpCommand)


def test_a_cluster_returns_the_help_text() -> None:
    assert simswarm.Cluster(workers=0).docker("docker node") == get_help("node --help")
