"""Undeclared kinds and fields raise, whether they are written or read."""

from __future__ import annotations

import pytest

from simswarm.runner.results.run import Trace
from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.swarm.base.trace.duplicates import create_trace_record
from simswarm.swarm.base.trace_schema import FIELDS, SCHEMA, TraceSchemaError
from simswarm.worlds.sim.kernel import SimEnvironment
from simswarm.worlds.sim.recorder import Recorder
from tools.trace_format import PAGE, update_tables

ELECTED = create_trace_record(0, "m1", "raft.role", (("role", "leader"),))


def test_the_documented_tables_are_current():
    page = PAGE.read_text()
    assert update_tables(page) == page, "run python -m tools.trace_format"
    assert update_tables(page.replace("| `raft.role` |", "| `raft.rol` |")) == page


def test_no_name_is_declared_twice():
    assert len(FIELDS) == sum(map(len, SCHEMA.values()))
    for kind, fields in FIELDS.items():
        keys = ["t", "node", "kind", *fields]
        assert len(set(keys)) == len(keys), kind


@pytest.mark.parametrize("level", ["normal", "full"])
@pytest.mark.parametrize("has_started", [False, True])
@pytest.mark.parametrize(
    ("kind", "field", "meant"),
    [
        ("raft.rol", "term", "raft.role"),
        ("raft.role", "terms", "term"),
        ("raft.commit", "trm", "term"),
    ],
)
def test_writing_a_misspelt_name_raises(level, has_started, kind, field, meant):
    recorder = Recorder(SimEnvironment(), level, [])
    if has_started:
        recorder.mark_origin()
    with pytest.raises(TraceSchemaError, match=f"did you mean '{meant}'"):
        recorder.record("m1", kind, ((field, 1),))


@pytest.mark.parametrize(
    ("arguments", "hint"),
    [
        (["rol"], "did you mean 'role'"),
        (["rol", None], "did you mean 'role'"),
        (["servce", ""], "did you mean 'service'"),
        (["service"], "pass a default"),
        (["node"], "use record.node"),
    ],
)
def test_reading_an_undeclared_field_raises(arguments, hint):
    with pytest.raises(TraceSchemaError, match=hint):
        ELECTED.get(*arguments)


def test_a_default_allows_the_fields_of_other_kinds():
    assert ELECTED.get("service", "absent") == "absent"


@pytest.mark.parametrize(
    ("pattern", "hint"),
    [("raft.rol", "mean 'raft.role'"), ("raft", r"mean 'raft\.\*'"), ("", "the kinds are agent")],
)
def test_a_filter_that_matches_no_kind_is_refused(pattern, hint):
    with pytest.raises(InvalidSpec, match=hint):
        Trace().records(pattern)


def test_a_filter_may_match_a_kind_that_did_not_occur():
    trace = Trace([ELECTED])
    assert (trace.records("raft.*"), trace.records("net.sent")) == ([ELECTED], [])


def test_a_filter_for_an_unknown_node_is_refused():
    trace = Trace([ELECTED])
    assert trace.records("task.state", node="m1") == []
    with pytest.raises(NotFound, match="no node 'm9'; available nodes: m1"):
        trace.records("raft.role", node="m9")
