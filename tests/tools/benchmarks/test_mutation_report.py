"""The report on mutants of Raft counts right and misses no survivor."""

from __future__ import annotations

import csv

from tools.benchmarks.mutation import (
    CUT_OFF,
    KILLED,
    SURVIVED,
    TIMED_OUT,
    UNTRIED,
    Mutant,
    as_markdown,
    changed,
    completed,
    faults,
    place,
    reasons,
    share,
    write,
)


def mutant(status: str, place: str = "log.Log.merge", file: str = "log.py") -> Mutant:
    return Mutant(file, place, "a < b", "a <= b", status, 0.5)


SURVIVOR = mutant(SURVIVED)
ALL = [mutant(KILLED), mutant(KILLED, file="raft.py"), mutant(TIMED_OUT), SURVIVOR]


def test_names_of_functions_and_methods_are_readable():
    assert place("simswarm.swarm.raft.log.xǁLogǁmerge__mutmut_7") == "log.Log.merge"
    assert place("simswarm.swarm.raft.leader.x__send_append__mutmut_41") == "leader._send_append"


def test_the_changed_lines_are_taken_from_the_diff():
    diff = "--- a\n+++ b\n@@ -1,3 +1,3 @@\n def f():\n-    return True\n+    return False\n"
    assert changed(diff) == ("return True", "return False")


def test_a_mutant_that_never_ends_counts_as_noticed():
    assert share(ALL) == 75.0


def test_each_survivor_needs_a_reason_and_each_reason_a_survivor():
    assert faults(ALL, {SURVIVOR.key: "equivalent"}) == []
    assert faults(ALL, {}) == [f"survivor without a reason: {SURVIVOR.key}"]
    assert faults(ALL[:3], {SURVIVOR.key: "?"}) == [f"reason without a survivor: {SURVIVOR.key}"]
    assert faults([mutant(UNTRIED)], {}) == ["1 mutants were not tried"]


def test_mutants_of_unchanged_functions_keep_their_verdict():
    row = {"file": "log.py", "function": "log.Log.merge", "seconds": "1.5"}
    first = {**row, "status": SURVIVED, "before": "a", "after": "b"}
    second = {**row, "status": KILLED, "before": "", "after": ""}
    untried = mutant(UNTRIED)
    found = completed([untried, untried], [first, second])
    assert [one.status for one in found] == [SURVIVED, KILLED]
    assert found[0].key == "log.Log.merge | a | b"
    tried = mutant(TIMED_OUT)
    assert completed([tried, untried], [first, second])[0] == tried
    assert completed([untried], [first, second]) == [untried]


def test_mutants_that_were_cut_off_count_as_not_noticed():
    cut = [*ALL[:3], mutant(CUT_OFF)]
    assert share(cut) == 75.0
    assert faults(cut, {}) == ["1 mutants hit mutmut's time limit too early: run them again"]
    assert "1 more were cut off" in as_markdown(cut, {}, "tool 1")


def test_the_report_lists_survivors_under_their_reasons(tmp_path):
    text = as_markdown(ALL, {SURVIVOR.key: "Equivalent: never equal."}, "tool 1")
    assert "**75.0 %** of 4 mutants" in text
    assert "Equivalent: never equal.\n\n- `log.Log.merge`: `a < b` → `a <= b`" in text
    write(ALL, {SURVIVOR.key: "why"}, "tool 1", tmp_path)
    rows = list(csv.DictReader((tmp_path / "mutation-raft.csv").read_text().splitlines()))
    assert [row["status"] for row in rows] == [KILLED, KILLED, TIMED_OUT, SURVIVED]
    assert rows[-1]["reason"] == "why"


def test_no_reason_in_the_list_is_empty():
    listed = reasons()
    assert listed
    assert all(len(why) > 20 and key.count(" | ") == 2 for key, why in listed.items())
