"""Random changes are drawn stably, planted in running code, classified and reported."""

from __future__ import annotations

import csv
import gc
import runpy
import sys
from functools import partial
from types import SimpleNamespace

import pytest

from simswarm.hunt.swarm.failures import Failure, RunOutcome
from simswarm.swarm.base.errors import FailedPrecondition
from tests.records import make_record
from tools.benchmarks.random_bugs import deletions, measurement, page, trials
from tools.benchmarks.random_bugs.changes import draw, locate, sites_in
from tools.benchmarks.random_bugs.listing import listing
from tools.benchmarks.random_bugs.measurement import Plan, in_children, measure, read
from tools.benchmarks.random_bugs.planting import Planter

pytestmark = pytest.mark.filterwarnings("ignore:.*use of fork.*:DeprecationWarning")

SOURCE = '''
class Base:
    def add(self, items):
        self.items = items

class Queue(Base):
    def add(self, items: list[int], limit: int = 5) -> None:
        """Add 1 or more."""
        assert limit > 0
        if not items:
            self.out.observe("empty", count=1 + limit)
        super().add(items)
        for item in items:
            if item < limit and item:
                break

TABLE = {"add": Queue.add}
'''
SWARM = """
def run(seed):
    if seed > 100:
        return 5
    unused = 6
    delay = 7
    running = 1
    limit = 9
    while seed == 0:
        pass
    return delay, running, [limit][-8 + 8]
"""


def edits(source):
    return [site.change for site in sites_in("agent/a.py", source)]


def test_operators_skip_code_without_behavior():
    assert [(change.operator, change.before, change.after) for change in edits(SOURCE)] == [
        ("drop statement", "self.items = items", "pass"),
        ("return early", "assert limit > 0", "return"),
        ("drop statement", "super().add(items)", "pass"),
        ("negate condition", "item < limit and item", "not (item < limit and item)"),
        ("and/or", "item < limit and item", "item < limit or item"),
        ("drop operand", "item < limit and item", "item"),
        ("drop operand", "item < limit and item", "item < limit"),
        ("comparison", "item < limit", "item <= limit"),
        ("drop statement", "break", "pass"),
        ("break/continue", "break", "continue"),
    ]


def test_samples_share_no_statement_and_ignore_other_functions():
    functions = [f"def f{number}(a):\n    return a + 1 < 3\n" for number in range(60)]
    changes = edits("".join(functions))
    published, training = (draw(changes, name, 40) for name in ("published", "training"))
    assert len({change.key for change in published + training}) == 80
    assert not {one.function for one in published} & {one.function for one in training}
    gone = published[0].function
    rest = edits("".join(text for text in reversed(functions) if f"{gone}(" not in text))
    kept = [change for change in published if change.function != gone]
    assert draw(rest, "published", len(kept)) == kept


def test_a_change_follows_its_statement_unless_that_is_ambiguous():
    [change] = edits("def f(a):\n    a.save()")
    moved = list(sites_in("node/b.py", "def g(a):\n    a.load()\n    a.save()"))
    assert locate(change, moved) is moved[1]
    assert locate(change, moved[:1]) is None
    assert locate(change, [*moved, *sites_in("node/c.py", "def h(a):\n    a.save()")]) is None


def test_a_planted_change_reaches_a_table_that_holds_the_method(tmp_path):
    (tmp_path / "a.py").write_text(SOURCE)
    module = runpy.run_path(str(tmp_path / "a.py"))
    [site] = [one for one in sites_in("a.py", SOURCE) if one.change.before.startswith("super")]
    correct, changed = module["Queue"](), module["Queue"]()
    module["TABLE"]["add"](correct, [1])
    Planter(tmp_path).plant(site)
    module["TABLE"]["add"](changed, [1])
    assert (vars(correct), vars(changed)) == ({"items": [1]}, {})


class SmallHunts:
    """Hunts of `SWARM`. Each takes one second of a clock of its own; seed 2 always fails."""

    def __init__(self, function):
        self.function, self.now = function, 0.0

    def turns(self):
        return (("small", seed) for seed in range(1, 100))

    def scenario(self, hunt, seed):
        pass

    def run(self, hunt, seed):
        self.now += 1
        try:
            delay, running, limit = self.function(seed)
        except (IndexError, TypeError) as error:
            return RunOutcome("fail", (Failure("bug", repr(error)),))
        if seed == 2 or (limit != 9 and seed == 3):
            return RunOutcome("fail", (Failure("invariant", "limits hold"),))
        trace = [
            make_record(delay, "m1", "task.state", (("task", str(number)),))
            for number in range(running)
        ]
        return RunOutcome("pass", (), run=SimpleNamespace(trace=trace))


@pytest.fixture
def measure_small(tmp_path, monkeypatch):
    """Return a function that measures all changes of `SWARM` into a folder."""
    path = tmp_path / "simswarm" / "swarm" / "agent" / "a.py"
    path.parent.mkdir(parents=True)
    path.write_text(SWARM)
    module = {}
    exec(compile(SWARM, str(path), "exec"), module)
    hunts, planter = SmallHunts(module["run"]), Planter(path.parents[1])
    monkeypatch.setattr(measurement, "prepared", lambda root, sites: (hunts, planter))
    monkeypatch.setattr(measurement, "draw", lambda changes, sample, size: changes)
    monkeypatch.setattr(measurement, "limit_memory", lambda: None)
    monkeypatch.setattr(trials, "time", SimpleNamespace(process_time=lambda: hunts.now))
    monkeypatch.setattr(trials, "HANG", 0.2)

    def run(folder, budget=3.0):
        measure(Plan("a" * 40, "a" * 40, "published", 13, budget), tmp_path, tmp_path, folder, 2)
        return read(folder)

    return run


@pytest.mark.slow
def test_changes_are_classified_resumed_and_published(measure_small, tmp_path):
    folder = tmp_path / "out"
    done = measure_small(folder)
    by_edit = {change.after: done.trials[change.key] for change in done.changes}
    assert [run.seed for run in done.baselines if not run.alarm] == [1, 3, 4]
    assert "the correct code fails: small seed 2: limits hold" in listing(done, None)
    assert {
        edit: (by_edit[edit].verdict, by_edit[edit].finder)
        for edit in ("6", "7", "8", "2", "10", "-8 - 8", "seed != 0")
    } == {
        "6": ("not reached", ""),
        "7": ("without effect", ""),
        "8": ("unseen", ""),
        "2": ("unseen", ""),
        "10": ("found", "check"),
        "-8 - 8": ("found", "exception"),
        "seed != 0": ("found", "limit"),
    }
    assert (by_edit["10"].hunts, by_edit["10"].seconds) == (2, 2.0)

    journal = folder / "journal.ndjson"
    *kept, last = journal.read_text().splitlines(keepends=True)
    journal.write_text("".join(kept) + last[:20])
    with pytest.raises(FailedPrecondition, match="is unfinished"):
        page.write(read(folder), tmp_path)
    assert measure_small(folder) == done
    assert journal.read_text() == "".join([*kept, last])
    with pytest.raises(FailedPrecondition, match="another commit, sample or budget"):
        measure_small(folder, budget=4.0)

    page.write(done, tmp_path)
    text = (tmp_path / "detection-power.md").read_text(encoding="utf-8")
    assert "The hunts found 6 of 13: **46%** (19%–75%)." in text
    assert f"- {by_edit['2'].key}, `run`: `1` → `2`\n" in text
    rows = csv.DictReader((tmp_path / "detection-power.csv").read_text().splitlines())
    assert {row["key"]: row["verdict"] for row in rows} == {
        key: trial.verdict for key, trial in done.trials.items()
    }


def test_only_the_changes_that_were_found_are_hunted_again(tmp_path, monkeypatch):
    lost, found, *_ = changes = edits(SOURCE)
    table = tmp_path / "table.csv"
    table.write_text(f"key,verdict\n{lost.key},unseen\n{found.key},found\n")
    monkeypatch.setattr(measurement, "PUBLISHED_TABLE", table)
    assert measurement.select_changes(changes, Plan("a", "a", "found", 152, 30)) == [found]


def test_a_child_that_dies_is_an_error():
    with pytest.raises(RuntimeError, match="the process for one ended without a result"):
        list(in_children({"one": partial(sys.exit, 1)}, 1))


@pytest.mark.slow
def test_deletions_in_raft_are_tried_and_every_survivor_is_listed():
    gc.unfreeze()  # The planter finds the functions among the collector's objects.
    try:
        results = deletions.measure("training", size=12, jobs=1, count=3)
    finally:
        gc.freeze()
    assert {change.file.partition("/")[0] for change in results} <= set(deletions.PACKAGES)
    found = sum(trial.verdict == "found" for trial in results.values())
    assert 0 < found < len(results) == 12
    lines = list(deletions.format_section(results))
    assert any(f"failed for {found} of 12" in line for line in lines)
    assert sum(line.startswith("| `") for line in lines) == 12 - found


def test_the_section_on_deletions_replaces_only_itself(tmp_path):
    path = tmp_path / "detection-power.md"
    path.write_text(f"# Hunts\n\n{page.DELETIONS_HEADING}\n\nold\n")
    page.replace_deletions(tmp_path, f"{page.DELETIONS_HEADING}\n\nnew\n")
    assert path.read_text() == f"# Hunts\n\n{page.DELETIONS_HEADING}\n\nnew\n"
