"""Damaged, oversized or forged bundles are refused, and execute no code."""

from __future__ import annotations

import gzip
import json
import random
import tracemalloc
import zipfile

import pytest

import simswarm
from simswarm.cli.app import run
from simswarm.files import userfiles
from simswarm.live.compare.evaluation import compare
from simswarm.live.compare.sides import read_bundle_history, read_run_history
from simswarm.runner.results.bundle import Bundle, BundleError
from simswarm.swarm.base.errors import ScenarioError
from tools.recordings import read_recording

SCENARIO = """\
simswarm: 1
name: tiny
cluster: {managers: 1, workers: 1}
until: 4s
stack: {services: {web: {image: "n:1", deploy: {replicas: 2}}}}
"""
COMMANDS = (
    "run --set until=2s",
    "replay",
    "replay --to 2s",
    "trace",
    "plot --out tasks.csv",  # Rendering would take longer than all other commands together.
    "plot --kind roles --out roles.csv",
    "diff",
    "view --out page.html",
)


@pytest.fixture(scope="module")
def good(tmp_path_factory):
    return simswarm.run(SCENARIO).save(tmp_path_factory.mktemp("bundle") / "good.swrun")


@pytest.fixture
def codes(good, tmp_path, monkeypatch, capsys):
    """Return a function that gives a damaged bundle to commands and returns their exit codes."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(Bundle, "edited_parts", ())  # An attacker can compute new checksums.

    def found(data=None, only=COMMANDS, **parts):
        path = tmp_path / "other.swrun"
        if data is None:
            with zipfile.ZipFile(good) as source:
                all_parts = {name: source.read(name) for name in source.namelist()}
            all_parts |= {name.replace("__", "/"): part for name, part in parts.items()}
            with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as target:
                for name, part in all_parts.items():
                    target.writestr(name, part)
        else:
            path.write_bytes(data)
        ends = {}
        for words in only:
            command, *rest = words.split()
            second = [str(good)] if command == "diff" else []
            ends[words] = run([command, str(path), *second, *rest])
        assert "Traceback" not in capsys.readouterr().err
        return ends

    return found


def parts_of(good, name):
    with zipfile.ZipFile(good) as source:
        return json.loads(source.read(name))


@pytest.mark.slow
def test_a_zip_bomb_is_not_unpacked(codes):
    assert set(codes(views__0099=b"0" * 100_000_000).values()) == {2}


@pytest.mark.slow
def test_a_foreign_part_is_left_alone(codes):
    assert set(codes(evil=b"0" * 100_000_000).values()) <= {0, 1, 3}


@pytest.mark.slow
def test_a_trace_that_is_one_endless_line_is_damaged(codes):
    ends = codes(**{"trace.ndjson.gz": gzip.compress(b"0" * 100_000_000)})
    assert ends["trace"] == ends["plot --out tasks.csv"] == ends["diff"] == 2


@pytest.mark.parametrize("ending", [b"", b"\x01\0\0\0"], ids=["honest", "lying"])
def test_a_trace_that_unpacks_to_too_much_is_refused(codes, monkeypatch, ending):
    monkeypatch.setattr(userfiles, "MAX_UNPACKED_BYTES", 100_000)
    bomb = gzip.compress(b'{"t":1,"node":"m1","kind":"x"}\n' * 6_000, 1)
    ends = codes(
        only=("trace --node m2",), **{"trace.ndjson.gz": bomb[: -len(ending) or None] + ending}
    )
    assert ends == {"trace --node m2": 2}


@pytest.mark.parametrize("declared", [0, 100])
def test_an_entry_is_not_unpacked_beyond_its_declared_size(tmp_path, declared):
    path = tmp_path / "false.swrun"
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("meta.json", bytes(10_000_000))
        archive.getinfo("meta.json").file_size = declared
    tracemalloc.start()
    try:
        with pytest.raises(BundleError, match="CRC"):
            Bundle(path)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak < 1_000_000


@pytest.mark.slow
def test_a_long_trace_is_read_however_well_it_was_packed(good):
    line = b'{"t":1,"node":"m1","kind":"x","text":"%s"}\n' % (b"a" * 1_000)
    packed = gzip.compress(line * 100_000, 1)
    with zipfile.ZipFile(good) as source, zipfile.ZipFile(good.with_name("long"), "w") as target:
        for name in source.namelist():
            target.writestr(name, packed if name == "trace.ndjson.gz" else source.read(name))
    assert sum(1 for _ in Bundle(good.with_name("long")).lines()) == 100_000


def test_a_trace_that_is_too_large_is_not_called_damaged(good, monkeypatch, capsys):
    monkeypatch.setattr(userfiles, "MAX_UNPACKED_BYTES", 1_000)
    assert run(["trace", str(good)]) == 2
    said = capsys.readouterr().err
    assert "its trace is too large: it unpacks to more than 1,000 bytes" in said


def test_a_trace_of_too_many_records_is_refused(good, monkeypatch, capsys):
    monkeypatch.setattr(userfiles, "MAX_UNPACKED_LINES", 10)
    assert run(["plot", str(good)]) == 2
    assert "its trace is too large: more than 10 lines" in capsys.readouterr().err


def test_a_recording_that_unpacks_to_too_much_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(userfiles, "MAX_UNPACKED_BYTES", 100_000)
    record = b'{"run":1,"t":1,"kind":"x"}\n'
    (tmp_path / "bomb.jsonl.gz").write_bytes(gzip.compress(record * 12_000))
    with pytest.raises(OSError, match="too large: it unpacks to more than"):
        read_recording(tmp_path / "bomb.jsonl.gz")


def test_a_duplicate_part_is_refused(good, tmp_path, capsys):
    other = tmp_path / "other.swrun"
    other.write_bytes(good.read_bytes())
    with pytest.warns(UserWarning, match="Duplicate"), zipfile.ZipFile(other, "a") as archive:
        archive.writestr("result.json", "{}")
    assert run(["diff", str(other), str(good)]) == 2
    assert "the archive has duplicate entries" in capsys.readouterr().err


@pytest.mark.slow
@pytest.mark.parametrize(
    "lock", [b"/etc/hostname", b"simswarm: 1\nstack: /etc/hostname\n", b"\xff", b"", b"[" * 500]
)
def test_a_locked_scenario_reads_no_other_file(codes, lock, capsys):
    ends = codes(**{"scenario.lock.yaml": lock})
    assert ends["replay"] == ends["replay --to 2s"] == ends["run --set until=2s"] == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        *(b"{}", b"[]", b"\xff", b'{"t":"a","node":1,"kind":null}', b"[" * 50_000),
        b'{"t":1,"node":"m1","kind":"engine.container","service":[1],"task":{}}',
        b'{"t":1,"node":"m1","kind":"raft.role","term":"x","role":5}',
    ],
)
def test_malformed_records_exit_with_2_or_are_shown(codes, line):
    rendering = [words.replace(".csv", ".svg") for words in COMMANDS]
    ends = codes(only=rendering, **{"trace.ndjson.gz": gzip.compress(line + b"\n")})
    assert set(ends.values()) <= {0, 1, 2, 3}


@pytest.mark.slow
@pytest.mark.parametrize("value", [None, 5, [1], {"a": 1}])
def test_malformed_results_cause_no_internal_error(codes, good, value):
    result = parts_of(good, "result.json")
    for field in result:
        other = json.dumps({**result, field: value}).encode()
        assert (
            4 not in codes(only=("diff", "view --out page.html"), **{"result.json": other}).values()
        ), field


@pytest.mark.slow
def test_flipped_bytes_never_cause_an_internal_error(codes, good):
    rng = random.Random(1)
    whole = good.read_bytes()
    for _ in range(30):
        data = bytearray(whole)
        for _ in range(rng.choice((1, 3, 20))):
            data[rng.randrange(len(data))] = rng.randrange(256)
        assert 4 not in codes(bytes(data)).values()


@pytest.mark.parametrize(("at", "value"), [((6, 8), 1), ((8, 10), 99)])
def test_encrypted_and_foreign_compression_is_refused(codes, good, at, value):
    data = bytearray(good.read_bytes())
    for mark, offset in zip((b"PK\x03\x04", b"PK\x01\x02"), at, strict=True):
        place = data.find(mark)
        while place >= 0:
            data[place + offset] = value
            place = data.find(mark, place + 4)
    assert set(codes(bytes(data)).values()) == {2}


def test_a_result_without_its_end_cannot_be_drawn(codes, good):
    result = parts_of(good, "result.json")
    del result["simulated_seconds"]
    other = json.dumps(result).encode()
    assert codes(only=("plot",), **{"result.json": other}) == {"plot": 2}


@pytest.mark.parametrize(
    "record",
    [
        {"t": 1, "node": "m1", "kind": "call"},
        {"t": 1, "node": "m1", "kind": "task.state", "task": {}},
        {"t": 1, "node": "m1", "kind": "network.partition", "groups": 5},
    ],
    ids=lambda record: record["kind"],
)
def test_a_trace_of_another_shape_cannot_be_compared(codes, record, capsys):
    codes(only=(), **{"trace.ndjson.gz": gzip.compress(json.dumps(record).encode() + b"\n")})
    assert run(["validate", "leader-crash", "--bundle", "other.swrun"]) == 2
    assert "damaged" in capsys.readouterr().err


def test_a_result_without_its_end_cannot_be_compared(codes, capsys):
    codes(only=(), **{"result.json": b"{}"})
    assert run(["validate", "leader-crash", "--bundle", "other.swrun"]) == 2
    assert "damaged" in capsys.readouterr().err


def test_two_different_stories_cannot_be_compared(good):
    web = read_bundle_history(Bundle(good))
    stranger = read_run_history(simswarm.run(SCENARIO.replace("web", "db")))
    quiet = read_run_history(simswarm.run(SCENARIO.partition("stack")[0]))
    for first, second in ((web, stranger), (quiet, web), (quiet, quiet)):
        with pytest.raises(ScenarioError, match="can't be compared: no step"):
            compare([first], [second])
