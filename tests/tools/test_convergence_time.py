"""The figure of convergence times keeps the runs that never converged apart from the others."""

from __future__ import annotations

import pytest

from simswarm.report.plots.sample import Sample
from tools.convergence_time import LIMIT, PANELS, Point, draw, measure, page, table

LOSSY = Point(loss=50)


def rows() -> list[dict]:
    samples = {point: Sample((40.0, 50.0, 60.0)) for panel in PANELS for point in panel.points()}
    phases = {point: {"election": 10.0, "detection": 40.0} for point in samples}
    return table(samples | {LOSSY: Sample((70.0,), (181.0, 181.0))}, phases)


@pytest.mark.slow
def test_a_shorter_heartbeat_is_faster_and_a_swarm_without_a_network_never_converges():
    fast, usual, cut = Point(3, heartbeat=1), Point(3), Point(3, loss=100)
    samples, phases = measure([fast, usual, cut], [1])
    assert phases[fast]["detection"] + 15 < phases[usual]["detection"]
    assert samples[fast].reached[0] + 15 < samples[usual].reached[0]
    assert samples[cut].reached == ()
    assert samples[cut].waited[0] >= LIMIT


@pytest.mark.soak  # It repeats a study of results/.
def test_more_replicas_take_longer_to_replace():
    few = Point(3)
    many = Point(3, replicas=720)
    samples, _ = measure([few, many], [1])
    # Four surviving nodes start 60 replacements each, one every 100 ms.
    assert samples[few].reached[0] + 3 < samples[many].reached[0]


@pytest.mark.slow
def test_a_swarm_that_converges_and_later_loses_a_node_has_a_time():
    samples, _ = measure([LOSSY], [6])
    assert len(samples[LOSSY].reached) == 1


@pytest.mark.parametrize(("verdict", "seconds"), [("fail", 50.0), ("undecided", None)])
def test_a_run_that_is_undecided_or_fails_for_another_reason_is_not_drawn(verdict, seconds):
    row = {"cell": 0, "seed": 1, "verdict": verdict, "converged": seconds}
    with pytest.raises(RuntimeError, match="unexpected result"):
        measure([Point()], [1], lambda *_: [[row]])


def test_the_page_has_no_time_for_quantiles_that_were_not_reached():
    text = page(rows(), "Written by me")
    assert "| packet loss in % | 40 | 3 | 0 | 40.0 | 50.0 | 60.0 | election 10.0 s + det" in text
    assert "| packet loss in % | 50 | 3 | 2 | 70.0 | > 180 s | > 180 s |" in text


@pytest.mark.slow
def test_the_figure_marks_and_counts_the_runs_that_never_converged():
    workers, _, loss, _ = draw(rows()).figure.axes
    assert loss.lines[1].get_xydata().tolist() == [[LOSSY.loss, LIMIT]]
    assert [text.get_text() for text in loss.texts] == ["2"]
    assert len(workers.texts) == 0
