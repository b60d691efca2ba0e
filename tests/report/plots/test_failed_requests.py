"""Failed requests over time, from a run's records."""

from __future__ import annotations

from simswarm.report.plots.timeline import plot_failed_requests
from simswarm.report.request import explain_request
from tests.report.records import record


def failure(t, error, **fields):
    return record(t, "w1", "request.failed", service="web", error=error, **fields)


def test_each_flow_has_a_line_of_its_failures_by_the_second_in_which_they_were_sent():
    records = [
        failure(1.2, "refused", flow="phones", duration=0.001),
        failure(1.3, "refused", flow="customers", duration=0.001),
        failure(6.9, "timed out", flow="phones", duration=5.0),
    ]
    drawing = plot_failed_requests(records, 10.0)
    assert [tuple(row.values()) for row in drawing.rows] == [
        ("customers", 1, 1),
        ("phones", 1, 2),
    ]
    lines = drawing.figure.axes[0].lines
    assert [line.get_label() for line in lines] == ["customers: 1", "phones: 2"]
    assert lines[1].get_xydata().tolist() == [[0, 0], [1, 2], [2, 0], [10, 0]]
    assert plot_failed_requests([], 10.0).rows == []


def test_a_failed_request_is_explained_by_the_tables_of_its_node():
    web = {"service": "web", "task": "t1", "name": "web.3.t1", "address": "10.0.0.9"}
    way = {"request": 7, "address": "10.0.0.9", "target": "w3", "name": "web"}
    way |= {"balancer": "10.0.0.2", "age": 0, "duration": 1.0, "error": "timed out"}
    way |= {"caller": None}
    call = {"cause": "w3 is down", "culprit": "target_down"}
    request = {"cause": "web is down", "callee_down": True}
    records = [
        record(5.0, "w2", "overlay.record", action="add", **web),
        record(30.0, "w3", "process.crash"),
        record(30.0, "w3", "fault.begin", id=1, cause="process.crash"),
        record(32.0, "w2", "request.call", depth=0, sent=31.0, **call, **way),
        record(
            32.0, "w2", "request.failed", service="web", attempts=1, via="vip", **request, **way
        ),
        record(36.0, "w2", "overlay.record", action="remove", **web),
    ]
    assert explain_request(records, 8) is None
    assert explain_request(records, 7) == [
        "request 7 to web, sent at 31.0 s, failed after 1.0 s: timed out, because web is down",
        "request entered at w2, by the service's name: timed out after 1.0 s",
        "  DNS of w2: web -> 10.0.0.2",
        "  load balancer of w2: 10.0.0.2 -> 10.0.0.9 (web.3, known since 5.0 s)",
        "  overlay peers of w2: 10.0.0.9 -> w3",
        "  w3 is down (since 30.0 s)",
        "  w2 removed that address from its tables at 36.0 s",
    ]
