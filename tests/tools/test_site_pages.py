"""The front page, the gallery and the API pages work in the repository and on the site."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys

import pytest
import yaml

import simswarm
from simswarm.play.lessons import load_lesson
from simswarm.scenario.loading.load import load_scenario
from tools import gallery
from tools.pictures import PICTURED_DEMOS, ROOT

API_PAGES = sorted((ROOT / "docs/reference/api").glob("*.md"))
LINKED_NAME = re.compile(r"^- \[`(\w+)`\]\((\S+)\)$", re.MULTILINE)
GALLERY_NAME = re.compile(r"^- \[.+\]\(\S+\) `(\S+)`", re.MULTILINE)
GUIDES = re.findall(
    r"^\| \*\*\[[^]]+\]\((\S+)\.md\)", (ROOT / "docs/README.md").read_text(), re.MULTILINE
)


needs_site = pytest.mark.soak
"""CI builds the site once, with `make manual`. These tests need a build with other settings."""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Build the front page, the guides, the gallery and one API page."""
    directory = tmp_path_factory.mktemp("site")
    sphinx = [sys.executable, "-m", "sphinx", "--quiet", "--conf-dir", ROOT / "docs"]
    pages = (
        "include_patterns=README.md,docs/how-to/*.md,docs/gallery.md,docs/reference/api/store.md"
    )
    workflow = {"GITHUB_SERVER_URL": "https://example.org", "GITHUB_REPOSITORY": "us/simswarm"}
    command = [*sphinx, "--define", pages, ROOT, directory]
    subprocess.run(command, check=True, capture_output=True, env=os.environ | workflow)
    return directory


def test_every_relative_link_of_the_readme_has_a_target_in_the_repository():
    targets = re.findall(r'(?:\]\(|href=")(?!https:)([^)"#]+)', (ROOT / "README.md").read_text())
    assert targets
    assert [target for target in targets if not (ROOT / target).exists()] == []


@needs_site
def test_the_front_page_leads_with_an_election_the_playground_the_gallery_and_the_guides(site):
    article = (site / "README.html").read_text().partition("<article")[2]
    links = re.findall(r'href="([^"#]+)"', article)
    assert len(GUIDES) == 5
    election, playground, demos, picture, *guides = links[:9]
    assert (playground, demos, picture) == ("play/index.html", "docs/gallery.html", election)
    assert guides == [f"docs/{guide}.html" for guide in GUIDES]
    lesson, step = re.fullmatch(r"play/index.html\?lesson=(\S+)&amp;step=(\d+)", election).groups()
    assert load_lesson(lesson).steps[int(step) - 1].text.startswith("Now crash the leader")


@needs_site
@pytest.mark.parametrize("page", ["README", "docs/how-to/teaching"])
def test_every_page_links_to_the_repository(site, page):
    assert 'href="https://example.org/us/simswarm"' in (site / f"{page}.html").read_text()


@needs_site
@pytest.mark.parametrize("guide", ["teaching", "playground"])
def test_a_guide_to_the_playground_links_to_it(site, guide):
    assert 'href="../../play/index.html"' in (site / f"docs/how-to/{guide}.html").read_text()


@needs_site
def test_the_sidebar_shows_the_five_guides_and_folds_the_others(site):
    html = (site / "README.html").read_text()
    entries = re.findall(r'class="toctree-l(\d)[^>]*><a [^>]*href="docs/(\S+)\.html"', html)
    assert [page for level, page in entries if level == "1"] == [*GUIDES, "gallery"]
    assert entries.count(("2", "how-to/playground")) == 1


@needs_site
def test_every_title_and_picture_of_the_gallery_links_to_the_viewer_page_of_its_demo(
    site, monkeypatch
):
    # One short run replaces all others, which would take half a minute.
    short_run = simswarm.run("jobs")
    simulated = []

    def run(path):
        simulated.append(load_scenario(path).name)
        return short_run

    monkeypatch.setattr(simswarm, "run", run)
    gallery.write_gallery(site)

    html = (site / "docs" / "gallery.html").read_text()
    links = re.findall(r'<li><p><a href="([^"]+)">', html)
    names = GALLERY_NAME.findall((ROOT / "docs/gallery.md").read_text())
    assert sorted(simulated) == sorted(names)
    for name, link in zip(names, links, strict=True):
        page = (site / "docs" / link).read_text()
        assert f"simswarm run {name} --seed 1" in page
        assert '<body>\n<nav><a href="../gallery.html">' in page
    pictured = re.findall(r'<a href="gallery/(\S+)\.html"><img [^>]*/gallery-(\S+)\.png"', html)
    assert pictured == [(name, name) for name in PICTURED_DEMOS]


@pytest.mark.parametrize("page", API_PAGES, ids=lambda page: page.stem)
def test_in_the_repository_an_api_page_links_each_name_to_its_definition(page):
    assert "```{" not in page.read_text(), "the repository shows a directive as code"
    entries = LINKED_NAME.findall(page.read_text())
    assert entries
    for name, file in entries:
        statements = ast.parse((page.parent / file).read_text()).body
        assert name in [getattr(statement, "name", None) for statement in statements], file


@needs_site
def test_on_the_site_an_api_page_shows_the_docstrings(site):
    html = (site / "docs/reference/api/store.html").read_text()
    assert 'id="simswarm.store.Store.find"' in html  # a method, which the page doesn't list
    assert 'id="simswarm.store.Selector"' in html
    assert "source files" not in html


def test_only_the_job_that_runs_no_commands_may_publish_the_site():
    workflow = yaml.safe_load((ROOT / ".github/workflows/pages.yml").read_text())
    build = workflow["jobs"]["build"]
    assert workflow["permissions"] == {"contents": "read"}
    assert "permissions" not in build
    assert build["steps"][-2] == {"run": "make site"}
    assert build["steps"][-1]["with"] == {"path": "build/site"}
    assert not any("run" in step for step in workflow["jobs"]["deploy"]["steps"])
