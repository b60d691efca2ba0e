"""The options of commands that read a bundle, and bundles given to other commands."""

import json
import shutil
from pathlib import Path

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.hunt.shrinker import Shrinker

FAILING = (
    "simswarm: 1\ncluster: {managers: 1, workers: 2}\nuntil: 1s\nexpect: [{at_end: 'false'}]\n"
)


@pytest.fixture(scope="module")
def bundle(tmp_path_factory):
    folder = tmp_path_factory.mktemp("project")
    (folder / "failing.yaml").write_text(FAILING)
    with pytest.MonkeyPatch.context() as monkeypatch:
        monkeypatch.chdir(folder)
        return simswarm.run(Path("failing.yaml")).save(folder=folder)


@pytest.fixture(autouse=True)
def elsewhere(bundle, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    shutil.copy(bundle, "a.swrun")


@pytest.fixture
def interrupted_shrinking(monkeypatch):
    def interrupt(self):
        raise KeyboardInterrupt

    monkeypatch.setattr(Shrinker, "shrink", interrupt)


def test_trace_prints_the_records_of_every_given_node(capsys):
    assert run(["trace", "a.swrun", "--node", "m1", "--node", "w2"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert {json.loads(line)["node"] for line in lines} == {"m1", "w2"}
    assert run(["trace", "a.swrun", "--node", "w9", "--node", "m1"]) == 2


@pytest.mark.parametrize("line", ["sweep a.swrun", "sweep last"])
def test_a_bundle_in_place_of_a_scenario_is_explained(line, capsys):
    assert run(line.split()) == 2
    assert f"simswarm run {line.split()[1]}" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "text"),
    [("stack.yml", "services: {}\n"), ("project/failing.yaml", f"# Found by simswarm\n{FAILING}")],
    ids=["any other file", "the run's scenario, which was shrunk before"],
)
def test_shrink_keeps_the_users_files_in_any_directory(name, text, capsys):
    Path("project").mkdir()
    Path(name).write_text(text)
    assert run(["shrink", "a.swrun", "--out", name]) == 2
    assert "refusing to overwrite" in capsys.readouterr().err
    assert Path(name).read_text() == text


@pytest.mark.slow
@pytest.mark.usefixtures("interrupted_shrinking")
def test_shrink_replaces_an_empty_file_and_its_own_unfinished_output():
    Path("small.yaml").touch()
    for _ in range(2):
        assert run(["shrink", "a.swrun", "--out", "small.yaml"]) == 130


@pytest.mark.slow
def test_shrink_replaces_its_own_output():
    for _ in range(2):
        assert run(["shrink", "a.swrun", "--out", "small.yaml"]) == 0


@pytest.mark.parametrize("line", ["explain x.yaml task web.1", "trace x.yaml", "diff x.yaml last"])
def test_a_scenario_in_place_of_a_bundle_is_explained(line, capsys):
    Path("x.yaml").write_text(FAILING)
    assert run(line.split()) == 2
    assert "simswarm run x.yaml" in capsys.readouterr().err
