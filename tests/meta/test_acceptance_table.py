"""The acceptance table is consistent with the list of rules and with the tests."""

from __future__ import annotations

from tests.acceptance.table import (
    HOLDS,
    NO_TEST,
    NOT_RUN,
    Area,
    Row,
    areas,
    contradictions,
    get_verdict,
    proofs,
    render,
)


def test_every_rule_has_a_test_or_an_excuse():
    listed, proved = areas(), proofs()
    assert contradictions(listed, proved) == []
    rows = [row for area in listed for row in area.rows]
    assert [row.id for row in rows if get_verdict(row, proved, {}) == NO_TEST] == []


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
    first = {row.id: get_verdict(row, proved, {}) for row in ROWS}
    assert first == {
        "abc01": NOT_RUN,
        "abc02": "not built: wings",
        "abc03": NO_TEST,
        "abc04": "doesn't apply: it swims",
    }
    assert get_verdict(ROWS[0], proved, {"abc01": HOLDS}) == HOLDS
    assert get_verdict(ROWS[2], proved, {"abc03": HOLDS}) == NO_TEST
    table = render(listed, proved, first, dict.fromkeys(first, "nothing"))
    assert "| abc01 | It holds. | TestA | `test_x.py::test_abc01_it` | not run | nothing |" in table


def test_inconsistent_rows_are_reported():
    proved = {"abc02": ("t::b",), "abc09": ("t::c",)}
    assert contradictions([Area("A", "a", (*ROWS, ROWS[0]))], proved) == [
        "abc09: t::c proves no row",
        "abc01: two rows",
        "abc02: proved, and yet not built: wings",
    ]
