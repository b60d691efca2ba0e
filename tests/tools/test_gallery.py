"""The gallery lists every shipped lesson and incident, and links to its viewer page on the site."""

from __future__ import annotations

import re
import subprocess
import sys

import pytest

import simswarm
from simswarm.scenario.loading.load import load_scenario
from tools import gallery
from tools.pictures import ROOT

PAGE = ROOT / "docs" / "gallery.md"
ENTRY = re.compile(r"^- \[(.+)\]\((\S+)\) `(\S+)`\\\n  \S", re.MULTILINE)


@pytest.mark.slow
def test_the_gallery_lists_every_lesson_and_incident_with_its_title_and_file():
    files = [*ROOT.glob("scenarios/teaching/[0-9]*.yaml"), *ROOT.glob("scenarios/incidents/*.yaml")]
    expected = []
    for file in files:
        scenario = load_scenario(file)
        expected.append((scenario.title, f"../{file.relative_to(ROOT)}", scenario.name))
    assert expected
    assert sorted(ENTRY.findall(PAGE.read_text())) == sorted(expected)


@pytest.mark.slow
def test_on_the_site_every_title_links_to_the_viewer_page_of_its_scenario(tmp_path, monkeypatch):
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
