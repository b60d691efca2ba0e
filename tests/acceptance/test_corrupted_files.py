"""Reading a corrupted bundle, trace or recording succeeds or gives an error message."""

from __future__ import annotations

import gzip
import json
import zipfile
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

import simswarm
from simswarm.cli.app import run
from simswarm.cli.exits import BUG
from simswarm.swarm.base.errors import ScenarioError
from tests.paths import DATA
from tools.recordings import read_recording

SCENARIO = """\
simswarm: 1
name: tiny
cluster: {managers: 3, workers: 1}
stack: {services: {web: {image: nginx, deploy: {replicas: 2}}}}
events: [{id: crash, at: 10s, crash: w1}]
expect: [{converged: {within: 14s}}]
"""
RECORDING = DATA / "recordings/c-worker-crash.jsonl.gz"
FAST = settings(
    max_examples=25,
    deadline=None,
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.function_scoped_fixture],
)
JUNK = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**70), 2**70),
    st.floats(),
    st.text(max_size=8),
    st.sampled_from(["crash", "task.state", "web.1", "m1", "/etc/passwd", "../..", "1e999"]),
    st.just([]),
    st.just({}),
)


@pytest.fixture(scope="module")
def parts(tmp_path_factory) -> dict[str, bytes]:
    """Name → content of each file in an intact bundle."""
    path = simswarm.run(SCENARIO).save(tmp_path_factory.mktemp("good") / "good.swrun")
    with zipfile.ZipFile(path) as archive:
        return {name: archive.read(name) for name in archive.namelist()}


def packed(folder: Path, parts: dict[str, bytes]) -> str:
    path = folder / "strange.swrun"
    with zipfile.ZipFile(path, "w") as archive:
        for name, content in parts.items():
            archive.writestr(name, content)
    return str(path)


@st.composite
def spoilt(draw: st.DrawFn, tree: Any) -> Any:
    """Data with something else somewhere in it."""
    if isinstance(tree, dict) and tree and draw(st.integers(0, 4)):
        key = draw(st.sampled_from(sorted(tree)))
        if not draw(st.integers(0, 4)):
            return {name: one for name, one in tree.items() if name != key}
        return {**tree, key: draw(spoilt(tree[key]))}
    if isinstance(tree, list) and tree and draw(st.integers(0, 4)):
        index = draw(st.integers(0, len(tree) - 1))
        return [*tree[:index], draw(spoilt(tree[index])), *tree[index + 1 :]]
    return draw(JUNK)


@st.composite
def spoilt_lines(draw: st.DrawFn, lines: list[bytes]) -> bytes:
    lines = list(lines)
    for _ in range(draw(st.integers(1, 4))):
        index = draw(st.integers(0, len(lines) - 1))
        if draw(st.integers(0, 5)):
            try:
                lines[index] = json.dumps(draw(spoilt(json.loads(lines[index])))).encode()
            except ValueError:
                continue
        else:
            lines[index] = lines[index][: draw(st.integers(0, len(lines[index])))]
    return b"\n".join(lines) + b"\n"


@pytest.mark.slow
@FAST
@given(data=st.data())
def test_any_bundle_is_read_or_refused(parts, tmp_path, capsys, data):
    name = data.draw(st.sampled_from(["trace.ndjson.gz", "trace.ndjson.gz", *sorted(parts)]))
    if name.endswith(".gz"):
        lines = gzip.decompress(parts[name]).splitlines()
        content = gzip.compress(data.draw(spoilt_lines(lines)), 1)
    elif name.endswith(".json"):
        content = json.dumps(data.draw(spoilt(json.loads(parts[name])))).encode()
    else:
        start = data.draw(st.integers(0, len(parts[name])))
        junk = data.draw(st.binary(max_size=8))
        content = parts[name][:start] + junk + parts[name][start + 4 :]
    good = str(tmp_path / "good.swrun")
    Path(packed(tmp_path, parts)).replace(good)
    strange = packed(tmp_path, parts | {name: content})
    commands = [("trace", strange), ("diff", good, strange), ("explain", strange, "task", "web.1")]
    assert run(data.draw(st.sampled_from(commands))) != BUG, capsys.readouterr().err


LINES = gzip.decompress(RECORDING.read_bytes()).splitlines()[:300]


@FAST
@given(spoilt_lines(LINES))
@pytest.mark.slow
def test_any_recording_is_read_or_refused(tmp_path, content):
    path = tmp_path / "recording.jsonl"
    path.write_bytes(content)
    with suppress(ScenarioError):
        assert read_recording(path)


@pytest.mark.parametrize(
    "word", ["$(touch mark)", "`touch mark`", "${A:-$(touch mark)}", "; touch mark"]
)
@pytest.mark.slow
def test_no_command_in_a_stack_is_run(tmp_path, monkeypatch, word):
    monkeypatch.chdir(tmp_path)
    spec = {"image": "nginx", "command": word, "environment": {"A": word}, "entrypoint": word}
    (tmp_path / "stack.yml").write_text(json.dumps({"services": {"web": spec}}))
    (tmp_path / "uses.yaml").write_text("simswarm: 1\nname: x\nstack: ./stack.yml\nuntil: 10s\n")
    assert run(("run", "uses.yaml", "--quiet")) != BUG
    assert not (tmp_path / "mark").exists()
