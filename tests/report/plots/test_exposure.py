"""The plot of which nodes hold a secret over time, computed from a run's records."""

from __future__ import annotations

from simswarm.report.plots.timeline import ExposureSpan, find_exposure_spans, plot_secret_exposure
from tests.report.records import record

RECORDS = [
    record(1.0, "w1", "secret.delivered", secret="pw", service="db"),
    record(2.0, "w2", "secret.delivered", secret="pw", service="db"),
    record(3.0, "w2", "config.delivered", config="conf", service="db"),
    record(5.0, "w1", "secret.removed", secret="pw", service="db"),
    record(6.0, "w2", "process.crash"),
    record(8.0, "w1", "secret.delivered", secret="pw", service="db"),
]


def test_a_node_has_a_secret_from_delivery_to_removal_or_crash():
    assert find_exposure_spans(RECORDS, 10.0) == [
        ExposureSpan("conf (config)", "w2", 3.0, 6.0, "db"),
        ExposureSpan("pw", "w1", 1.0, 5.0, "db"),
        ExposureSpan("pw", "w1", 8.0, 10.0, "db"),
        ExposureSpan("pw", "w2", 2.0, 6.0, "db"),
    ]


def test_the_picture_keeps_its_numbers(tmp_path):
    drawing = plot_secret_exposure(RECORDS, 10.0)
    paths = drawing.save(tmp_path / "x")
    assert len([path for path in paths if path.exists()]) == 3
    assert len(drawing.rows) == 4
    assert plot_secret_exposure([], 10.0).rows == []
