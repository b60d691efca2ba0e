"""The graph of calls on a page: its edges, its layout, and the edge that is broken."""

from __future__ import annotations

from simswarm.report.viewer.calls import build_call_graph
from simswarm.scenario.loading.load import load_scenario
from simswarm.swarm.base.time import SECOND
from tests.records import make_record

STACK = """
simswarm: 1
stack:
  services:
    proxy: {image: "proxy:1", ports: ["80:80"]}
    web: {image: "web:1"}
    api: {image: "api:1", environment: {DB_HOST: db}}
    db: {image: "db:1"}
    cache: {image: "cache:1"}
"""
SHOP = f"""{STACK}
applications:
  web: {{calls: [tasks.api, db, {{to: cache, optional: true}}]}}
  db: {{needs: {{api: unhealthy}}}}
traffic: [{{name: customers, to: web, through: proxy, rate: 1/s}}]
"""


def edges(graph) -> dict[str, dict]:
    names = [box["name"] for box in graph["boxes"]]
    return {f"{names[edge['caller']]} > {names[edge['callee']]}": edge for edge in graph["edges"]}


def state(seconds: int, word: str, age: float, **fields):
    fields |= {"flow": "customers", "service": "web", "state": word, "age": age}
    return make_record(seconds * SECOND, "", "traffic.state", tuple(fields.items()))


def failure(seconds: int, **fields):
    fields = {"flow": "customers", "service": "web", "duration": 1} | fields
    return make_record(seconds * SECOND, "", "request.failed", tuple(fields.items()))


def test_a_run_without_requests_or_applications_has_no_graph():
    assert build_call_graph(load_scenario(STACK), []) is None


def test_edges_come_from_flows_calls_needs_and_inference():
    found = edges(build_call_graph(load_scenario(SHOP), []))
    assert {name: (one["kind"], one["inferred"]) for name, one in found.items()} == {
        "customers > proxy": ("call", False),
        "proxy > web": ("call", False),
        "web > api": ("call", False),
        "web > db": ("call", False),
        "web > cache": ("optional", False),
        "api > db": ("call", True),
        "db > api": ("needs", False),
    }


def test_calls_lead_to_the_right_and_cross_no_box():
    graph = build_call_graph(load_scenario(SHOP), [])
    columns = {box["name"]: box["place"][0] for box in graph["boxes"]}
    assert columns == {"customers": 0, "proxy": 1, "web": 2, "api": 3, "cache": 3, "db": 4}
    [passed] = edges(graph)["web > db"]["passes"]
    assert passed[0] == 3
    assert len({passed, *(box["place"] for box in graph["boxes"])}) == 7


def test_an_edge_is_broken_as_long_as_requests_fail_there():
    records = [
        state(12, "failing", 2, caller="api", callee="db", cause="db is down"),
        failure(12, caller="api", callee="db"),
        state(20, "failing", 0, caller=None, callee="proxy", cause="w1 is down"),
        failure(20, caller=None, callee="proxy"),
        failure(25, caller=None, callee="proxy"),
        failure(29, caller="api", callee="db"),
        state(31, "ok", 1),
    ]
    graph = build_call_graph(load_scenario(SHOP), records)
    number = list(edges(graph)).index
    assert graph["breaks"] == [
        [[10_000, [number("api > db"), "customers", "db is down"]], [29_000, None]],
        [[20_000, [number("customers > proxy"), "customers", "w1 is down"]], [24_000, None]],
    ]


def test_the_cause_of_a_broken_edge_follows_the_send_times_of_its_requests():
    edge = {"caller": "api", "callee": "db"}
    records = [
        state(12, "failing", 2, cause="db is down", **edge),
        failure(12, cause="db is down", **edge),
        failure(21, cause="w2 can't resolve db", **edge),
        failure(22, cause="db is down", duration=7, **edge),
        failure(25, cause="w2 can't resolve db", **edge),
        state(31, "ok", 1),
    ]
    [track] = build_call_graph(load_scenario(SHOP), records)["breaks"]
    assert [(t, broken and broken[2]) for t, broken in track] == [
        (10_000, "db is down"),
        (20_000, "w2 can't resolve db"),
        (25_000, None),
    ]
