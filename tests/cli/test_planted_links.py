"""simswarm never writes through symbolic links that a cloned project may contain."""

from __future__ import annotations

import os
import re
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.files import userfiles

SCENARIO = "simswarm: 1\nname: tiny\ncluster: {managers: 1, workers: 0}\nuntil: 1s\n"
SWEEP = ("sweep", "tiny.yaml", "--seeds", "1..1", "--jobs", "1", "--out", "out")
HUNT = ("hunt", "--seeds", "1..1", "--jobs", "1", "--out", "out")


@pytest.fixture
def victim(tmp_path, monkeypatch):
    """Enter a project, and yield a file outside of it. Its folder must not change."""
    documents, project = tmp_path / "documents", tmp_path / "project"
    documents.mkdir()
    project.mkdir()
    (documents / "thesis").write_text("years of work")
    (project / "tiny.yaml").write_text(SCENARIO)
    monkeypatch.chdir(project)
    yield documents / "thesis"
    assert [path.name for path in documents.iterdir()] == ["thesis"]
    assert (documents / "thesis").read_text() == "years of work"


def plant(place: str | Path, target: Path, link=os.symlink) -> None:
    Path(place).parent.mkdir(parents=True, exist_ok=True)
    Path(place).unlink(missing_ok=True)
    link(target, place)


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_bundles_traces_and_pages_replace_a_link(victim, link):
    assert run(("run", "tiny.yaml")) == 0
    (bundle,) = Path(".simswarm/runs").iterdir()
    written = [bundle, bundle.with_suffix(".html"), Path("trace.ndjson")]
    for place in (*written, f"{bundle}.part"):
        plant(place, victim, link)
    assert run(("run", "tiny.yaml", "--trace", "trace.ndjson")) == 0
    assert run(("view", str(bundle), "--out", str(written[1]))) == 0
    assert not any(path.samefile(victim) for path in written)


@pytest.mark.parametrize(
    ("place", "words"),
    [
        (".simswarm", ("run", "tiny.yaml")),
        (".simswarm/runs", ("run", "tiny.yaml")),
        (".simswarm/runs", ("view", "tiny.yaml")),
        (".simswarm/sweeps", SWEEP[:-2]),
        (".simswarm/hunts", HUNT[:-2]),
    ],
)
def test_a_link_in_place_of_simswarms_own_directory_is_refused(victim, capsys, place, words):
    plant(place, victim.parent)
    assert run(words) == 2
    assert f"{place}: refusing to write through a symbolic link" in capsys.readouterr().err


@pytest.mark.parametrize("link", [os.symlink, os.link, lambda _, place: os.mkfifo(place)])
@pytest.mark.parametrize("name", ["journal.ndjson", "journal.lock"])
def test_a_journal_that_is_a_link_or_a_pipe_is_refused(victim, capsys, name, link):
    plant(f"out/{name}", victim, link)
    assert run(SWEEP) == 2
    assert re.search(rf"out/{name}: .*(symbolic|hard) link", capsys.readouterr().err)


@pytest.mark.slow
def test_the_tables_of_a_sweep_replace_links(victim):
    for name in ("runs.csv", "summary.csv", "scenario.lock.yaml"):
        plant(f"out/{name}", victim)
    assert run(SWEEP) == 0
    assert Path("out/runs.csv").read_text().startswith("cell,")


@pytest.mark.slow
def test_the_failures_of_a_sweep_dont_follow_a_link(victim, capsys):
    Path("tiny.yaml").write_text(SCENARIO + "expect: [{at_end: 'false'}]\n")
    plant("out/failures", victim.parent)
    assert run(SWEEP) == 2
    assert "out/failures: refusing to write through a symbolic link" in capsys.readouterr().err


@pytest.mark.slow
def test_a_column_of_a_sweep_doesnt_choose_the_directory_of_its_plot(victim):
    name = "../../documents/x"
    Path("out").mkdir()
    Path("out/runs.csv").write_text(f"cell,seed,verdict,{name},{name}.waited\n0,1,pass,1.0,\n")
    assert run(("plot", "out")) == 0
    assert len(list(Path("out").glob("*-ecdf.png"))) == 1


def test_init_creates_nothing_through_a_dangling_link(victim):
    plant("stack.yml", victim.with_name("new"))
    assert run(("init",)) == 2
    assert run(("init", "--force")) == 0


def test_a_link_to_a_directory_that_the_user_names_is_followed(victim):
    Path("real").mkdir()
    plant("out", Path("real"))
    assert run(("run", "tiny.yaml", "--out", "out")) == 0
    assert len(list(Path("real").glob("*.swrun"))) == 1


@pytest.mark.slow
def test_a_trace_can_go_to_stdout(victim):
    command = [sys.executable, "-m", "simswarm", "run", "tiny.yaml", "--trace", "/dev/stdout"]
    done = subprocess.run(command, capture_output=True, check=True)
    assert {line[:5] for line in done.stdout.splitlines()} == {b'{"t":'}
    assert b"PASS" in done.stderr


def test_a_named_pipe_needs_a_reader(tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    with pytest.raises(OSError, match="pipe"):
        userfiles.write_file(pipe, "text")
    with open(os.open(pipe, os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        userfiles.write_file(pipe, "text")
        assert reader.read() == b"text"


def test_modes_follow_the_umask_and_never_widen(tmp_path):
    path, before = tmp_path / "file", os.umask(0o027)
    modes = []
    try:
        for private in (False, True, False):
            userfiles.write_file(path, "text", private=private)
            modes.append(stat.S_IMODE(path.stat().st_mode))
    finally:
        os.umask(before)
    assert modes == [0o640, 0o600, 0o600]


def test_a_failed_write_leaves_the_old_file_and_nothing_else(tmp_path):
    userfiles.write_file(tmp_path / "file", "old")
    with pytest.raises(KeyError), userfiles.replace_atomically(tmp_path / "file"):
        raise KeyError
    assert [(path.name, path.read_text()) for path in tmp_path.iterdir()] == [("file", "old")]


@pytest.mark.parametrize("name", ["..", "../x", "/tmp", "a/b", "", "."])
def test_the_name_of_a_subdirectory_cant_lead_elsewhere(tmp_path, name):
    with pytest.raises(OSError, match="is not a valid directory name"):
        userfiles.make_subfolder(tmp_path, name)
