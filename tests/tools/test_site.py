"""The inputs of the static playground's build. tests/play/web runs the result in a browser."""

from __future__ import annotations

import json
import re
from hashlib import sha256
from pathlib import Path

import pytest

from simswarm.play.lessons import load_shipped_lessons
from simswarm.play.lessons.loading import SHIPPED_DIRECTORY
from simswarm.swarm.base.errors import ScenarioError
from tools.site import __main__ as command
from tools.site import downloads
from tools.site.build import ROOT, build_playground
from tools.site.course import encode_course
from tools.site.downloads import LOCK_FILE, BuildError, Package, fetch, read_packages


def test_the_lock_file_has_the_native_versions_and_no_address():
    native = dict(re.findall(r"(?m)^(\S+)==(\S+)", (ROOT / "requirements-play.lock").read_text()))
    bundled = {p.name: p.version for p in read_packages() if p.registry == "pypi"}
    assert {name for name in bundled if bundled[name] != native.get(name)} == {"asn1crypto"}
    assert "://" not in LOCK_FILE.read_text()


def test_a_download_with_another_hash_is_refused(tmp_path, monkeypatch):
    def download(command):
        Path(command[-2], "left-pad.tgz").write_bytes(b"changed")

    monkeypatch.setattr(downloads, "run_program", download)
    package = Package("npm", "left-pad", "1.0.0", sha256(b"reviewed").hexdigest())
    (tmp_path / package.sha256).write_bytes(b"a damaged copy in the cache")
    with pytest.raises(BuildError, match=f"found {sha256(b'changed').hexdigest()}"):
        fetch([package], tmp_path)


def test_a_teachers_lesson_comes_first_and_replaces_a_shipped_one(tmp_path):
    (shipped,) = SHIPPED_DIRECTORY.glob("*-scaling.yaml")
    (tmp_path / "scaling.yaml").write_text(
        re.sub("(?m)^title:.*", "title: Mine", shipped.read_text())
    )
    lessons = json.loads(encode_course(tmp_path))["lessons"]
    assert lessons[0]["title"] == "Mine"
    assert len(lessons) == len(load_shipped_lessons())


def test_the_build_prints_the_link_to_a_teachers_lesson(tmp_path, monkeypatch, capsys):
    (shipped,) = SHIPPED_DIRECTORY.glob("*-scaling.yaml")
    text = re.sub("(?m)^title:.*", "title: Mine", shipped.read_text())
    (tmp_path / "week1.yaml").write_text(text)
    monkeypatch.setattr(command, "build_playground", lambda *_: None)
    out = str(tmp_path / "play")
    monkeypatch.setattr("sys.argv", ["site", "--lessons", str(tmp_path), "--out", out])
    command.main()
    assert capsys.readouterr().out.splitlines()[1:] == ["  Mine: play/index.html?lesson=week1"]


def test_a_mistake_in_a_teachers_directory_fails_the_build(tmp_path):
    with pytest.raises(BuildError, match="found neither"):
        encode_course(tmp_path)
    (tmp_path / "broken.yaml").write_text("title: Broken\n")
    with pytest.raises(ScenarioError, match="steps"):
        encode_course(tmp_path)


def test_the_build_replaces_only_an_earlier_build(tmp_path):
    (tmp_path / "thesis.tex").write_text("")
    with pytest.raises(BuildError, match="aren't a playground"):
        build_playground(tmp_path)
