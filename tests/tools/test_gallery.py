"""The gallery lists every shipped demo. `test_site_pages.py` checks its links on the site."""

from __future__ import annotations

import re

import pytest

from simswarm.scenario.loading.load import load_scenario
from tools import gallery
from tools.pictures import PICTURED_DEMOS, ROOT

PAGE = ROOT / "docs" / "gallery.md"
ENTRY = re.compile(r"^- \[(.+)\]\((\S+)\) `(\S+)`\\\n  \S", re.MULTILINE)
PICTURE = re.compile(r"\(pictures/gallery-(\S+)\.png\)[^]]+\]\(([^)]+)\)")


@pytest.mark.slow
def test_the_gallery_lists_every_demo_with_its_title_and_file():
    files = [*ROOT.glob("scenarios/teaching/[0-9]*.yaml"), *ROOT.glob("scenarios/incidents/*.yaml")]
    expected = []
    for file in files:
        scenario = load_scenario(file)
        expected.append((scenario.title, f"../{file.relative_to(ROOT)}", scenario.name))
    assert expected
    assert sorted(ENTRY.findall(PAGE.read_text())) == sorted(expected)


def test_in_the_repository_six_pictures_link_to_the_files_of_their_demos():
    files = {name: file for _, file, name in ENTRY.findall(PAGE.read_text())}
    assert len(PICTURED_DEMOS) == 6
    assert PICTURE.findall(PAGE.read_text()) == [(name, files[name]) for name in PICTURED_DEMOS]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "milliseconds"),
    [("cut-off-worker", 20_000), ("slow-starter", 0), ("wrong-constraint", 0)],
)
def test_a_demo_opens_at_its_question_and_hides_its_answer(
    name, milliseconds, tmp_path, monkeypatch
):
    path = gallery.list_gallery_scenarios()[name]
    monkeypatch.setattr(gallery, "list_gallery_scenarios", lambda: {name: path})
    gallery.write_gallery(tmp_path)
    html = (tmp_path / "docs" / "gallery" / f"{name}.html").read_text()
    assert f'"opening":{milliseconds},"predict":true' in html
