"""Files, functions, tests and examples that `simswarm/swarm/raft/README.md` names exist."""

from __future__ import annotations

import importlib
import inspect
import re
from pathlib import Path
from types import ModuleType

import simswarm.swarm.raft
from tests.swarm.raft.conversation import Conversation

PACKAGE = Path(simswarm.swarm.raft.__file__).parent
TESTS = Path(__file__).parent
README = (PACKAGE / "README.md").read_text()
MODULES = sorted(path.stem for path in PACKAGE.glob("*.py") if path.stem != "__init__")


def section(title: str) -> str:
    return README.split(f"## {title}\n")[1].split("\n## ")[0]


def rows(title: str) -> list[list[str]]:
    lines = [line for line in section(title).splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines[2:]]


def quoted(text: str) -> list[str]:
    return re.findall(r"`([^`]+)`", text)


PAPER = rows("Paper to code to test")
NAMES = [name for _, code, _ in PAPER for name in quoted(code)]
FILES = [name for _, _, tests in PAPER for name in quoted(tests)]


def modules() -> dict[str, ModuleType]:
    return {name: importlib.import_module(f"simswarm.swarm.raft.{name}") for name in MODULES}


def knows(name: str) -> bool:
    """Return True if the package has `module.function`, `module.Class` or `Class.member`."""
    owner, _, member = name.partition(".")
    if owner in modules():
        return hasattr(modules()[owner], member)
    classes = [
        one
        for module in modules().values()
        for label, one in vars(module).items()
        if label == owner and inspect.isclass(one)
    ]
    return any(
        hasattr(one, member) or f"self.{member}:" in inspect.getsource(one) for one in classes
    )


def test_every_function_in_the_table_is_in_the_code():
    unknown = ["leader.nothing", "Raft.nothing", "Nobody.member", "nothing"]
    assert NAMES
    assert [name for name in NAMES + unknown if not knows(name)] == unknown


def test_every_test_in_the_table_is_there():
    texts = [path.read_text() for path in TESTS.glob("test_raft_*.py")]
    for name in FILES:
        if name.startswith("test_figure"):
            assert any(f"def {name.rstrip('…')}" in text for text in texts), name
        else:
            assert (TESTS / name).is_file()


def test_the_table_has_a_row_for_most_of_the_paper():
    assert len(PAPER) >= 25
    assert all(quoted(tests) for _, _, tests in PAPER)


def test_the_reading_order_names_every_module_once():
    named = [name for row in rows("Reading order") for name in quoted(row[0])]
    assert sorted(named) == [f"{name}.py" for name in MODULES]


def test_every_conversation_is_listed_once():
    named = [name for row in rows("Recorded message exchanges") for name in quoted(row[1])]
    assert sorted(named) == sorted(path.stem for path in (TESTS / "golden").glob("*.txt"))


def test_every_conversation_opens_with_a_description():
    paths = sorted((TESTS / "golden").glob("*.txt"))
    assert [path.name for path in paths if not path.read_text().startswith("# ")] == []


def test_every_command_is_explained():
    commands = [name.removeprefix("do_") for name in vars(Conversation) if name.startswith("do_")]
    explained = inspect.getdoc(inspect.getmodule(Conversation))
    assert [name for name in commands if not re.search(rf"\b{name}\b", explained)] == []
