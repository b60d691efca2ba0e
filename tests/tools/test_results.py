"""The index of `results/` is complete, and every page names its command and commit."""

from __future__ import annotations

import re
import subprocess
from importlib.util import find_spec

import pytest

from simswarm.swarm.base.model_version import MODEL_VERSION
from tests.release import find_outdated_pages
from tools.origin import ROOT, written_by

RESULTS = ROOT / "results"
INDEX = RESULTS / "README.md"
PAGES = sorted(set(RESULTS.rglob("*.md")) - {INDEX})
ORIGIN = re.compile(
    r"(?:Written|Measured) by `(?:make \w+|python -m (\S+)[^`]*)` at commit `[0-9a-f]{8,}` "
    r"\(model version \d+"
)


def linked(page) -> set:
    return {(page.parent / link).resolve() for link in re.findall(r"]\((.+?)\)", page.read_text())}


def test_the_index_links_every_page_and_nothing_that_is_missing():
    assert len(PAGES) > 10
    assert set(PAGES) - linked(INDEX) == set()
    assert [path for path in linked(INDEX) if not path.exists()] == []


def test_every_other_file_belongs_to_a_page_or_a_picture():
    known = {path.with_suffix("") for path in (INDEX, RESULTS / "calls.json", *linked(INDEX))}
    assert [path for path in RESULTS.rglob("*.*") if path.with_suffix("") not in known] == []


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_a_page_names_its_commit_and_a_command_that_exists(page):
    origin = ORIGIN.search(page.read_text())
    assert origin, "use tools.origin.written_by"
    assert origin[1] is None or find_spec(origin[1])


def test_a_release_refuses_pages_of_another_or_no_model_version(tmp_path):
    current, previous = f"(model version {MODEL_VERSION})", f"(model version {MODEL_VERSION - 1})"
    (tmp_path / "papers").mkdir()
    (tmp_path / "current.md").write_text(current)
    (tmp_path / "mixed.md").write_text(current + previous)
    (tmp_path / "none.md").write_text("# Speed")
    (tmp_path / "papers" / "old.md").write_text(previous)
    assert find_outdated_pages(tmp_path) == ["mixed.md", "none.md", "papers/old.md"]


def test_the_origin_admits_an_unknown_commit_and_uncommitted_code(tmp_path, monkeypatch):
    def git(*arguments: str) -> str:
        command = ["git", "-c", "user.name=A", "-c", "user.email=a@example.com", *arguments]
        return subprocess.check_output(command, cwd=tmp_path, text=True).strip()

    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))
    assert (
        written_by("x", tmp_path)
        == f"Written by `x` at an unknown commit (model version {MODEL_VERSION})"
    )
    git("init", "--quiet")
    git("commit", "--quiet", "--allow-empty", "--no-gpg-sign", "--message", "Begin")
    start = (
        f"Written by `x` at commit `{git('rev-parse', 'HEAD')[:8]}` (model version {MODEL_VERSION}"
    )
    (tmp_path / "page.md").touch()
    assert written_by("x", tmp_path) == f"{start})"
    (tmp_path / "tools").mkdir()
    (tmp_path / "tools" / "new.py").touch()
    assert written_by("x", tmp_path) == f"{start}, with uncommitted changes)"
