"""A figure of a sweep, and the output of `plot`, say what could make the figure misleading."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from simswarm.cli.app import run

pytestmark = pytest.mark.slow

RUNS = """\
cell,pull,managers,seed,verdict,converged,converged.waited,converged.partial
0,2s,3,1,pass,44.0,,False
1,missing,3,1,pass,14.0,,False
2,missing,5,1,pass,15.0,,False
"""
ROLLED_BACK = "the update of gw was rolled back"


@pytest.fixture
def sweep(tmp_path: Path) -> Path:
    (tmp_path / "runs.csv").write_text(RUNS)
    # Seed 2 is left over from an earlier sweep in this directory, and the last line is torn.
    rows = [{"cell": 1, "seed": seed, "notes": [ROLLED_BACK]} for seed in (1, 2)]
    lines = ["{}", *(json.dumps(row) for row in rows), '{"cell": 2, "se']
    (tmp_path / "journal.ndjson").write_text("\n".join(lines))
    return tmp_path


@pytest.mark.parametrize("options", [[], ["--by=pull"]], ids=["ecdf", "band"])
def test_a_plot_repeats_the_notes_of_each_cell(sweep, capsys, options):
    run(["plot", str(sweep), f"--out={sweep / 'figure'}", *options])
    printed = capsys.readouterr().err
    assert f"{ROLLED_BACK} in 1 run with pull=missing, managers=3" in printed
    for text in (printed, (sweep / "figure.svg").read_text()):
        assert text.count(ROLLED_BACK) == 1
        assert "pooled" not in text


def test_a_note_of_every_cell_appears_once(sweep, capsys):
    rows = [{"cell": cell, "seed": 1, "notes": [ROLLED_BACK]} for cell in range(3)]
    (sweep / "journal.ndjson").write_text("".join(f"{json.dumps(row)}\n" for row in [{}, *rows]))
    run(["plot", str(sweep)])
    figure = (sweep / "converged-ecdf.svg").read_text()
    assert f"{ROLLED_BACK} in 1 run of every cell" in capsys.readouterr().err
    assert f"{ROLLED_BACK} in 3 runs" in figure
    assert figure.count(ROLLED_BACK) == 1


def test_curves_that_combine_cells_name_the_pooled_settings(sweep, capsys):
    run(["plot", str(sweep), "--kind=ecdf", "--by=pull"])
    for text in (capsys.readouterr().err, (sweep / "converged-ecdf.svg").read_text()):
        assert "each curve is pooled over managers (3, 5)" in text


def test_a_plot_says_that_notes_are_missing_if_the_journal_is_damaged(sweep, capsys):
    (sweep / "journal.ndjson").write_text('{}\n{"cell": 1, "seed": 1, "notes": 7}\n')
    run(["plot", str(sweep)])
    assert "journal can't be read" in capsys.readouterr().err
    assert (sweep / "converged-ecdf.svg").exists()


def test_a_plot_names_the_metric_that_it_chose_and_the_others(sweep, capsys):
    (sweep / "runs.csv").write_text(
        "cell,seed,verdict,drain,drain.waited,update,update.waited\n0,1,pass,8.0,,60.0,\n"
    )
    run(["plot", str(sweep)])
    assert "metric 'drain'; use --metric to choose another: 'update'" in capsys.readouterr().err
    run(["plot", str(sweep), "--metric=update"])
    assert "--metric" not in capsys.readouterr().err
