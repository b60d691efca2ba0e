"""The acceptance table is consistent with the list of rules and with the tests."""

from __future__ import annotations

from tests.acceptance.table import (
    FAILS,
    HOLDS,
    NO_TEST,
    NOT_RUN,
    TABLE,
    Area,
    Row,
    areas,
    contradictions,
    proofs,
    render,
    verdicts,
)

WRITE = "write it anew: python -m tests.acceptance"


def test_the_table_is_up_to_date_and_no_row_of_it_fails():
    listed, proved, written = areas(), proofs(), TABLE.read_text()
    assert contradictions(listed, proved) == []
    said = verdicts(written)
    assert sorted(said) == sorted(row.id for area in listed for row in area.rows), WRITE
    assert written == render(listed, proved, said), WRITE
    assert not {id for id, verdict in said.items() if verdict in (FAILS, NOT_RUN)}, WRITE


ROWS = (
    Row("abc01", "It holds.", "TestA", ""),
    Row("abc02", "It needs more.", "TestB", "wings"),
    Row("abc03", "It is open.", "TestC", ""),
    Row("abc04", "It flies.", "TestD", "", "it swims"),
)


def test_a_row_is_proved_by_the_tests_named_with_its_id(tmp_path):
    (tmp_path / "test_x.py").write_text("def test_abc01_abc03_is_so(bench):\n    pass\n")
    assert proofs(tmp_path) == dict.fromkeys(
        ("abc01", "abc03"), ("test_x.py::test_abc01_abc03_is_so",)
    )


def test_the_table_shows_whether_each_row_passes():
    listed, proved = [Area("A", "a", ROWS)], {"abc01": ("test_x.py::test_abc01_it",)}
    first = verdicts(render(listed, proved, {}))
    assert first == {
        "abc01": NOT_RUN,
        "abc02": "not built: wings",
        "abc03": NO_TEST,
        "abc04": "doesn't apply: it swims",
    }
    assert verdicts(render(listed, proved, {"abc01": HOLDS, "abc03": HOLDS}))["abc03"] == NO_TEST


def test_inconsistent_rows_are_reported():
    proved = {"abc02": ("t::b",), "abc09": ("t::c",)}
    assert contradictions([Area("A", "a", (*ROWS, ROWS[0]))], proved) == [
        "abc09: t::c proves no row",
        "abc01: two rows",
        "abc02: proved, and yet not built: wings",
    ]
