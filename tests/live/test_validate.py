"""One short scenario in all three columns of `validate`, compared by order and outcome."""

import json
from pathlib import Path

import pytest

from simswarm.cli.app import run
from simswarm.runner.results.bundle import Bundle
from tests.live.validate.fabricated import IMAGE, SCENARIO

pytestmark = [pytest.mark.live, pytest.mark.slow]


def milestones(path: str) -> list[str]:
    """List the crash and its effects in the order of the trace."""
    found = []
    for _, record in Bundle(Path(path)).iter_raw_records():
        match record:
            case {"kind": "process.crash"}:
                found.append("crash")
            case {"kind": "node.state", "subject": "w2", "to": "down"} if found:
                found.append("noticed")
            case {"kind": "task.state", "assigned": "w1", "to": "running"} if found:
                found.append("replaced")
    return list(dict.fromkeys(found))


def test_a_workers_crash_ends_alike_in_all_columns(machine, tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)
    Path("crash.yaml").write_text(SCENARIO)
    options = ["--seeds", "1..20", "-j", "1", "--calibrate", "measured.yaml"]
    code = run(["validate", "crash.yaml", *options, "--format", "json"])
    answer = json.loads(capsys.readouterr().out)
    # The seconds depend on the machine's load, and with them the answer.
    assert code == {True: 0, False: 1, None: 3}[answer["predicted"]]
    assert [expectation["name"] for expectation in answer["expectations"]] == [
        "noticed",
        "replaced",
        "moved",
    ]
    noticed, replaced, moved = answer["expectations"]
    assert moved["predicted"] is True
    for column in ("simulated", "live", "docker"):
        assert [expectation[column]["verdict"] for expectation in answer["expectations"]] == [
            "pass"
        ] * 3
    for column in ("live", "docker"):
        assert noticed[column]["measured"][0] < replaced[column]["measured"][0]
        (path,) = answer["bundles"][column]
        assert milestones(path) == ["crash", "noticed", "replaced"]
    assert answer["stub_images"] == [IMAGE]
    assert list(Path(".simswarm").glob("live/*")) == []
    assert answer["calibration"]["out"] == "measured.yaml"
    assert run(["live", "check", "measured.yaml"]) == 0
