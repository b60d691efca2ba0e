"""The package follows the project's coding rules, and the checker detects violations."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from tests.meta.tidy import DETERMINISTIC, problems
from tests.paths import ROOT

PACKAGE = ROOT / "simswarm"


def modules() -> list[Path]:
    return sorted(PACKAGE.rglob("*.py"))


def test_every_module_keeps_the_house_rules():
    found = [
        str(problem)
        for path in modules()
        for problem in problems(path.read_text(), str(path.relative_to(PACKAGE)))
    ]
    assert found == []


PLANTED = [
    ("import time\n", 2, "`time`"),
    ("from time import time\n", 2, "`time`"),
    ("import random\n", 2, "`random`"),
    ("from datetime import datetime\n", 2, "`datetime`"),
    ("x = hash('a')\n", 2, "`hash()`"),
    ("x = id(object())\n", 2, "`id()`"),
    ("with open('x') as file:\n    pass\n", 2, "`open()`"),
    ("for x in {1, 2}:\n    pass\n", 2, "a set"),
    ("s = set()\nfor x in s:\n    pass\n", 3, "a set"),
    ("def f(s: set[str]) -> list[str]:\n    return [x for x in s]\n", 3, "a set"),
    ("def f(s: frozenset[str]) -> list[str]:\n    return list(s)\n", 3, "a set"),
    ("a = {1}\nb = (*a,)\n", 3, "a set"),
    ("a = {1}\nb = a | {2}\nfor x in b:\n    pass\n", 4, "a set"),
    ("a = set()\nb = a.pop()\n", 3, "a set"),
    ("a = {'x'}\nb = ','.join(a)\n", 3, "a set"),
    ("self.out.set_timer(key, lambda: 1)\n", 2, "a closure"),
    ("print('x')\n", 2, "`print()`"),
]


@pytest.mark.parametrize("folder", DETERMINISTIC)
@pytest.mark.parametrize(("source", "line", "expected"), PLANTED)
def test_a_planted_breach_is_named_with_its_location(source, line, expected, folder):
    (found,) = problems(f'"""Doc."""\n{source}', f"{folder}planted.py")
    assert str(found).startswith(f"{folder}planted.py:{line}: ")
    assert expected in found.message


@pytest.mark.parametrize(
    "source",
    [
        "s = {1, 2}\nfor x in sorted(s):\n    pass\n",
        "s = {1, 2}\nx = 1 in s\n",
        "s = {1, 2}\nn = len(s)\n",
        "s = {1, 2}\nb = any(x > 1 for x in s)\n",
        "d = {}\nfor x in d:\n    pass\n",
    ],
)
def test_sets_allow_membership_tests_len_and_sorting(source):
    assert problems(f'"""Doc."""\n{source}', "swarm/raft/fine.py") == []


def test_the_paths_with_rules_for_determinism_exist():
    assert all((PACKAGE / path).exists() for path in DETERMINISTIC)


def test_a_function_that_fills_more_than_a_screen_is_named():
    body = "".join(f"    x{number} = {number}\n" for number in range(71))
    found = problems(f'"""Doc."""\n\n\ndef long():\n{body}', "cli/long.py")
    assert "long: 72 lines" in found[0].message


@pytest.mark.parametrize(("statements", "expected"), [(69, []), (70, ["f: 71 lines (limit 70)"])])
def test_a_docstring_does_not_count_towards_the_length_of_a_function(statements, expected):
    docstring = '    """Summary.\n\n' + "    Details.\n" * 20 + '    """\n'
    body = "    x = 1\n" * statements
    found = problems(f'"""Doc."""\n\n\ndef f():\n{docstring}{body}', "cli/long.py")
    assert [problem.message for problem in found] == expected


def test_nothing_tracked_names_this_machine_or_a_place_outside_the_project():
    outside = ("/".join(("..", "shared")), "/".join(("", "work", "")), "/".join(("", "root", "")))
    if not (ROOT / ".git").exists():
        pytest.skip("only a clone knows which files are tracked")
    listing = subprocess.run(["git", "ls-files", "-z"], cwd=ROOT, capture_output=True, check=True)
    texts = [
        ROOT / name
        for name in listing.stdout.decode().split("\0")
        if name.endswith((".py", ".md", ".toml", ".yaml", ".yml", ".lock", "Makefile"))
        and (ROOT / name).exists()  # Its deletion may not be committed yet.
    ]
    assert len(texts) > 40
    for path in texts:
        text = path.read_text()
        assert not any(place in text for place in outside), path
