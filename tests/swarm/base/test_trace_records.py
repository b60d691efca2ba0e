"""Trace records are declared once, serialized, read by name, and deduplicated across leaders."""

from __future__ import annotations

import json

import msgspec
import pytest

from simswarm.runner.results.run import Trace
from simswarm.swarm.base.errors import InvalidSpec, NotFound
from simswarm.swarm.base.trace.consensus import RaftRoleChanged
from simswarm.swarm.base.trace.duplicates import DuplicateFilter
from simswarm.swarm.base.trace.kinds import CLASSES, GROUPS, convert_to_record
from simswarm.swarm.base.trace.messages import FrameDropped, FrameRecord, FrameSent
from simswarm.swarm.base.trace.nodes import NodeLeft
from simswarm.swarm.base.values import replace
from simswarm.swarm.model import objects, state_names
from simswarm.swarm.node import networks
from simswarm.swarm.raftmember import consensus
from tests.records import make_full_record, make_record
from tools.trace_format import PAGE, update_tables

ELECTED = RaftRoleChanged(node="m1", role="leader", term=1, leader=None, previous_term=None)


def test_the_documented_tables_are_current():
    page = PAGE.read_text()
    assert update_tables(page) == page, "run python -m tools.trace_format"
    outdated = page.replace("| `raft.role`", "| `raft.rol`")
    assert outdated != page
    assert update_tables(outdated) == page


def test_no_name_is_declared_twice():
    assert len(CLASSES) == sum(map(len, GROUPS.values()))
    for kind, cls in CLASSES.items():
        keys = ["t", "t_ns", "node", "kind", *cls.list_field_names()]
        assert len(set(keys)) == len(keys), kind
        # A field that is named like an inherited one replaces it, and so isn't listed above.
        assert not {"t", "t_ns", "node", "kind"} & set(cls.__annotations__), kind


@pytest.mark.parametrize(
    "names",
    [
        objects.STATE_NAMES,
        state_names.NODE_STATE_NAMES,
        state_names.AVAILABILITY_NAMES,
        state_names.NODE_ROLE_NAMES,
        state_names.UPDATE_STATE_NAMES,
        consensus.ROLE_NAMES,
        networks._STATE_NAMES,
    ],
)
def test_each_member_of_an_enum_has_its_own_name_in_lower_case(names):
    (enum,) = set(map(type, names))
    assert names == {member: member.name.lower() for member in enum}


def test_a_record_prints_its_time_with_nine_digits_and_its_fields_in_order():
    assert replace(ELECTED, t_ns=12_345_678_901).line() == (
        b'{"t":12.345678901,"node":"m1","kind":"raft.role",'
        b'"role":"leader","term":1,"leader":null,"previous_term":null}'
    )


def test_times_before_the_swarm_was_up_are_negative():
    assert NodeLeft(t_ns=-1).line() == b'{"t":-0.000000001,"node":"","kind":"node.left"}'
    assert NodeLeft(t_ns=-1_500_000_000).line().startswith(b'{"t":-1.500000000,')


def test_names_with_quotes_stay_json():
    record = make_record(0, 'm"1', "switch.crash", targets=("b\n", "ü"))
    assert json.loads(record.line()) == {
        "t": 0,
        "node": 'm"1',
        "kind": "switch.crash",
        "targets": ["b\n", "ü"],
    }


def test_every_class_is_read_back_from_its_line():
    for kind in CLASSES:
        for record in (make_record(-1, "", kind), make_full_record(kind, 'ü"\n')):
            data = json.loads(record.line())
            data["t_ns"] = round(data.pop("t") * 1e9)
            assert convert_to_record(data) == record


@pytest.mark.parametrize(
    ("kind", "field", "meant"),
    [
        ("raft.rol", "term", "raft.role"),
        ("raft.role", "terms", "term"),
        ("raft.commit", "trm", "term"),
    ],
)
def test_converting_a_misspelt_name_raises(kind, field, meant):
    with pytest.raises(msgspec.ValidationError, match=f"did you mean '{meant}'"):
        convert_to_record({"kind": kind, field: 1})


def test_fields_are_looked_up_by_name():
    record = make_record(0, "m1", "raft.role", term=0)
    assert (record.get("term"), record.get("cause"), record.get("cause", 5)) == (0, None, 5)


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
    with pytest.raises(LookupError, match=hint):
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


def test_a_class_selects_its_records_and_those_of_its_subclasses():
    sent, delivered = make_record(1, "m1", "net.sent"), make_record(2, "m2", "net.delivered")
    trace = Trace([ELECTED, sent, delivered])
    assert trace.records(FrameSent) == [sent]
    assert trace.records(FrameDropped) == []
    assert trace.records(FrameRecord) == [sent, delivered]
    assert trace.records(FrameRecord, node="m2") == [delivered]


def entry(index, *tasks):
    return [make_record(0, "", "task.state", task=task, index=index) for task in tasks]


def test_an_entry_recorded_again_is_a_repeat():
    once = DuplicateFilter()

    def kept(records):
        return [record.task for record in records if not once.is_duplicate(record)]

    assert kept(entry(5, "a", "b")) == ["a", "b"]
    assert kept(entry(6, "c")) == ["c"]
    assert kept(entry(5, "a", "b")) == [], "a new leader that didn't know it was committed"
    assert kept(entry(6, "c")) == []
    assert kept(entry(7, "a")) == ["a"]


def test_an_entry_whose_recording_was_cut_short_is_completed():
    once = DuplicateFilter()
    assert [once.is_duplicate(record) for record in entry(5, "a", "a", "b")] == [False, True, False]


def test_other_kinds_are_never_repeats():
    once = DuplicateFilter()
    assert [once.is_duplicate(ELECTED.without_origin()) for _ in range(2)] == [False, False]
