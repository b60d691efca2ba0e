"""Every command and flag of docker's client is known and listed in docs/reference/docker-cli.md."""

from __future__ import annotations

import re

import pytest

from simswarm.docker.client.commands import GROUPS
from tests.docker.client.command_lines import CASES
from tests.docker.client.real_client import RealCommand, commands
from tests.docker.client.service_lines import drawn_service_lines
from tests.paths import ROOT

PAGE = ROOT / "docs/reference/docker-cli.md"


def rows() -> dict[str, list[set[str]]]:
    """Return the flags in each column of the page, by command."""
    found = {}
    for line in PAGE.read_text().splitlines():
        if match := re.match(r"\| `(\w+ [\w-]+)` ", line):
            cells = line.strip("|").split("|")[1:]
            assert len(cells) == 3, line
            found[match[1]] = [set(re.findall(r"`--([\w-]+)`", cell)) for cell in cells]
    return found


@pytest.mark.parametrize("name", ["create", "update"])
def test_every_flag_of_services_is_compared_with_docker(name: str) -> None:
    """The lines are those of tests/worlds/live/test_docker_client.py."""
    drawn = [line for seed in range(CASES) for line in drawn_service_lines(seed)]
    words = {word for line in drawn if line.startswith(f"service {name}") for word in line.split()}
    for flag in commands()[f"service {name}"].flags:
        given = {f"--{flag.name}", f"-{flag.letter}"} & words
        assert given, flag.name


def test_the_page_has_every_command() -> None:
    assert list(rows()) == list(commands())


@pytest.mark.parametrize("real", commands().values(), ids=commands())
def test_all_flags_are_known_and_documented(real: RealCommand) -> None:
    alike, different, refused = rows()[real.name]
    assert alike | different | refused == {flag.name for flag in real.flags}
    assert not alike & different
    assert not refused & (alike | different)
    group, name = GROUPS[real.name.split()[0]], real.name.split()[1]
    assert {alias for alias, meant in group.aliases.items() if meant == name} == set(real.aliases)
    known = group.commands[name].flags.by_name
    for flag in real.flags:
        ours = known[flag.name]
        assert (ours.shorthand, ours.kind == "switch") == (flag.letter, not flag.type), flag.name
        assert ours.supported == (flag.name not in refused), flag.name
