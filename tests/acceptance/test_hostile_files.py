"""Untrusted files are treated as data: content that other programs would execute is refused."""

from __future__ import annotations

import gzip
import zipfile

import pytest

import simswarm
from simswarm.cli.app import run

SCENARIO = "simswarm: 1\nname: tiny\ncluster: {managers: 1, workers: 0}\nuntil: 1s\n"


def traps(mark) -> dict[str, bytes]:
    """Bytes that make a file, if anybody executes what they say."""
    command = f"touch {mark}"
    return {
        "yaml": f'!!python/object/apply:os.system ["{command}"]\n'.encode(),
        "key": f'simswarm: 1\nname: !!python/object/apply:os.system ["{command}"]\n'.encode(),
        "pickle": f"cos\nsystem\n(S'{command}'\ntR.".encode(),
        "python": f"__import__('os').system('{command}')\n".encode(),
    }


@pytest.fixture(scope="module")
def good(tmp_path_factory):
    return simswarm.run(SCENARIO).save(tmp_path_factory.mktemp("bundle") / "good.swrun")


@pytest.fixture
def ends(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def end(*words) -> int:
        code = run([str(word) for word in words])
        assert "Traceback" not in capsys.readouterr().err
        assert not (tmp_path / "mark").exists(), "it was executed"
        return code

    return end


@pytest.mark.parametrize("trap", ["yaml", "key", "pickle", "python"])
@pytest.mark.slow
def test_no_file_that_is_opened_is_executed(trap, ends, tmp_path):
    hostile = traps(tmp_path / "mark")[trap]
    file = tmp_path / "file.yaml"
    file.write_bytes(hostile)
    for command in ("run", "check"):
        assert ends(command, file) == 2, command
    (tmp_path / "outer.yaml").write_text(f"{SCENARIO}stack: file.yaml\n")
    assert ends("run", tmp_path / "outer.yaml") == 2
    assert ends("validate", "leader-crash", "--bundle", file) == 2


@pytest.mark.slow
@pytest.mark.parametrize("trap", ["yaml", "key", "pickle", "python"])
def test_no_part_of_a_bundle_is_executed(trap, good, ends, tmp_path):
    hostile = traps(tmp_path / "mark")[trap]
    with zipfile.ZipFile(good) as source:
        parts = {name: source.read(name) for name in source.namelist()}
    for name in parts:
        other = tmp_path / "other.swrun"
        with zipfile.ZipFile(other, "w") as target:
            for part, data in parts.items():
                packed = gzip.compress(hostile) if name.endswith(".gz") else hostile
                target.writestr(part, packed if part == name else data)
        commands = ("replay", "trace", "plot --out tasks.csv")
        codes = {ends(*command.split(), other) for command in commands}
        assert 2 in codes or name.startswith("views/"), name
        assert codes <= {0, 2}
