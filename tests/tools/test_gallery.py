"""The gallery lists every shipped demo, and links to its viewer page on the site."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

import simswarm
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


@pytest.mark.slow
def test_on_the_site_every_title_and_picture_links_to_the_viewer_page_of_its_scenario(
    tmp_path, monkeypatch
):
    sphinx = [sys.executable, "-m", "sphinx", "--quiet", "--conf-dir", ROOT / "docs"]
    only_the_gallery = ["--define", "include_patterns=README.md,docs/gallery.md"]
    subprocess.run([*sphinx, *only_the_gallery, ROOT, tmp_path], check=True, capture_output=True)
    # One short run replaces all others, which would take half a minute.
    short_run = simswarm.run("jobs")
    simulated = []

    def run(path):
        simulated.append(load_scenario(path).name)
        return short_run

    monkeypatch.setattr(simswarm, "run", run)
    gallery.write_gallery(tmp_path)

    html = (tmp_path / "docs" / "gallery.html").read_text()
    links = re.findall(r'<li><p><a href="([^"]+)">', html)
    names = [name for _, _, name in ENTRY.findall(PAGE.read_text())]
    assert sorted(simulated) == sorted(names)
    for name, link in zip(names, links, strict=True):
        assert f"simswarm run {name} --seed 1" in (tmp_path / "docs" / link).read_text()
    pictured = re.findall(r'<a href="gallery/(\S+)\.html"><img [^>]*/gallery-(\S+)\.png"', html)
    assert pictured == [(name, name) for name in PICTURED_DEMOS]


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
