"""Every number in a sweep's table is saved and can be plotted, with only the notes on itself."""

from __future__ import annotations

import json

import pytest

from simswarm.cli.app import run
from simswarm.report.plots.figure import read_csv
from simswarm.scenario.model.expect import KINDS

pytestmark = pytest.mark.slow

SCENARIO = {
    "simswarm": 1,
    "begin": "converged",
    "until": "50s",
    "cluster": {"managers": 1, "workers": 1, "existing": {"secrets": ["token"]}},
    "stack": {
        "services": {
            "web": {"image": "web:1", "ports": ["80:80"], "environment": {"DB_HOST": "db"}},
            "db": {"image": "db:1", "volumes": ["rows:/data"], "secrets": ["token"]},
        },
        "volumes": {"rows": {}},
        "secrets": {"token": {"external": True}},
    },
    "traffic": [{"name": "clients", "to": "web", "rate": "2/s"}],
    "events": [{"id": "it", "at": "1s", "update": {"service": "db", "force": True}}],
}
LOST = {"flow": "clients", "failed_requests": 0}
EXPECTATIONS = {
    "always": "services.web.healthy == 1",
    "at_end": "services.web.healthy == 1",
    "availability": LOST | {"unless_down": ["db"]},
    "converged": {"after": "it"},
    "data_kept": "db",
    "eventually": "time > 2.0",
    "exposure": {"secret": "token", "only": ["m1"]},
    "leader_elected": {"after": "it"},
    "never": "services.web.healthy == 0",
    "placement": {"service": "db", "only": ["m1", "w1"]},
    "raft": {"leader_changes": 0},
    "running": {"service": "web", "at_least": 1},
    "spread": {"service": "web", "by": "node"},
    "update": {"service": "db", "state": "completed", "after": "it"},
}


def sweep(folder, expectations, *options, **keys):
    """Run a sweep with two seeds, and return the rows of its `runs.csv`."""
    file = folder / "scenario.yaml"
    file.write_text(json.dumps(SCENARIO | {"expect": expectations} | keys))
    run(["sweep", str(file), "--seeds=1..2", "--jobs=1", f"--out={folder / 'out'}", *options])
    return read_csv(folder / "out" / "runs.csv")


def plot(folder, metric):
    """Return the SVG of a measure's figure."""
    figure = folder / f"{metric}.svg"
    run(["plot", str(folder / "out"), f"--metric={metric}", f"--out={figure}"])
    return figure.read_text()


def test_the_number_of_every_kind_is_saved_and_can_be_plotted(tmp_path):
    assert set(EXPECTATIONS) == set(KINDS)
    rows = sweep(tmp_path, [{kind: keys} for kind, keys in EXPECTATIONS.items()])
    journal = (tmp_path / "out" / "journal.ndjson").read_text().splitlines()
    checks = json.loads(journal[1])["checks"]
    shown = {kind: check[3] for kind, check in zip(EXPECTATIONS, checks, strict=True)}
    shown["availability.accepted"] = checks[2][-1]
    assert shown["availability.accepted"] > 0
    for name in shown.keys() - {"always", "never", "at_end"}:
        assert float(rows[0][name]) == shown[name]
        assert plot(tmp_path, name)


def test_listed_measures_come_first_and_hide_no_other_number(tmp_path):
    expectations = [{"name": "lost", "availability": LOST}, {"name": "back", "converged": {}}]
    first, _ = sweep(tmp_path, expectations, sweep={"measure": ["term", "back"]})
    measures = [name for name in first if f"{name}.waited" in first]
    assert measures == ["term", "back", "lost"]


def test_a_grid_may_change_the_name_of_a_measure(tmp_path):
    expectations = [{"running": {"service": name, "at_least": 1}} for name in ("web", "db")]
    rows = sweep(tmp_path, expectations, "--grid=expect.0.running.at_least=0,1")
    assert [row["web running at least 0"] for row in rows] == ["1.0", "1.0", "", ""]
    assert plot(tmp_path, "web running at least 0")


def test_a_cell_says_whether_it_counts_requests_or_runs(tmp_path, capsys):
    sweep(tmp_path, [{"name": "lost", "availability": LOST}])
    table = " ".join(capsys.readouterr().out.split())
    assert " failed requests" in table
    assert ", 2 runs failed" in table


def test_a_figure_has_only_the_notes_on_its_own_measure(tmp_path, capsys):
    kinds = ("converged", "leader_elected")
    sweep(tmp_path, [{kind: EXPECTATIONS[kind]} for kind in kinds])
    capsys.readouterr()
    for kind in kinds:
        for text in (plot(tmp_path, kind), capsys.readouterr().err):
            assert ("'leader elected' measured no recovery" in text) == (kind == "leader_elected")
